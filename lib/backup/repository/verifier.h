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
  // Without `read_data` it only compares the manifests with a listing of the packs.
  Verifier(Repository& repository, std::string series, bool read_data)
      : repository_(repository), name_(std::move(series)), read_data_(read_data) {}

  // Reads at most one pack. Returns its stored size.
  absl::StatusOr<uint64_t> Step();
  bool done() const { return done_; }

  // Once it is done.
  const Series& series() const { return series_; }
  const std::vector<std::string>& problems() const { return problems_; }
  bool marks_changed() const { return marks_changed_; }
  // Puts the damage that reading has found into a current index.
  void Mark(Index& index) const;

 private:
  absl::Status Conclude();

  Repository& repository_;
  const std::string name_;
  const bool read_data_;
  bool begun_ = false, done_ = false, marks_changed_ = false;
  std::map<RunKey, uint32_t> unread_;  // with the number of packs that are left
  std::set<RunKey> damaged_;
  Series series_;
  std::vector<std::string> problems_;
};

}  // namespace storpool::backup
