// Creates and replaces files so that they survive a power cut.
//
// Invariant: a file appears under its name complete, durable, and with its final mode and owner, or
// not at all. All calls block.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "lib/env/posix/descriptor.h"

namespace storpool::env {

// "cannot ACTION PATH: reason".
absl::Status FileError(int error, const char* action, const std::string& path);

struct FileOptions {
  enum class Access {
    kOwner,
    kGroup,     // may also write, if the umask allows it
    kEveryone,  // may read, whatever the umask
  };
  Access access = Access::kOwner;
  std::optional<std::pair<uid_t, gid_t>> owner = std::nullopt;
  bool replaces = true;  // otherwise an existing file is an error (EEXIST)
  // Of the name during writing. A final XXXXXX makes it unique, for concurrent writers.
  std::string suffix = ".unfinished";
  decltype(&FileError) error = FileError;  // words and classifies errors
};

// Makes the creation, renaming or removal of `path` durable.
absl::Status SyncDirectoryOf(const std::string& path, const FileOptions& options = {});
// The content of `from`, a file or a directory, must be durable already.
absl::Status RenameDurably(const std::string& from, const std::string& to,
                           const FileOptions& options = {});
// `path` is for errors.
absl::Status WriteAt(int fd, const std::string& path, uint64_t offset, std::string_view bytes,
                     const FileOptions& options = {});

// For a file that is written in pieces. One thread.
class DurableFile {
 public:
  // Never reuses what an earlier attempt left, because others may have that open.
  static absl::StatusOr<std::unique_ptr<DurableFile>> Begin(const std::string& path,
                                                            const FileOptions& options = {});
  // Leaves nothing unless it was finished.
  ~DurableFile();

  int fd() const { return file_.fd(); }
  absl::Status Append(std::string_view piece);
  // If only the directory cannot be synced, the file has its name despite the error.
  absl::Status Finish();

 private:
  DurableFile(std::string path, std::string temporary, FileOptions options, int fd);

  const std::string path_;
  std::string temporary_;  // empty once finished
  const FileOptions options_;
  const Descriptor file_;
  uint64_t size_bytes_ = 0;
};

absl::Status WriteFileDurably(const std::string& path, std::string_view bytes,
                              const FileOptions& options = {});

}  // namespace storpool::env
