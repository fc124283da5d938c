// BackupStatus and BackupList: what the bridge has published.
#include <algorithm>
#include <map>
#include <tuple>
#include <utility>
#include <vector>

#include "lib/backup/admin/calls.h"
#include "lib/backup/admin/steps.h"
#include "lib/backup/state/jobs.h"

namespace storpool::backup {
namespace {

BackupStatusAnswer StatusOf(const State& state, const ServiceListAnswer& services,
                            const KeyValueReadAnswer& newest) {
  BackupStatusAnswer answer;
  *answer.mutable_bridge() = state.bridge;
  answer.set_bridge_runs(BridgeRuns(state, services));
  for (const auto& [key, location] : state.locations) *answer.add_locations() = location;
  for (const auto& [name, schedule] : state.schedules) {
    (*answer.add_schedules() = schedule).set_location(NameOfLocation(state, schedule.location()));
  }
  for (const auto& [id, job] : state.jobs) {
    BackupJob& shown = *answer.add_jobs() = job;
    shown.mutable_request()->set_location(NameOfLocation(state, job.location_key()));
  }
  for (const Tag& value : newest.values()) {
    BackupNewest one;
    if (!DecodeRecord(value.value(), one) || !state.locations.contains(one.location())) continue;
    one.set_location(NameOfLocation(state, one.location()));
    *answer.add_newest() = std::move(one);
  }
  return answer;
}

struct Listing {
  StepsTo<BackupListAnswer> steps;
  BackupListRequest request;
  State state;
  std::vector<std::string> buckets = {};  // that are still to be read
  std::vector<BackupInfo> backups = {};
};

// Times only put one cluster's backups of a volume before another's.
void SortForListing(std::vector<BackupInfo>& backups) {
  const auto key_of = [](const BackupInfo& info) {
    return std::pair(info.volume(), ClusterOf(info.series()));
  };
  std::map<std::pair<std::string, std::string>, int64_t> last_times;
  for (const BackupInfo& info : backups) {
    last_times[key_of(info)] = std::max(last_times[key_of(info)], info.created_seconds());
  }
  std::ranges::sort(backups, {}, [&](const BackupInfo& info) {
    const auto key = key_of(info);
    return std::tuple(info.location(), key.first, last_times.at(key), key.second, info.order());
  });
}

void FinishListing(Listing& listing, const VolumeListAnswer& snapshots) {
  std::map<std::pair<std::string, std::string>, std::string> copies;
  for (const VolumeInfoAnswer& info : snapshots.volumes()) {
    const Tags& tags = info.volume().tags();
    if (info.volume().deleted() || !TagValue(tags, kWorkTag).empty()) continue;
    copies[{TagValue(tags, kCopySeriesTag), TagValue(tags, kCopyIdTag)}] = info.volume().name();
  }
  std::map<std::pair<std::string, std::string>, int> uses;
  for (const BackupInfo& info : listing.backups) ++uses[{info.location(), info.id()}];
  SortForListing(listing.backups);
  const BackupListRequest& request = listing.request;
  BackupListAnswer answer;
  answer.set_cluster(listing.state.bridge.cluster());
  for (BackupInfo& info : listing.backups) {
    if (!request.volume().empty() && info.volume() != request.volume()) continue;
    info.set_local_snapshot(copies[{SeriesAsTag(info.series()), info.id()}]);
    if (uses[{info.location(), info.id()}] > 1) info.set_id(UniqueIdOf(info));
    *answer.add_backups() = std::move(info);
  }
  listing.steps.answer(std::move(answer));
}

void ReadCatalog(const std::shared_ptr<Listing>& listing) {
  if (listing->buckets.empty()) {
    SnapshotListRequest copies;
    copies.mutable_filter()->add_tags()->set_name(kCopyIdTag);
    return listing->steps.Ask(
        copies, [listing](const VolumeListAnswer& all) { FinishListing(*listing, all); });
  }
  const std::string bucket = std::move(listing->buckets.back());
  listing->buckets.pop_back();
  listing->steps.ReadBucket(bucket, [listing](const KeyValueReadAnswer& catalog) {
    const std::string& wanted = listing->request.location();
    for (const Tag& value : catalog.values()) {
      BackupInfo info;
      if (!DecodeRecord(value.value(), info)) continue;
      if (!listing->state.locations.contains(info.location())) continue;
      const bool is_own = ClusterOf(info.series()) == listing->state.bridge.cluster();
      if (is_own && IsAbandoned(listing->state, info.location(), info)) continue;
      info.set_location(NameOfLocation(listing->state, info.location()));
      if (wanted.empty() || info.location() == wanted) listing->backups.push_back(std::move(info));
    }
    ReadCatalog(listing);
  });
}

}  // namespace

void Call(api::Commands& commands, const BackupStatusRequest&, api::Done<BackupStatusAnswer> done) {
  const auto steps = Begin(commands, std::move(done));
  steps.ReadState([steps](const State& state) {
    steps.Ask(ServiceListRequest(), [steps, state](const ServiceListAnswer& services) {
      steps.ReadBucket(kNewestBucket, [steps, state, services](const KeyValueReadAnswer& newest) {
        steps.answer(StatusOf(state, services, newest));
      });
    });
  });
}

void Call(api::Commands& commands, const BackupListRequest& request,
          api::Done<BackupListAnswer> done) {
  const auto steps = Begin(commands, std::move(done));
  steps.ReadState([steps, request](const State& state) {
    const absl::Status known = FindLocation(state, request.location()).status();
    if (!request.location().empty() && !known.ok()) return steps.fail(known);
    const auto listing = std::make_shared<Listing>(Listing{steps, request, state});
    steps.Ask(KeyValueBucketsRequest(), [listing](const KeyValueBucketsAnswer& all) {
      for (const auto& one : all.buckets()) {
        if (one.bucket().starts_with(kCatalogBucketPrefix))
          listing->buckets.push_back(one.bucket());
      }
      ReadCatalog(listing);
    });
  });
}

}  // namespace storpool::backup
