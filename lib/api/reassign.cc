// Several changes of attachments at once.
#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "lib/api/admin.h"
#include "lib/api/attachment_progress.h"
#include "lib/metadata/leader/leader.h"

namespace storpool::api {
namespace {

using Key = metadata::State::Pair;

// What an entry asks for, by client.
class Wish {
 public:
  explicit Wish(const ReassignRequest::One& entry)
      : detach_(entry.detach().begin(), entry.detach().end()), detach_all_(entry.detach_all()) {
    for (const uint32_t client : entry.ro()) rights_[client] = READ_ONLY;
    for (const uint32_t client : entry.rw()) rights_[client] = READ_WRITE;
  }

  // The rights that the client is to have, none if it is to go; nullopt: it stays as it is.
  std::optional<Rights> For(uint32_t client) const {
    const auto named = rights_.find(client);
    if (named != rights_.end()) return named->second;
    if (detach_all_ || detach_.contains(client)) return RIGHTS_UNSPECIFIED;
    return std::nullopt;
  }
  // This session of the client ends, also if it is to get another one.
  bool Ends(const Attachment& a) const {
    const std::optional<Rights> wanted = For(a.client());
    return wanted && (a.detaching() || a.rights() != *wanted);
  }
  const std::map<uint32_t, Rights>& rights() const { return rights_; }
  const std::set<uint32_t>& detach() const { return detach_; }

 private:
  std::map<uint32_t, Rights> rights_;
  std::set<uint32_t> detach_;
  bool detach_all_;
};

// All that the entry asks for is so already, or is being carried out.
bool IsBeingDone(const ReassignRequest::One& entry, const metadata::State& state) {
  const absl::StatusOr<Volume> volume = state.FindAttachable(entry.volume(), entry.snapshot());
  if (!volume.ok()) return false;
  const Wish wish(entry);
  const auto is_there = [&](uint32_t client) {
    return state.attachments().contains(Key(volume->id(), client));
  };
  for (const auto& [client, rights] : wish.rights()) {
    if (!is_there(client)) return false;
  }
  if (!std::ranges::all_of(wish.detach(), is_there)) return false;
  auto it = state.attachments().lower_bound(Key(volume->id(), 0));
  for (; it != state.attachments().end() && it->first.first == volume->id(); ++it) {
    const metadata::AttachmentRecord& record = it->second;
    if (!wish.Ends(record.attachment())) continue;
    const Rights next = wish.For(record.attachment().client()).value_or(RIGHTS_UNSPECIFIED);
    if (!IsUnderWay(record, entry.force(), next, state)) return false;
  }
  return true;
}

enum class WaitFor { kDetached, kClientsThere, kAll };

// What a reassign waits for: the first of each kind. All is there, or gone, if there is none.
struct Progress {
  const metadata::AttachmentRecord* vain = nullptr;  // that will not go
  const metadata::AttachmentRecord* going = nullptr;
  const metadata::AttachmentRecord* coming = nullptr;

  bool settled() const { return vain != nullptr || (going == nullptr && coming == nullptr); }
};

void AddProgress(const ReassignRequest::One& entry, WaitFor what, const metadata::State& state,
                 const metadata::LiveView& live, Instant now, Progress& progress) {
  const absl::StatusOr<Volume> volume = state.FindVolume(entry.volume());
  if (!volume.ok()) return;  // deleted meanwhile
  const Wish wish(entry);
  auto it = state.attachments().lower_bound(Key(volume->id(), 0));
  for (; it != state.attachments().end() && it->first.first == volume->id(); ++it) {
    const metadata::AttachmentRecord& record = it->second;
    const Attachment& a = record.attachment();
    if (wish.Ends(a)) {
      if (progress.going == nullptr) progress.going = &record;
      if (progress.vain == nullptr && IsVain(record, state, live, now)) progress.vain = &record;
      continue;
    }
    const bool awaited =
        what == WaitFor::kAll || (what == WaitFor::kClientsThere && live.client(a.client()).up);
    const bool comes = awaited && wish.rights().contains(a.client()) && a.device().empty();
    if (comes && progress.coming == nullptr) progress.coming = &record;
  }
}

Progress ProgressOf(const ReassignRequest& request, WaitFor what, const metadata::State& state,
                    const metadata::LiveView& live, Instant now) {
  Progress progress;
  for (const ReassignRequest::One& entry : request.entries()) {
    AddProgress(entry, what, state, live, now, progress);
  }
  return progress;
}

}  // namespace

void Admin::Call(const ReassignRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  *command.mutable_reassign()->mutable_entries() = request.entries();
  NameRequest(done.caller(), command);
  const metadata::Caller asker = done.caller();
  auto wait = [this, request,
               done = std::move(done)](absl::StatusOr<metadata::CommandResult> r) mutable {
    if (!r.ok()) return done(r.status());
    ChangeAnswer answer;
    answer.set_generation(r->generation());
    if (done.caller().is_dry_run()) return done(answer);  // It is under way already.
    const bool missing = !request.has_timeout_seconds() || request.timeout_seconds() != 0;
    const WaitFor what = !request.wait() ? WaitFor::kDetached
                         : missing       ? WaitFor::kAll
                                         : WaitFor::kClientsThere;
    metadata::Caller caller = done.caller();
    auto settled = [this, request, what](const metadata::State& s, const metadata::LiveView& l) {
      return ProgressOf(request, what, s, l, clock_.Now()).settled();
    };
    auto report = [this, request, what, answer,
                   done = std::move(done)](const absl::Status& waited) mutable {
      const Progress progress = ProgressOf(request, what, state(), live(), clock_.Now());
      if (progress.vain != nullptr) return done(WhyStillThere(*progress.vain, leader_));
      if (waited.ok() || progress.settled()) return done(std::move(answer));
      done(progress.going != nullptr ? WhyStillThere(*progress.going, leader_)
                                     : WhyNotThere(*progress.coming, leader_));
    };
    leader_.WaitUntil(settled, TimeToAnswer(request.timeout_seconds()), std::move(report),
                      std::move(caller));
  };
  const bool is_under_way =
      request.entries_size() > 0 && std::ranges::all_of(request.entries(), [&](const auto& entry) {
        return IsBeingDone(entry, state());
      });
  if (is_under_way) return wait(ResultSoFar(state()));
  Propose(std::move(command), asker, std::move(wait));
}

}  // namespace storpool::api
