// What a node or client remembers of metadata across its restarts (design 6.20).
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace storpool::model {

struct HistoryNote {
  uint64_t id = 0;                        // as in MetadataHistory
  std::vector<uint64_t> replaced = {};    // likewise
  std::vector<std::string> current = {};  // the addresses of that history's daemons, leader first
  std::vector<std::string> earlier = {};  // where metadata has been before, latest first

  bool operator==(const HistoryNote&) const = default;
};

}  // namespace storpool::model
