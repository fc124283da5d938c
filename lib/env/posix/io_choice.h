// Whether a disk is driven by libaio or by io_uring. Which costs less depends on kernel and driver,
// so it is tried. Calls block; any thread.
//
// Always holds: the trial only reads; in doubt it is libaio.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "lib/env/posix/disk_file.h"
#include "lib/env/posix/real_device.h"

namespace storpool::env {

enum class IoWish { kAuto, kLibaio, kIoUring };

// "auto", "libaio" or "io_uring".
absl::StatusOr<IoWish> ParseIoWish(const std::string& text);

// What the same reads have cost the calling thread, by each; zero: it did not work.
struct IoCosts {
  Duration libaio;
  Duration io_uring;
  // By a tenth: less is chance.
  bool is_io_uring_cheaper() const { return io_uring > Duration() && io_uring * 10 < libaio * 9; }
};
IoCosts TryBothWays(const std::string& place, const OpenedDisk& disk);

// OpenDisk, and the choice. Files and rotating drives get no trial: for a file system io_uring
// hands writes to threads of the kernel, which reads do not show, and a seek dwarfs either.
absl::StatusOr<DeviceMaker> OpenPosixDisk(const std::string& place, const DiskOptions& options,
                                          IoWish wish);

}  // namespace storpool::env
