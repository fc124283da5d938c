#include "lib/metadata/state/core/change_history.h"

#include <algorithm>
#include <iterator>

namespace storpool::metadata {

void ChangeHistory::Changed(const Object& object, uint64_t version, std::string name,
                            std::string project) {
  Last& last = objects_[object];
  by_version_.erase({last.version, object});
  by_version_.insert({version, object});
  last = {version, std::move(name), std::move(project)};
  if (by_version_.size() <= kRemembered) return;
  const auto oldest = by_version_.begin();
  known_from_ = std::max(known_from_, oldest->first);
  objects_.erase(oldest->second);
  by_version_.erase(oldest);
}

void ChangeHistory::Applied(uint64_t version, uint64_t generation) {
  if (!generations_.empty() && generations_.back().first == generation) return;
  generations_.emplace_back(generation, version);
  if (generations_.size() > kRemembered) generations_.pop_front();
}

std::optional<uint64_t> ChangeHistory::VersionAt(uint64_t generation) const {
  const auto later =
      std::ranges::upper_bound(generations_, generation, {}, &std::pair<uint64_t, uint64_t>::first);
  if (later == generations_.begin()) return std::nullopt;
  // A generation that none of ours has reached is of another time, as before a restore.
  if (later == generations_.end() && generations_.back().first < generation) return std::nullopt;
  return std::prev(later)->second;
}

std::optional<std::vector<ChangeHistory::Change>> ChangeHistory::After(uint64_t version,
                                                                       size_t max) const {
  if (version < known_from_) return std::nullopt;
  std::vector<Change> changes;
  for (auto it = by_version_.upper_bound({version, Object{Kind::kClient, UINT64_MAX, UINT64_MAX}});
       it != by_version_.end(); ++it) {
    if (changes.size() >= max && changes.back().version != it->first) break;
    const Last& last = objects_.at(it->second);
    changes.push_back({it->first, it->second, last.name, last.project});
  }
  return changes;
}

}  // namespace storpool::metadata
