// Commands about hosts: list, rack, site, remove, forget.
#include "lib/health/hosts.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/api/admin.h"
#include "lib/api/metadata_group.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/errors.h"
#include "lib/model/cluster_level.h"

namespace storpool::api {
namespace {

using metadata::ChangeHost;

absl::StatusOr<HostInfo> FindInHosts(const health::HostsView& view, const std::string& name) {
  health::Hosts hosts = health::AllHosts(view);
  if (hosts.contains(name)) return std::move(hosts[name]);
  return metadata::ObjectDoesNotExist(
      {kinds::kHost, name}, absl::StrCat("host ", name, " does not exist; 'host list' shows all"));
}

metadata::Command HostStep(const std::string& name, ChangeHost::Step step) {
  metadata::Command command;
  command.mutable_change_host()->set_name(name);
  command.mutable_change_host()->set_step(step);
  return command;
}

// Until then it is not known what the disks have space for, or where metadata runs.
bool HasAllReports(const health::HostsView& view) {
  return !view.metadata.daemons().empty() &&
         std::ranges::all_of(view.leader.state().disks(), [&](const auto& entry) {
           const Disk& disk = entry.second.disk();
           return disk.state() != Disk::UP || view.leader.live().room(disk.id()) != nullptr;
         });
}

absl::Status CheckRemovable(const health::HostsView& view, const Host& host) {
  // Below the level the log refuses the command, and says how to raise it.
  if (view.leader.state().cluster_level() < model::kHostsLevel) return absl::OkStatus();
  if (host.state() == Host::REMOVING) return absl::OkStatus();
  if (!HasAllReports(view)) {
    return metadata::BusyForNow("not all daemons have reported to the metadata leader: try again");
  }
  const std::vector<std::string> obstacles = health::ObstaclesToRemoval(view, host);
  if (obstacles.empty()) return absl::OkStatus();
  return metadata::Busy(
      absl::StrCat("host ", host.name(), " cannot be removed: ", absl::StrJoin(obstacles, "; ")));
}

}  // namespace

health::HostsView Admin::ViewOfHosts() const { return {leader_, StatusOfMetadata(), clock_.Now()}; }

absl::StatusOr<HostInfo> Admin::InfoOfHost(const std::string& name) const {
  return FindInHosts(ViewOfHosts(), name);
}

void Admin::Call(const HostListRequest& request, Done<HostListAnswer> done) {
  HostListAnswer answer;
  if (request.name().empty()) {
    for (auto& [name, info] : health::AllHosts(ViewOfHosts()))
      *answer.add_hosts() = std::move(info);
  } else {
    absl::StatusOr<HostInfo> info = InfoOfHost(request.name());
    if (!info.ok()) return done(info.status());
    *answer.add_hosts() = *std::move(info);
  }
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const HostUpdateRequest& request, Done<ChangeAnswer> done) {
  const absl::StatusOr<HostInfo> info = InfoOfHost(request.name());
  if (!info.ok()) return done(info.status());
  if (request.has_rack() + request.has_site() + !request.address().empty() != 1) {
    return done(metadata::InvalidParam("specify either a rack, a site or an address"));
  }
  metadata::Command command;
  ChangeHost& change = *command.mutable_change_host();
  change.set_name(request.name());
  if (request.has_rack()) change.set_rack(request.rack());
  if (request.has_site()) change.set_site(request.site());
  if (!request.address().empty()) change.set_address(request.address());
  Change(std::move(command), std::move(done));
}

void Admin::Call(const HostRemoveRequest& request, Done<ChangeAnswer> done) {
  const health::HostsView view = ViewOfHosts();
  const absl::StatusOr<HostInfo> info = FindInHosts(view, request.name());
  if (!info.ok()) return done(info.status());
  Host host = info->host();
  if (request.cancel())
    return Change(HostStep(host.name(), ChangeHost::CANCEL_REMOVAL), std::move(done));
  if (host.state() == Host::REMOVED) {
    ChangeAnswer answer;
    answer.set_generation(generation());
    answer.set_info("nothing changed: already removed");
    return done(std::move(answer));
  }
  host.set_removal_forced(request.force());
  if (absl::Status s = CheckRemovable(view, host); !s.ok()) return done(s);
  const auto step = request.force() ? ChangeHost::BEGIN_FORCED_REMOVAL : ChangeHost::BEGIN_REMOVAL;
  Change(HostStep(host.name(), step), std::move(done));
}

void Admin::Call(const HostForgetRequest& request, Done<ChangeAnswer> done) {
  const absl::StatusOr<HostInfo> info = InfoOfHost(request.name());
  if (!info.ok()) return done(info.status());
  if (info->metadata() != HostInfo::METADATA_NONE && info->host().state() != Host::REMOVED) {
    return done(metadata::Busy(absl::StrCat("host ", request.name(), " runs metadata: use 'host ",
                                            request.name(), " remove'")));
  }
  Change(HostStep(request.name(), ChangeHost::FORGET), std::move(done));
}

// Each step is safe to repeat, so one that fails is left to the next call.
void Admin::ContinueRemovals() {
  // A restored state may predate a cancellation, and a stalled log must not fill with repeats.
  if (state().cluster().restoring() || leader_.rollback_guard().halted_by() != nullptr ||
      leader_.proposals().UncommittedFor() > Duration::Seconds(1)) {
    return;
  }
  for (const auto& [key, host] : state().records().hosts.all()) {
    if (host.state() != Host::REMOVING) continue;
    const health::RemovalPlan plan = health::PlanRemoval(ViewOfHosts(), host);
    if (plan.may_finish) {
      leader_.Propose(HostStep(host.name(), ChangeHost::FINISH_REMOVAL), [](const auto&) {});
    } else if (!plan.daemon_to_remove.empty()) {
      MetadataRemoveRequest remove;
      remove.set_daemon(plan.daemon_to_remove);
      remove.set_force(true);
      self_.group->Remove(remove, [](const absl::Status&) {});
    }
  }
}

}  // namespace storpool::api
