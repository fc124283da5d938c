#include "lib/metadata/state/state.h"

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/state/command_level.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/keys.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {

absl::Status State::Load() {
  SP_RETURN_IF_ERROR(records_.Load(store_));
  if (cluster_level() > model::kClusterLevelMax) {
    return absl::FailedPreconditionError(
        absl::StrCat("the cluster was raised to feature level ", cluster_level(),
                     ": start storpool_metadata of a newer release"));
  }
  const auto applied = store_.Get(kAppliedKey);
  if (applied.ok() && !DecodeKey(*applied, applied_)) {
    return absl::DataLossError("metadata store: the applied index is damaged; restore a backup");
  }
  if (!applied.ok() && !absl::IsNotFound(applied.status())) return applied.status();
  const auto digest = store_.Get(kDigestKey);
  if (!digest.ok() && !absl::IsNotFound(digest.status())) return digest.status();
  digest_ = digest.ok() ? *digest : "";
  records_.history.Begin(version());
  return absl::OkStatus();
}

Outcome State::Apply(uint64_t index, const Command& command, std::string_view digest) {
  Outcome out = ApplyInMemory(index, command, digest);
  WriteApplied();
  return out;
}

Outcome State::ApplyInMemory(uint64_t index, const Command& command, std::string_view digest) {
  SP_CHECK(index == applied_ + 1);
  if (LevelOf(command) > model::kClusterLevelMax) {  // skipped, it would make this another state
    CheckFailed("the log has a command of a newer release: upgrade storpool_metadata", __FILE__,
                __LINE__);
  }
  const size_t left = records_.batch.changes().size();
  records_.log_index = index;
  records_.table_chains = command.table_chains();
  records_.project = command.project();
  Outcome out;
  out.status = metadata::Apply(records_, command, out);
  if (out.status.ok()) NameFenced(records_, out);
  // What fails changes nothing.
  SP_CHECK(out.status.ok() || records_.batch.changes().size() == left);
  out.result.set_generation(records_.cluster.generation());
  PutApplied(index, digest);
  records_.history.Applied(version(), records_.cluster.generation());
  return out;
}

void State::WriteApplied() {
  if (!records_.batch.changes().empty()) WriteChanges(false).IgnoreError();  // the log has it
}

void State::PutApplied(uint64_t index, std::string_view digest) {
  records_.batch.Put(kAppliedKey, EncodeKey(index));
  if (!digest.empty()) {
    records_.batch.Put(kDigestKey, std::string(digest));
  } else if (!digest_.empty()) {
    records_.batch.Delete(kDigestKey);
  }
  applied_ = index;
  digest_ = digest;
}

// What could not be written goes with what comes next: the store never has a hole.
absl::Status State::WriteChanges(bool sync) {
  SP_RETURN_IF_ERROR(store_.Write(records_.batch, sync));
  records_.batch.Clear();
  return absl::OkStatus();
}

absl::Status State::Sync() {
  records_.batch.Put(kAppliedKey, EncodeKey(applied_));
  return WriteChanges(true);
}

}  // namespace storpool::metadata
