#include "lib/backup/bridge/catalog.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/crc32c.h"

namespace storpool::backup {
namespace {

// Metadata rewrites a whole bucket for each change, and limits its size.
constexpr uint32_t kCatalogBuckets = 32;
constexpr size_t kListedBytesMax = 4096;

constexpr char kCopiedBucket[] = "storpool.backup.copied";

std::string CatalogValue(const Location& location, BackupInfo info) {
  info.set_location(location.key());
  info.set_needed_by(location.NeedOf(info));
  info.clear_number();
  info.clear_volume_tags();
  info.clear_volume_limits();
  info.clear_group_volumes();
  info.clear_after();
  if (info.ByteSizeLong() > kListedBytesMax) info.clear_tags();
  return EncodeRecord(info);
}

BackupNewest NewestOf(const Series& series) {
  BackupNewest newest;
  for (const BackupInfo& info : series.index.backups()) {
    if (IsGood(info) && !info.foreign()) newest.set_created_seconds(info.created_seconds());
    if (!info.unfinished()) newest.set_backups(newest.backups() + 1);
    if (info.damaged()) newest.set_damaged(newest.damaged() + 1);
  }
  return newest;
}

}  // namespace

absl::Status Catalog::ReadChanged() {
  SP_ASSIGN_OR_RETURN(const KeyValueBucketsAnswer all, cluster_.Call(KeyValueBucketsRequest()));
  std::map<std::string, Bucket> known = std::exchange(buckets_, {});
  for (const auto& one : all.buckets()) {
    const bool is_ours = one.bucket() == kNewestBucket || one.bucket() == kCopiedBucket ||
                         one.bucket().starts_with(kCatalogBucketPrefix);
    if (!is_ours) continue;
    Bucket& bucket = known[one.bucket()];
    if (bucket.version != one.version()) {
      KeyValueReadRequest request;
      request.set_bucket(one.bucket());
      SP_ASSIGN_OR_RETURN(const KeyValueReadAnswer answer, cluster_.Call(request));
      bucket = {answer.version(), {}};
      for (const Tag& value : answer.values()) bucket.values[value.name()] = value.value();
    }
    buckets_[one.bucket()] = std::move(bucket);
  }
  return absl::OkStatus();
}

absl::Status Catalog::Write(const std::string& name, const Values& wanted,
                            const Locations& locations) {
  Bucket& bucket = buckets_[name];
  KeyValueChangeRequest change;
  change.set_bucket(name);
  change.set_what(bucket.version == 0 ? KeyValueChangeRequest::CREATE : KeyValueChangeRequest::SET);
  change.set_run_if_version_is(bucket.version);
  for (const auto& [key, value] : wanted) {
    const auto it = bucket.values.find(key);
    if (it == bucket.values.end() || it->second != value) SetTag(*change.mutable_set(), key, value);
  }
  for (const auto& [key, value] : bucket.values) {
    const auto location = locations.find(key.substr(0, key.find('/')));
    const bool is_unknown = location != locations.end() && !location->second.was_read();
    if (!wanted.contains(key) && !is_unknown) SetTag(*change.mutable_set(), key, "");
  }
  if (change.set().empty()) return absl::OkStatus();
  SP_ASSIGN_OR_RETURN(const KeyValueChangeAnswer answer, cluster_.Call(change));
  bucket.version = answer.version();
  for (const Tag& value : change.set()) bucket.values[value.name()] = value.value();
  std::erase_if(bucket.values, [](const auto& entry) { return entry.second.empty(); });
  return absl::OkStatus();
}

absl::Status Catalog::Publish(const Locations& locations, const std::vector<Volume>& volumes) {
  SP_RETURN_IF_ERROR(ReadChanged());
  // After the versions were read, so that what a successor publishes later makes the writes fail.
  SP_RETURN_IF_ERROR(cluster_.Reload());
  if (!cluster_.leads()) return absl::CancelledError("another bridge has taken over");
  std::map<std::string, Values> wanted;
  for (const auto& [name, bucket] : buckets_) wanted[name];
  wanted.erase(kCopiedBucket);
  std::map<std::string, std::pair<uint64_t, std::string>> own = {
      {MetadataSeriesOf(cluster_.uuid()), {0, "(metadata)"}}};
  for (const Volume& volume : volumes) {
    own[SeriesOf(cluster_.uuid(), volume.id(), false)] = {volume.id(), volume.name()};
  }
  for (const auto& [key, location] : locations) {
    for (const auto& [name, series] : location.series()) {
      const std::string prefix = absl::StrCat(key, "/", name, "/");
      const uint32_t shard = Crc32c(prefix.data(), prefix.size()) % kCatalogBuckets;
      Values& values = wanted[absl::StrCat(kCatalogBucketPrefix, shard)];
      for (const BackupInfo& info : series.index.backups()) {
        if (info.unfinished() && series.Find(info.id()) != &info) continue;
        values[prefix + info.id()] = CatalogValue(location, info);
      }
      BackupNewest newest = NewestOf(series);
      const auto volume = own.find(name);
      if (volume == own.end() || newest.backups() == 0) continue;
      newest.set_location(key);
      newest.set_volume_id(volume->second.first);
      newest.set_volume(volume->second.second);
      wanted[kNewestBucket][absl::StrCat(key, "/", newest.volume_id())] = EncodeRecord(newest);
    }
  }
  absl::Status status;
  for (const auto& [name, values] : wanted) status.Update(Write(name, values, locations));
  return status;
}

uint64_t Catalog::CopiedUpTo(const std::string& location, const std::string& series) const {
  const auto bucket = buckets_.find(kCopiedBucket);
  if (bucket == buckets_.end()) return 0;
  const auto value = bucket->second.values.find(absl::StrCat(location, "/", series));
  uint64_t order = 0;
  return value != bucket->second.values.end() && absl::SimpleAtoi(value->second, &order) ? order
                                                                                         : 0;
}

absl::Status Catalog::RememberCopies(const Locations& locations, const std::vector<Copy>& copies) {
  std::map<std::pair<std::string, std::string>, uint64_t> newest;
  for (const Copy& copy : copies) newest[{copy.followed, copy.of.series()}] = copy.of.order();
  Values wanted;
  for (const auto& [key, location] : locations) {
    for (const auto& [name, series] : location.series()) {
      const uint64_t order = std::max(CopiedUpTo(key, name), newest[{key, name}]);
      if (order != 0) wanted[absl::StrCat(key, "/", name)] = absl::StrCat(order);
    }
  }
  return Write(kCopiedBucket, wanted, locations);
}

}  // namespace storpool::backup
