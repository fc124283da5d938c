// Commands about attachments; several at once: reassign.cc.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/api/attachment_progress.h"
#include "lib/api/pages.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/errors.h"

namespace storpool::api {
namespace {

using Key = metadata::State::Pair;

// Attachments of the volume that the request is about; those that are gone are not among them.
std::vector<const metadata::AttachmentRecord*> LeftOf(const DetachRequest& request, uint64_t volume,
                                                      const metadata::State& state) {
  std::vector<const metadata::AttachmentRecord*> left;
  auto it = state.attachments().lower_bound(Key(volume, 0));
  for (; it != state.attachments().end() && it->first.first == volume; ++it) {
    if (request.all() || it->first.second == request.client()) left.push_back(&it->second);
  }
  return left;
}

// The last attachment of the page before; of none for the first.
absl::StatusOr<Key> ReadPage(const std::string& page) {
  absl::StatusOr<PagePlace> last = ReadPlace(page);
  if (!last.ok()) return last.status();
  Key key(0, last->id);
  if (page.empty() || absl::SimpleAtoi(last->name, &key.first)) return key;
  return ReadPlace("no page").status();
}

}  // namespace

void Admin::Call(const AttachRequest& asked, Done<AttachAnswer> done) {
  const absl::StatusOr<Volume> volume = state().FindAttachable(asked.volume(), asked.snapshot());
  if (!volume.ok()) return done(volume.status());
  const absl::StatusOr<uint32_t> client =
      FindClient(asked.client_name(), asked.client(), done.caller().project());
  if (!client.ok()) return done(client.status());
  AttachRequest request = asked;
  request.set_client(*client);
  metadata::Command command;
  metadata::Attach& attach = *command.mutable_attach();
  attach.set_volume(request.volume());
  attach.set_client(request.client());
  attach.set_rights(request.rights());
  attach.set_snapshot(request.snapshot());
  attach.set_exclusive(request.exclusive());
  attach.set_write_lock(request.write_lock());
  attach.set_lease(request.lease());
  NameRequest(done.caller(), command);
  const Key key(volume->id(), request.client());
  const metadata::Caller asker = done.caller();
  auto wait = [this, key, request,
               done = std::move(done)](absl::StatusOr<metadata::CommandResult> r) mutable {
    if (!r.ok()) return done(r.status());
    AttachAnswer answer;
    answer.set_generation(r->generation());
    if (const auto it = state().attachments().find(key); it != state().attachments().end()) {
      answer.set_first_generation(it->second.attachment().first_generation());
    }
    if (request.no_wait()) return done(std::move(answer));
    metadata::Caller caller = done.caller();
    auto settled = [key](const metadata::State& s, const metadata::LiveView&) {
      const auto it = s.attachments().find(key);
      return it == s.attachments().end() || !it->second.attachment().device().empty();
    };
    auto report = [this, key, request, answer,
                   done = std::move(done)](const absl::Status& waited) mutable {
      const auto it = state().attachments().find(key);
      if (it == state().attachments().end()) {
        return done(metadata::Busy(
            absl::StrCat("volume ", request.volume(), " was detached again meanwhile")));
      }
      if (!waited.ok()) return done(WhyNotThere(it->second, leader_));
      answer.set_device(it->second.attachment().device());
      answer.set_block_device(live().block_device(key.first, request.client()));
      answer.set_vhost_socket(live().vhost_socket(key.first, request.client()));
      done(std::move(answer));
    };
    leader_.WaitUntil(settled, Duration::Seconds(request.timeout_seconds()), std::move(report),
                      std::move(caller));
  };
  Propose(std::move(command), asker, std::move(wait));
}

void Admin::Call(const DetachRequest& asked, Done<ChangeAnswer> done) {
  const absl::StatusOr<Volume> volume = state().FindAttachable(asked.volume(), asked.snapshot());
  if (!volume.ok()) return done(volume.status());
  const absl::StatusOr<uint32_t> client =
      FindClient(asked.client_name(), asked.client(), done.caller().project());
  if (!client.ok()) return done(client.status());
  DetachRequest request = asked;
  request.set_client(*client);
  metadata::Command command;
  metadata::Detach& detach = *command.mutable_detach();
  detach.set_volume(request.volume());
  detach.set_client(request.client());
  detach.set_all(request.all());
  detach.set_force(request.force());
  detach.set_lease(request.lease());
  detach.set_snapshot(request.snapshot());
  NameRequest(done.caller(), command);
  const metadata::Caller asker = done.caller();
  auto wait = [this, id = volume->id(), request,
               done = std::move(done)](absl::StatusOr<metadata::CommandResult> r) mutable {
    if (!r.ok()) return done(r.status());
    ChangeAnswer answer;
    answer.set_generation(r->generation());
    metadata::Caller caller = done.caller();
    if (caller.is_dry_run()) return done(answer);  // It is under way, and this call adds nothing.
    const auto is_vain = [this](const metadata::AttachmentRecord* record) {
      return IsVain(*record, state(), live(), clock_.Now());
    };
    auto settled = [id, request, is_vain](const metadata::State& s, const metadata::LiveView&) {
      const auto left = LeftOf(request, id, s);
      return left.empty() || std::ranges::any_of(left, is_vain);
    };
    auto report = [this, id, request, is_vain, answer,
                   done = std::move(done)](const absl::Status&) mutable {
      const auto left = LeftOf(request, id, state());
      if (left.empty()) return done(std::move(answer));
      const auto vain = std::ranges::find_if(left, is_vain);
      done(WhyStillThere(vain == left.end() ? *left.front() : **vain, leader_));
    };
    leader_.WaitUntil(settled, TimeToAnswer(request.timeout_seconds()), std::move(report),
                      std::move(caller));
  };
  const auto left = LeftOf(request, volume->id(), state());
  const bool is_under_way = std::ranges::all_of(left, [&](const auto* record) {
    return IsUnderWay(*record, request.force(), RIGHTS_UNSPECIFIED, state());
  });
  if (!left.empty() && is_under_way) return wait(ResultSoFar(state()));
  Propose(std::move(command), asker, std::move(wait));
}

void Admin::Call(const AttachReconnectRequest& request, Done<ChangeAnswer> done) {
  const absl::StatusOr<Volume> volume =
      state().FindAttachable(request.volume(), request.snapshot());
  if (!volume.ok()) return done(volume.status());
  bool any = false;
  auto it = state().attachments().lower_bound(Key(volume->id(), 0));
  for (; it != state().attachments().end() && it->first.first == volume->id(); ++it) {
    const uint32_t client = it->second.attachment().client();
    if (request.client() != 0 && client != request.client()) continue;
    any = true;
    const absl::Status told = leader_.EndConnections(volume->id(), client);
    if (!told.ok()) return done(told);
  }
  if (!any) {
    return done(metadata::InvalidParam(absl::StrCat(
        "volume ", request.volume(), " is not attached to ",
        request.client() == 0 ? "any client" : absl::StrCat("client ", request.client()))));
  }
  ChangeAnswer answer;
  answer.set_generation(generation());
  done(std::move(answer));
}

Attachment Admin::Describe(const metadata::AttachmentRecord& record,
                           const std::string& project) const {
  Attachment shown = state().Shown(record);
  if (!metadata::OwnsClient(state(), project, shown.client())) {
    if (!shown.device().empty()) shown.set_device("-");  // It is ready, but not for this caller.
    return shown;
  }
  shown.set_block_device(live().block_device(shown.volume(), shown.client()));
  shown.set_vhost_socket(live().vhost_socket(shown.volume(), shown.client()));
  return shown;
}

void Admin::Call(const AttachListRequest& request, Done<AttachListAnswer> done) {
  const absl::StatusOr<Volume> volume =
      request.volume().empty() ? Volume() : Find(request.volume(), std::nullopt);
  if (!volume.ok()) return done(volume.status());
  const absl::StatusOr<Key> last = ReadPage(request.page());
  if (!last.ok()) return done(last.status());
  const std::string& project = done.caller().project();
  AttachListAnswer answer;
  const uint32_t room = request.page_size() == 0 ? UINT32_MAX : request.page_size();
  auto it = state().attachments().upper_bound(*last);
  for (; it != state().attachments().end(); ++it) {
    const auto& [key, record] = *it;
    if (request.client() != 0 && key.second != request.client()) continue;
    if (!request.volume().empty() && key.first != volume->id()) continue;
    if (!metadata::Owns(project, state().FindVolume(key.first)->project())) continue;
    if (static_cast<uint32_t>(answer.attachments_size()) == room) {
      const Attachment& end = *answer.attachments().rbegin();
      answer.set_next_page(TextOf({absl::StrCat(end.volume()), end.client()}));
      break;
    }
    Attachment& shown = *answer.add_attachments() = Describe(record, project);
    if (!metadata::OwnsClient(state(), project, shown.client())) continue;
    shown.set_host(metadata::HostOfClient(state(), live(), shown.client()));
  }
  answer.set_generation(generation());
  done(std::move(answer));
}

namespace {

ClientStatusAnswer::One StatusOf(uint32_t client, const metadata::State& state,
                                 const metadata::LiveView& live, Instant now) {
  ClientStatusAnswer::One one;
  const metadata::PeerFacts facts = live.client(client);
  one.set_id(client);
  one.set_generation(state.cluster().generation());
  const uint64_t newest = state.SectionVersion(metadata::AttachmentsSectionName(client));
  const bool current = facts.up && facts.map_version >= newest;
  one.set_client_generation(current ? one.generation() : facts.generation);
  one.set_status(!facts.up ? "down" : current ? "ok" : "updating");
  const int64_t silence_ms = std::max<int64_t>(0, (now - facts.last_heard).millis());
  if (facts.up) one.set_delay_ms(static_cast<uint64_t>(silence_ms));
  return one;
}

}  // namespace

void Admin::Call(const ClientStatusRequest& request, Done<ClientStatusAnswer> done) {
  const std::string project = done.caller().project();
  if (request.client() != 0 && (state().FindClient(request.client()) == nullptr ||
                                !metadata::OwnsClient(state(), project, request.client()))) {
    return done(metadata::ObjectDoesNotExist(
        {kinds::kClient, request.client()},
        absl::StrCat("client ", request.client(), " does not exist; see service list")));
  }
  const auto all = [this, project, id = request.client()](const metadata::State& s,
                                                          const metadata::LiveView& l) {
    ClientStatusAnswer answer;
    for (const auto& [client, record] : s.clients()) {
      if ((id != 0 && client != id) || !metadata::OwnsClient(s, project, record.id())) continue;
      *answer.add_clients() = StatusOf(record.id(), s, l, clock_.Now());
    }
    answer.set_generation(generation());
    return answer;
  };
  if (!request.wait()) return done(all(state(), live()));
  metadata::Caller caller = done.caller();
  leader_.WaitUntil(
      [all](const metadata::State& s, const metadata::LiveView& l) {
        const ClientStatusAnswer answer = all(s, l);
        return std::ranges::none_of(answer.clients(),
                                    [](const auto& c) { return c.status() == "updating"; });
      },
      TimeToAnswer(0),
      [this, all, done = std::move(done)](const absl::Status& waited) mutable {
        ClientStatusAnswer answer = all(state(), live());
        if (waited.ok()) return done(std::move(answer));
        const auto late = std::ranges::find_if(
            answer.clients(), [](const auto& c) { return c.status() == "updating"; });
        if (late == answer.clients().end()) return done(std::move(answer));
        done(metadata::BusyForNow(absl::StrCat(
            "client ", late->id(), " has not caught up yet: it has configuration ",
            late->client_generation(), " of ", late->generation(), "; see service list")));
      },
      std::move(caller));
}

}  // namespace storpool::api
