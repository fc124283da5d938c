#include "lib/env/posix/durable_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>

#include "absl/strings/str_cat.h"

namespace storpool::env {

absl::Status FileError(int error, const char* action, const std::string& path) {
  return absl::ErrnoToStatus(error, absl::StrCat("cannot ", action, " ", path));
}

absl::Status SyncDirectoryOf(const std::string& path, const FileOptions& options) {
  const std::string parent = path.substr(0, path.rfind('/') + 1) + ".";
  const Descriptor directory(open(parent.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  // Some network file systems cannot sync a directory, and need not.
  if (directory.fd() >= 0 && (fsync(directory.fd()) == 0 || errno == EINVAL)) {
    return absl::OkStatus();
  }
  if (errno == EACCES) {  // The directory may be written, but not read.
    const Descriptor file(open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (file.fd() >= 0 && syncfs(file.fd()) == 0) return absl::OkStatus();
  }
  return options.error(errno, "sync the directory of", path);
}

absl::Status RenameDurably(const std::string& from, const std::string& to,
                           const FileOptions& options) {
  int result = options.replaces
                   ? rename(from.c_str(), to.c_str())
                   : renameat2(AT_FDCWD, from.c_str(), AT_FDCWD, to.c_str(), RENAME_NOREPLACE);
  // NFS lacks that flag. The kernel has checked that the name is free.
  if (result != 0 && errno == EINVAL) result = rename(from.c_str(), to.c_str());
  return result == 0 ? SyncDirectoryOf(to, options) : options.error(errno, "create", to);
}

absl::Status WriteAt(int fd, const std::string& path, uint64_t offset, std::string_view bytes,
                     const FileOptions& options) {
  while (!bytes.empty()) {
    const ssize_t written =
        TEMP_FAILURE_RETRY(pwrite(fd, bytes.data(), bytes.size(), static_cast<off_t>(offset)));
    if (written <= 0) return options.error(written < 0 ? errno : ENOSPC, "write", path);
    bytes.remove_prefix(static_cast<size_t>(written));
    offset += static_cast<uint64_t>(written);
  }
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<DurableFile>> DurableFile::Begin(const std::string& path,
                                                                const FileOptions& options) {
  using enum FileOptions::Access;
  std::string temporary = path + options.suffix;
  const bool is_unique = options.suffix.ends_with("XXXXXX");
  if (!is_unique) unlink(temporary.c_str());
  const int fd = is_unique ? mkostemp(temporary.data(), O_CLOEXEC)
                           : open(temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
                                  options.access == kGroup ? 0660 : 0600);
  if (fd < 0) return options.error(errno, "create", path);
  std::unique_ptr<DurableFile> file(new DurableFile(path, temporary, options, fd));
  if (options.access == kEveryone && fchmod(fd, 0644) != 0) {
    return options.error(errno, "set the mode of", path);
  }
  if (options.owner && fchown(fd, options.owner->first, options.owner->second) != 0) {
    return options.error(errno, "set the owner of", path);
  }
  return file;
}

DurableFile::DurableFile(std::string path, std::string temporary, FileOptions options, int fd)
    : path_(std::move(path)),
      temporary_(std::move(temporary)),
      options_(std::move(options)),
      file_(fd) {}

DurableFile::~DurableFile() {
  if (!temporary_.empty()) unlink(temporary_.c_str());
}

absl::Status DurableFile::Append(std::string_view piece) {
  return WriteAt(fd(), path_, std::exchange(size_bytes_, size_bytes_ + piece.size()), piece,
                 options_);
}

absl::Status DurableFile::Finish() {
  if (fsync(fd()) != 0) return options_.error(errno, "write", path_);
  absl::Status renamed = RenameDurably(temporary_, path_, options_);
  if (renamed.ok()) temporary_.clear();
  return renamed;
}

absl::Status WriteFileDurably(const std::string& path, std::string_view bytes,
                              const FileOptions& options) {
  const auto file = DurableFile::Begin(path, options);
  if (!file.ok()) return file.status();
  const absl::Status written = (*file)->Append(bytes);
  return written.ok() ? (*file)->Finish() : written;
}

}  // namespace storpool::env
