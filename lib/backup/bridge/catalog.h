// Publishes what the bridge has read from the locations in metadata's key-value store, where
// listings, findings and metrics read it, and what a second site has copied. No job depends on it.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "lib/backup/bridge/copies.h"

namespace storpool::backup {

class Catalog {
 public:
  explicit Catalog(Cluster& cluster) : cluster_(cluster) {}

  // Reloads the state, and writes only differences. The records of a location that was not read yet
  // stay.
  absl::Status Publish(const Locations& locations, const std::vector<Volume>& volumes);

  // After Publish. Adds these to what was ever copied.
  absl::Status RememberCopies(const Locations& locations, const std::vector<Copy>& copies);
  // The order of the newest such backup; 0 if there is none.
  uint64_t CopiedUpTo(const std::string& location, const std::string& series) const;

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
