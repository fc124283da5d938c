#include "lib/sim/restore_checker.h"

#include <algorithm>
#include <functional>
#include <span>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/digest.h"
#include "lib/metadata/leader/testing/store_comparison.h"
#include "lib/metadata/state/core/keys.h"
#include "lib/metadata/state/restore/copy_stream.h"
#include "lib/sim/checkers.h"

namespace storpool::sim {
namespace {

constexpr Duration kCopyPatience = Duration::Seconds(150);
constexpr size_t kDifferencesShown = 10;

// Each allows more differences than the one before.
enum class Stage : uint8_t { kOnDisk, kTaken, kRestored };

struct AllowedDifference {
  Stage from;
  metadata::StoreComparison::Exception exception;
};

std::vector<AllowedDifference> AllowedDifferences() {
  using enum Stage;
  constexpr char kOfLog[] = "of one log only";
  constexpr char kJumps[] = "jumps above what a lost history may have issued";
  constexpr char kOfRestore[] = "records the restore itself";
  constexpr char kSessions[] = "sessions begin anew, under a fence";
  constexpr char kPeers[] = "nodes and clients have registered since, amid faults";
  return {
      {kOnDisk, {"applied", {}, kOfLog}},
      {kOnDisk, {"digest", {}, kOfLog}},
      {kTaken,
       {"cluster",
        {"next_volume", "next_lineage", "next_fence", "next_table", "next_template",
         "last_operation", "layers_above", "min_generation", "version_base", "generation"},
        kJumps}},
      {kTaken,
       {"cluster",
        {"restoring", "restore_waits_for", "restored_version", "lost_lineages", "rollback",
         "history", "history_due", "other_sides", "expiry_held", "rescans", "copies_checked",
         "security_unverified"},
        kOfRestore}},
      {kTaken, {"chain/", {"epoch_floor", "lives", "unwritten_since"}, kJumps}},
      {kTaken, {"line/", {"version", "since", "filled"}, kJumps}},
      {kTaken, {"volume/", {"next_generation", "trash.held"}, "jumps; the trash is held"}},
      {kTaken, {"fill/", {"client", "next", "done", "layer"}, "a fill begins anew"}},
      {kTaken, {"merge/", {"client", "next"}, "a merge begins anew"}},
      {kTaken, {"client/", {"process"}, kSessions}},
      {kTaken, {"attachment/", {"attachment.granted"}, kSessions}},
      {kRestored, {"attachment/", {}, "the load detaches and attaches meanwhile"}},
      {kRestored, {"fill/", {}, "a frozen volume cannot be filled anew, and keeps its parent"}},
      {kRestored, {"merge/", {"generation"}, kSessions}},
      {kRestored, {"fence/", {}, kSessions}},
      {kRestored, {"section/", {}, kJumps}},
      {kRestored, {"node/", {"up", "process"}, kPeers}},
      {kRestored, {"client/", {"floors"}, kSessions}},
      {kRestored,
       {"disk/",
        {"disk.state", "disk.state_reason", "disk.state_cause", "disk.incarnation", "disk.address",
         "disk.reactor", "down_since_seconds", "left_generation", "damaged", "damaged_seconds",
         "failed_incarnation"},
        kPeers}},
      {kRestored, {"chain/", {}, "members are named again"}},
  };
}

absl::Status CheckSameState(const env::KeyValueStore& found, const NewestState& newest, Stage stage,
                            const std::string& what) {
  std::vector<metadata::StoreComparison::Exception> exceptions;
  for (AllowedDifference& one : AllowedDifferences()) {
    if (one.from <= stage) exceptions.push_back(std::move(one.exception));
  }
  std::vector<std::string> lines =
      metadata::StoreComparison(std::move(exceptions)).Differences(found, newest.store);
  if (lines.empty()) return absl::OkStatus();
  lines.resize(std::min(lines.size(), kDifferencesShown));
  return absl::DataLossError(
      absl::StrCat(what, " differs from the newest state: ", absl::StrJoin(lines, "; ")));
}

using Changes = std::span<const env::KeyValueBatch::Change>;

env::MemoryKeyValueStore StoreAfter(const env::KeyValueStore& store, Changes changes) {
  env::KeyValueBatch batch;
  const auto take = [&batch](std::string_view key, std::string_view value) {
    batch.Put(std::string(key), std::string(value));
    return true;
  };
  SP_CHECK(store.Scan("", take).ok());
  for (const auto& [key, value] : changes) value ? batch.Put(key, *value) : batch.Delete(key);
  env::MemoryKeyValueStore after;
  SP_CHECK(after.Write(batch, /*sync=*/true).ok());
  return after;
}

metadata::ClusterRecord ClusterRecordIn(const std::string& value) {
  metadata::ClusterRecord cluster;
  SP_CHECK(cluster.ParseFromString(value));
  return cluster;
}

absl::Status CheckNoSecret(const std::string& stream, const NewestState& newest) {
  std::vector<std::string> secrets = {
      ClusterRecordIn(newest.store.Get(metadata::kClusterKey).value_or("")).secret()};
  for (const ClusterKey& secret : newest.secrets) secrets.emplace_back(AsText(secret.key));
  for (const std::string& secret : secrets) {
    if (stream.find(secret) == std::string::npos) continue;
    return absl::DataLossError("6.13: a metadata copy has a secret that is not sealed");
  }
  return absl::OkStatus();
}

// False: the disk has no whole copy of that version.
absl::StatusOr<bool> CheckCopyOnDisk(Cluster& cluster, SimNode::DiskHere& disk,
                                     const NewestState& newest) {
  SP_ASSIGN_OR_RETURN(const CopyOnDisk copy, ReadMetadataCopy(cluster, disk));
  SP_RETURN_IF_ERROR(CheckNoSecret(copy.stream, newest));
  const MetadataCopyExtent& extent = copy.head.newest();
  if (extent.version() != newest.version || extent.scope() != MetadataCopyExtent::WHOLE)
    return false;
  metadata::CopyDecoder decoder;
  SP_RETURN_IF_ERROR(decoder.Add(copy.stream.substr(extent.begin_bytes())));
  SP_ASSIGN_OR_RETURN(const metadata::CopiedState state,
                      decoder.Finish({newest.secrets.back()}, "not opened"));
  env::MemoryKeyValueStore store;
  metadata::Records records;
  SP_RETURN_IF_ERROR(metadata::LoadCopiedState(state, store, records));
  SP_RETURN_IF_ERROR(CheckSameState(store, newest, Stage::kOnDisk,
                                    absl::StrCat("6.13: the copy on disk ", disk.id.value())));
  return true;
}

}  // namespace

absl::StatusOr<NewestState> NewestState::AwaitOnDisks(Cluster& cluster, size_t nodes) {
  SimMetadata& metadata = cluster.metadata();
  const bool is_on_disks = cluster.Await(kCopyPatience, [&] {
    if (!metadata.ready()) return false;
    const metadata::State& state = metadata.leader().state();
    if (!state.operations().empty() || !state.records().batch.empty()) return false;
    const metadata::MetadataCopies& copies = metadata.leader().metadata_copies();
    const auto whole = std::ranges::count_if(copies.Report(), [&state](const auto& node) {
      return node.version == state.version() && node.scope == MetadataCopyExtent::WHOLE;
    });
    return std::cmp_greater_equal(whole, nodes) && copies.SpreadOf(state.version()).have >= nodes;
  });
  if (!is_on_disks) {
    return absl::DeadlineExceededError("6.13: the state of metadata does not reach the disks");
  }
  const metadata::State& state = metadata.leader().state();
  const SimKeyring* keyring = cluster.site().KeyringOf(ControlNetwork::kMetadata);
  const ClusterKeys first{{SecretKey(cluster.site().secret)}};
  return NewestState{StoreAfter(state.store(), {}), state.version(),
                     (keyring == nullptr ? first : keyring->keys()).accepted()};
}

RestoreChecker::RestoreChecker(SimMetadata& metadata) : metadata_(metadata) {
  metadata_.set_on_write(std::bind_front(&RestoreChecker::OnWrite, this));
}

RestoreChecker::~RestoreChecker() { metadata_.set_on_write(nullptr); }

void RestoreChecker::Expect(NewestState newest) {
  newest_ = std::move(newest);
  is_taken_ = false;
}

// A batch may have several commands, and the one that takes the copy also repeats the operator's.
// So the state is compared at a change within the batch.
void RestoreChecker::OnWrite(const env::KeyValueStore& store, const env::KeyValueBatch& batch) {
  if (!newest_) return;
  const Changes changes(batch.changes());
  metadata::ClusterRecord cluster = ClusterRecordIn(store.Get(metadata::kClusterKey).value_or(""));
  bool was_restoring = cluster.restoring();
  for (size_t i = 0; i < changes.size(); ++i) {
    const auto& [key, value] = changes[i];
    if (key == metadata::kClusterKey && value) cluster = ClusterRecordIn(*value);
    if (!is_taken_ && cluster.restoring() && cluster.restored_version() == newest_->version) {
      is_taken_ = true;
      verdict_.Update(CheckSameState(StoreAfter(store, changes.first(i + 1)), *newest_,
                                     Stage::kTaken, "6.16: the copy that metadata has taken"));
    }
    if (key != metadata::kAppliedKey) continue;  // It ends each command.
    if (!std::exchange(was_restoring, cluster.restoring()) || cluster.restoring()) continue;
    if (cluster.version_base() < newest_->version) continue;  // A daemon replays an earlier one.
    if (!is_taken_) {
      verdict_.Update(absl::DataLossError(absl::StrCat(
          "6.16: restore mode has ended without the copy of version ", newest_->version)));
    }
    verdict_.Update(CheckSameState(StoreAfter(store, changes.first(i + 1)), *newest_,
                                   Stage::kRestored, "6.16: the state after restore mode"));
    return newest_.reset();
  }
}

absl::Status CheckMetadataCopies(Cluster& cluster, const NewestState& newest) {
  for (const auto& node : cluster.nodes()) {
    bool has_newest = false;
    for (SimNode::DiskHere& disk : node->disks()) {
      SP_ASSIGN_OR_RETURN(const bool is_newest, CheckCopyOnDisk(cluster, disk, newest));
      has_newest = has_newest || is_newest;
    }
    if (has_newest) continue;
    return absl::DataLossError(absl::StrCat("6.13: ", node->host(), " lacks the metadata copy"));
  }
  return absl::OkStatus();
}

}  // namespace storpool::sim
