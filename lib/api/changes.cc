// What has changed, for those who follow the cluster: each object as it is now.
#include <algorithm>
#include <memory>
#include <utility>

#include "lib/api/admin.h"
#include "lib/api/services.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::api {
namespace {

using metadata::ChangeHistory;

constexpr size_t kChangesPerAnswer = 1000;
constexpr Duration kWaitMax = Duration::Seconds(3600);
// A leader that began lately has not heard of all nodes and clients yet: nobody is told that these
// are down before.
constexpr int64_t kHearsAllSeconds = 5;

bool Wants(const ChangesRequest& request, ChangesRequest::Kind kind) {
  return request.kinds().empty() ||
         std::ranges::find(request.kinds(), kind) != request.kinds().end();
}

ChangesRequest::Kind KindOf(const ChangeHistory::Object& object) {
  switch (object.kind) {
    case ChangeHistory::Kind::kVolume:
      return ChangesRequest::VOLUMES;
    case ChangeHistory::Kind::kAttachment:
      return ChangesRequest::ATTACHMENTS;
    default:
      return ChangesRequest::SERVICES;
  }
}

bool SaysSomething(const ChangesAnswer& answer) {
  return !answer.changes().empty() || answer.list_anew();
}

}  // namespace

// Empty if it is gone: its ids alone are left.
storpool::Change Admin::AsItIs(const metadata::ChangeHistory::Change& changed,
                               const std::string& project) const {
  const auto& [kind, id, client] = changed.object;
  storpool::Change change;
  if (kind == ChangeHistory::Kind::kVolume) {
    const Volume* volume = state().FindVolume(id);
    if (volume != nullptr && !volume->has_trash()) {
      *change.mutable_volume() = Describe(*volume, project);
      return change;
    }
    Volume& gone = *change.mutable_volume()->mutable_volume();
    gone.set_id(id);
    gone.set_name(changed.name);
    gone.set_global_id(metadata::GlobalIdOf(state().cluster(), id));
  } else if (kind == ChangeHistory::Kind::kAttachment) {
    Attachment& attachment = *change.mutable_attachment();
    const auto known = state().attachments().find({id, client});
    if (known != state().attachments().end()) {
      attachment = Describe(known->second, project);
      return change;
    }
    attachment.set_volume(id);
    attachment.set_client(static_cast<uint32_t>(client));
    attachment.set_global_id(metadata::GlobalIdOf(state().cluster(), id));
    const Volume* volume = state().FindVolume(id);
    if (volume != nullptr) attachment.set_volume_name(metadata::NameOf(*volume));
  } else {
    const auto service = static_cast<uint32_t>(id);
    const bool is_node = kind == ChangeHistory::Kind::kNode;
    if (const Node* node = is_node ? state().FindNode(service) : nullptr) {
      *change.mutable_service() = Shown(*node, state(), live());
      return change;
    }
    if (const auto* known = is_node ? nullptr : state().FindClient(service)) {
      *change.mutable_service() = Shown(*known, live());
      return change;
    }
    change.mutable_service()->set_kind(is_node ? "server" : "client");
    change.mutable_service()->set_id(service);
  }
  change.set_gone(true);
  return change;
}

void Admin::AddServices(const ChangesRequest& request, uint64_t from, ChangesAnswer& answer) const {
  if (!Wants(request, ChangesRequest::SERVICES)) return;
  for (const auto& [id, node] : state().nodes()) {
    if (live().node(node.id()).change < from) continue;
    *answer.add_changes()->mutable_service() = Shown(node, state(), live());
  }
  for (const auto& [id, client] : state().clients()) {
    if (live().client(client.id()).change < from) continue;
    *answer.add_changes()->mutable_service() = Shown(client, live());
  }
}

void Admin::AddAlarms(const ChangesRequest& request, uint64_t after, ChangesAnswer& answer) const {
  if (!Wants(request, ChangesRequest::ALARMS)) return;
  for (const RaisedAlarm& alarm : live().alarms()) {
    if (live().last_raised(alarm) > after) *answer.add_changes()->mutable_alarm() = alarm;
  }
}

ChangesPosition Admin::Now() const {
  ChangesPosition now;
  now.set_version(state().version());
  now.set_term(leader_.term());
  now.set_services(live().last_change());
  now.set_alarms(live().alarms_raised());
  return now;
}

void Admin::AddChanges(const ChangesRequest& request, const std::string& project,
                       ChangesAnswer& answer) const {
  ChangesPosition& at = *answer.mutable_position();
  const ChangesPosition now = Now();
  answer.set_generation(generation());
  const auto changed = state().records().history.After(at.version(), kChangesPerAnswer);
  if (!changed.has_value() || at.version() > now.version()) {
    answer.set_list_anew(true);
    at = now;
    return;
  }
  for (const ChangeHistory::Change& one : *changed) {
    if (!Wants(request, KindOf(one.object)) || !metadata::Owns(project, one.project)) continue;
    *answer.add_changes() = AsItIs(one, project);
  }
  at.set_version(changed->size() < kChangesPerAnswer ? now.version() : changed->back().version);
  if (!project.empty()) return;  // Services and alarms are the cluster's.
  const bool hears_all = clock_.WallSeconds() - live().started_seconds() >= kHearsAllSeconds;
  if (at.term() == now.term()) {
    if (at.services() != now.services()) AddServices(request, at.services() + 1, answer);
    AddAlarms(request, at.alarms(), answer);
  } else if (hears_all) {  // what the former leader knew is lost: all, as it is now
    AddServices(request, 0, answer);
    AddAlarms(request, 0, answer);
  } else {
    return;
  }
  at.set_term(now.term());
  at.set_services(now.services());
  at.set_alarms(now.alarms());
}

void Admin::Call(const ChangesRequest& request, Done<ChangesAnswer> done) {
  auto answer = std::make_shared<ChangesAnswer>();
  *answer->mutable_position() = request.has_after() ? request.after() : Now();
  if (!request.has_after() && request.after_generation() != 0) {
    const auto version = state().records().history.VersionAt(request.after_generation());
    answer->set_list_anew(!version.has_value());
    answer->mutable_position()->set_version(version.value_or(state().version()));
    answer->mutable_position()->set_term(0);  // which services came or went since, nobody knows
  }
  if (!answer->list_anew()) AddChanges(request, done.caller().project(), *answer);
  answer->set_generation(generation());
  if (SaysSomething(*answer) || request.wait_seconds() == 0) return done(std::move(*answer));
  metadata::Caller caller = done.caller();
  const std::string project = caller.project();
  leader_.WaitUntil(
      [this, request, project, answer](const metadata::State&, const metadata::LiveView&) {
        AddChanges(request, project, *answer);
        return SaysSomething(*answer);
      },
      std::min(Duration::Seconds(request.wait_seconds()), kWaitMax),
      [answer, done = std::move(done)](const absl::Status&) mutable { done(std::move(*answer)); },
      std::move(caller));
}

}  // namespace storpool::api
