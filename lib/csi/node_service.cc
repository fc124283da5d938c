#include "lib/csi/node_service.h"

#include <algorithm>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/csi/formatting.h"

namespace storpool::csi {
namespace {

// For a device to appear, or to grow; kubelet asks again.
constexpr Duration kDevicePatience = Duration::Seconds(10);
constexpr Duration kLookForDevice = Duration::Millis(50);

const LocalDevice* DeviceOf(const LocalStatusAnswer& status, const std::string& volume_id) {
  const auto found = std::ranges::find(status.devices(), volume_id, &LocalDevice::global_id);
  return found == status.devices().end() ? nullptr : &*found;
}

absl::Status CheckMakesDevices(const LocalStatusAnswer& status) {
  if (status.makes_devices()) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      "client ", status.client(),
      " has block devices disabled: set STORPOOL_CLIENT_DEVICES=auto, and see its log"));
}

const Mount* TopmostAt(const std::vector<Mount>& mounts, const std::string& path) {
  const auto found = std::find_if(mounts.rbegin(), mounts.rend(),
                                  [&](const Mount& one) { return one.path == path; });
  return found == mounts.rend() ? nullptr : &*found;
}

bool AllowsOnePod(const VolumeCapability& capability) {
  const VolumeCapability::Mode mode = capability.access_mode().mode();
  return mode == VolumeCapability::SINGLE_NODE_WRITER ||
         mode == VolumeCapability::SINGLE_NODE_READER_ONLY ||
         mode == VolumeCapability::SINGLE_NODE_SINGLE_WRITER;
}

absl::Status MayNeedReplay(const absl::Status& mount_error) {
  return absl::UnavailableError(
      absl::StrCat(mount_error.message(),
                   ". If the journal needs a replay, the node that has the volume read-write does "
                   "that when it mounts it; if 'storpoolctl attach list' shows no such node, stop "
                   "the claim's pods and start them again"));
}

}  // namespace

// Mounts first: what is mounted and not listed afterwards has died. An empty id: of all volumes.
absl::StatusOr<std::vector<Mount>> NodeService::DeadMounts(const std::string& volume_id) const {
  const absl::StatusOr<std::vector<Mount>> mounts = host_.Mounts();
  if (!mounts.ok()) return mounts.status();
  const absl::StatusOr<LocalStatusAnswer> status = host_.AskClient();
  if (!status.ok()) return status.status();
  SP_RETURN_IF_ERROR(CheckMakesDevices(*status));
  std::vector<Mount> dead;
  for (const Mount& mount : *mounts) {
    const bool is_ours = mount.client == status->client() &&
                         mount.volume_id.starts_with(status->cluster_name() + ".");
    if (!is_ours || (!volume_id.empty() && mount.volume_id != volume_id)) continue;
    if (const LocalDevice* device = DeviceOf(*status, mount.volume_id)) {
      const absl::StatusOr<uint64_t> number = host_.NumberOf(*device);
      if (!number.ok()) return number.status();
      if (*number == mount.device_number) continue;
    }
    dead.push_back(mount);
  }
  return dead;
}

absl::StatusOr<std::set<std::string>> NodeService::FindDead() const {
  const absl::StatusOr<std::vector<Mount>> dead = DeadMounts("");
  if (!dead.ok()) return dead.status();
  std::set<std::string> ids;
  for (const Mount& mount : *dead) ids.insert(mount.volume_id);
  return ids;
}

absl::Status NodeService::Sweep(const std::string& volume_id) const {
  while (true) {
    const absl::StatusOr<std::vector<Mount>> dead = DeadMounts(volume_id);
    if (!dead.ok() || dead->empty()) return dead.status();
    // One at a time: others may go with it.
    const Mount& mount = dead->back();
    log_.Log(env::LogLevel::kWarning, "node",
             absl::StrCat("volume ", volume_id, " was taken from this node: ", mount.path,
                          " is unmounted"));
    SP_RETURN_IF_ERROR(host_.Unmount(mount.path, true));
    // A container that starts again would write to the machine's own disk there.
    const bool is_last = std::ranges::count(*dead, mount.path, &Mount::path) == 1;
    if (!mount.is_raw && is_last) SP_RETURN_IF_ERROR(host_.Cover(mount.path));
  }
}

// The client may not have heard yet that its former attachment is over, and offer that device.
absl::StatusOr<NodeService::Here> NodeService::AwaitDevice(const std::string& volume_id,
                                                           uint32_t first_generation,
                                                           uint64_t size_bytes) const {
  Here here;
  std::string lacks;
  for (Duration waited; waited <= kDevicePatience;) {
    const absl::StatusOr<LocalStatusAnswer> status = host_.AskClient();
    if (!status.ok()) return status.status();
    SP_RETURN_IF_ERROR(CheckMakesDevices(*status));
    const LocalDevice* device = DeviceOf(*status, volume_id);
    const bool is_there =
        device != nullptr && device->served() && device->first_generation() >= first_generation;
    if (is_there && device->size_bytes() >= size_bytes) {
      // Only what the client says while the device is held cannot be of a former volume.
      if (here.held != nullptr && here.device.path() == device->path()) return here;
      here.held = nullptr;
      auto held = host_.Hold(status->client(), *device);
      if (!held.ok()) return held.status();
      here = {*device, *std::move(held)};
      continue;
    }
    here.held = nullptr;
    lacks = absl::StrCat(is_there ? "has not grown" : "has no block device", " at client ",
                         status->client());
    SP_RETURN_IF_ERROR(
        Sweep(volume_id));  // ublk makes no new device before the dead one is closed.
    host_.Pause(kLookForDevice);
    waited = waited + kLookForDevice;
  }
  return absl::UnavailableError(
      absl::StrCat("volume ", volume_id, " ", lacks,
                   " yet; see 'storpoolctl attach list', and that client's log"));
}

absl::StatusOr<NodeService::Here> NodeService::Prepare(
    const NodeStageVolumeRequest& request) const {
  SP_RETURN_IF_ERROR(CheckCapability(request.volume_capability()));
  SP_RETURN_IF_ERROR(CheckId(request.volume_id()));
  uint32_t first_generation = 0;
  const auto told = request.publish_context().find(kFirstGenerationKey);
  if (told != request.publish_context().end() &&
      !absl::SimpleAtoi(told->second, &first_generation)) {
    return absl::InvalidArgumentError(
        "publish_context does not match what the controller returned");
  }
  absl::StatusOr<Here> here = AwaitDevice(request.volume_id(), first_generation, 0);
  if (here.ok()) SP_RETURN_IF_ERROR(Sweep(request.volume_id()));
  return here;
}

// The mount of the volume there; none if the path is free.
absl::StatusOr<std::optional<Mount>> NodeService::MakeWayAt(const std::string& path,
                                                            const std::string& volume_id) const {
  while (true) {
    const absl::StatusOr<std::vector<Mount>> mounts = host_.Mounts();
    if (!mounts.ok()) return mounts.status();
    const Mount* top = TopmostAt(*mounts, host_.RealPath(path));
    if (top == nullptr) return std::nullopt;
    if (top->volume_id == volume_id) return *top;
    if (!top->is_cover) {
      return absl::AlreadyExistsError(
          absl::StrCat(top->volume_id.empty() ? "something else" : "volume " + top->volume_id,
                       " is mounted at ", path));
    }
    SP_RETURN_IF_ERROR(host_.Unmount(top->path, true));
  }
}

absl::StatusOr<Mount> NodeService::MountAt(const std::string& path,
                                           const std::string& volume_id) const {
  const absl::StatusOr<std::vector<Mount>> mounts = host_.Mounts();
  if (!mounts.ok()) return mounts.status();
  const Mount* top = TopmostAt(*mounts, host_.RealPath(path));
  if (top != nullptr && top->volume_id == volume_id) return *top;
  return absl::NotFoundError(absl::StrCat("volume ", volume_id, " is not mounted at ", path));
}

// `grows`: also one that is mounted already, since that call may have been cut off before.
absl::StatusOr<Mount> NodeService::MountOnce(const NodeStageVolumeRequest& request, Here& here,
                                             bool grows) const {
  const std::string& path = request.staging_target_path();
  const VolumeCapability::MountVolume& asked = request.volume_capability().mount();
  const auto there = MakeWayAt(path, request.volume_id());
  if (!there.ok()) return there.status();
  if (!there->has_value()) {
    const auto options_given = request.volume_context().find(kMkfsOptionsKey);
    const FileSystemWish wish = {
        request.volume_id(), asked.fs_type(), file_system_,
        options_given == request.volume_context().end() ? "" : options_given->second,
        here.device.read_only() || IsOnlyRead(request.volume_capability()) ||
            request.publish_context().contains(kReadOnlyKey)};
    const absl::StatusOr<FileSystem> found = FindOrMakeFileSystem(host_, *here.held, wish);
    if (!found.ok()) return found.status();
    if (found->is_new)
      log_.Log(
          env::LogLevel::kInfo, "node",
          absl::StrCat("volume ", wish.volume_id, " was blank, and has ", found->type, " now"));
    if (!found->is_new && !wish.read_only)
      SP_RETURN_IF_ERROR(CheckFileSystem(host_, *here.held, wish, found->type));
    std::vector<std::string> options(asked.mount_flags().begin(), asked.mount_flags().end());
    if (found->type == "xfs") options.emplace_back("nouuid");  // A clone has that of its source.
    // Not "norecovery", which hides synced data: the kernel replays the journal, or refuses.
    if (wish.read_only) options.emplace_back("ro");
    const absl::Status mounted = host_.MountDevice(here.held->path(), path, found->type, options);
    if (!mounted.ok()) return here.device.read_only() ? MayNeedReplay(mounted) : mounted;
    grows = !found->is_new;
  }
  absl::StatusOr<Mount> mount = MountAt(path, request.volume_id());
  if (!mount.ok()) return mount;
  if (!asked.fs_type().empty() && asked.fs_type() != mount->file_system) {
    return absl::AlreadyExistsError(
        absl::StrCat("volume ", request.volume_id(), " is staged as ", mount->file_system));
  }
  if (grows && !mount->read_only) SP_RETURN_IF_ERROR(GrowFileSystem(host_, *here.held, *mount));
  return mount;
}

absl::StatusOr<Nothing> NodeService::Stage(const NodeStageVolumeRequest& request) const {
  SP_RETURN_IF_ERROR(Require({{"volume_id", !request.volume_id().empty()},
                              {"staging_target_path", !request.staging_target_path().empty()},
                              {"volume_capability", request.has_volume_capability()}}));
  absl::StatusOr<Here> here = Prepare(request);
  if (!here.ok()) return here.status();
  if (request.volume_capability().has_mount())
    SP_RETURN_IF_ERROR(MountOnce(request, *here, true).status());
  return Nothing();
}

absl::StatusOr<Nothing> NodeService::Publish(const NodePublishVolumeRequest& request) const {
  SP_RETURN_IF_ERROR(Require({{"volume_id", !request.volume_id().empty()},
                              {"target_path", !request.target_path().empty()},
                              {"volume_capability", request.has_volume_capability()}}));
  if (request.staging_target_path().empty())
    return absl::FailedPreconditionError("staging_target_path is missing");
  const VolumeCapability& capability = request.volume_capability();
  // kubelet does not stage again what has died under it.
  NodeStageVolumeRequest stage;
  stage.set_volume_id(request.volume_id());
  stage.set_staging_target_path(request.staging_target_path());
  *stage.mutable_volume_capability() = capability;
  *stage.mutable_publish_context() = request.publish_context();
  *stage.mutable_volume_context() = request.volume_context();
  absl::StatusOr<Here> here = Prepare(stage);
  if (!here.ok()) return here.status();
  Mount source = {.path = here->held->path(), .read_only = here->device.read_only()};
  if (capability.has_mount()) {
    const absl::StatusOr<Mount> staged = MountOnce(stage, *here, false);
    if (!staged.ok()) return staged.status();
    source = *staged;
  }
  const bool read_only = request.readonly() || IsOnlyRead(capability) || source.read_only;
  const auto there = MakeWayAt(request.target_path(), request.volume_id());
  if (!there.ok()) return there.status();
  if (const std::optional<Mount>& mount = *there; mount.has_value()) {
    if (mount->read_only == read_only && mount->is_raw == capability.has_block()) return Nothing();
    return absl::AlreadyExistsError(absl::StrCat(
        "volume ", request.volume_id(), " is already published there with different options"));
  }
  const absl::StatusOr<std::vector<Mount>> mounts = host_.Mounts();
  if (!mounts.ok()) return mounts.status();
  for (const Mount& other : *mounts) {
    if (!AllowsOnePod(capability) || other.volume_id != request.volume_id() ||
        other.path == source.path)
      continue;
    return absl::FailedPreconditionError(absl::StrCat(
        "volume ", request.volume_id(), " is for one pod, and published at ", other.path));
  }
  SP_RETURN_IF_ERROR(host_.Bind(source.path, request.target_path(), read_only));
  return Nothing();
}

// All that lies on the path. False: another volume is there, which stays.
absl::StatusOr<bool> NodeService::UnmountAll(const VolumePathRequest& request) const {
  SP_RETURN_IF_ERROR(Require(
      {{"volume_id", !request.volume_id().empty()}, {"the path", !request.path().empty()}}));
  bool has_swept = false;
  while (true) {
    const absl::StatusOr<std::vector<Mount>> mounts = host_.Mounts();
    if (!mounts.ok()) return mounts.status();
    const Mount* top = TopmostAt(*mounts, host_.RealPath(request.path()));
    if (top == nullptr) return true;
    if (!top->volume_id.empty() && top->volume_id != request.volume_id()) return false;
    const absl::Status unmounted = host_.Unmount(top->path, top->is_cover);
    if (unmounted.ok()) continue;
    if (std::exchange(has_swept, true)) return unmounted;
    SP_RETURN_IF_ERROR(Sweep(request.volume_id()));
  }
}

absl::StatusOr<Nothing> NodeService::Unpublish(const VolumePathRequest& request) const {
  const absl::StatusOr<bool> is_free = UnmountAll(request);
  if (!is_free.ok()) return is_free.status();
  if (*is_free) SP_RETURN_IF_ERROR(host_.Remove(request.path()));
  return Nothing();
}

// After this Kubernetes gives the volume to the next node.
absl::StatusOr<Nothing> NodeService::Unstage(const VolumePathRequest& request) const {
  SP_RETURN_IF_ERROR(UnmountAll(request).status());
  if (!CheckId(request.volume_id()).ok()) return Nothing();
  SP_RETURN_IF_ERROR(Sweep(request.volume_id()));
  const absl::StatusOr<LocalStatusAnswer> status = host_.AskClient();
  if (!status.ok()) return status.status();
  const absl::StatusOr<std::vector<Mount>> mounts = host_.Mounts();
  if (!mounts.ok()) return mounts.status();
  const auto left = std::ranges::find(*mounts, request.volume_id(), &Mount::volume_id);
  if (left != mounts->end()) {
    return absl::FailedPreconditionError(
        absl::StrCat("volume ", request.volume_id(), " is still mounted at ", left->path));
  }
  SP_RETURN_IF_ERROR(host_.Forget(status->client(), request.volume_id()));
  return Nothing();
}

absl::StatusOr<NodeExpandVolumeResponse> NodeService::Expand(
    const NodeExpandVolumeRequest& request) const {
  SP_RETURN_IF_ERROR(Require({{"volume_id", !request.volume_id().empty()},
                              {"volume_path", !request.volume_path().empty()}}));
  const absl::StatusOr<Mount> mount = MountAt(request.volume_path(), request.volume_id());
  if (!mount.ok()) return mount.status();
  const auto here = AwaitDevice(request.volume_id(), 0,
                                std::max<int64_t>(request.capacity_range().required_bytes(), 0));
  if (!here.ok()) return here.status();
  if (!mount->is_raw) {
    const absl::StatusOr<std::vector<Mount>> mounts = host_.Mounts();
    if (!mounts.ok()) return mounts.status();
    const auto writable = std::ranges::find_if(*mounts, [&](const Mount& one) {
      return one.volume_id == request.volume_id() && one.device_number == here->held->number() &&
             !one.read_only;
    });
    if (writable == mounts->end()) {
      return absl::FailedPreconditionError(absl::StrCat(
          "volume ", request.volume_id(), " is not mounted for writing; it grows when it is"));
    }
    SP_RETURN_IF_ERROR(GrowFileSystem(host_, *here->held, *writable));
  }
  NodeExpandVolumeResponse response;
  response.set_capacity_bytes(static_cast<int64_t>(here->device.size_bytes()));
  return response;
}

absl::StatusOr<NodeGetVolumeStatsResponse> NodeService::GetStats(
    const VolumePathRequest& request) const {
  SP_RETURN_IF_ERROR(Require(
      {{"volume_id", !request.volume_id().empty()}, {"volume_path", !request.path().empty()}}));
  const absl::StatusOr<Mount> mount = MountAt(request.path(), request.volume_id());
  if (!mount.ok()) return mount.status();
  return host_.UsageOf(mount->path);
}

absl::StatusOr<VolumeHealthResponse> NodeService::GetVolumeHealth(
    const VolumeRequest& request) const {
  SP_RETURN_IF_ERROR(Require({{"volume_id", !request.volume_id().empty()}}));
  SP_RETURN_IF_ERROR(CheckId(request.volume_id()));
  const absl::StatusOr<std::vector<Mount>> dead = DeadMounts(request.volume_id());
  if (!dead.ok()) return dead.status();
  const absl::StatusOr<LocalStatusAnswer> status = host_.AskClient();
  if (!status.ok()) return status.status();
  VolumeHealthResponse response;
  response.mutable_volume_health()->set_volume_id(request.volume_id());
  const LocalDevice* device = DeviceOf(*status, request.volume_id());
  if (dead->empty() && device != nullptr && device->served()) return response;
  VolumeHealth::Entry& entry = *response.mutable_volume_health()->add_health_statuses();
  entry.set_status(VolumeHealth::INACCESSIBLE);
  const bool waits = dead->empty() && device != nullptr;
  entry.set_reason(waits ? "WaitsForSession" : "Detached");
  entry.set_message(waits ? "its I/O is blocked until the client reaches metadata"
                          : "it was taken from this node; restart any pod that uses it");
  return response;
}

absl::StatusOr<NodeGetStorageHealthResponse> NodeService::GetStorageHealth(const Nothing&) const {
  const absl::StatusOr<LocalStatusAnswer> status = host_.AskClient();
  const absl::Status usable = status.ok() ? CheckMakesDevices(*status) : status.status();
  NodeGetStorageHealthResponse response;
  if (usable.ok() && status->hears_metadata()) return response;
  NodeGetStorageHealthResponse::Health& health = *response.add_backend_health();
  health.set_status(usable.ok() ? NodeGetStorageHealthResponse::STORAGE_DEGRADED
                                : NodeGetStorageHealthResponse::STORAGE_UNREACHABLE);
  health.set_reason(usable.ok() ? "NoMetadata" : "NoClient");
  health.set_message(
      usable.ok()
          ? "the client cannot reach metadata: I/O continues, but no volumes can be attached"
          : std::string(usable.message()));
  return response;
}

absl::StatusOr<NodeGetInfoResponse> NodeService::GetInfo(const Nothing&) const {
  const absl::StatusOr<LocalStatusAnswer> status = host_.AskClient();
  if (!status.ok()) return status.status();
  SP_RETURN_IF_ERROR(CheckMakesDevices(*status));
  if (status->cluster_name().empty()) {
    return absl::UnavailableError(
        absl::StrCat("client ", status->client(), " has not heard from metadata yet; see its log"));
  }
  NodeGetInfoResponse response;
  response.set_node_id(absl::StrCat(status->client()));
  response.set_max_volumes_per_node(kAttachmentsPerClientMax);
  *response.mutable_accessible_topology() = TopologyOf(status->cluster_name());
  if (!status->site().empty()) {
    (*response.mutable_accessible_topology()->mutable_segments())[kSiteTopologyKey] =
        status->site();
  }
  return response;
}

}  // namespace storpool::csi
