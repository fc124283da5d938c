#include "cli/image/image_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <string_view>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/env/posix/durable_file.h"

namespace storpool::cli {
namespace {

struct ImageSignature {
  std::string_view bytes;
  const char* format;
  const char* remedy = nullptr;  // if it is not supported
};
constexpr char kDecompress[] = "decompress it first";
constexpr char kConvert[] = "convert it with qemu-img first";
constexpr ImageSignature kImageSignatures[] = {
    {"QFI\xfb", "qcow2"},
    {"KDMV", "vmdk"},
    {"COWD", "vmdk"},
    {"# Disk DescriptorFile", "vmdk"},
    {"vhdxfile", "vhdx"},
    {"conectix", "VHD", kConvert},
    {"<<< ", "VDI", kConvert},
    {"\x1f\x8b\x08", "gzip", kDecompress},
    {"\3757zXZ", "xz", kDecompress},
    {"\x28\xb5\x2f\xfd", "zstd", kDecompress},
    {"BZh", "bzip2", kDecompress},
    {"PK\3\4", "zip", kDecompress},
};

// Of errno. Not kNotFound, which exit codes reserve for objects of the cluster.
absl::Status FileError(const char* action, const std::string& path) {
  const int error = errno;
  const absl::Status status =
      absl::ErrnoToStatus(error, absl::StrCat("cannot ", action, " ", path));
  return absl::IsResourceExhausted(status) ? status : absl::InvalidArgumentError(status.message());
}

uint64_t RoundUpToSector(uint64_t bytes) {
  return (bytes + kSectorBytes - 1) / kSectorBytes * kSectorBytes;
}

}  // namespace

std::string FormatByExtension(const std::string& path) {
  for (const char* format : {"raw", "qcow2", "vmdk", "vhdx"}) {
    if (absl::EndsWithIgnoreCase(path, absl::StrCat(".", format))) return format;
  }
  return "";
}

absl::StatusOr<std::unique_ptr<ImageFile>> ImageFile::Open(const std::string& path) {
  struct stat facts = {};
  if (stat(path.c_str(), &facts) != 0) return FileError("read", path);
  if (!S_ISREG(facts.st_mode) && !S_ISBLK(facts.st_mode)) {
    return absl::InvalidArgumentError(path + " is neither a regular file nor a block device");
  }
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return FileError("read", path);
  std::unique_ptr<ImageFile> file(new ImageFile(path, fd));
  const off_t size = lseek(fd, 0, SEEK_END);
  if (size < 0) return FileError("read", path);
  if (size == 0) return absl::InvalidArgumentError(path + " is empty");
  file->file_bytes_ = static_cast<uint64_t>(size);
  return file;
}

absl::StatusOr<std::unique_ptr<ImageFile>> ImageFile::Create(const std::string& path) {
  if (path == "-")
    return absl::InvalidArgumentError("standard output is not supported: name a file");
  struct stat facts = {};
  if (lstat(path.c_str(), &facts) == 0) {
    return absl::AlreadyExistsError(path + " exists: remove it, or name a new file");
  }
  // It has its final name in a temporary directory, because a vmdk records its own name.
  std::string directory = path + ".partial-XXXXXX";
  if (mkdtemp(directory.data()) == nullptr) return FileError("create", path);
  const std::string partial = directory / std::filesystem::path(path).filename();
  const int fd = open(partial.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  const absl::Status opened = fd < 0 ? FileError("create", path) : absl::OkStatus();
  std::unique_ptr<ImageFile> file(new ImageFile(path, fd));
  file->partial_directory_ = std::move(directory);
  file->partial_path_ = partial;
  SP_RETURN_IF_ERROR(opened);
  return file;
}

ImageFile::~ImageFile() {
  file_.Close();  // NFS keeps an open file in its directory.
  if (!partial_path_.empty()) unlink(partial_path_.c_str());
  if (!partial_directory_.empty()) rmdir(partial_directory_.c_str());
}

std::string ImageFile::location() const {
  std::error_code ignored;
  return std::filesystem::absolute(partial_path_.empty() ? path_ : partial_path_, ignored);
}

absl::StatusOr<std::string> ImageFile::DetectFormat() {
  std::string head(kSectorBytes, '\0');
  SP_RETURN_IF_ERROR(Read(0, {reinterpret_cast<uint8_t*>(head.data()), head.size()}));
  for (const auto& [bytes, format, remedy] : kImageSignatures) {
    if (!head.starts_with(bytes)) continue;
    if (remedy == nullptr) return format;
    return absl::InvalidArgumentError(absl::StrCat(path_, " is in ", format, " format: ", remedy,
                                                   ", or add 'format raw' to copy it unchanged"));
  }
  return "raw";
}

absl::Status ImageFile::Resize(uint64_t size_bytes) {
  if (ftruncate(file_.fd(), static_cast<off_t>(size_bytes)) != 0) return FileError("write", path_);
  file_bytes_ = size_bytes;
  return absl::OkStatus();
}

absl::Status ImageFile::Publish() {
  if (fsync(file_.fd()) != 0) return FileError("write", path_);
  SP_RETURN_IF_ERROR(env::RenameDurably(partial_path_, path_, {.replaces = false}));
  partial_path_.clear();
  return absl::OkStatus();
}

uint64_t ImageFile::size_bytes() const { return RoundUpToSector(file_bytes_); }

absl::StatusOr<std::vector<block::Extent>> ImageFile::Map(uint64_t offset_bytes) {
  using Extents = std::vector<block::Extent>;
  const uint64_t left = size_bytes() - offset_bytes;
  const off_t data = lseek(file_.fd(), static_cast<off_t>(offset_bytes), SEEK_DATA);
  if (data < 0) {  // Only a hole is left, or it cannot tell, or it has shrunk, which Read reports.
    const bool hole = errno == ENXIO && std::cmp_equal(lseek(file_.fd(), 0, SEEK_END), file_bytes_);
    return Extents{{left, hole}};
  }
  const uint64_t skipped =
      (static_cast<uint64_t>(data) - offset_bytes) / kSectorBytes * kSectorBytes;
  if (skipped > 0) return Extents{{std::min(skipped, left), true}};
  const off_t end = lseek(file_.fd(), data, SEEK_HOLE);
  if (end <= data) return Extents{{left, false}};
  return Extents{
      {std::min(RoundUpToSector(static_cast<uint64_t>(end)) - offset_bytes, left), false}};
}

absl::Status ImageFile::Read(uint64_t offset_bytes, std::span<uint8_t> target) {
  while (!target.empty() && offset_bytes < file_bytes_) {
    const ssize_t size =
        pread(file_.fd(), target.data(), target.size(), static_cast<off_t>(offset_bytes));
    if (size < 0) return FileError("read", path_);
    if (size == 0) return absl::InvalidArgumentError(path_ + " shrank while it was being read");
    offset_bytes += static_cast<uint64_t>(size);
    target = target.subspan(static_cast<size_t>(size));
  }
  std::ranges::fill(target, 0);
  return absl::OkStatus();
}

absl::Status ImageFile::Write(uint64_t offset_bytes, std::span<const uint8_t> bytes) {
  while (!bytes.empty()) {
    const ssize_t size =
        pwrite(file_.fd(), bytes.data(), bytes.size(), static_cast<off_t>(offset_bytes));
    if (size <= 0) return FileError("write", path_);
    offset_bytes += static_cast<uint64_t>(size);
    bytes = bytes.subspan(static_cast<size_t>(size));
  }
  return absl::OkStatus();
}

}  // namespace storpool::cli
