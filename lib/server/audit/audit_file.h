// Where a metadata daemon writes its audit log: FOLDER/audit.log, for its owner only.
//
// Always holds: it takes a bounded room, since a full file becomes audit.log.1, and so on, and the
// oldest goes; a line that cannot be written there goes to the daemon's log, and holds up no
// change. Lines outlive the process at once, and a power cut once the kernel has written them. One
// thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "lib/env/log_sink.h"
#include "lib/env/posix/descriptor.h"

namespace storpool::embed {

class AuditFile {
 public:
  static constexpr int kOlderFiles = 9;

  // `log` outlives it.
  AuditFile(const std::string& folder, env::LogSink& log, int64_t file_bytes = int64_t{16} << 20)
      : path_(folder + "/audit.log"), log_(log), file_bytes_(file_bytes) {}

  // With its newline.
  void Write(std::string_view line);

 private:
  // Of a file that has room; negative if there is none.
  int Open();
  void MoveAside() const;

  const std::string path_;
  env::LogSink& log_;
  const int64_t file_bytes_;
  std::optional<env::Descriptor> file_;
};

}  // namespace storpool::embed
