#include "lib/server/audit/audit_file.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace storpool::server {
namespace {

constexpr uint64_t kPageBytes = 512 << 10;  // above the longest line

// Reads the whole lines in the page before `end`. Returns the offset of the oldest.
absl::StatusOr<uint64_t> ReadLinesBefore(const std::string& path, uint64_t end,
                                         std::vector<std::string>& lines) {
  std::string text(std::min(end, kPageBytes), '\0');
  const uint64_t begin = end - text.size();
  const env::Descriptor file(open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (file.fd() < 0 || pread(file.fd(), text.data(), text.size(), static_cast<off_t>(begin)) < 0) {
    return absl::InternalError(absl::ErrnoToStatus(errno, "cannot read " + path).message());
  }
  size_t partial = begin == 0 ? 0 : text.find('\n') + 1;
  if (partial == text.size()) partial = 0;  // Damage that fills the page must not stop the reader.
  lines = absl::StrSplit(text.substr(partial), '\n', absl::SkipEmpty());
  std::ranges::reverse(lines);
  return begin + partial;
}

}  // namespace

std::string AuditFile::PathOf(int age) const {
  return age == 0 ? path_ : absl::StrCat(path_, ".", age);
}

// A position is "INODE:OFFSET".
absl::StatusOr<AuditFile::Page> AuditFile::Read(const std::string& position) const {
  uint64_t inode = 0, end = UINT64_MAX;
  const std::pair<std::string, std::string> parts = absl::StrSplit(position, ':');
  if (!position.empty() &&
      (!absl::SimpleAtoi(parts.first, &inode) || !absl::SimpleAtoi(parts.second, &end))) {
    return absl::InvalidArgumentError("the page must be empty, or the next_page of an answer");
  }
  Page page;
  bool was_read = false;
  for (int age = 0; age <= kOlderFiles && page.next.empty(); ++age) {
    struct stat facts = {};
    if (stat(PathOf(age).c_str(), &facts) != 0) continue;
    if (was_read) {
      page.next = absl::StrCat(facts.st_ino, ":", facts.st_size);
    } else if (position.empty() || facts.st_ino == inode) {
      const auto begin =
          ReadLinesBefore(PathOf(age), std::min<uint64_t>(end, facts.st_size), page.lines);
      if (!begin.ok()) return begin.status();
      if (*begin > 0) page.next = absl::StrCat(facts.st_ino, ":", *begin);
      was_read = true;
    }
  }
  return page;
}

void AuditFile::MoveAside() const {
  std::error_code ignored;  // Not all of them are there yet.
  for (int age = kOlderFiles; age > 0; --age) {
    std::filesystem::rename(PathOf(age - 1), PathOf(age), ignored);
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
  // More people read that log, and the request and its error may have users' data.
  const size_t request = line.find(R"(,"request":)");
  log_.Log(env::LogLevel::kWarning, "audit",
           absl::StrCat(why.message(), "; it lacks ",
                        std::string(line.substr(0, std::min(request, line.size() - 1))),
                        request == std::string_view::npos ? "" : "}"));
}

}  // namespace storpool::server
