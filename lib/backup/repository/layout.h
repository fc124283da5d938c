// The names of objects, and the checks of indexes and manifests that were read. Pure.
//
// Invariant: every name holds the number of the attempt that wrote it, so no object is rewritten.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "storpool/v1/backup_format.pb.h"

namespace storpool::backup {

inline constexpr char kIndexes[] = "index/";
inline constexpr char kManifests[] = "manifest/";
inline constexpr char kPacks[] = "pack/";

// A series is the backups of one volume of one cluster. Only that cluster writes it.
std::string SeriesOf(const std::string& cluster, uint64_t volume_id, bool changes_only);
std::string MetadataSeriesOf(const std::string& cluster);
// The number of its volume; 0 for metadata.
uint64_t NumberOfSeries(const std::string& series);

// Series become paths, so only two parts of letters, digits and dashes are accepted.
bool IsSeries(const std::string& series);

// Identifies a PackRun within its series.
struct RunKey {
  uint64_t number = 0;
  uint64_t span = 0;
  auto operator<=>(const RunKey&) const = default;
};

// `kind` is kIndexes or kManifests.
std::string ObjectName(const char* kind, const std::string& series, uint64_t number);
std::string PackName(const std::string& series, RunKey run, uint32_t pack);

struct ParsedName {
  std::string series;
  RunKey run;  // only its number, unless it is a pack
  uint32_t pack = 0;
  bool leftover = false;  // of an unfinished put
};
// Nothing for an object that is not ours.
std::optional<ParsedName> ParseName(const std::string& name);

// An index with any other would count as damaged.
bool IsValidInfo(const BackupInfo& info);
// kDataLoss unless they are valid, and belong to this series.
absl::StatusOr<Index> ParseIndex(const std::string& series, const std::string& plain);
absl::StatusOr<Manifest> ParseManifest(const std::string& series, uint64_t number,
                                       const std::string& plain);

}  // namespace storpool::backup
