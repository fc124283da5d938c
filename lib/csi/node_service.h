// The node service: volumes that the client of this machine has, mounted for pods. It knows no
// key of the cluster, and keeps nothing but mounts.
//
// Always holds: a mount counts only while its device is the one that the client has for its volume
// now; any other is dead, and no pod gets it. One call at a time for each volume.
#pragma once

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/csi/host.h"
#include "lib/csi/words.h"
#include "lib/env/log_sink.h"

namespace storpool::csi {

class NodeService {
 public:
  // Host and log outlive it. `file_system`: what a blank volume gets unless its claim names one.
  NodeService(Host& host, env::LogSink& log, std::string file_system)
      : host_(host), log_(log), file_system_(std::move(file_system)) {}

  absl::StatusOr<Nothing> Stage(const NodeStageVolumeRequest& request) const;
  absl::StatusOr<Nothing> Unstage(const VolumePathRequest& request) const;
  absl::StatusOr<Nothing> Publish(const NodePublishVolumeRequest& request) const;
  absl::StatusOr<Nothing> Unpublish(const VolumePathRequest& request) const;
  absl::StatusOr<NodeExpandVolumeResponse> Expand(const NodeExpandVolumeRequest& request) const;

  // These change nothing.
  absl::StatusOr<NodeGetVolumeStatsResponse> GetStats(const VolumePathRequest& request) const;
  absl::StatusOr<VolumeHealthResponse> GetVolumeHealth(const VolumeRequest& request) const;
  absl::StatusOr<NodeGetStorageHealthResponse> GetStorageHealth(const Nothing&) const;
  absl::StatusOr<NodeGetInfoResponse> GetInfo(const Nothing&) const;
  // The ids of volumes that have dead mounts.
  absl::StatusOr<std::set<std::string>> FindDead() const;

  // Takes the dead mounts of a volume away, whoever uses them.
  absl::Status Sweep(const std::string& volume_id) const;

 private:
  // A volume that can be used.
  struct Here {
    LocalDevice device;
    std::unique_ptr<HeldDevice> held;
  };

  absl::StatusOr<std::vector<Mount>> DeadMounts(const std::string& volume_id) const;
  absl::StatusOr<Here> AwaitDevice(const std::string& volume_id, uint32_t first_generation,
                                   uint64_t size_bytes) const;
  absl::StatusOr<Here> Prepare(const NodeStageVolumeRequest& request) const;
  absl::StatusOr<std::optional<Mount>> MakeWayAt(const std::string& path,
                                                 const std::string& volume_id) const;
  absl::StatusOr<Mount> MountOnce(const NodeStageVolumeRequest& request, Here& here,
                                  bool grows) const;
  absl::StatusOr<Mount> MountAt(const std::string& path, const std::string& volume_id) const;
  absl::StatusOr<bool> UnmountAll(const VolumePathRequest& request) const;

  Host& host_;
  env::LogSink& log_;
  const std::string file_system_;
};

}  // namespace storpool::csi
