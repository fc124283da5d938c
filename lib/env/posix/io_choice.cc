#include "lib/env/posix/io_choice.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/env/posix/posix_device.h"

namespace storpool::env {
namespace {

Duration CpuOfThread() {
  timespec spent;
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &spent);
  return Duration::Nanos(int64_t{spent.tv_sec} * 1'000'000'000 + spent.tv_nsec);
}

// Reads one block again and again.
struct TrialRead final : DeviceIo {
  void OnDone(const absl::Status& status) override {
    if (status.ok() && --left > 0) device->Queue(this);
  }
  Device* device = nullptr;
  Buffer block;
  IoSlice slice;
  int left = 32;
};

Duration CostOfReads(const std::string& place, OpenedDisk disk, bool uses_io_uring) {
  constexpr Duration kLimit = Duration::Millis(100);  // A drive so slow gains nothing.
  PosixReactor reactor;
  std::array<TrialRead, 4> reads;
  disk.fd = fcntl(disk.fd, F_DUPFD_CLOEXEC, 0);
  if (disk.fd < 0) return {};
  const auto device =
      PosixDevice::Over(reactor, place, disk, {.disk = {}, .uses_io_uring = uses_io_uring});
  if (!device.ok()) return {};
  const Duration before = CpuOfThread();
  uint64_t offset_bytes = 0;
  for (TrialRead& read : reads) {
    read.device = device->get();
    read.block = reactor.pool().Allocate(kBlockBytes);
    read.slice = {read.block.data(), read.block.size()};
    read.slices = {&read.slice, 1};
    read.offset_bytes = std::exchange(offset_bytes, offset_bytes + 2 * kBlockBytes);
    read.device->Queue(&read);
  }
  const auto all_done = [&] {
    return std::ranges::all_of(reads, [](const TrialRead& read) { return read.left == 0; });
  };
  return reactor.RunUntil(all_done, kLimit) ? CpuOfThread() - before : Duration();
}

}  // namespace

absl::StatusOr<IoWish> ParseIoWish(const std::string& text) {
  if (text == "auto") return IoWish::kAuto;
  if (text == "libaio") return IoWish::kLibaio;
  if (text == "io_uring") return IoWish::kIoUring;
  return absl::InvalidArgumentError(
      absl::StrCat("--io=", text, " must be auto, libaio or io_uring"));
}

// The least of some rounds: whatever disturbs one only adds.
IoCosts TryBothWays(const std::string& place, const OpenedDisk& disk) {
  IoCosts least;
  for (int round = 0; round < 3; ++round) {
    const Duration io_uring = CostOfReads(place, disk, true);
    if (io_uring == Duration()) return {};
    const Duration libaio = CostOfReads(place, disk, false);
    least = round == 0
                ? IoCosts{libaio, io_uring}
                : IoCosts{std::min(least.libaio, libaio), std::min(least.io_uring, io_uring)};
  }
  return least;
}

absl::StatusOr<DeviceMaker> OpenPosixDisk(const std::string& place, const DiskOptions& options,
                                          IoWish wish) {
  const absl::StatusOr<OpenedDisk> disk = OpenDisk(place, options);
  if (!disk.ok()) return disk.status();
  const bool is_tried = wish == IoWish::kAuto && disk->is_block_device && !disk->info.rotational;
  const PosixDevice::Options chosen = {
      .disk = options,
      .uses_io_uring =
          is_tried ? TryBothWays(place, *disk).is_io_uring_cheaper() : wish == IoWish::kIoUring};
  absl::Cleanup close_disk = [fd = disk->fd] { close(fd); };
  return DeviceMaker(
      [place, disk, chosen, close_disk = std::move(close_disk)](
          PosixReactor& reactor) mutable -> absl::StatusOr<std::unique_ptr<RealDevice>> {
        std::move(close_disk).Cancel();
        return PosixDevice::Over(reactor, place, disk, chosen);
      });
}

}  // namespace storpool::env
