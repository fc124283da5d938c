#include "lib/metadata/leader/restore/changed_keys.h"

#include <algorithm>

#include "lib/base/check.h"
#include "lib/metadata/state/core/keys.h"

namespace storpool::metadata {
namespace {

constexpr size_t kErasuresKeptMin = 10000;

}  // namespace

// The batch also has the earlier commands of this turn. Each ends by putting its index.
std::span<const env::KeyValueBatch::Change> ChangesOfLastCommand(const env::KeyValueBatch& batch) {
  const std::span all(batch.changes());
  size_t first = all.size();
  for (int ends = 0; first > 0; --first) {
    if (all[first - 1].key == kAppliedKey && ++ends == 2) break;
  }
  return all.subspan(first);
}

void ChangedKeys::Begin(uint64_t version) {
  *this = ChangedKeys();
  known_since_ = counted_since_ = version;
}

void ChangedKeys::OnChanged(const env::KeyValueBatch::Change& change, uint64_t version) {
  auto& [key, last] = *keys_.try_emplace(change.key).first;
  order_.erase({last.version, key});
  last = {version, !change.value};
  order_.insert({version, key});
  if (last.is_erased && ++erasures_ > std::max(kErasuresKeptMin, keys_.size() / 4)) {
    ForgetOldErasures(version);
  }
}

// The recent ones stay, for the copies that are merely behind.
void ChangedKeys::ForgetOldErasures(uint64_t version) {
  std::erase_if(keys_, [this](const auto& entry) {
    const Last& last = entry.second;
    return last.is_erased && last.version <= counted_since_ &&
           order_.erase({last.version, entry.first}) > 0;
  });
  known_since_ = std::exchange(counted_since_, version);
  erasures_ = 0;
}

absl::Status ChangedKeys::Complete(const env::KeyValueStore& store) {
  if (is_complete_) return absl::OkStatus();
  SP_RETURN_IF_ERROR(store.Scan("", [this](std::string_view key, std::string_view) {
    const auto [entry, is_new] = keys_.try_emplace(std::string(key));
    if (is_new) order_.insert({0, entry->first});
    return true;
  }));
  is_complete_ = true;
  return absl::OkStatus();
}

std::optional<ChangedKeys::Entry> ChangedKeys::Next(const Position& after) const {
  const auto next = order_.upper_bound({after.first, after.second});
  if (next == order_.end()) return std::nullopt;
  return Entry{{next->first, std::string(next->second)},
               keys_.find(next->second)->second.is_erased};
}

}  // namespace storpool::metadata
