#include "lib/host/growth.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/embed/disks/disk_key.h"
#include "lib/host/activation.h"
#include "lib/host/plan.h"
#include "lib/remedy/refusal.h"

namespace storpool::host {
namespace {

const DiskInfo* FindServingDisk(const DiskListAnswer& list, uint32_t node,
                                const std::string& path) {
  const auto found = std::ranges::find_if(list.disks(), [&](const DiskInfo& info) {
    return info.disk().node() == node && info.disk().state() == Disk::UP &&
           ResolvedDiskPath(info.device().path()) == ResolvedDiskPath(path);
  });
  return found == list.disks().end() ? nullptr : &*found;
}

// Returns the disk's stable path.
absl::StatusOr<std::string> FormatForHost(const HostLayout& layout, const HostConfig& config,
                                          const embed::HostDrive& drive, rpc::AdminClient& admin,
                                          const std::function<void(const std::string&)>& on_step) {
  HostPlan plan;
  SP_ASSIGN_OR_RETURN(plan.disks, InspectHostDisks({drive}, config.cluster.uuid, layout));
  const HostDisk& disk = plan.disks.front();
  HostEnrollRequest enroll;
  enroll.set_name(config.name);
  enroll.set_address(config.address);
  enroll.add_disks(disk.id);
  for (const bool dry_run : {true, false}) {
    enroll.set_dry_run(dry_run);
    SP_ASSIGN_OR_RETURN(const HostEnrollAnswer answer, admin.Ask(enroll));
    SP_RETURN_IF_ERROR(TakeEnrollment(answer.enrollment(), /*erase=*/false, plan));
  }
  const uint32_t id = plan.disk_ids.front();
  if (disk.id == id) return disk.path;
  SP_ASSIGN_OR_RETURN(const SecurityStatusAnswer security, admin.Ask(SecurityStatusRequest()));
  if (security.disks().encrypted() && config.disk_key.empty()) {
    return remedy::Advise(
        absl::FailedPreconditionError(
            "the cluster encrypts new disks, but this host has no key for " + disk.path),
        "set {}, or run '{command}'",
        {remedy::Setting("STORPOOL_NODE_DISK_KEY"), "storpoolctl disk protection encrypt off"});
  }
  on_step(absl::StrCat("Format ", disk.path, " as disk ", id));
  const std::string recovery_key =
      config.disk_key.empty() ? "" : embed::PublicKeySource(security.disks().recovery_key());
  SP_RETURN_IF_ERROR(FormatHostDisk(disk, id, config, recovery_key, layout));
  return disk.path;
}

}  // namespace

absl::Status AddHostDisk(const HostLayout& layout, const embed::HostDrive& drive,
                         const std::function<void(const std::string& step)>& on_step) {
  SP_ASSIGN_OR_RETURN(HostConfig config, LoadHostConfig(layout));
  const auto admin = ConnectAsHost(layout, config);
  SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin->Ask(DiskListRequest()));
  if (FindServingDisk(list, config.id, drive.path) != nullptr) {
    return PlaceHostDisks(layout, config, {drive.path});
  }
  SP_ASSIGN_OR_RETURN(const std::string path,
                      FormatForHost(layout, config, drive, *admin, on_step));
  // The settings let the node open it without metadata.
  if (std::ranges::count(config.disks, path) == 0) config.disks.push_back(path);
  SP_RETURN_IF_ERROR(
      ChangeHostSettings(layout, {{"STORPOOL_NODE_DISKS", absl::StrJoin(config.disks, ",")}}));
  DiskAddRequest request;
  request.set_node(config.id);
  request.set_path(path);
  const absl::Status added = admin->Ask(request).status();
  const absl::Status placed = PlaceHostDisks(layout, config, {path});
  if (placed.ok() || added.ok()) return placed;
  // A node that is not running opens it when it starts.
  return WithPayloadsOf(
      added, absl::UnavailableError(absl::StrCat(placed.message(), ": ", added.message())));
}

absl::Status PlaceHostDisks(const HostLayout& layout, const HostConfig& config,
                            const std::vector<std::string>& paths) {
  const auto admin = ConnectAsHost(layout, config);
  SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin->Ask(DiskListRequest()));
  std::set<uint32_t> ids;
  for (const std::string& path : paths) {
    const DiskInfo* info = FindServingDisk(list, config.id, path);
    if (info == nullptr) return absl::UnavailableError("waiting for the node to open " + path);
    ids.insert(info->disk().id());
  }
  SP_ASSIGN_OR_RETURN(const HostListAnswer hosts, admin->Ask(HostListRequest()));
  return PlaceInGroups(*admin, GroupsForNode(list, hosts, config.id),
                       [&ids](uint32_t id) { return !ids.contains(id); });
}

}  // namespace storpool::host
