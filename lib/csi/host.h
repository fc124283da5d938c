// The machine as the node service sees it: its client daemon, mounts, devices and programs. Calls
// block; any thread.
//
// Contract: every mount that is made here names its volume, so that the kernel's table of mounts is
// all that the node service has to remember.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/types.h"
#include "storpool/v1/local.pb.h"
#include "third_party/csi/storpool/csi.pb.h"

namespace storpool::csi {

struct Mount {
  std::string path;
  // Of ours: the client, and the id of the volume. Else 0 and empty.
  uint32_t client = 0;
  std::string volume_id = {};
  uint64_t device_number = 0;
  bool is_raw = false;  // the device itself is bound to a file
  bool is_cover = false;
  bool read_only = false;
  std::string file_system = {};
};

// A block device that is held open: its number goes to no other volume meanwhile.
class HeldDevice {
 public:
  virtual ~HeldDevice() = default;
  // Ours for it, whose name tells client and volume.
  virtual const std::string& path() const = 0;
  virtual uint64_t number() const = 0;
  // Of kBlockBytes, from the volume and durably to it.
  virtual absl::StatusOr<std::string> ReadFirstBlock() = 0;
  virtual absl::Status WriteFirstBlock(const std::string& bytes) = 0;
  // All behind the first block reads as zeroes afterwards.
  virtual absl::Status ClearRest() = 0;
  // Runs `mkfs` on an empty file of the device's size, whose path is its last word, and copies all
  // but the first block durably to the device. Returns the first block.
  virtual absl::StatusOr<std::string> WriteRest(const std::vector<std::string>& mkfs) = 0;
};

class Host {
 public:
  struct Exit {
    int code = 0;
    std::string output;  // with its errors
  };

  virtual ~Host() = default;

  virtual absl::StatusOr<LocalStatusAnswer> AskClient() = 0;
  virtual absl::StatusOr<bool> AskIsBlank(const std::string& volume_id) = 0;
  virtual void Pause(Duration time) = 0;

  virtual absl::StatusOr<uint64_t> NumberOf(const LocalDevice& device) = 0;
  virtual absl::StatusOr<std::unique_ptr<HeldDevice>> Hold(uint32_t client,
                                                           const LocalDevice& device) = 0;
  // Removes what Hold has made; no mount of it is left.
  virtual absl::Status Forget(uint32_t client, const std::string& volume_id) = 0;
  virtual absl::StatusOr<Exit> Run(const std::vector<std::string>& words) = 0;

  // Of those on one path the topmost comes last.
  virtual absl::StatusOr<std::vector<Mount>> Mounts() = 0;
  // As that table would have it.
  virtual std::string RealPath(const std::string& path) = 0;
  // Both make `path`.
  virtual absl::Status MountDevice(const std::string& device, const std::string& path,
                                   const std::string& file_system,
                                   const std::vector<std::string>& options) = 0;
  virtual absl::Status Bind(const std::string& from, const std::string& path, bool read_only) = 0;
  // With something empty that cannot be written.
  virtual absl::Status Cover(const std::string& path) = 0;
  // The topmost. `lazily`: also while it is in use.
  virtual absl::Status Unmount(const std::string& path, bool lazily) = 0;
  // An empty folder or a file; none is no error.
  virtual absl::Status Remove(const std::string& path) = 0;
  virtual absl::StatusOr<NodeGetVolumeStatsResponse> UsageOf(const std::string& path) = 0;
};

}  // namespace storpool::csi
