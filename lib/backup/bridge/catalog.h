// Publishes what the bridge has read from the locations in metadata's key-value store, where
// listings, findings and metrics read it. No job depends on it, and it can be rebuilt at any time.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "lib/backup/bridge/location.h"

namespace storpool::backup {

class Catalog {
 public:
  explicit Catalog(Cluster& cluster) : cluster_(cluster) {}

  // Reloads the state, and writes only differences. The records of a location that was not read yet
  // stay.
  absl::Status Publish(const Locations& locations, const std::vector<Volume>& volumes);

 private:
  using Values = std::map<std::string, std::string>;
  struct Bucket {
    uint64_t version = 0;  // 0: it does not exist
    Values values;
  };
  absl::Status ReadChanged();
  absl::Status Write(const std::string& name, const Values& wanted, const Locations& locations);

  Cluster& cluster_;
  std::map<std::string, Bucket> buckets_;
};

}  // namespace storpool::backup
