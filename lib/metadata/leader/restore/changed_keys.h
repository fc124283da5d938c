// All keys of the store, in the order of their last change. Whoever has read up to one position and
// goes on to the end has the whole state, so one cursor serves both a new copy and its changes.
//
// Invariant: it has every key that was changed or erased after `known_since`.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "lib/env/key_value.h"

namespace storpool::metadata {

std::span<const env::KeyValueBatch::Change> ChangesOfLastCommand(const env::KeyValueBatch& batch);

class ChangedKeys {
 public:
  using Position = std::pair<uint64_t, std::string>;  // version, key
  struct Entry {
    Position position;
    bool is_erased = false;
  };

  static Position After(uint64_t version) { return {version + 1, ""}; }

  // Forgets all keys.
  void Begin(uint64_t version);
  void OnChanged(const env::KeyValueBatch::Change& change, uint64_t version);
  // Adds the keys that have not changed since Begin, once. Only a new copy needs them.
  absl::Status Complete(const env::KeyValueStore& store);

  uint64_t known_since() const { return known_since_; }
  std::optional<Entry> Next(const Position& after) const;

 private:
  struct Last {
    uint64_t version = 0;
    bool is_erased = false;
  };

  void ForgetOldErasures(uint64_t version);

  std::map<std::string, Last, std::less<>> keys_;
  std::set<std::pair<uint64_t, std::string_view>> order_;  // views of `keys_`
  uint64_t known_since_ = 0;
  uint64_t counted_since_ = 0;
  size_t erasures_ = 0;  // after that version
  bool is_complete_ = false;
};

}  // namespace storpool::metadata
