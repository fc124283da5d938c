// Changes to the records that can still be undone, so that a command can be judged by its result.
//
// Invariants: after Undo the records, their indexes and the batch are as they were at the
// construction, and no watcher hears of the changes. One may be nested in another,
// which then can still undo what the inner one has kept.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

class Tentative {
 public:
  explicit Tentative(Records& r);
  Tentative(const Tentative&) = delete;
  Tentative& operator=(const Tentative&) = delete;
  // Keeps the changes, unless they were undone.
  ~Tentative();

  // One for each Put and Erase, in order.
  const std::vector<FormerState>& changes() const { return changes_; }
  // Later changes are final, or those of the outer one.
  void Undo();

  // Called before a change to what is in no collection.
  void SaveCluster();
  void SaveSection(const std::string& name);
  void Defer(std::function<void()> note) { notes_.push_back(std::move(note)); }

 private:
  void End();

  Records& r_;
  Tentative* const outer_;
  const size_t batch_size_;
  const uint64_t withdrawn_version_;
  std::vector<FormerState> changes_;
  std::optional<ClusterRecord> cluster_;
  std::map<std::string, uint64_t> sections_;  // 0: there was none
  std::vector<std::function<void()>> notes_;
};

// For the histories in memory, which cannot take anything back.
template <class Note>
void OnceFinal(Records& r, Note note) {
  r.tentative == nullptr ? note() : r.tentative->Defer(std::move(note));
}

}  // namespace storpool::metadata
