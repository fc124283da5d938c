// The ublk driver of the kernel that this process runs on: devices made, started, recovered,
// resized and ended. Their requests: ublk_queue.h. Calls block; any thread.
//
// Invariant: a device is known by a mark of cluster, client and volume that the kernel keeps with
// it: whoever asks for a number that belongs to another by now is refused.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "lib/frontends/kernel/driver.h"
#include "lib/frontends/kernel/linux/links.h"
#include "lib/frontends/kernel/linux/ublk_words.h"

namespace storpool::kernel {

class LinuxUblk {
 public:
  struct Device {
    uint32_t number = 0;
    DeviceState state;
  };

  // `owner` as for LinuxNbd. An error says why there can be no devices, and what to do about it.
  static absl::StatusOr<std::unique_ptr<LinuxUblk>> Open(std::string owner);

  bool resizes() const { return (features_ & kUblkResizes) != 0; }

  // Those of this client, by global id. What one left that never began is removed.
  std::map<std::string, Device> Find();
  // A number for a new device, which Start makes one when its queue is open.
  absl::StatusOr<uint32_t> Add(const DeviceOrder& order);
  absl::Status Start(uint32_t number);
  // Before and after its queue is opened. kNotFound: it was ended.
  absl::Status BeginRecovery(uint32_t number, const std::string& global_id);
  absl::Status EndRecovery(uint32_t number);
  absl::Status Resize(uint32_t number, const DeviceOrder& order);
  absl::Status Rename(uint32_t number, const DeviceOrder& order);
  // Ends a device whose queue is open or was never recovered. kFailedPrecondition: it is mounted,
  // or another process has opened it exclusively, and `force` is not given. Processes that merely
  // read or write it are not detected.
  absl::Status Stop(uint32_t number, const std::string& global_id, bool force);
  // Its queue is closed.
  absl::Status Remove(uint32_t number);

 private:
  LinuxUblk(std::string owner, uint64_t features) : owner_(std::move(owner)), features_(features) {}

  uint64_t MarkOf(const std::string& global_id) const;
  // kNotFound: the number is no device, or that of another volume.
  absl::Status CheckIsOurs(uint32_t number, const std::string& global_id) const;
  absl::Status Flush(uint32_t number) const;

  const std::string owner_;
  const uint64_t features_;
  const Links links_{Links::Folders()};
};

}  // namespace storpool::kernel
