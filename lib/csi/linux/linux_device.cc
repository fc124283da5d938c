#include "lib/csi/linux/linux_device.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <filesystem>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/csi/linux/programs.h"
#include "lib/csi/mount_table.h"
#include "lib/env/posix/descriptor.h"

namespace storpool::csi {
namespace {

struct alignas(kBlockBytes) Piece {
  std::array<char, kRequestBytesMax> bytes;
};

bool IsZero(const char* block) {
  return block[0] == 0 && std::memcmp(block, block + 1, kBlockBytes - 1) == 0;
}

class LinuxDevice final : public HeldDevice {
 public:
  LinuxDevice(int fd, std::string path, std::string scratch)
      : held_(fd), path_(std::move(path)), scratch_(std::move(scratch)) {}

  absl::Status MakeFile() {
    struct stat device, there;
    if (fstat(held_.fd(), &device) != 0) return HostError(errno, path_);
    number_ = DeviceNumber(major(device.st_rdev), minor(device.st_rdev));
    if (lstat(path_.c_str(), &there) == 0 && S_ISBLK(there.st_mode) &&
        there.st_rdev == device.st_rdev)
      return absl::OkStatus();
    std::error_code ignored;  // mknod says it, too
    std::filesystem::create_directories(std::filesystem::path(path_).parent_path(), ignored);
    std::filesystem::remove(path_, ignored);
    return mknod(path_.c_str(), S_IFBLK | 0660, device.st_rdev) == 0
               ? absl::OkStatus()
               : HostError(errno, "cannot make " + path_);
  }

  const std::string& path() const override { return path_; }
  uint64_t number() const override { return number_; }

  absl::StatusOr<std::string> ReadFirstBlock() override {
    alignas(kBlockBytes) std::array<char, kBlockBytes> block;
    errno = EIO;  // of a short read
    if (pread(held_.fd(), block.data(), block.size(), 0) != kBlockBytes)
      return HostError(errno, "cannot read " + path_);
    return std::string(block.data(), block.size());
  }

  absl::Status WriteFirstBlock(const std::string& bytes) override {
    alignas(kBlockBytes) std::array<char, kBlockBytes> block = {};
    bytes.copy(block.data(), block.size());
    SP_RETURN_IF_ERROR(OpenToWrite());
    SP_RETURN_IF_ERROR(Write(block.data(), block.size(), 0));
    return Sync();
  }

  // What is trimmed of a volume reads as zeroes.
  absl::Status ClearRest() override {
    SP_RETURN_IF_ERROR(OpenToWrite());
    const std::array<uint64_t, 2> range = {kBlockBytes, size_bytes_ - kBlockBytes};
    if (ioctl(written_->fd(), BLKDISCARD, range.data()) != 0)
      return HostError(errno, "cannot trim " + path_);
    return Sync();
  }

  absl::StatusOr<std::string> WriteRest(const std::vector<std::string>& mkfs) override {
    SP_RETURN_IF_ERROR(OpenToWrite());
    const env::Descriptor file(open(scratch_.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600));
    if (file.fd() < 0 || ftruncate(file.fd(), static_cast<off_t>(size_bytes_)) != 0) {
      return HostError(errno,
                       absl::StrCat("--scratch=", scratch_, " must support a sparse file of ",
                                    size_bytes_, " bytes, as tmpfs and xfs do"));
    }
    std::vector<std::string> words = mkfs;
    words.push_back(absl::StrCat("/proc/", getpid(), "/fd/", file.fd()));
    const absl::StatusOr<Host::Exit> exit = RunProgram(words);
    if (!exit.ok()) return exit.status();
    if (exit->code != 0)
      return absl::InternalError(
          absl::StrCat(words[0], " has failed: ", absl::StripAsciiWhitespace(exit->output)));
    SP_RETURN_IF_ERROR(CopyRest(file.fd()));
    SP_RETURN_IF_ERROR(Sync());
    std::string first(kBlockBytes, 0);
    if (pread(file.fd(), first.data(), first.size(), 0) != kBlockBytes)
      return HostError(errno, scratch_);
    return first;
  }

 private:
  // Fails while the device is mounted.
  absl::Status OpenToWrite() {
    if (written_ != nullptr) return absl::OkStatus();
    auto file = std::make_unique<env::Descriptor>(
        open(path_.c_str(), O_WRONLY | O_EXCL | O_DIRECT | O_CLOEXEC));
    if (file->fd() < 0 || ioctl(file->fd(), BLKGETSIZE64, &size_bytes_) != 0)
      return HostError(errno, "cannot write " + path_);
    written_ = std::move(file);
    return absl::OkStatus();
  }

  absl::Status Write(const char* bytes, size_t size, off_t at) {
    errno = EIO;  // of a short write
    const bool whole = pwrite(written_->fd(), bytes, size, at) == static_cast<ssize_t>(size);
    return whole ? absl::OkStatus() : HostError(errno, "cannot write " + path_);
  }

  // Also lets go of the device, so that it can be mounted.
  absl::Status Sync() {
    const std::unique_ptr<env::Descriptor> file = std::move(written_);
    return fsync(file->fd()) == 0 ? absl::OkStatus() : HostError(errno, "cannot write " + path_);
  }

  // Blocks of zeroes are there already, and the volume stays thin.
  absl::Status CopyRest(int file) {
    const auto piece = std::make_unique<Piece>();
    const char* const bytes = piece->bytes.data();
    for (off_t at = kBlockBytes; (at = lseek(file, at, SEEK_DATA)) >= 0;) {
      at -= at % kBlockBytes;
      const ssize_t got = pread(file, piece->bytes.data(), piece->bytes.size(), at);
      if (got < 0) return HostError(errno, scratch_);
      const size_t size = got / kBlockBytes * kBlockBytes;
      if (size == 0) return absl::OkStatus();  // No file system uses a part of a block.
      for (size_t begin = 0; begin < size; begin += kBlockBytes) {
        size_t end = begin;
        while (end < size && !IsZero(bytes + end)) end += kBlockBytes;
        if (end > begin)
          SP_RETURN_IF_ERROR(Write(bytes + begin, end - begin, at + static_cast<off_t>(begin)));
        begin = end;
      }
      at += static_cast<off_t>(size);
    }
    return errno == ENXIO ? absl::OkStatus() : HostError(errno, scratch_);
  }

  const env::Descriptor held_;
  const std::string path_;
  const std::string scratch_;
  uint64_t number_ = 0;
  uint64_t size_bytes_ = 0;
  std::unique_ptr<env::Descriptor> written_;
};

}  // namespace

absl::Status HostError(int error, const std::string& what) {
  return absl::InternalError(absl::ErrnoToStatus(error, what).message());
}

absl::StatusOr<uint64_t> DeviceNumberAt(const std::string& path) {
  struct stat device;
  if (stat(path.c_str(), &device) != 0) return HostError(errno, path);
  return DeviceNumber(major(device.st_rdev), minor(device.st_rdev));
}

absl::StatusOr<std::unique_ptr<HeldDevice>> HoldDevice(const std::string& device,
                                                       const std::string& path,
                                                       const std::string& scratch) {
  const int fd = open(device.c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC);
  if (fd < 0)
    return HostError(errno, absl::StrCat("cannot open ", device,
                                         ", for which the node service needs /dev of its machine"));
  auto held = std::make_unique<LinuxDevice>(fd, path, scratch);
  SP_RETURN_IF_ERROR(held->MakeFile());
  return held;
}

}  // namespace storpool::csi
