#include "lib/sim/admin_commands.h"

#include <utility>

namespace storpool::sim {
namespace {

constexpr Duration kConditionTime = Duration::Seconds(150);
constexpr Duration kStatusInterval = Duration::Millis(50);

}  // namespace

absl::Status AwaitThat(Cluster& cluster, const std::string& what,
                       const std::function<bool()>& holds) {
  if (cluster.Await(kConditionTime, [&] { return cluster.metadata().ready() && holds(); })) {
    return absl::OkStatus();
  }
  return absl::DeadlineExceededError(
      absl::StrCat("timed out waiting until ", what, "; ",
                   cluster.metadata().ready() ? StatusOf(cluster).summary() : "no leader"));
}

StatusAnswer StatusOf(Cluster& cluster) {
  absl::StatusOr<StatusAnswer> status;
  cluster.metadata().admin().Call(
      StatusRequest(), [&status](absl::StatusOr<StatusAnswer> said) { status = std::move(said); });
  SP_CHECK(status.ok());
  if (cluster.site().seams.on_status) cluster.site().seams.on_status(*status);
  return *std::move(status);
}

GovernorStatusAnswer GovernorOf(Cluster& cluster) {
  absl::StatusOr<GovernorStatusAnswer> governor;
  cluster.metadata().admin().Call(GovernorStatusRequest(),
                                  [&governor](auto said) { governor = std::move(said); });
  SP_CHECK(governor.ok());
  return *std::move(governor);
}

absl::Status AwaitHealthyStatus(Cluster& cluster) {
  Instant next;
  return AwaitThat(cluster, "status says healthy", [&] {
    if (cluster.world().now() < next) return false;
    next = cluster.world().now() + kStatusInterval;
    return StatusOf(cluster).healthy();
  });
}

absl::Status CreateAttachedVolume(Cluster& cluster, const std::string& name,
                                  const std::string& parent) {
  VolumeCreateRequest create;
  create.set_name(name);
  create.set_template_name("t");
  create.set_parent(parent);
  if (parent.empty()) create.set_size_bytes(cluster.options().load.volume_bytes);
  SP_RETURN_IF_ERROR(RunCommand(cluster, create));
  AttachRequest attach;
  attach.set_volume(name);
  attach.set_client(1);
  return RunCommand(cluster, attach);
}

absl::Status CreateSnapshot(Cluster& cluster, const std::string& volume, const std::string& name) {
  SnapshotCreateRequest request;
  SnapshotCreateRequest::One& one = *request.add_volumes();
  one.set_volume(volume);
  one.set_name(name);
  return RunCommand(cluster, request);
}

absl::Status DeleteVolumeAndSnapshot(Cluster& cluster, const std::string& volume,
                                     const std::string& snapshot) {
  DetachRequest detach;
  detach.set_volume(volume);
  detach.set_all(true);
  SP_RETURN_IF_ERROR(RunCommand(cluster, detach));
  for (const std::string& name : {volume, snapshot}) {
    VolumeDeleteRequest request;
    request.set_name(name);
    request.set_snapshot(name == snapshot);
    SP_RETURN_IF_ERROR(RunCommand(cluster, request));
  }
  return AwaitThat(cluster, absl::StrCat(volume, " and ", snapshot, " are gone"), [&] {
    for (const auto& [id, listed] : cluster.metadata().leader().state().volumes()) {
      if (listed.name() == volume || listed.name() == snapshot) return false;
    }
    return true;
  });
}

absl::Status CheckAdminCommands(Cluster& cluster) {
  SP_RETURN_IF_ERROR(CreateSnapshot(cluster, "v", "probe-base"));
  SP_RETURN_IF_ERROR(CreateAttachedVolume(cluster, "probe", "probe-base"));
  VolumeUpdateRequest update;
  update.set_name("probe");
  update.set_size_add_bytes(kChunkBytes);
  update.mutable_limits()->set_iops(1000);
  SP_RETURN_IF_ERROR(RunCommand(cluster, update));
  SP_RETURN_IF_ERROR(RunCommand(cluster, SpaceListRequest()));
  return DeleteVolumeAndSnapshot(cluster, "probe", "probe-base");
}

}  // namespace storpool::sim
