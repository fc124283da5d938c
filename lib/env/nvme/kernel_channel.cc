#include "lib/env/nvme/kernel_channel.h"

#include <fcntl.h>
#include <linux/nvme_ioctl.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/env/nvme/mapping.h"
#include "lib/env/nvme/nvme_device.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/disk_place.h"
#include "lib/env/posix/io_ring.h"

namespace storpool::env::nvme {
namespace {

class KernelChannel final : public Channel {
 public:
  KernelChannel(int block_device, int character_device)
      : claim_(block_device), file_(character_device) {}
  ~KernelChannel() override {
    while (under_way_ > 0) {
      ring_->Enter(1);
      for (IoRing::Answer answer; ring_->Take(answer);) --under_way_;
    }
  }

  // On the reactor's thread.
  absl::Status Start() {
    auto memory = Mapping::OfMemory(size_t{kSlots} * kSlotBytes);
    if (!memory.ok()) return memory.status();
    memory_ = *std::move(memory);
    auto ring = IoRing::Open(kSlots, /*long_answers=*/true);
    if (!ring.ok()) return ring.status();
    ring_ = *std::move(ring);
    return absl::OkStatus();
  }
  int file() const { return file_.fd(); }

  uint8_t* DataOf(uint32_t slot) override { return memory_->data() + size_t{slot} * kSlotBytes; }
  void Push(uint32_t slot, const Command& command, uint32_t size_bytes) override {
    nvme_uring_cmd passed = {};
    passed.opcode = static_cast<uint8_t>(command.opcode);
    passed.nsid = command.name_space;
    passed.addr = size_bytes == 0 ? 0 : reinterpret_cast<uint64_t>(DataOf(slot));
    passed.data_len = size_bytes;
    passed.cdw10 = command.dw10;
    passed.cdw11 = command.dw11;
    passed.cdw12 = command.dw12;
    ring_->Queue(file_.fd(), NVME_URING_CMD_IO, passed, slot);
    ++under_way_;
  }
  void Exchange() override { ring_->Enter(0); }
  std::optional<Answer> Take() override {
    IoRing::Answer answer;
    if (!ring_->Take(answer)) return std::nullopt;
    --under_way_;
    const auto slot = static_cast<uint32_t>(answer.tag);
    if (answer.result >= 0)
      return Answer{slot, StatusOf(answer.result), IsTransient(answer.result)};
    // EINTR: cancelled by a reset of the controller. The kernel retries no passthrough command.
    const int error = -answer.result;
    return Answer{slot, absl::UnavailableError(absl::ErrnoToStatus(error, "the kernel").message()),
                  error == EINTR || error == EAGAIN};
  }
  int event_fd() const override { return ring_->event_fd(); }
  absl::Status ended() const override { return ended_; }
  void Check() override {}  // The kernel answers for a drive that is gone.
  void GiveUp(const absl::Status& why) override { ended_.Update(why); }

 private:
  const Descriptor claim_;
  const Descriptor file_;
  std::unique_ptr<Mapping> memory_;
  std::unique_ptr<IoRing> ring_;
  int under_way_ = 0;
  absl::Status ended_;
};

absl::StatusOr<Identity> IdentityByKernel(int file) {
  const int number = ioctl(file, NVME_IOCTL_ID);
  std::array<std::array<uint8_t, kPageBytes>, 2> pages = {};
  for (const Identified what : {kTheNamespace, kTheController}) {
    nvme_admin_cmd command = {};
    command.opcode = static_cast<uint8_t>(Opcode::kIdentify);
    command.nsid = what == kTheNamespace ? number : 0;
    command.addr = reinterpret_cast<uint64_t>(pages[what].data());
    command.data_len = kPageBytes;
    command.cdw10 = what;
    const int result = number < 0 ? number : ioctl(file, NVME_IOCTL_ADMIN_CMD, &command);
    if (result < 0)
      return absl::ErrnoToStatus(errno,
                                 "it rejects NVMe commands; before Linux 6.2 they require root");
    if (result > 0) return StatusOf(result);
  }
  return IdentityOf(pages[kTheController], number, pages[kTheNamespace]);
}

}  // namespace

absl::StatusOr<DeviceMaker> OpenByKernel(const std::string& place, const DiskOptions& options) {
  const absl::StatusOr<DiskPlace> range = ParseDiskPlace(place);
  if (!range.ok()) return range.status();
  std::error_code none;
  const std::string name = std::filesystem::weakly_canonical(range->path, none).filename();
  const std::string block_name = "nvme" + name.substr(2);
  const absl::StatusOr<OpenedDisk> disk =
      OpenDisk(absl::StrCat("/dev/", block_name, place.substr(range->path.size())), options);
  if (!disk.ok()) return disk.status();
  auto channel = std::make_unique<KernelChannel>(
      disk->fd, open(range->path.c_str(), (options.is_only_read ? O_RDONLY : O_RDWR) | O_CLOEXEC));
  if (channel->file() < 0)
    return absl::ErrnoToStatus(errno, absl::StrCat("cannot open disk ", place));
  absl::StatusOr<Identity> identity = IdentityByKernel(channel->file());
  if (!identity.ok()) {
    return absl::Status(identity.status().code(), absl::StrCat("cannot open disk ", place, ": ",
                                                               identity.status().message()));
  }
  // The kernel knows the drive's quirks, and the limits of its IOMMU.
  const bool has_cache = identity->info.volatile_cache;
  identity->info = disk->info;
  identity->info.volatile_cache = options.volatile_cache.value_or(has_cache);
  identity->facts = FactsOfDrive(disk->fd);
  uint64_t most_kib = kSlotBytes >> 10;
  std::ifstream(absl::StrCat("/sys/block/", block_name, "/queue/max_hw_sectors_kb")) >> most_kib;
  identity->transfer_bytes_max = std::bit_floor(std::max<uint64_t>(most_kib << 10, kPageBytes));
  const NvmeDevice::Options made = {.name = place,
                                    .way = "NVMe commands through io_uring",
                                    .identity = *identity,
                                    .offset_bytes = disk->offset_bytes,
                                    .is_only_read = options.is_only_read,
                                    .deadline = {}};
  return DeviceMaker([made, channel = std::move(channel)](PosixReactor& reactor) mutable
                     -> absl::StatusOr<std::unique_ptr<RealDevice>> {
    if (absl::Status started = channel->Start(); !started.ok()) return started;
    return std::make_unique<NvmeDevice>(reactor, made, std::move(channel));
  });
}

}  // namespace storpool::env::nvme
