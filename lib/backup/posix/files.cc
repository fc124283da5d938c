#include "lib/backup/posix/files.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <system_error>

#include "absl/strings/str_cat.h"

namespace storpool::backup {

absl::Status FileError(int error, const char* action, const std::string& path) {
  const std::string text =
      absl::StrCat("cannot ", action, " ", path, ": ", std::generic_category().message(error));
  if (error == ENOSPC || error == EDQUOT || error == EFBIG) {
    return absl::ResourceExhaustedError(text + "; the target is full");
  }
  if (error == EACCES || error == EPERM || error == EROFS) return absl::PermissionDeniedError(text);
  if (error == ENOTDIR || error == EISDIR) return absl::InvalidArgumentError(text);
  return absl::UnavailableError(text);
}

absl::StatusOr<std::string> ReadWhole(int fd, const std::string& path, size_t bytes_max) {
  struct stat facts = {};
  if (fstat(fd, &facts) != 0) return FileError(errno, "read", path);
  if (static_cast<uint64_t>(facts.st_size) > bytes_max) {
    return absl::DataLossError(absl::StrCat(path, " is larger than ", bytes_max, " bytes"));
  }
  std::string bytes(static_cast<size_t>(facts.st_size), '\0');
  for (size_t done = 0; done < bytes.size();) {
    const ssize_t got = read(fd, &bytes[done], bytes.size() - done);
    if (got < 0 && errno != EINTR) return FileError(errno, "read", path);
    if (got == 0) bytes.resize(done);
    if (got > 0) done += static_cast<size_t>(got);
  }
  return bytes;
}

}  // namespace storpool::backup
