#include "lib/env/posix/disk_file.h"

#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/utsname.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string_view>
#include <utility>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/env/posix/disk_place.h"
#include "lib/env/posix/durable_file.h"

namespace storpool::env {
namespace {

constexpr char kInUseMark[] = "storpool.in-use";

constexpr size_t kFillBytes = 1 << 20;

// A descriptor that closes itself unless it is released.
class Fd {
 public:
  explicit Fd(int fd) : fd_(fd) {}
  Fd(const Fd&) = delete;
  Fd& operator=(const Fd&) = delete;
  ~Fd() {
    if (fd_ >= 0) close(fd_);
  }
  int get() const { return fd_; }
  int Release() { return std::exchange(fd_, -1); }

 private:
  int fd_;
};

std::string SysBlock(dev_t device, std::string_view file) {
  // A partition has no queue of its own: it is its parent's.
  const std::string base = absl::StrCat("/sys/dev/block/", major(device), ":", minor(device));
  for (const char* way : {"/queue/", "/../queue/"}) {
    std::ifstream in(absl::StrCat(base, way, std::string(file)));
    std::string line;
    if (std::getline(in, line)) return line;
  }
  return "";
}

bool IsStacked(dev_t device) {
  const std::string sysfs = absl::StrCat("/sys/dev/block/", major(device), ":", minor(device));
  std::error_code error;
  const bool is_partition = std::filesystem::exists(sysfs + "/partition", error);
  return !std::filesystem::is_empty(sysfs + (is_partition ? "/../slaves" : "/slaves"), error);
}

absl::Status InspectBlockDevice(const std::string& path, const struct stat& file,
                                OpenedDisk* disk) {
  int sector = 0;
  unsigned physical = 0;
  if (ioctl(disk->fd, BLKGETSIZE64, &disk->info.size_bytes) != 0 ||
      ioctl(disk->fd, BLKSSZGET, &sector) != 0 || ioctl(disk->fd, BLKPBSZGET, &physical) != 0) {
    return absl::ErrnoToStatus(errno, absl::StrCat(path, ": size of the block device"));
  }
  // A drive that takes 512 bytes but keeps 4 KiB would read before each write of less.
  disk->info.sector_bytes = physical >= 4096 ? std::max(4096u, static_cast<uint32_t>(sector))
                                             : static_cast<uint32_t>(sector);
  disk->info.logical_sector_bytes = static_cast<uint32_t>(sector);
  disk->info.rotational = SysBlock(file.st_rdev, "rotational") == "1";
  const std::string discard = SysBlock(file.st_rdev, "discard_max_bytes");
  disk->info.can_discard = !discard.empty() && discard != "0";
  disk->is_stacked = IsStacked(file.st_rdev);
  return absl::OkStatus();
}

std::pair<long, long> KernelVersion() {
  utsname system = {};
  uname(&system);
  char* dot = nullptr;
  const long first = std::strtol(system.release, &dot, 10);
  return {first, *dot == '.' ? std::strtol(dot + 1, nullptr, 10) : 0};
}

// File systems pass RWF_NOWAIT to the drive's queue only from Linux 7.3 on, and only for reads of
// one block of an unencrypted file. MD may take such a refused read for a bad sector. What else
// could sleep is the journal, for the access time, and the extent tree: see IsExtentCached.
bool PrepareNowaitBlockReads(int fd, const struct stat& file, const struct statfs& system,
                             const struct statx& extended) {
  return system.f_type == EXT4_SUPER_MAGIC && system.f_bsize == kBlockBytes &&
         KernelVersion() >= std::pair(7L, 3L) && !IsStacked(file.st_dev) &&
         (extended.stx_attributes & STATX_ATTR_ENCRYPTED) == 0 &&
         fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NOATIME) == 0;
}

absl::Status InspectFile(const std::string& path, const struct stat& file, OpenedDisk* disk) {
  struct statfs system;
  if (fstatfs(disk->fd, &system) != 0) return absl::ErrnoToStatus(errno, path);
  disk->is_memory = system.f_type == TMPFS_MAGIC;
  disk->info.size_bytes = static_cast<uint64_t>(file.st_size);
  disk->info.rotational = SysBlock(file.st_dev, "rotational") == "1";
  // Whatever the drive can do: below a file there are page caches and 4 KiB blocks, and a write of
  // part of one is a read before it. Not in memory.
  disk->info.sector_bytes = disk->is_memory ? 512 : 4096;
  struct statx direct = {};
  const bool told = statx(disk->fd, "", AT_EMPTY_PATH, STATX_DIOALIGN, &direct) == 0 &&
                    (direct.stx_mask & STATX_DIOALIGN) != 0 && direct.stx_dio_offset_align != 0;
  if (!told || direct.stx_dio_offset_align > 512) {
    disk->info.logical_sector_bytes = disk->info.sector_bytes;
  }
  disk->has_nowait_block_reads = told && PrepareNowaitBlockReads(disk->fd, file, system, direct);
  return absl::OkStatus();
}

absl::Status OpenError(const std::string& path, int error) {
  if (error == EBUSY) {
    return InUseError(
        path +
        " is in use (mounted, or held by another process): release it or specify another disk");
  }
  if (error == EINVAL) {
    return absl::FailedPreconditionError(absl::StrCat(
        path, ": the file system cannot do O_DIRECT: choose another file system or a raw device"));
  }
  const absl::Status failure = absl::ErrnoToStatus(error, absl::StrCat("cannot open disk ", path));
  if (error != EACCES) return failure;
  return absl::PermissionDeniedError(absl::StrCat(failure.message(), "; give the user with id ",
                                                  geteuid(), " access to it and its directory"));
}

struct flock LockOf(const DiskPlace& place, bool is_only_read) {
  struct flock lock = {};
  lock.l_type = is_only_read ? F_RDLCK : F_WRLCK;
  lock.l_whence = SEEK_SET;
  lock.l_start = static_cast<off_t>(place.offset_bytes);
  lock.l_len = static_cast<off_t>(place.size_bytes);  // 0: to the end, wherever that is
  return lock;
}

// A lock does not reach from a drive to its partitions, or from a file to its loop devices.
absl::Status CheckOtherNames(const DiskPlace& place, const std::string& text, bool is_only_read) {
  for (const DiskPlace& name : OtherNamesOf(place)) {
    const Fd other(open(name.path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
    struct flock lock = LockOf(name, is_only_read);
    if (fcntl(other.get(), F_OFD_GETLK, &lock) != 0 || lock.l_type == F_UNLCK) continue;
    return InUseError(absl::StrCat(text, " is in use by another process, through ", name.path,
                                   ": stop it, or specify another disk"));
  }
  return absl::OkStatus();
}

// Keeps others of ours from these bytes, through whatever name, until the descriptor is closed.
absl::Status Lock(int fd, const DiskPlace& place, const std::string& text, bool is_only_read) {
  struct flock lock = LockOf(place, is_only_read);
  if (fcntl(fd, F_OFD_SETLK, &lock) == 0) return CheckOtherNames(place, text, is_only_read);
  if (errno != EAGAIN && errno != EACCES) return absl::ErrnoToStatus(errno, text);
  return InUseError(text + " is in use by another process: stop it, or specify another disk");
}

// A range of a drive cannot claim all of it: other ranges are others'. It can see that nobody has.
absl::Status CheckUnclaimed(const std::string& path, const std::string& text) {
  constexpr int kTries = 20;  // whoever looks at the same moment claims it for an instant
  for (int i = 0;; ++i) {
    const Fd claim(open(path.c_str(), O_RDONLY | O_EXCL | O_CLOEXEC));
    if (claim.get() >= 0) return absl::OkStatus();
    if (errno != EBUSY || i == kTries) return OpenError(text, errno);
    usleep(5000);
  }
}

// Neither does a mount show under another name. A drive is claimed also by partitions that the
// place does not touch, so its partitions are asked instead.
absl::Status CheckOtherNamesUnclaimed(const DiskPlace& place, const std::string& text) {
  for (const DiskPlace& name : OtherNamesOf(place)) {
    if (!ContainerOf(name.path) || HasPartitions(name.path)) continue;
    const absl::Status status =
        CheckUnclaimed(name.path, absl::StrCat(text, ", as ", name.path, ","));
    if (IsInUse(status)) return status;
  }
  return absl::OkStatus();
}

absl::Status CutToRange(const DiskPlace& place, const std::string& text, OpenedDisk* disk) {
  const uint64_t end = place.offset_bytes + place.size_bytes;
  if (end > disk->info.size_bytes) {
    return absl::OutOfRangeError(absl::StrCat(text, ": the range ends at ", end, " bytes, ",
                                              place.path, " has ", disk->info.size_bytes));
  }
  disk->is_range = true;
  disk->offset_bytes = place.offset_bytes;
  disk->info.size_bytes = place.size_bytes;
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<OpenedDisk> OpenDisk(const std::string& text, const DiskOptions& options) {
  const absl::StatusOr<DiskPlace> place = ParseDiskPlace(text);
  if (!place.ok()) return place.status();
  const std::string& path = place->path;
  struct stat file;
  if (stat(path.c_str(), &file) != 0) return OpenError(path, errno);
  OpenedDisk disk;
  disk.is_block_device = S_ISBLK(file.st_mode);
  if (!disk.is_block_device && !S_ISREG(file.st_mode)) {
    return absl::InvalidArgumentError(absl::StrCat(path, " is neither a file nor a block device"));
  }
  if (!options.is_only_read) SP_RETURN_IF_ERROR(CheckOtherNamesUnclaimed(*place, text));
  const int exclusive = disk.is_block_device && !place->is_range() ? O_EXCL : 0;
  const int use = options.is_only_read ? O_RDONLY : O_RDWR;
  Fd fd(open(path.c_str(), use | O_DIRECT | O_CLOEXEC | exclusive));
  if (fd.get() < 0) return OpenError(text, errno);
  disk.fd = fd.get();
  SP_RETURN_IF_ERROR(Lock(fd.get(), *place, text, options.is_only_read));
  if (disk.is_block_device && place->is_range()) SP_RETURN_IF_ERROR(CheckUnclaimed(path, text));
  SP_RETURN_IF_ERROR(disk.is_block_device ? InspectBlockDevice(path, file, &disk)
                                          : InspectFile(path, file, &disk));
  if (disk.info.sector_bytes != 512 && disk.info.sector_bytes != 4096) {
    return absl::FailedPreconditionError(absl::StrCat(path, ": sectors of ", disk.info.sector_bytes,
                                                      " bytes; only 512 and 4096 are supported"));
  }
  disk.info.size_bytes -= disk.info.size_bytes % disk.info.sector_bytes;
  if (place->is_range()) SP_RETURN_IF_ERROR(CutToRange(*place, text, &disk));
  // queue/write_cache can change while the disk is open. Asking for durability is always right:
  // the kernel drops FUA and flushes for as long as the drive has no cache.
  disk.info.volatile_cache = options.volatile_cache.value_or(true);
  if (!disk.is_block_device) disk.info.can_discard = options.discard_file;
  fd.Release();
  return disk;
}

bool IsInUse(const absl::Status& status) { return status.GetPayload(kInUseMark).has_value(); }

absl::Status InUseError(const std::string& text) {
  absl::Status status = absl::FailedPreconditionError(text);
  status.SetPayload(kInUseMark, absl::Cord());
  return status;
}

std::optional<FileSpace> SpaceOfFile(const std::string& place) {
  const absl::StatusOr<DiskPlace> parsed = ParseDiskPlace(place);
  struct stat file;
  struct statfs system;
  if (!parsed.ok() || stat(parsed->path.c_str(), &file) != 0 || !S_ISREG(file.st_mode) ||
      statfs(parsed->path.c_str(), &system) != 0 || system.f_blocks == 0) {
    return std::nullopt;
  }
  const auto unit_bytes = static_cast<uint64_t>(system.f_frsize);
  const int64_t hole_bytes = file.st_size - file.st_blocks * S_BLKSIZE;
  return FileSpace{.size_bytes = (system.f_blocks - system.f_bfree + system.f_bavail) * unit_bytes,
                   .free_bytes = system.f_bavail * unit_bytes,
                   .unallocated_bytes = static_cast<uint64_t>(std::max<int64_t>(hole_bytes, 0))};
}

bool IsExtentCached(const OpenedDisk& disk, uint64_t file_offset_bytes) {
  constexpr unsigned long kExt4GetCachedExtents = _IOWR('f', 42, fiemap);
  // Without room for extents, it only counts them.
  fiemap query = {};
  query.fm_start = file_offset_bytes;
  query.fm_length = 1;
  return ioctl(disk.fd, kExt4GetCachedExtents, &query) == 0 && query.fm_mapped_extents > 0;
}

uint64_t GrownBytesOf(const OpenedDisk& disk) {
  if (disk.is_range) return 0;
  uint64_t size_bytes = 0;
  if (disk.is_block_device) {
    if (ioctl(disk.fd, BLKGETSIZE64, &size_bytes) != 0) return 0;
  } else {
    struct statx file;
    if (statx(disk.fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_SIZE, &file) != 0) return 0;
    size_bytes = file.stx_size;
  }
  size_bytes -= size_bytes % disk.info.sector_bytes;
  return size_bytes - std::min(size_bytes, disk.info.size_bytes);
}

namespace {

absl::Status Fill(int fd, const std::string& path, uint64_t size_bytes,
                  const std::function<void(uint64_t)>& progress) {
  std::unique_ptr<void, decltype(&std::free)> zeroes(std::aligned_alloc(4096, kFillBytes),
                                                     &std::free);
  std::memset(zeroes.get(), 0, kFillBytes);
  for (uint64_t done = 0; done < size_bytes;) {
    const size_t part = std::min<uint64_t>(kFillBytes, size_bytes - done);
    const ssize_t written = pwrite(fd, zeroes.get(), part, static_cast<off_t>(done));
    if (written < 0 && errno == EINTR) continue;
    if (written <= 0) {
      return absl::ErrnoToStatus(
          written < 0 ? errno : ENOSPC,
          absl::StrCat("cannot write ", size_bytes, " bytes to ", path, ": after ", done,
                       " bytes; free some space or choose a smaller size"));
    }
    done += static_cast<uint64_t>(written);
    if (progress) progress(done);
  }
  return absl::OkStatus();
}

absl::Status SyncWithFolder(int fd, const std::string& path) {
  if (fsync(fd) != 0) return absl::ErrnoToStatus(errno, absl::StrCat(path, ": fsync"));
  return SyncDirectoryOf(path);
}

}  // namespace

absl::Status CreateDiskFile(const std::string& path, uint64_t size_bytes, bool sparse,
                            const std::function<void(uint64_t)>& progress) {
  if (size_bytes == 0 || size_bytes % kBlockBytes != 0) {
    return absl::InvalidArgumentError(absl::StrCat(path, ": the size, ", size_bytes,
                                                   " bytes, must be a multiple of ", kBlockBytes));
  }
  // O_DIRECT comes later: an open that is refused for it has made the file already.
  const Fd fd(open(path.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (fd.get() < 0 && errno == EEXIST) {
    return absl::AlreadyExistsError(
        absl::StrCat(path, " exists: remove it or choose another name"));
  }
  if (fd.get() < 0) return absl::ErrnoToStatus(errno, absl::StrCat("cannot create ", path));
  absl::Status status;
  if (fcntl(fd.get(), F_SETFL, O_DIRECT) != 0) {
    status = OpenError(path, errno);
  } else if (!sparse) {
    status = Fill(fd.get(), path, size_bytes, progress);
  } else if (ftruncate(fd.get(), static_cast<off_t>(size_bytes)) != 0) {
    status = absl::ErrnoToStatus(
        errno, absl::StrCat(path, ": cannot make it ", size_bytes, " bytes long"));
  }
  if (status.ok()) status = SyncWithFolder(fd.get(), path);
  if (!status.ok()) unlink(path.c_str());
  return status;
}

}  // namespace storpool::env
