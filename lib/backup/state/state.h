// Locations, schedules and jobs, as they are kept in metadata's key-value store.
//
// Invariants: they are all in one bucket and change by compare-and-set, so every change is atomic.
// Anyone with the role operate can write that bucket, so invalid records are ignored.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "lib/backup/state/ids.h"
#include "lib/backup/state/tags.h"
#include "storpool/v1/admin.pb.h"
#include "storpool/v1/backups.pb.h"

namespace storpool::backup {

inline constexpr char kStateBucket[] = "storpool.backup";
// The bridge publishes what it has read from the locations: BackupNewest and BackupInfo records.
inline constexpr char kNewestBucket[] = "storpool.backup.newest";
inline constexpr char kCatalogBucketPrefix[] = "storpool.backup.catalog.";

using JobKind = BackupJobCreateRequest;

struct State {
  std::optional<uint64_t> version;  // none: the bucket does not exist
  BackupBridge bridge;
  uint64_t last_job = 0;
  // How often metadata had been restored when the state was last written, and when it was created.
  // Release 8d6c3c7 recorded neither.
  std::optional<uint64_t> restores;
  uint64_t restores_at_creation = 0;
  std::map<std::string, BackupLocation> locations;  // by key
  std::map<std::string, BackupSchedule> schedules;  // by name; their `location` is a key
  std::map<uint64_t, BackupJob> jobs;
  std::map<std::string, BackupRequestRecord> requests;  // the latest changes, by request ID
};

State DecodeState(const Tags& values, std::optional<uint64_t> version);
// Fails in metadata unless the bucket is still at `before`.
KeyValueChangeRequest ChangeBetween(const State& before, const State& after);
// Whether such a change has failed because another one came first.
bool IsConflict(const absl::Status& status);

// The values of the published buckets.
std::string EncodeRecord(const google::protobuf::Message& record);
bool DecodeRecord(const std::string& value, google::protobuf::Message& record);

// Of a location or schedule. It is safe as a file name and as the value of a tag.
absl::Status ValidateName(const std::string& what, const std::string& name);
absl::StatusOr<BackupLocation> FindLocation(const State& state, const std::string& name);
// The key itself if the location is gone.
std::string NameOfLocation(const State& state, const std::string& key);

bool BridgeRuns(const State& state, const ServiceListAnswer& services);

}  // namespace storpool::backup
