// A PCI function that this process holds by vfio-pci: its registers, its interrupts, and the memory
// that it may reach. Calls block; one thread at a time.
//
// Always holds: the drive reaches what Share has given it and nothing else; it is not touched
// before TakeDevice, and stops when this is destroyed.
#pragma once

#include <memory>
#include <span>
#include <string>

#include "absl/status/statusor.h"
#include "lib/env/nvme/mapping.h"
#include "lib/env/posix/descriptor.h"

namespace storpool::env::nvme {

class VfioFunction {
 public:
  // `group`: its file in /dev/vfio.
  static absl::StatusOr<std::unique_ptr<VfioFunction>> Open(const std::string& group);

  // Pins it, and returns its address as the drive sees it. It outlives this.
  absl::StatusOr<uint64_t> Share(const Mapping& memory);
  // Resets the function. Its registers are let go before this is destroyed.
  absl::StatusOr<std::unique_ptr<Mapping>> TakeDevice(const std::string& address);

  uint32_t CountVectors() const;
  // Once: an eventfd, or -1, for each of the first vectors.
  absl::Status SignalVectors(std::span<const int> events);
  // When the kernel wants the function back.
  absl::Status SignalRequest(int event);

 private:
  VfioFunction(int container, int group) : container_(container), group_(group) {}
  absl::Status Signal(uint32_t index, std::span<const int> events);

  // Closed in reverse.
  const Descriptor container_;
  const Descriptor group_;
  std::unique_ptr<Descriptor> device_;
  uint64_t next_address_ = uint64_t{1} << 20;
};

}  // namespace storpool::env::nvme
