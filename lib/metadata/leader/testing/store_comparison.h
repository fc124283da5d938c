// Compares two metadata stores by reflection, and names each difference by its key and field.
//
// Invariant: nothing is left out unless an exception names it. A key whose kind has no known record
// type counts as a difference even if both stores have the same value.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "lib/env/key_value.h"

namespace storpool::metadata {

// "volume/" for the key of any volume; "cluster" for that key.
std::string KindOfKey(std::string_view key);
// All that State::Load reads.
std::set<std::string> AllKindsOfKeys();

class StoreComparison {
 public:
  struct Exception {
    std::string key_prefix;
    // Paths without indexes, such as "trash.held", each with all below it. None: whole records,
    // which may also be missing.
    std::vector<std::string> fields;
    std::string reason;
  };

  explicit StoreComparison(std::vector<Exception> exceptions = {})
      : exceptions_(std::move(exceptions)) {}

  // One line for each difference that is no exception: `volume/ID tags[0].value: "a" != "b"`.
  std::vector<std::string> Differences(const env::KeyValueStore& left,
                                       const env::KeyValueStore& right);
  // Those that no comparison has needed so far. A test expects none at its end.
  std::vector<std::string> UnusedExceptions() const;

 private:
  bool UseException(const std::string& key, const std::string& path);

  std::vector<Exception> exceptions_;
  std::set<size_t> used_;
};

}  // namespace storpool::metadata
