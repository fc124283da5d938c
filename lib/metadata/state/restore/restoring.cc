#include "lib/metadata/state/restore/restoring.h"

#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/metadata/state/attachments/fences.h"
#include "lib/metadata/state/attachments/sessions.h"
#include "lib/metadata/state/chains/chain_tables.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/restore/forgotten.h"
#include "lib/metadata/state/restore/found_lines.h"
#include "lib/metadata/state/restore/jumps.h"
#include "lib/metadata/state/volumes/collecting.h"
#include "lib/metadata/state/volumes/line_changes.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

// A volume that was frozen or moved after the backup is a volume again, with a layer to write. No
// session writes a layer that nodes know as sealed, or do not have any more.
void OpenSealed(Records& r, Outcome& out) {
  std::vector<uint64_t> sealed;
  for (const auto& [id, volume] : r.volumes.all()) {
    const uint64_t lineage = volume.lineage();
    if (!volume.snapshot() && r.layers.Find({lineage, NewestLayer(r, lineage)})->sealed()) {
      sealed.push_back(id);
    }
  }
  for (uint64_t id : sealed) {
    AddLayer(r, *r.volumes.Find(id), r.volumes.Find(id)->size_bytes(), out);
  }
  std::vector<AttachmentRecord> moved;
  for (const auto& [key, record] : r.attachments.all()) {
    const Attachment& a = record.attachment();
    if (a.rights() != READ_WRITE || record.waits()) continue;
    const uint64_t lineage = r.volumes.Find(a.volume())->lineage();
    auto at = r.layers.all().lower_bound({lineage, a.layer()});
    while (at != r.layers.all().end() && at->first.first == lineage && at->second.sealed()) ++at;
    const bool found = at != r.layers.all().end() && at->first.first == lineage;
    const auto layer = found ? static_cast<uint32_t>(at->first.second) : NewestLayer(r, lineage);
    if (layer == a.layer()) continue;
    moved.push_back(record);
    moved.back().mutable_attachment()->set_layer(layer);
  }
  for (const AttachmentRecord& record : moved) PutAttachment(r, record);
}

// Volumes may lie on other tables by now, and old fences are below the sessions that followed them.
void RestartSessions(Records& r, Outcome& out) {
  const std::map<uint64_t, FenceRecord> fences = r.fences.all();
  std::set<uint32_t> clients;
  for (const auto& [id, fence] : fences) {
    if (IsClientFence(fence)) {
      clients.insert(fence.raise().client());
    } else {
      StartFence(r, fence.raise().volume(), fence.raise().client(), fence.purpose(), out);
    }
  }
  for (uint32_t client : clients) FenceClient(r, client, out);
  for (const auto& [key, known] : r.attachments.all()) {
    AttachmentRecord record = known;
    if (record.waits()) record.mutable_attachment()->set_generation(TakeGeneration(r, key.first));
    PutAttachment(r, record);  // Also updates `behind`.
  }
}

void EraseUnusedTables(Records& r, Outcome& out) {
  const std::map<uint64_t, Table> tables = r.tables.all();
  for (const auto& [id, table] : tables) EraseTableIfUnused(r, table.id(), out);
}

}  // namespace

bool ChangesLines(Command::WhatCase what) {
  switch (what) {
    case Command::kCreateVolume:
    case Command::kUpdateVolume:
    case Command::kDeleteVolume:
    case Command::kPurgeTrash:
    case Command::kExpireTrash:
    case Command::kCreateSnapshots:
    case Command::kSealSnapshots:
    case Command::kAbortSnapshots:
    case Command::kAdvanceMove:
    case Command::kSessionMoved:
    case Command::kRenewSession:
    case Command::kFreezeVolume:
    case Command::kDeleteExpired:
    case Command::kRevertVolume:
    case Command::kRebaseVolume:
    case Command::kFillChanged:
    case Command::kBeginMerge:
    case Command::kRetireLayers:
    case Command::kAdoptForgotten:
    case Command::kUpdateTemplate:  // its volumes with it
      return true;
    default:
      return false;
  }
}

uint64_t RestoredVersion(const Records& r) {
  const uint64_t recorded = r.cluster.restored_version();
  return recorded != 0 ? recorded : r.cluster.version_base() - kIdJump;
}

// A line that has changed here could hide what a node knows of it, and what was written there.
absl::Status CheckRestored(const Records& r, const Command& command) {
  const bool waits = ChangesLines(command.what_case()) || command.has_confirm_rollback();
  return waits ? CheckNotRestoring(r) : absl::OkStatus();
}

absl::Status CheckNotRestoring(const Records& r) {
  if (!r.cluster.restoring()) return absl::OkStatus();
  return BusyForNow(
      absl::StrCat("metadata is in restore mode and waits for node ",
                   absl::StrJoin(r.cluster.restore_waits_for(), ", "),
                   " to register; use 'service node ID forget' if a node is permanently lost"));
}

bool HasAccessRules(const Records& r) {
  return !r.tokens.all().empty() || (r.cluster.locked() && ClusterLevel(r) >= model::kKeysLevel);
}

// Restoring is over once every known node has said what it knows, or is forgotten.
void NoLongerAwait(Records& r, uint32_t node, Outcome& out) {
  if (!r.cluster.restoring()) return;
  ClusterRecord cluster = r.cluster;
  auto& waits = *cluster.mutable_restore_waits_for();
  waits.erase(std::remove(waits.begin(), waits.end(), node), waits.end());
  PutCluster(r, cluster);
  if (!waits.empty()) return;
  const bool takes_found = ClusterLevel(r) >= model::kRecoveryLevel;
  if (takes_found) {  // Still in restore mode, so that nothing is collected meanwhile.
    const std::set<Records::Pair> internal = InternalLayers(r);
    TakeFoundLines(r, out);
    RecordForgotten(r, internal, out);
    RestartSessions(r, out);
    BumpGeneration(r, out);
  }
  if (ClusterLevel(r) >= model::kLateCopiesLevel) NoteSkippedEpochs(r);
  cluster = r.cluster;
  cluster.clear_restoring();
  cluster.clear_restored_version();
  cluster.clear_restores_backup_only();
  cluster.clear_missing_from_copy();
  // Even the newest copy may lack the last extension of a snapshot's life.
  if (ClusterLevel(r) >= model::kWholeCopyLevel && !cluster.rescans() && !r.expiring.empty()) {
    cluster.set_expiry_held(true);
  }
  cluster.clear_rescans();
  if (ClusterLevel(r) >= model::kWholeCopyLevel && !cluster.copies_checked() && HasAccessRules(r)) {
    cluster.set_security_unverified(true);
  }
  cluster.clear_copies_checked();
  PutCluster(r, cluster);
  r.staged.Clear();
  r.to_repeat.Clear();
  r.withdrawn_version = 0;  // What the restore has taken over came from the copies.
  if (takes_found) EraseUnusedTables(r, out);
  OpenSealed(r, out);
  for (const auto& [id, client] : r.clients.all()) TouchAttachments(r, id, out);
  std::vector<Records::Pair> layers;  // nothing was collected so far
  layers.reserve(r.layers.all().size());
  for (const auto& [key, layer] : r.layers.all()) layers.push_back(key);
  for (const auto& [lineage, layer] : layers) {
    Collect(r, lineage, static_cast<uint32_t>(layer), Why::kOther, out);
  }
}

}  // namespace storpool::metadata
