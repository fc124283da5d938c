// Objects as files. A directory that is gone is an error, never an empty repository.
#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <mutex>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/backup/posix/files.h"
#include "lib/backup/posix/stores.h"
#include "lib/base/check.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/durable_file.h"

namespace storpool::backup {
namespace {

class DirectoryStore final : public ObjectStore {
 public:
  explicit DirectoryStore(const std::string& root)
      : root_(root.ends_with('/') ? root : root + "/") {}

  absl::Status Put(const std::string& name, const std::string& bytes) override {
    SP_RETURN_IF_ERROR(MakeParents(name));
    const auto file = env::DurableFile::Begin(
        root_ + name,
        {.access = env::FileOptions::Access::kGroup, .suffix = ".partial", .error = FileError});
    if (!file.ok()) return file.status();
    SP_RETURN_IF_ERROR((*file)->Append(bytes));
    SP_RETURN_IF_ERROR((*file)->Finish());
    posix_fadvise((*file)->fd(), 0, 0, POSIX_FADV_DONTNEED);
    return absl::OkStatus();
  }

  absl::StatusOr<std::string> Get(const std::string& name) override {
    const std::string path = root_ + name;
    const env::Descriptor file(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
    if (file.fd() >= 0) return ReadWhole(file.fd(), path, kStoredBytesMax);
    SP_RETURN_IF_ERROR(CheckOnlyMissing(errno, "read", path));
    return absl::NotFoundError(path + " does not exist");
  }

  absl::Status List(const std::string& prefix, const OnObject& on_object) override {
    const std::string path = root_ + prefix;
    const std::unique_ptr<DIR, int (*)(DIR*)> entries(opendir(path.c_str()), closedir);
    if (entries == nullptr) return CheckOnlyMissing(errno, "list", path);
    for (;;) {
      errno = 0;
      const dirent* const entry = readdir(entries.get());
      if (entry == nullptr) return errno == 0 ? absl::OkStatus() : FileError(errno, "list", path);
      if (entry->d_name[0] == '.') continue;
      const std::string name = prefix + entry->d_name;
      struct stat facts = {};
      if (lstat((root_ + name).c_str(), &facts) != 0) {
        SP_RETURN_IF_ERROR(CheckOnlyMissing(errno, "list", path));
      } else if (S_ISDIR(facts.st_mode)) {
        const absl::Status status = List(name + "/", on_object);
        // One series must not hide the others. Listing it by itself tells the error.
        const bool is_series = std::ranges::count(name, '/') == 2;
        if (!status.ok() && !is_series) return status;
        if (!status.ok()) on_object(name + "/1.unreadable", 0);
      } else {
        on_object(name, static_cast<uint64_t>(facts.st_size));
      }
    }
  }

  absl::Status Delete(const std::string& name) override {
    const std::string path = root_ + name;
    return unlink(path.c_str()) == 0 ? absl::OkStatus() : CheckOnlyMissing(errno, "delete", path);
  }

 private:
  // Succeeds if `error` says that something within the directory does not exist.
  absl::Status CheckOnlyMissing(int error, const char* action, const std::string& path) const {
    if (error != ENOENT) return FileError(error, action, path);
    if (access(root_.c_str(), F_OK) == 0) return absl::OkStatus();
    return absl::InvalidArgumentError(
        absl::StrCat("directory ", root_, " does not exist; create or mount it"));
  }

  absl::Status MakeParents(const std::string& name) {
    const std::lock_guard lock(parents_mutex_);  // Until a new one is durable.
    for (size_t end = name.find('/'); end != std::string::npos; end = name.find('/', end + 1)) {
      const std::string path = root_ + name.substr(0, end);
      if (mkdir(path.c_str(), 0770) == 0) {
        SP_RETURN_IF_ERROR(env::SyncDirectoryOf(path, {.error = FileError}));
      } else if (errno != EEXIST) {
        SP_RETURN_IF_ERROR(CheckOnlyMissing(errno, "create", path));
      }
    }
    return absl::OkStatus();
  }

  const std::string root_;
  std::mutex parents_mutex_;
};

}  // namespace

std::unique_ptr<ObjectStore> OpenDirectory(const std::string& path) {
  return std::make_unique<DirectoryStore>(path);
}

}  // namespace storpool::backup
