#include "lib/metadata/state/attachments/fences.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "lib/metadata/state/access/restricted_hosts.h"
#include "lib/metadata/state/attachments/attachments.h"
#include "lib/metadata/state/attachments/sessions.h"
#include "lib/metadata/state/chains/chain_names.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/model/chain_config.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

uint32_t TableOfVolume(const Records& r, uint64_t volume) {
  return r.lines.Find(r.volumes.Find(volume)->lineage())->table();
}

bool Covers(const Records& r, const FenceRecord& fence, const Attachment& a) {
  if (fence.raise().client() != a.client()) return false;
  if (!IsClientFence(fence)) return fence.raise().volume() == a.volume();
  return fence.raise().generation() == a.generation() &&
         fence.table() == TableOfVolume(r, a.volume());
}

// The attachment has no session until its fence is done.
void Revoke(Records& r, AttachmentRecord record, const FenceRecord& fence, Outcome& out) {
  Attachment& a = *record.mutable_attachment();
  DropFencesOf(r, a.volume(), a.client());
  a.set_generation(fence.raise().generation());
  a.set_granted(false);
  record.clear_held_back();
  a.clear_floors();
  a.clear_device();
  if (IsDetach(fence)) a.set_detaching(true);
  PutAttachment(r, record);
  TouchAttachment(r, a.volume(), a.client(), out);
}

void AddFence(Records& r, FenceRecord fence, uint32_t table, Outcome& out) {
  ClusterRecord cluster = r.cluster;
  fence.set_id(cluster.next_fence());
  fence.set_table(table);
  cluster.set_next_fence(cluster.next_fence() + 1);
  PutCluster(r, cluster);
  r.fences.Put(fence.id(), fence);
  out.events.fences.push_back(fence.id());
  out.fenced_tables.insert(table);
}

// One generation for all these volumes, above that of any session they have had.
uint32_t TakeCommonGeneration(Records& r, const std::vector<uint64_t>& volumes) {
  uint32_t generation = 0;
  for (uint64_t id : volumes) generation = std::max(generation, NextGeneration(r, id));
  for (uint64_t id : volumes) {
    Volume volume = *r.volumes.Find(id);
    volume.set_next_generation(generation + 1);
    r.volumes.Put(id, std::move(volume));
  }
  ClusterRecord cluster = r.cluster;
  cluster.set_min_generation(generation + 1);
  PutCluster(r, cluster);
  return generation;
}

// These chains were named with the raises of all fences. Each fence is rewritten once, however many
// chains there are.
void BindFloors(Records& r, const std::set<uint32_t>& named) {
  for (const auto& [id, fence] : r.fences.all()) {
    std::map<uint32_t, uint32_t> epochs;  // by chain
    auto chain = named.lower_bound(fence.table() << 16);
    for (; chain != named.end() && *chain >> 16 == fence.table(); ++chain) {
      epochs[*chain] = r.chains.Find(*chain)->config().named().epoch();
    }
    if (epochs.empty()) continue;
    for (const auto& floor : fence.floors()) epochs.try_emplace(floor.chain(), floor.epoch());
    FenceRecord bound = fence;
    bound.clear_floors();
    for (const auto& [raw, epoch] : epochs) {
      Attachment::ChainFloor& floor = *bound.add_floors();
      floor.set_chain(raw);
      floor.set_epoch(epoch);
    }
    r.fences.Put(id, std::move(bound));
  }
}

}  // namespace

bool IsDetach(const FenceRecord& fence) {
  return fence.purpose() == FenceRecord::DETACH || fence.purpose() == FenceRecord::FORCE_DETACH;
}

const FenceRecord* FenceOf(const Records& r, const Attachment& a) {
  for (const auto& [id, fence] : r.fences.all()) {
    if (Covers(r, fence, a)) return &fence;
  }
  return nullptr;
}

std::vector<uint64_t> FencedVolumes(const Records& r, const FenceRecord& fence) {
  if (!IsClientFence(fence)) return {fence.raise().volume()};
  const uint32_t client = fence.raise().client();
  std::vector<uint64_t> volumes = AttachedVolumes(r, client);
  std::erase_if(volumes, [&](uint64_t volume) {
    return !Covers(r, fence, r.attachments.Find({volume, client})->attachment());
  });
  return volumes;
}

bool IsDetachFenced(const Records& r, uint64_t volume, uint32_t client) {
  const AttachmentRecord* record = r.attachments.Find({volume, client});
  if (record == nullptr || !record->attachment().detaching()) return false;
  const FenceRecord* fence = FenceOf(r, record->attachment());
  return fence != nullptr && IsDetach(*fence);
}

void StartFence(Records& r, uint64_t volume_id, uint32_t client, FenceRecord::Purpose purpose,
                Outcome& out) {
  FenceRecord fence;
  fence.set_purpose(purpose);
  // A forced detach stays one, also if its client starts again meanwhile.
  if (!IsDetach(fence) && IsDetachFenced(r, volume_id, client)) return;
  fence.mutable_raise()->set_volume(volume_id);
  fence.mutable_raise()->set_client(client);
  fence.mutable_raise()->set_generation(TakeGeneration(r, volume_id));
  fence.set_lineage(r.volumes.Find(volume_id)->lineage());
  Revoke(r, *r.attachments.Find({volume_id, client}), fence, out);
  AddFence(r, fence, TableOfVolume(r, volume_id), out);
}

void FenceClient(Records& r, uint32_t client, Outcome& out) {
  const std::vector<uint64_t> volumes = AttachedVolumes(r, client);
  if (volumes.empty()) return;
  if (ClusterLevel(r) < model::kClientFencesLevel) {
    for (uint64_t volume : volumes) {
      if (r.attachments.Find({volume, client})->waits()) continue;
      StartFence(r, volume, client, FenceRecord::GRANT, out);
    }
    return;
  }
  const bool detaches = LosesAllVolumes(r, *r.clients.Find(client));
  DropFencesOf(r, model::kAllVolumes.value(), client);
  FenceRecord fence;
  fence.set_purpose(detaches ? FenceRecord::FORCE_DETACH : FenceRecord::GRANT);
  fence.mutable_raise()->set_client(client);
  fence.mutable_raise()->set_generation(TakeCommonGeneration(r, volumes));
  std::set<uint32_t> tables;
  for (uint64_t volume : volumes) {
    AttachmentRecord record = *r.attachments.Find({volume, client});
    if (record.waits()) {  // It has no session yet, but its generation is now too low.
      record.mutable_attachment()->set_generation(TakeGeneration(r, volume));
      PutAttachment(r, record);
    } else if (detaches || !IsDetachFenced(r, volume, client)) {
      if (detaches) record.clear_next_rights();
      Revoke(r, std::move(record), fence, out);
      tables.insert(TableOfVolume(r, volume));
    }
  }
  for (uint32_t table : tables) AddFence(r, fence, table, out);
}

bool LosesAllVolumes(const Records& r, const ClientRecord& client) {
  return client.lease_ended() || !CheckNotRevoked(r, client.id()).ok();
}

void EndSessionsOf(Records& r, uint32_t client, Outcome& out) {
  for (auto* fills : {&r.fills, &r.merges}) {
    for (const auto& [lineage, known] : fills->all()) {
      if (known.client() != client) continue;
      FillRecord fill = known;
      fill.set_client(0);
      fills->Put(lineage, std::move(fill));
    }
  }
  FenceClient(r, client, out);
}

void DetachAllByForce(Records& r, uint32_t client, Outcome& out) {
  for (uint64_t volume : AttachedVolumes(r, client)) {
    if (r.attachments.Find({volume, client})->waits()) RemoveAttachment(r, volume, client, out);
  }
  EndSessionsOf(r, client, out);
}

// A chain that has opened needs no floor: its earlier epochs serve nothing.
void KeepClientFloors(Records& r, const FenceRecord& fence) {
  ClientRecord client = *r.clients.Find(fence.raise().client());
  for (const Attachment::ChainFloor& floor : fence.floors()) {
    if (!r.chains.Find(floor.chain())->config().named().opened()) *client.add_floors() = floor;
  }
  r.clients.Put(client.id(), client);
}

// Chains that are not open are named again at once, with the raises of all fences that the command
// has begun (S2).
void NameFenced(Records& r, Outcome& out) {
  for (uint32_t table : out.fenced_tables) {
    for (uint32_t raw : ChainsOfTable(r, table)) {
      const ChainRecord* chain = r.chains.Find(raw);
      if (!chain->config().named().opened()) NameAgain(r, *chain, out);
    }
  }
  if (!out.events.named.empty()) BindFloors(r, out.events.named);
}

// A chain whose raise for an earlier session of the volume rests on its name alone may still be
// used in a lower epoch by members that have not heard that name: the new session does not (S2).
void SetFloors(const Records& r, Attachment& a) {
  a.clear_floors();
  for (uint32_t raw : ChainsOfTable(r, TableOfVolume(r, a.volume()))) {
    const NamedConfig& config = r.chains.Find(raw)->config();
    if (config.named().opened()) continue;
    const bool raised = std::ranges::any_of(config.raises(), [&](const Raise& raise) {
      return raise.volume() == a.volume() || raise.volume() == model::kAllVolumes.value();
    });
    if (!raised) continue;
    Attachment::ChainFloor& floor = *a.add_floors();
    floor.set_chain(raw);
    floor.set_epoch(config.named().epoch());
  }
}

void DropFencesOf(Records& r, uint64_t volume, uint32_t client) {
  std::vector<uint64_t> superseded;
  for (const auto& [id, fence] : r.fences.all()) {
    if (fence.raise().volume() == volume && fence.raise().client() == client) {
      superseded.push_back(id);
    }
  }
  for (uint64_t id : superseded) r.fences.Erase(id);
}

}  // namespace storpool::metadata
