#include "lib/host/lost_host.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/env/posix/host.h"
#include "lib/metadata/state/cluster/enrollment.h"
#include "lib/remedy/refusal.h"
#include "lib/server/membership/port_probe.h"

namespace storpool::host {

absl::StatusOr<HostInfo> PlanReplacement(rpc::AdminClient& admin, const HostListAnswer& hosts,
                                         const HostSetupOptions& options,
                                         HostEnrollRequest& enroll) {
  // Its removal may be waiting for this very host.
  const auto is_in_the_way = [&enroll](const HostInfo& info) {
    const Host& host = info.host();
    return host.state() == Host::REMOVING && info.status() == HostInfo::DOWN &&
           host.has_enrollment() && host.witness() == enroll.witness() &&
           host.enrollment().disks().empty() == enroll.disks().empty() &&
           (host.name() == enroll.name() || host.enrollment().address() == enroll.address());
  };
  const auto is_named = [&options](const HostInfo& info) {
    return info.host().name() == options.replaces && info.host().state() != Host::REMOVED;
  };
  enroll.set_replaces(options.replaces);
  enroll.set_force(options.force);
  const auto& all = hosts.hosts();
  const auto lost = options.replaces.empty() ? std::ranges::find_if(all, is_in_the_way)
                                             : std::ranges::find_if(all, is_named);
  if (lost == all.end()) return HostInfo();
  if (options.replaces.empty()) {
    SP_ASSIGN_OR_RETURN(const bool has_level,
                        admin.HasLevel(metadata::kReplacementLevel, rpc::DeadlineIn(30'000)));
    if (!has_level) return HostInfo();
  }
  enroll.set_replaces(lost->host().name());
  return *lost;
}

absl::Status InheritEncryption(rpc::AdminClient& admin, const std::string& lost,
                               DiskProtection& protection) {
  SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin.Ask(DiskListRequest()));
  for (const DiskInfo& info : list.disks()) {
    if (info.host() == lost && info.device().encrypted()) protection.set_encrypted(true);
  }
  return absl::OkStatus();
}

absl::Status CheckIsSilent(const Host& lost) {
  const std::string& address = lost.enrollment().address();
  if (!server::FindUnreachable({address}).empty() || !env::IsIpAddress(env::HostOf(address)))
    return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("host ", lost.name(), " still answers at ", address,
                   ", although metadata does not reach it; repair its network, or switch it off"));
}

absl::Status CheckHasReplaced(rpc::AdminClient& admin, const HostConfig& config,
                              const std::string& lost) {
  HostListRequest request;
  request.set_name(lost);
  const auto list = admin.Ask(request, /*timeout_ms=*/1000);
  if (lost == config.name || !list.ok() || list->hosts().empty() ||
      list->hosts(0).host().state() == Host::REMOVED || list->hosts(0).status() != HostInfo::DOWN) {
    return absl::OkStatus();
  }
  return remedy::Advise(
      absl::AlreadyExistsError("this host is already a member, so it cannot take the place of " +
                               lost),
      "omit 'replace', and run '{command}'", {{"storpoolctl host $0 remove", lost}});
}

std::vector<uint32_t> LostDisksOf(const DiskListAnswer& list, const Host::Enrollment& enrolled) {
  std::vector<uint32_t> lost;
  for (const DiskInfo& info : list.disks()) {
    const Disk& disk = info.disk();
    if (disk.node() == enrolled.id() && disk.state() != Disk::UP &&
        disk.soft_eject() == Disk::SOFT_EJECT_ON &&
        std::ranges::count(enrolled.disks(), disk.id()) == 0) {
      lost.push_back(disk.id());
    }
  }
  return lost;
}

DisksByGroup GroupsOfLostDisks(const DiskListAnswer& list, uint32_t node,
                               const std::vector<uint32_t>& lost, bool resumes) {
  std::vector<const DiskInfo*> former;
  std::set<std::string> inherited;
  for (const DiskInfo& info : list.disks()) {
    if (std::ranges::count(lost, info.disk().id()) == 0) continue;
    former.push_back(&info);
    if (resumes) inherited.insert(info.placement_groups().begin(), info.placement_groups().end());
  }
  const auto is_inherited = [&](const std::string& group) { return inherited.contains(group); };
  DisksByGroup by_class, groups;
  std::vector<uint32_t> all;
  for (const DiskInfo& info : list.disks()) {
    const Disk& disk = info.disk();
    if (disk.node() != node || disk.state() != Disk::UP ||
        !std::ranges::all_of(info.placement_groups(), is_inherited)) {
      continue;
    }
    by_class[disk.device_class()].push_back(disk.id());
    all.push_back(disk.id());
  }
  for (const DiskInfo* info : former) {
    const auto alike = by_class.find(info->disk().device_class());
    for (const std::string& group : info->placement_groups()) {
      if (alike == by_class.end() && group == info->disk().device_class()) continue;
      for (const uint32_t disk : alike == by_class.end() ? all : alike->second) {
        if (std::ranges::count(groups[group], disk) == 0) groups[group].push_back(disk);
      }
    }
  }
  return groups;
}

}  // namespace storpool::host
