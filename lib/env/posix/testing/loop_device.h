// A block device for tests: a loop device over a file of zeroes, gone with the object. Needs root
// and /dev/loop-control; where there is none the tests that use it say so and are skipped.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "absl/status/statusor.h"

namespace storpool::env {

class LoopDevice {
 public:
  // Its cache mode is "write back". kUnavailable: none can be had here, and why.
  static absl::StatusOr<std::unique_ptr<LoopDevice>> Make(const std::string& file,
                                                          uint64_t size_bytes,
                                                          uint32_t sector_bytes);
  LoopDevice(const LoopDevice&) = delete;
  LoopDevice& operator=(const LoopDevice&) = delete;
  ~LoopDevice();

  const std::string& path() const { return path_; }
  // A file of /sys/block/loopN/queue.
  std::string ReadQueue(const std::string& name) const;
  // Restored by the destructor: the kernel keeps these settings for the device's next user.
  bool WriteQueue(const std::string& name, const std::string& value);
  // Cache flushes that have reached the device.
  uint64_t Flushes() const;

 private:
  LoopDevice(std::string file, int number, int fd);

  const std::string file_;
  const std::string path_;
  const std::string queue_;
  const int fd_;
  std::map<std::string, std::string> original_settings_;
};

}  // namespace storpool::env
