#include "lib/env/nvme/vfio_function.h"

#include <fcntl.h>
#include <linux/pci_regs.h>
#include <linux/vfio.h>
#include <sys/ioctl.h>

#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/env/posix/disk_file.h"

namespace storpool::env::nvme {

absl::StatusOr<std::unique_ptr<VfioFunction>> VfioFunction::Open(const std::string& group) {
  const int container = open("/dev/vfio/vfio", O_RDWR | O_CLOEXEC);
  if (container < 0)
    return absl::ErrnoToStatus(errno, "/dev/vfio/vfio; a unit needs DeviceAllow for it");
  const int fd = open(group.c_str(), O_RDWR | O_CLOEXEC);
  const int error = errno;
  std::unique_ptr<VfioFunction> function(new VfioFunction(container, fd));
  if (fd < 0 && error == EBUSY) {
    return InUseError("it is in use by another process: stop it, or specify another disk");
  }
  if (fd < 0)
    return absl::ErrnoToStatus(error, absl::StrCat(group, " is for root and the group disk"));
  if (ioctl(fd, VFIO_GROUP_SET_CONTAINER, &container) < 0 ||
      ioctl(container, VFIO_SET_IOMMU, VFIO_TYPE1v2_IOMMU) < 0) {
    return absl::ErrnoToStatus(
        errno, "its IOMMU, which needs the module vfio_iommu_type1 and interrupt remapping");
  }
  return function;
}

absl::StatusOr<uint64_t> VfioFunction::Share(const Mapping& memory) {
  const vfio_iommu_type1_dma_map map = {.argsz = sizeof map,
                                        .flags = VFIO_DMA_MAP_FLAG_READ | VFIO_DMA_MAP_FLAG_WRITE,
                                        .vaddr = reinterpret_cast<uint64_t>(memory.data()),
                                        .iova = next_address_,
                                        .size = memory.size_bytes()};
  if (ioctl(container_.fd(), VFIO_IOMMU_MAP_DMA, &map) < 0) {
    return absl::ErrnoToStatus(errno,
                               "each disk locks 8 MiB of memory: raise the limit, by ulimit -l or "
                               "LimitMEMLOCK of the unit");
  }
  next_address_ += map.size;
  return uint64_t{map.iova};
}

absl::StatusOr<std::unique_ptr<Mapping>> VfioFunction::TakeDevice(const std::string& address) {
  const int fd = ioctl(group_.fd(), VFIO_GROUP_GET_DEVICE_FD, address.c_str());
  if (fd < 0) return absl::ErrnoToStatus(errno, "vfio does not provide the device");
  device_ = std::make_unique<Descriptor>(fd);
  vfio_region_info bar = {sizeof bar, 0, VFIO_PCI_BAR0_REGION_INDEX, 0, 0, 0};
  vfio_region_info config = {sizeof config, 0, VFIO_PCI_CONFIG_REGION_INDEX, 0, 0, 0};
  if (ioctl(fd, VFIO_DEVICE_GET_REGION_INFO, &bar) < 0 ||
      ioctl(fd, VFIO_DEVICE_GET_REGION_INFO, &config) < 0) {
    return absl::ErrnoToStatus(errno, "its regions");
  }
  // It comes without the right to reach memory.
  const auto at = static_cast<off_t>(config.offset + PCI_COMMAND);
  uint16_t command = 0;
  const bool known = pread(fd, &command, sizeof command, at) == sizeof command;
  command |= PCI_COMMAND_MASTER | PCI_COMMAND_MEMORY;
  if (!known || pwrite(fd, &command, sizeof command, at) != sizeof command) {
    return absl::ErrnoToStatus(errno, "its configuration");
  }
  constexpr uint64_t kRegistersAndBellsBytes = 8192;
  if (bar.size < kRegistersAndBellsBytes)
    return absl::FailedPreconditionError("it has too few registers");
  return Mapping::OfRegisters(fd, bar.offset, kRegistersAndBellsBytes);
}

uint32_t VfioFunction::CountVectors() const {
  vfio_irq_info info = {sizeof info, 0, VFIO_PCI_MSIX_IRQ_INDEX, 0};
  return ioctl(device_->fd(), VFIO_DEVICE_GET_IRQ_INFO, &info) < 0 ? 0 : info.count;
}

absl::Status VfioFunction::SignalVectors(std::span<const int> events) {
  return Signal(VFIO_PCI_MSIX_IRQ_INDEX, events);
}

absl::Status VfioFunction::SignalRequest(int event) {
  return Signal(VFIO_PCI_REQ_IRQ_INDEX, {&event, 1});
}

absl::Status VfioFunction::Signal(uint32_t index, std::span<const int> events) {
  // A vfio_irq_set, and the descriptors behind it.
  std::vector<uint32_t> words = {static_cast<uint32_t>(sizeof(vfio_irq_set) + events.size_bytes()),
                                 VFIO_IRQ_SET_DATA_EVENTFD | VFIO_IRQ_SET_ACTION_TRIGGER, index, 0,
                                 static_cast<uint32_t>(events.size())};
  words.insert(words.end(), events.begin(), events.end());
  if (ioctl(device_->fd(), VFIO_DEVICE_SET_IRQS, words.data()) == 0) return absl::OkStatus();
  return absl::ErrnoToStatus(errno, "its interrupts");
}

}  // namespace storpool::env::nvme
