// Verifies one series in steps, so that other work can run between them. It writes nothing.
//
// Invariant: what the series' writer deletes meanwhile is not reported as damage.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/backup/repository/audit.h"

namespace storpool::backup {

class Verifier {
 public:
  // Without `read_data` it compares the manifests with a listing of the packs, and reads only those
  // that are marked as damaged. `scanned` is what Scan has found.
  Verifier(Repository& repository, Series scanned, bool read_data)
      : repository_(repository),
        name_(scanned.name),
        read_data_(read_data),
        series_(std::move(scanned)) {}

  // Reads at most one pack. Returns its stored size.
  absl::StatusOr<uint64_t> Step();
  bool done() const { return done_; }

  // Once it is done.
  const Series& series() const { return series_; }
  const std::vector<std::string>& problems() const { return problems_; }
  bool marks_changed() const { return marks_changed_; }
  // Puts what reading has found into a current index.
  void Mark(Index& index) const;

 private:
  absl::Status Begin();
  absl::Status Conclude();

  Repository& repository_;
  const std::string name_;
  const bool read_data_;
  bool begun_ = false, done_ = false, marks_changed_ = false;
  std::map<RunKey, uint32_t> unread_;  // with the number of packs that are left
  std::set<RunKey> damaged_, healed_;
  Series series_;
  std::vector<std::string> problems_;
};

}  // namespace storpool::backup
