// Collects one archive for a bug report. It changes nothing in the cluster. Any thread; blocks.
//
// Invariants: it fails only if the file cannot be written; whatever else fails is listed as
// missing. No guest data is read, and all text passes WithoutSecrets. One part is in memory at a
// time.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/server/config/settings_text.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::report {

struct Sources {
  static constexpr int64_t kAskSeconds = 10;
  // Asks the metadata daemon at `address`, or any if that is empty, for about kAskSeconds.
  std::function<absl::Status(const std::string& address, const google::protobuf::Message& request,
                             google::protobuf::Message& answer)>
      ask;
  std::vector<std::string> metadata;  // addresses, for when metadata cannot list its daemons
  server::Settings settings;          // of this host
  std::function<int64_t()> now_seconds;
  std::function<void(const std::string& line)> progress = [](const std::string&) {};
  // No further daemon is asked beyond these.
  uint64_t content_bytes_max = uint64_t{256} << 20;
  int64_t seconds_max = 300;
};

struct Gap {
  std::string what;  // "node 3 on host3"
  std::string cause;
  Finding::Remedy remedy;
};

struct Contents {
  std::vector<std::string> files;
  std::vector<Gap> missing;
  uint64_t file_bytes = 0;
};

absl::StatusOr<Contents> Collect(const std::string& path, const Sources& sources);

// For people; empty if nothing is missing.
std::string FormatGaps(const std::vector<Gap>& missing);

}  // namespace storpool::report
