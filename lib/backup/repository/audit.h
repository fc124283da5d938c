// Compares the backups of a series with the objects that exist: to find damage, and garbage.
//
// Invariant: an object is garbage only if the index knows it to be. Those with a higher number
// belong to a later attempt, which may still commit. Those below its `first_number` may belong to a
// backup that it has lost, unless it has just dropped them.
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
  // The first pack of a run that does not exist.
  uint32_t FirstMissing(RunKey run) const;

 private:
  friend class Audit;
  struct Pack {
    uint32_t number;
    uint32_t size_bytes;
  };
  std::string series_;
  std::map<RunKey, std::vector<Pack>> runs_;  // by number; 10 TiB have 655,000 packs
  std::set<RunKey> damaged_;
  std::map<std::string, uint64_t> leftovers_;  // their numbers
};

// Why the backup `id` cannot be restored; empty if a listing shows no reason.
absl::StatusOr<std::string> FaultOfBackup(Repository& repository, const std::string& series,
                                          const std::string& id);

class Audit {
 public:
  // Reads every manifest, and updates the marks of damage in `series.index`.
  static absl::StatusOr<Audit> Run(Repository& repository, Series& series);
  // After backups were dropped from that index.
  absl::Status Repeat(Repository& repository, Series& series);

  // One sentence for each damaged backup.
  const std::vector<std::string>& problems() const { return problems_; }
  // The runs that some backup needs, with their numbers of packs.
  const std::map<RunKey, uint32_t>& needed() const { return needed_; }
  const PackSurvey& survey() const { return survey_; }

  // Only after metadata has accepted the audited index, or the deletions from it.
  absl::Status DeleteUnneededPacks(ObjectStore& store, const Series& series) const;

 private:
  // Returns the first fault, or an empty string.
  absl::StatusOr<std::string> Check(Repository& repository, const BackupInfo& info);

  PackSurvey survey_;
  std::map<RunKey, uint32_t> needed_, needed_before_;
  uint64_t unknown_up_to_ = 0;  // a manifest that cannot be read may need any of these
  std::vector<std::string> problems_;
};

// Deletes the indexes and manifests that the accepted index of `series` has made obsolete.
absl::Status DeleteOldRecords(ObjectStore& store, const Series& series);

}  // namespace storpool::backup
