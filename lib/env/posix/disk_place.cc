#include "lib/env/posix/disk_place.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <linux/loop.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <limits>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "lib/base/size.h"

namespace storpool::env {
namespace {

constexpr uint64_t kRangeUnitBytes = 1 << 20;

}  // namespace

absl::StatusOr<DiskPlace> ParseDiskPlace(const std::string& text) {
  const size_t at = text.rfind('@');
  const size_t plus = text.rfind('+');
  if (at == std::string::npos || at == 0 || plus == std::string::npos || plus < at) {
    return DiskPlace{text};
  }
  const std::string_view all = text;
  const absl::StatusOr<uint64_t> offset = ParseSize(all.substr(at + 1, plus - at - 1));
  const absl::StatusOr<uint64_t> size = ParseSize(all.substr(plus + 1));
  if (!offset.ok() || !size.ok()) return DiskPlace{text};
  if (*size == 0 || *offset % kRangeUnitBytes != 0 || *size % kRangeUnitBytes != 0 ||
      *size > std::numeric_limits<uint64_t>::max() - *offset) {
    return absl::InvalidArgumentError(
        absl::StrCat(text, ": a range of bytes is PATH@OFFSET+SIZE, both whole MiBs, such as ",
                     text.substr(0, at), "@500G+500G"));
  }
  return DiskPlace{text.substr(0, at), *offset, *size};
}

namespace {

namespace fs = std::filesystem;

constexpr uint64_t kSysfsSectorBytes = 512;
constexpr uint64_t kNoEnd = uint64_t{1} << 62;

std::string LineOf(const fs::path& file) {
  std::ifstream in(file);
  std::string line;
  std::getline(in, line);
  return line;
}

uint64_t SectorsAsBytes(const fs::path& file) {
  return std::strtoull(LineOf(file).c_str(), nullptr, 10) * kSysfsSectorBytes;
}

// Empty if it is no block device.
fs::path SysfsOf(const std::string& path) {
  struct stat file;
  if (stat(path.c_str(), &file) != 0 || !S_ISBLK(file.st_mode)) return {};
  std::error_code ignored;
  return fs::canonical(
      absl::StrCat("/sys/dev/block/", major(file.st_rdev), ":", minor(file.st_rdev)), ignored);
}

// Empty if /dev lacks it.
std::string DeviceOf(const fs::path& sysfs) {
  const std::string path = "/dev/" + sysfs.filename().string();
  return SysfsOf(path).filename() == sysfs.filename() ? path : "";
}

std::vector<fs::path> EntriesOf(const fs::path& folder) {
  std::vector<fs::path> entries;
  std::error_code error;
  for (fs::directory_iterator it(folder, error), end; !error && it != end; it.increment(error)) {
    entries.push_back(it->path());
  }
  return entries;
}

std::vector<fs::path> PartitionsOf(const std::string& path) {
  std::vector<fs::path> entries = EntriesOf(SysfsOf(path));
  std::erase_if(entries, [](const fs::path& one) { return LineOf(one / "partition").empty(); });
  return entries;
}

// Adds the place, and its bytes in the partitions and loop devices on it.
void AddWithInnerNames(const DiskPlace& place, std::vector<DiskPlace>& names) {
  names.push_back(place);
  std::vector<fs::path> inner = PartitionsOf(place.path);
  std::error_code error;
  const std::string resolved = fs::canonical(place.path, error);
  for (const fs::path& device : EntriesOf("/sys/block")) {
    if (!error && LineOf(device / "loop/backing_file") == resolved) inner.push_back(device);
  }
  for (const fs::path& sysfs : inner) {
    const std::string device = DeviceOf(sysfs);
    const std::optional<DiskPlace> at = ContainerOf(device);
    if (!at) continue;
    const uint64_t begin = std::max(place.offset_bytes, at->offset_bytes);
    const uint64_t end =
        std::min(place.offset_bytes + place.size_bytes, at->offset_bytes + at->size_bytes);
    if (begin < end) AddWithInnerNames({device, begin - at->offset_bytes, end - begin}, names);
  }
}

}  // namespace

std::optional<DiskPlace> ContainerOf(const std::string& path) {
  const fs::path sysfs = SysfsOf(path);
  if (sysfs.empty()) return std::nullopt;
  const uint64_t size_bytes = SectorsAsBytes(sysfs / "size");
  if (size_bytes == 0) return std::nullopt;
  if (!LineOf(sysfs / "partition").empty()) {
    const std::string drive = DeviceOf(sysfs.parent_path());
    if (drive.empty()) return std::nullopt;
    return DiskPlace{drive, SectorsAsBytes(sysfs / "start"), size_bytes};
  }
  const std::string backing = LineOf(sysfs / "loop/backing_file");
  struct stat file;
  if (backing.empty() || stat(backing.c_str(), &file) != 0) return std::nullopt;
  // In another mount namespace, that path may name another file.
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return std::nullopt;
  loop_info64 loop = {};
  const bool is_same = ioctl(fd, LOOP_GET_STATUS64, &loop) == 0 && loop.lo_inode == file.st_ino &&
                       loop.lo_device == file.st_dev;
  close(fd);
  if (!is_same) return std::nullopt;
  return DiskPlace{backing, loop.lo_offset, size_bytes};
}

DiskPlace OutermostOf(const DiskPlace& place) {
  DiskPlace outer{place.path, place.offset_bytes, place.is_range() ? place.size_bytes : kNoEnd};
  while (const std::optional<DiskPlace> at = ContainerOf(outer.path)) {
    if (outer.offset_bytes >= at->size_bytes) break;
    outer = {at->path, at->offset_bytes + outer.offset_bytes,
             std::min(outer.size_bytes, at->size_bytes - outer.offset_bytes)};
  }
  return outer;
}

bool HasPartitions(const std::string& path) { return !PartitionsOf(path).empty(); }

std::vector<DiskPlace> OtherNamesOf(const DiskPlace& place) {
  std::vector<DiskPlace> names;
  AddWithInnerNames(OutermostOf(place), names);
  std::erase_if(names, [&place](const DiskPlace& name) {
    struct stat one, other;
    return stat(place.path.c_str(), &one) != 0 || stat(name.path.c_str(), &other) != 0 ||
           (one.st_dev == other.st_dev && one.st_ino == other.st_ino);
  });
  return names;
}

void RereadPartitions(const DiskPlace& place) {
  if (place.offset_bytes != 0 || !HasPartitions(place.path)) return;
  const int fd = open(place.path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return;
  ioctl(fd, BLKRRPART);
  close(fd);
}

}  // namespace storpool::env
