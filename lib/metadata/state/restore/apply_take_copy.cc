// Restore mode: a newer state from the disks replaces the restored one (design 6.16).
#include <algorithm>
#include <map>
#include <ranges>
#include <string>
#include <utility>

#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/control/history.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/keys.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/restore/copy_stream.h"
#include "lib/metadata/state/restore/jumps.h"

namespace storpool::metadata {
namespace {

absl::StatusOr<CopiedState> StagedState(const Records& r, const TakeCopy& last) {
  CopyDecoder decoder;
  for (const auto& [number, part] : r.staged.all()) {
    if (number < last.number()) SP_RETURN_IF_ERROR(decoder.Add(part.data()));
  }
  SP_RETURN_IF_ERROR(decoder.Add(last.data()));
  SP_ASSIGN_OR_RETURN(CopiedState state, decoder.Finish({}, r.cluster.secret()));
  SP_RETURN_IF_ERROR(CheckCopiedState(state, r.cluster.uuid()));
  return state;
}

// What belongs to this restore, or must not go back.
void KeepOwn(const ClusterRecord& own, ClusterRecord& taken) {
  taken.set_level(std::max(taken.level(), own.level()));
  taken.set_generation(std::max(taken.generation(), own.generation()));
  if (own.has_rollback()) {
    *taken.mutable_rollback() = own.rollback();
    taken.mutable_rollback()->set_took_copy(true);
  }
  MetadataHistory history = own.history();
  if (history.id() != 0) {
    control::Replace(history, taken.history());
    *taken.mutable_history() = std::move(history);
  }
  taken.set_history_due(own.history_due());
  *taken.mutable_other_sides() = own.other_sides();
}

void ReplaceRecords(Records& r, const CopiedState& state) {
  for (AnyCollection* one : std::views::reverse(r.collections.all)) one->Clear();
  for (const auto& [name, version] : std::exchange(r.sections, {})) {
    r.batch.Delete(kSectionPrefix + name);
  }
  const auto for_each = [&state](const std::string& prefix, const auto& take) {
    auto it = state.values.lower_bound(prefix);
    for (; it != state.values.end() && it->first.starts_with(prefix); ++it) {
      take(it->first, it->second);
    }
  };
  for (AnyCollection* one : r.collections.all) {
    for_each(one->prefix(), [one](auto& key, auto& value) { one->PutEncoded(key, value); });
  }
  for_each(kSectionPrefix, [&r](const std::string& key, const std::string& value) {
    DecodeKey(value, r.sections[key.substr(sizeof kSectionPrefix - 1)]);
    r.batch.Put(key, value);
  });
}

// The same jumps as for a backup of that state, and more if this restore has made more.
void BeginRestoreOfCopy(Records& r, ClusterRecord taken, uint64_t version, Outcome& out) {
  const uint64_t own_version = VersionNow(r);
  taken.set_version_base(version);
  PutCluster(r, taken);
  BeginRestore begin;
  begin.set_own_version(version);
  begin.set_seen_version(own_version - std::min(own_version, kIdJump));
  Apply(r, begin, out).IgnoreError();
  taken = r.cluster;
  taken.clear_rescans();
  taken.set_version_base(std::max(taken.version_base(), own_version));  // Peers have seen that.
  PutCluster(r, taken);
  ResetHistory(r);
  Touch(r, "disks", out);
}

}  // namespace

absl::Status Apply(Records& r, const TakeCopy& c, Outcome& out) {
  if (!r.cluster.restoring() || (c.number() != 0 && c.number() != r.staged.size())) {
    return absl::AbortedError("restore mode has ended, or another copy is being taken");
  }
  if (!c.has_completes()) {
    if (c.number() == 0) r.staged.Clear();
    CopyBytes part;
    part.set_data(c.data());
    r.staged.Put(c.number(), std::move(part));
    return absl::OkStatus();
  }
  SP_ASSIGN_OR_RETURN(CopiedState state, StagedState(r, c));
  if (c.completes().scope() != MetadataCopyExtent::WHOLE) {
    for (const auto& [id, bucket] : r.buckets.all()) {
      if (!IsBucketOfUser(bucket)) continue;
      state.values.try_emplace(r.buckets.prefix() + EncodeKey(id), bucket.SerializeAsString());
    }
  }
  ClusterRecord taken;
  SP_CHECK(taken.ParseFromString(state.values[kClusterKey]));
  KeepOwn(r.cluster, taken);
  *taken.mutable_missing_from_copy() = c.missing();
  const std::map<uint64_t, Command> to_repeat = r.to_repeat.all();
  ReplaceRecords(r, state);
  BeginRestoreOfCopy(r, std::move(taken), c.completes().version(), out);
  for (const auto& [number, command] : to_repeat) {
    r.table_chains = command.table_chains();
    r.project = command.project();
    Apply(r, command, out).IgnoreError();  // The newer state may have had it done already.
  }
  return absl::OkStatus();
}

}  // namespace storpool::metadata
