// Which driver of Linux holds a drive, by sysfs. Calls block; any thread.
//
// Always holds: all is checked before anything is changed, and each refusal says what to do.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "absl/status/statusor.h"

namespace storpool::env::nvme {

// Addresses are whole: ParsePciAddress.
class Bindings {
 public:
  // `root`: below which sys/ and dev/ are.
  explicit Bindings(std::string root = "") : root_(std::move(root)) {}

  // The path of the drive's IOMMU group, if vfio-pci holds it and a process could drive it.
  absl::StatusOr<std::string> GroupOfBound(const std::string& address) const;
  // Takes it from the kernel, unless that uses it, and lets the group "disk" drive it; until the
  // machine starts again. Needs root.
  absl::Status Bind(const std::string& address) const;
  // Gives it back, unless a process drives it. Likewise.
  absl::Status Unbind(const std::string& address) const;

  // A file of the function, such as "vendor", as a number; 0 if it has none.
  uint32_t NumberOf(const std::string& address, const std::string& file) const;

 private:
  std::string FolderOf(const std::string& address) const;
  std::string DriverOf(const std::string& address) const;
  // Of an NVMe drive that is alone in it.
  absl::StatusOr<std::string> GroupOf(const std::string& address) const;
  absl::Status CheckUnused(const std::string& address) const;
  // `driver` empty: the kernel chooses.
  absl::Status Give(const std::string& address, const std::string& driver) const;

  const std::string root_;
};

}  // namespace storpool::env::nvme
