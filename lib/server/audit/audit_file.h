// Where a metadata daemon writes its audit log: FOLDER/audit.log, for its owner only.
//
// Always holds: it takes a bounded room, since a full file becomes audit.log.1, and so on, and the
// oldest goes; a line that cannot be written there holds up no change, and goes to the daemon's log
// without its request. Lines outlive the process at once, and a power cut once the kernel has
// written them. One thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/env/log_sink.h"
#include "lib/env/posix/descriptor.h"

namespace storpool::server {

class AuditFile {
 public:
  static constexpr int kOlderFiles = 9;

  // `log` outlives it.
  AuditFile(const std::string& folder, env::LogSink& log, int64_t file_bytes = int64_t{16} << 20)
      : path_(folder + "/audit.log"), log_(log), file_bytes_(file_bytes) {}

  // With its newline.
  void Write(std::string_view line);

  struct Page {
    std::vector<std::string> lines;  // newest first, without newlines
    std::string next;                // empty after the oldest line
  };
  // Reads backwards, a bounded amount at a time. `position` is empty for the newest lines, or a
  // `next`, which stays valid while lines are added and files rotate.
  absl::StatusOr<Page> Read(const std::string& position) const;

 private:
  // Of a file that has room; negative if there is none.
  int Open();
  void MoveAside() const;
  std::string PathOf(int age) const;

  const std::string path_;
  env::LogSink& log_;
  const int64_t file_bytes_;
  std::optional<env::Descriptor> file_;
};

}  // namespace storpool::server
