#include "lib/metadata/state/attachments/sessions.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "lib/metadata/state/attachments/attachments.h"
#include "lib/metadata/state/attachments/fences.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/restore/jumps.h"
#include "lib/metadata/state/volumes/collecting.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/moves.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

uint32_t LayerFor(const Records& r, const Volume& volume, Rights rights) {
  if (volume.snapshot()) return volume.layer();
  return rights == READ_WRITE ? NewestLayer(r, volume.lineage()) : 0;
}

bool HasOtherWriter(const Records& r, const Attachment& a) {
  return ClusterLevel(r) >= model::kContainersLevel &&
         std::ranges::any_of(WritingClients(r, a.volume()),
                             [&](uint32_t client) { return client != a.client(); });
}

// The writers of a volume are told when one of them comes or goes (9.13).
void TouchWriters(Records& r, const Attachment& changed, Outcome& out) {
  if (ClusterLevel(r) < model::kOtherWritersLevel || changed.rights() != READ_WRITE) return;
  for (uint32_t writer : WritingClients(r, changed.volume())) {
    if (writer != changed.client()) TouchAttachment(r, changed.volume(), writer, out);
  }
}

// Any other writer with a session may be reading directly (5.13).
bool IsSecondWriter(const Records& r, const Attachment& a) {
  if (ClusterLevel(r) < model::kDirectReadsLevel || a.rights() != READ_WRITE) return false;
  return std::ranges::any_of(
      WritersBelow(r, a.volume(), UINT32_MAX),
      [&](const AttachmentRecord* other) { return other->attachment().client() != a.client(); });
}

// A writer whose fence rests on a name alone may still write in the epoch before it (S2). Those who
// stay must not take that epoch for the last word on the volume (5.13).
void RaiseFloorsOfWriters(Records& r, uint64_t volume) {
  if (ClusterLevel(r) < model::kDirectReadsLevel) return;
  for (const uint32_t writer : WritingClients(r, volume)) {
    AttachmentRecord record = *r.attachments.Find({volume, writer});
    SetFloors(r, *record.mutable_attachment());
    PutAttachment(r, record);
  }
}

}  // namespace

// Client fences carry generations from one volume to others. So that a restore still jumps over all
// of them, even a new volume starts above the jumps of earlier restores.
uint32_t GenerationFrom(const Records& r, uint32_t least) {
  const uint32_t next = std::max(least, r.cluster.min_generation());
  if (ClusterLevel(r) < model::kClientFencesLevel) return next;
  return std::max(next, static_cast<uint32_t>(JumpsBefore(VersionNow(r))) * kGenerationJump + 1);
}

uint32_t NextGeneration(const Records& r, uint64_t volume) {
  return GenerationFrom(r, r.volumes.Find(volume)->next_generation());
}

uint32_t TakeGeneration(Records& r, uint64_t volume) {
  const uint32_t generation = NextGeneration(r, volume);
  Volume changed = *r.volumes.Find(volume);
  changed.set_next_generation(generation + 1);
  r.volumes.Put(volume, std::move(changed));
  return generation;
}

void PutAttachment(Records& r, const AttachmentRecord& record) {
  const Attachment& a = record.attachment();
  r.attachments.Put({a.volume(), a.client()}, record);
}

void SetWriteLock(Records& r, uint64_t volume, uint32_t client, Outcome& out) {
  AttachmentRecord record = *r.attachments.Find({volume, client});
  record.mutable_attachment()->set_write_lock(true);
  PutAttachment(r, record);
  TouchAttachment(r, volume, client, out);
}

void RemoveAttachment(Records& r, uint64_t volume, uint32_t client, Outcome& out) {
  const Attachment removed = r.attachments.Find({volume, client})->attachment();
  const uint32_t layer = removed.layer();
  TouchWriters(r, removed, out);
  r.attachments.Erase({volume, client});
  if (removed.rights() == READ_WRITE) RaiseFloorsOfWriters(r, volume);
  TouchAttachment(r, volume, client, out);
  if (layer != 0) Collect(r, r.volumes.Find(volume)->lineage(), layer, Why::kOther, out);
}

void AddAttachment(Records& r, uint64_t volume, uint32_t client, Rights rights, bool waits,
                   Outcome& out) {
  if (rights == READ_WRITE) NoteWriter(r, r.volumes.Find(volume)->lineage());
  std::set<uint32_t> used;
  auto mine = r.attachments_by_client.lower_bound({client, 0});
  for (; mine != r.attachments_by_client.end() && mine->first == client; ++mine) {
    used.insert(r.attachments.Find({mine->second, mine->first})->attachment().pos());
  }
  uint32_t pos = 0;
  while (used.contains(pos)) ++pos;
  AttachmentRecord record;
  Attachment& a = *record.mutable_attachment();
  a.set_volume(volume);
  a.set_client(client);
  a.set_rights(rights);
  a.set_pos(pos);
  a.set_generation(TakeGeneration(r, volume));
  if (ClusterLevel(r) >= model::kContainersLevel) a.set_first_generation(a.generation());
  record.set_waits(waits);
  if (waits) {
    PutAttachment(r, record);
  } else {
    BeginSession(r, record, out);
  }
  TouchWriters(r, a, out);
  TouchAttachment(r, volume, client, out);
}

// No session of this client on this volume is left: the last detach has fenced it. After a restore
// there may be one, unknown here; then the raise comes first (R22).
void BeginSession(Records& r, AttachmentRecord record, Outcome& out) {
  Attachment& a = *record.mutable_attachment();
  record.clear_waits();
  record.clear_former_rights();
  record.set_second_writer(IsSecondWriter(r, a));
  GrantOrHoldBack(r, record);
  if (!r.cluster.restoring()) SetFloors(r, a);
  PutAttachment(r, record);
  if (r.cluster.restoring()) StartFence(r, a.volume(), a.client(), FenceRecord::GRANT, out);
}

// From now on, in the newest layer. While a snapshot of a group, or of several writers, is being
// made a writer waits for its end: in the new layer it would be ahead of those that still write the
// old ones (9.3). Once a move has begun to fence, every attachment waits for its end (9.14).
void GrantOrHoldBack(const Records& r, AttachmentRecord& record) {
  Attachment& a = *record.mutable_attachment();
  const Volume& volume = *r.volumes.Find(a.volume());
  const auto operation = r.operations_of.find(volume.lineage());
  const bool waits_for_snapshot =
      a.rights() == READ_WRITE && operation != r.operations_of.end() &&
      (r.operations.Find(operation->second)->snapshots_size() > 1 || HasOtherWriter(r, a));
  const OperationRecord* move = MoveOf(r, volume);
  record.set_held_back(record.second_writer() ||
                       (move != nullptr ? move->move().fenced() : waits_for_snapshot));
  a.set_granted(!record.held_back());
  a.set_layer(LayerFor(r, volume, a.rights()));
}

void GrantHeldBack(Records& r, uint64_t volume, Outcome& out) {
  std::vector<AttachmentRecord> waiting;
  auto it = r.attachments.all().lower_bound({volume, 0});
  for (; it != r.attachments.all().end() && it->first.first == volume; ++it) {
    if (it->second.held_back()) waiting.push_back(it->second);
  }
  for (AttachmentRecord& record : waiting) {
    GrantOrHoldBack(r, record);
    PutAttachment(r, record);
    TouchAttachment(r, volume, record.attachment().client(), out);
  }
}

}  // namespace storpool::metadata
