// Compares the backups of a series with the objects that exist: to find damage, and garbage.
//
// Invariant: only objects with a lower number than the committed index are garbage. Higher ones
// belong to a later attempt, which may still commit.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "lib/backup/repository/repository.h"

namespace storpool::backup {

// The packs of a series, by one listing.
class PackSurvey {
 public:
  static absl::StatusOr<PackSurvey> Take(Repository& repository, const Series& series);

  // Empty if all packs of the run have their sizes, and none is known to be damaged.
  std::string FaultOf(uint64_t span, const PackRun& run) const;

 private:
  friend class Audit;
  std::string series_;
  std::map<RunKey, std::map<uint32_t, uint64_t>> sizes_;  // by pack
  std::set<RunKey> damaged_;
  std::map<std::string, uint64_t> leftovers_;  // their numbers
};

class Audit {
 public:
  // Reads every manifest, and updates the marks of damage in `series.index`.
  static absl::StatusOr<Audit> Run(Repository& repository, Series& series);

  // One sentence for each damaged backup.
  const std::vector<std::string>& problems() const { return problems_; }
  // The runs that some backup needs, with their numbers of packs.
  const std::map<RunKey, uint32_t>& needed() const { return needed_; }

  // Only after the audited index was committed, and accepted, under `number`.
  absl::Status DeleteUnneededPacks(ObjectStore& store, uint64_t number) const;

 private:
  // Returns the first fault, or an empty string.
  absl::StatusOr<std::string> Check(Repository& repository, const BackupInfo& info);

  PackSurvey survey_;
  std::map<RunKey, uint32_t> needed_;
  uint64_t unknown_up_to_ = 0;  // a manifest that cannot be read may need any of these
  std::vector<std::string> problems_;
};

// Deletes the indexes and manifests that the accepted index of `series` has made obsolete.
absl::Status DeleteOldRecords(ObjectStore& store, const Series& series);

}  // namespace storpool::backup
