// What metadata knows: a deterministic state machine over a key-value store (design 6.1).
//
// Invariants: the state is a function of the log (Apply knows no clock, no randomness, no
// connection); the store equals the memory after every command, unless it cannot be written; the
// applied index is stored in the same batch as the changes of its command, so a command is applied
// exactly once. A command that fails changes nothing but that index.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "lib/base/types.h"
#include "lib/env/key_value.h"
#include "lib/metadata/state/attachments/attachments.h"
#include "lib/metadata/state/attachments/fences.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/core/find_by_name.h"
#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/preview.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/volumes.h"

namespace storpool::metadata {

class State {
 public:
  explicit State(env::KeyValueStore& store) : store_(store) {}

  // Reads everything, once. kDataLoss if a record cannot be read.
  absl::Status Load();
  // Applies the command of log entry `index`, which must be applied() + 1; `digest` is the log's up
  // to it, if it keeps one. The store is written without sync, or later if it cannot be: the log is
  // the truth until Sync.
  Outcome Apply(uint64_t index, const Command& command, std::string_view digest = {});
  // The same in two steps, between which whoever waits for the outcome can be told.
  Outcome ApplyInMemory(uint64_t index, const Command& command, std::string_view digest);
  void WriteApplied();
  // Leaves the state as it is (preview.h).
  absl::Status Preview(std::span<const Command> earlier, const Command& command,
                       const PreviewReaders& readers) {
    return metadata::Preview(records_, earlier, command, readers);
  }
  // Makes everything up to applied() durable in the store; then the log may be trimmed.
  absl::Status Sync();

  uint64_t applied() const { return applied_; }
  const std::string& digest() const { return digest_; }  // of the log up to there
  // The same as applied(), but grows over a restore, too (versions.h).
  uint64_t version() const { return records_.cluster.version_base() + applied_; }
  const Records& records() const { return records_; }
  const env::KeyValueStore& store() const { return store_; }

  // ---- The same as records() and the functions over them, for callers that have a State --------
  using Pair = Records::Pair;
  operator const Records&() const { return records_; }
  bool initialized() const { return !records_.cluster.uuid().empty(); }
  const ClusterRecord& cluster() const { return records_.cluster; }
  uint32_t cluster_level() const { return ClusterLevel(records_); }
  auto WhoLacksLevel(uint32_t level) const { return metadata::WhoLacksLevel(records_, level); }
  auto CheckRaise(const RaiseClusterLevel& c) const { return metadata::CheckRaise(records_, c); }
  const auto& nodes() const { return records_.nodes.all(); }
  const auto& disks() const { return records_.disks.all(); }
  const auto& clients() const { return records_.clients.all(); }
  const auto& groups() const { return records_.groups.all(); }
  const auto& templates() const { return records_.templates.all(); }
  const auto& tables() const { return records_.tables.all(); }
  const auto& chains() const { return records_.chains.all(); }
  const auto& volumes() const { return records_.volumes.all(); }
  const auto& lines() const { return records_.lines.all(); }
  const auto& layers() const { return records_.layers.all(); }
  const auto& removed_layers() const { return records_.removed.all(); }
  const auto& operations() const { return records_.operations.all(); }
  const auto& fills() const { return records_.fills.all(); }
  const auto& merges() const { return records_.merges.all(); }
  const auto& buckets() const { return records_.buckets.all(); }
  const auto& attachments() const { return records_.attachments.all(); }
  const auto& fences() const { return records_.fences.all(); }
  const auto& drops() const { return records_.drops.all(); }
  const auto& formers() const { return records_.formers.all(); }
  const auto& names() const { return records_.names; }
  const auto& behind() const { return records_.behind; }
  const auto& expiring() const { return records_.expiring; }
  const auto& attachments_by_client() const { return records_.attachments_by_client; }
  const auto& attachment_changes() const { return records_.attachment_changes; }
  bool HasOperation(uint64_t lineage) const { return records_.operations_of.contains(lineage); }
  auto FindNode(uint32_t id) const { return records_.nodes.Find(id); }
  auto FindDisk(uint32_t id) const { return records_.disks.Find(id); }
  auto FindClient(uint32_t id) const { return records_.clients.Find(id); }
  auto FindChain(uint32_t raw) const { return records_.chains.Find(raw); }
  auto FindTable(uint32_t id) const { return records_.tables.Find(id); }
  auto FindLine(uint64_t lineage) const { return records_.lines.Find(lineage); }
  auto FindLostLine(uint64_t lineage) const { return records_.lost_lines.Find(lineage); }
  auto FindLayer(uint64_t lineage, uint32_t layer) const {
    return records_.layers.Find({lineage, layer});
  }
  auto FindVolume(uint64_t id) const { return records_.volumes.Find(id); }
  auto FindTemplate(uint32_t id) const { return records_.templates.Find(id); }
  auto FindTemplate(std::string_view name) const { return metadata::FindTemplate(records_, name); }
  auto FindBucket(std::string_view name) const { return metadata::FindBucket(records_, name); }
  auto FindGroup(std::string_view name) const { return metadata::FindGroup(records_, name); }
  auto FindVolume(std::string_view name) const { return metadata::FindVolume(records_, name); }
  auto FindVolume(std::string_view name, bool snapshot) const {
    return metadata::FindVolume(records_, name, snapshot);
  }
  auto FindAttachable(std::string_view name, bool snapshot) const {
    return metadata::FindAttachable(records_, name, snapshot);
  }
  auto CheckDeletable(const Volume& v) const { return metadata::CheckDeletable(records_, v); }
  Volume Shown(const Volume& v) const { return metadata::Shown(records_, v); }
  Attachment Shown(const AttachmentRecord& a) const { return metadata::Shown(records_, a); }
  bool HasWork(uint64_t lineage) const { return metadata::HasWork(records_, lineage); }
  bool IsLost(uint64_t lineage) const { return metadata::IsLost(records_, lineage); }
  Line WholeLine(uint64_t lineage, uint32_t known = 0) const {
    return metadata::WholeLine(records_, lineage, known);
  }
  uint32_t NewestLayer(uint64_t lineage) const { return metadata::NewestLayer(records_, lineage); }
  uint32_t OldestLayer(uint64_t lineage) const { return metadata::OldestLayer(records_, lineage); }
  uint32_t NextNewer(uint64_t lineage, uint32_t layer) const {
    return metadata::NextNewer(records_, lineage, layer);
  }
  uint32_t NextOlder(uint64_t lineage, uint32_t layer) const {
    return metadata::NextOlder(records_, lineage, layer);
  }
  uint32_t Clones(uint64_t lineage, uint32_t layer) const {
    return metadata::Clones(records_, lineage, layer);
  }
  auto Ancestors(uint64_t lineage) const { return metadata::Ancestors(records_, lineage); }
  bool IsAncestor(const Volume& snapshot, const Volume& volume) const {
    return metadata::IsAncestor(records_, snapshot, volume);
  }
  auto ChainsOfDisk(uint32_t disk) const { return metadata::ChainsOfDisk(records_, disk); }
  auto ChainsOfTable(uint32_t table) const { return metadata::ChainsOfTable(records_, table); }
  auto DisksOfTable(uint32_t table) const { return metadata::DisksOfTable(records_, table); }
  bool AllOpen(uint32_t table) const { return metadata::AllOpen(records_, table); }
  auto WritersBelow(uint64_t volume, uint32_t layer) const {
    return metadata::WritersBelow(records_, volume, layer);
  }
  bool IsDetachFenced(uint64_t volume, uint32_t client) const {
    return metadata::IsDetachFenced(records_, volume, client);
  }
  uint64_t SectionVersion(const std::string& name) const {
    return metadata::VersionOf(records_, name);
  }

 private:
  void PutApplied(uint64_t index, std::string_view digest);
  absl::Status WriteChanges(bool sync);

  env::KeyValueStore& store_;
  Records records_;
  uint64_t applied_ = 0;
  std::string digest_;
};

}  // namespace storpool::metadata
