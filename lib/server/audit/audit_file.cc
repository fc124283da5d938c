#include "lib/server/audit/audit_file.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>
#include <filesystem>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"

namespace storpool::embed {

void AuditFile::MoveAside() const {
  std::error_code ignored;  // Not all of them are there yet.
  for (int age = kOlderFiles; age > 0; --age) {
    std::filesystem::rename(age == 1 ? path_ : absl::StrCat(path_, ".", age - 1),
                            absl::StrCat(path_, ".", age), ignored);
  }
}

int AuditFile::Open() {
  struct stat facts = {};
  if (file_.has_value() && fstat(file_->fd(), &facts) == 0 && facts.st_nlink > 0) {
    if (facts.st_size < file_bytes_) return file_->fd();
    MoveAside();
  }
  const int fd =
      file_.emplace(open(path_.c_str(), O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC, 0600)).fd();
  // A line that was cut off must not take the next one with it.
  char last = '\n';
  const bool is_cut = fd >= 0 && fstat(fd, &facts) == 0 && facts.st_size > 0 &&
                      pread(fd, &last, 1, facts.st_size - 1) == 1 && last != '\n';
  return is_cut && write(fd, "\n", 1) != 1 ? -1 : fd;
}

void AuditFile::Write(std::string_view line) {
  const int fd = Open();
  const ssize_t written = fd < 0 ? -1 : write(fd, line.data(), line.size());
  if (written == std::ssize(line)) return;
  const absl::Status why = absl::ErrnoToStatus(written < 0 ? errno : ENOSPC, path_);
  file_.reset();
  log_.Log(
      env::LogLevel::kWarning, "audit",
      absl::StrCat(why.message(), "; it lacks ", std::string(line.substr(0, line.size() - 1))));
}

}  // namespace storpool::embed
