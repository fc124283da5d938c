// The cluster itself, nodes and clients.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/base/reactor_address.h"
#include "lib/base/types.h"
#include "lib/metadata/state/access/security.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/cluster/disks.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/records.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/restore/restoring.h"
#include "lib/metadata/state/volumes/collecting.h"
#include "lib/metadata/state/volumes/merges.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/cluster_level.h"
#include "lib/model/names.h"

namespace storpool::metadata {
namespace {

constexpr size_t kSecretBytes = 32;

bool Serves(const ChainConfig& config, uint32_t disk) {
  return std::ranges::any_of(config.members(), [disk](const ChainMember& m) {
    return m.disk() == disk && m.role() == CHAIN_ROLE_SERVING;
  });
}

absl::Status CheckNode(const Records& r, const NodeJoined& c) {
  const NodeHere& node = c.node();
  if (node.id() > kNodeIdMax) {
    return InvalidParam(absl::StrCat("node id ", node.id(), " is above ", kNodeIdMax));
  }
  SP_RETURN_IF_ERROR(CheckKnowsLevel(r, node.cluster_level_max()));
  SP_RETURN_IF_ERROR(CheckHostNotRemoved(r, c.host()));
  if (IsWitness(r, c.host())) {
    return InvalidParam(absl::StrCat("host ", c.host(), " is the witness, which has no disks; ",
                                     "remove it and join it again with disks"));
  }
  if (!node.fault_set().empty()) {
    SP_RETURN_IF_ERROR(AsInvalid(model::ValidateGroupName(node.fault_set())));
  }
  std::set<uint32_t> seen;
  for (const DiskHere& here : node.disks()) {
    if (here.id() > kDiskIdMax || here.store() == 0) {
      return InvalidParam(absl::StrCat("node ", node.id(), " reports disk ", here.id(),
                                       ", which is not a disk id from 0 to ", kDiskIdMax,
                                       " or has no store"));
    }
    if (here.reactor() >= kNodeReactorsMax) {
      return InvalidParam(absl::StrCat("node ", node.id(), " reports reactor ", here.reactor()));
    }
    if (!seen.insert(here.id()).second) {
      return InvalidParam(absl::StrCat("node ", node.id(), " reports disk ", here.id(), " twice"));
    }
    const DiskRecord* known = r.disks.Find(here.id());
    if (known == nullptr || known->disk().node() == node.id()) continue;
    const Node* other = r.nodes.Find(known->disk().node());
    if (known->disk().state() == Disk::UP && other != nullptr && other->up()) {
      return BusyForNow(absl::StrCat("disk ", here.id(), " is in use on node ", other->id(),
                                     "; two nodes cannot use the same disk id"));
    }
    if (known->disk().store() != here.store()) {
      return InvalidParam(absl::StrCat("disk id ", here.id(), " belongs to a disk of node ",
                                       known->disk().node(), "; choose another id, or 'disk ",
                                       here.id(), " forget' first"));
    }
  }
  return absl::OkStatus();
}

bool HasServingCopyUp(const Records& r, const ChainRecord& chain) {
  return std::ranges::any_of(LastOpened(chain).members(), [&r](const ChainMember& member) {
    const DiskRecord* record = r.disks.Find(member.disk());
    return member.role() == CHAIN_ROLE_SERVING && record != nullptr &&
           record->disk().state() == Disk::UP && record->disk().store() == member.store();
  });
}

// A disk that is not known, or was forgotten, is a new one (5.5g): what it has of a chain was not
// waited for meanwhile. Only what it serves of the last opened config may still be the newest.
// A copy from an epoch that a restore has skipped is kept aside; a member judges its own (5.5h).
// So is one of a chain that is down, because it may be the best that is left.
void JudgeContent(Records& r, const DiskHere& here, bool is_new, Outcome& out) {
  for (const ChainHere& held : here.chains()) {
    const ChainRecord* chain = r.chains.Find(held.chain());
    if (chain == nullptr) continue;
    const NamedConfig& config = chain->config();
    const bool serves =
        Serves(config.named(), here.id()) || Serves(config.last_opened(), here.id());
    if (serves) continue;
    const bool is_member = !is_new && FindMember(config.named(), here.id()) != nullptr &&
                           !r.formers.contains({here.id(), held.chain()});
    const bool may_be_last = is_new && ClusterLevel(r) >= model::kHistoriesLevel &&
                             r.lines_on.contains(held.chain() >> 16) &&
                             !HasServingCopyUp(r, *chain);
    if (may_be_last || (!is_member && IsSkippedEpoch(*chain, held.epoch()))) {
      SetKeptStore(r, here.id(), held.chain(), here.store(), out);
    }
    if (!is_new) continue;
    PutFormer(r, here.id(), held.chain());
    out.events.disks_with_drops.insert(here.id());
  }
}

void TakeDisk(Records& r, const NodeJoined& c, const DiskHere& here, Outcome& out) {
  const DiskRecord* known = r.disks.Find(here.id());
  DiskRecord record;
  if (known != nullptr) record = *known;
  const bool same_life =
      record.disk().store() == here.store() && record.disk().incarnation() == here.incarnation();
  // An ejected disk stays out for the rest of that life: its node tests it when it starts (6.7).
  const bool stays_out =
      record.ejected_by_operator() || (same_life && record.disk().state() == Disk::EJECTED);
  // How the disk that was in its place has failed says nothing of this one.
  if (record.disk().store() != here.store()) record.clear_failed_incarnation();
  if (here.damaged() && !record.damaged() && ClusterLevel(r) >= model::kRecoveryLevel) {
    const int64_t down_since = record.down_since_seconds();
    record.set_damaged_seconds(down_since != 0 ? down_since : c.now_seconds());
  }
  Disk* disk = record.mutable_disk();
  disk->set_id(here.id());
  disk->set_node(c.node().id());
  disk->set_store(here.store());
  disk->set_incarnation(here.incarnation());
  disk->set_size_bytes(here.size_bytes());
  disk->set_device_class(here.device_class());
  disk->set_address(c.node().address());
  disk->set_reactor(here.reactor());
  if (!stays_out) {
    disk->set_state(Disk::UP);
    disk->clear_state_reason();
    disk->clear_state_cause();
    record.set_down_since_seconds(0);
  }
  record.set_damaged(here.damaged());
  if (here.has_device()) *record.mutable_device() = here.device();
  if (const absl::Status allowed = CheckDiskEncryption(r, record); !allowed.ok()) {
    disk->set_state(Disk::EJECTED);
    disk->set_state_reason(std::string(allowed.message()));
    disk->clear_state_cause();
    if (record.down_since_seconds() == 0) record.set_down_since_seconds(c.now_seconds());
  }
  r.disks.Put(here.id(), record);
  if (!r.cluster.restoring()) JudgeContent(r, here, known == nullptr, out);
}

// The reactor of a disk that is gone may not exist any more, and nobody must try to reach it.
void ClearReactors(Records& r, uint32_t node, const std::set<uint32_t>& except) {
  std::vector<DiskRecord> stale;
  for (const auto& [id, record] : r.disks.all()) {
    const Disk& disk = record.disk();
    if (disk.node() != node || disk.reactor() == 0 || except.contains(disk.id())) continue;
    stale.emplace_back(record).mutable_disk()->clear_reactor();
  }
  for (const DiskRecord& record : stale) r.disks.Put(record.disk().id(), record);
}

void TakeHighest(Records& r, const NodeJoined& c) {
  ClusterRecord cluster = r.cluster;
  for (const DiskHere& disk : c.node().disks()) {
    cluster.set_next_lineage(std::max(cluster.next_lineage(), disk.highest_lineage() + 1));
    cluster.set_next_volume(std::max(cluster.next_volume(), disk.highest_volume() + 1));
    if (disk.highest_client_fence() != 0) {  // A backup may predate feature level 4.
      cluster.set_min_generation(
          std::max(cluster.min_generation(), disk.highest_client_fence() + 1));
    }
    for (const ChainHere& here : disk.chains()) {
      cluster.set_next_table(std::max(cluster.next_table(), (here.chain() >> 16) + 1));
      const ChainRecord* chain = r.chains.Find(here.chain());
      if (chain == nullptr || here.epoch() > kEpochMax) continue;
      if (here.epoch() <= std::max(chain->epoch_floor(), chain->config().named().epoch())) continue;
      ChainRecord raised = *chain;
      raised.set_epoch_floor(here.epoch());
      r.chains.Put(here.chain(), raised);
    }
  }
  if (cluster.restoring()) {
    LineageRange& lost = *cluster.mutable_lost_lineages(cluster.lost_lineages_size() - 1);
    lost.set_end(std::max(lost.end(), cluster.next_lineage()));
  }
  PutCluster(r, cluster);
}

absl::Status ForgetNode(Records& r, uint32_t id, Outcome& out) {
  if (!r.nodes.contains(id)) {
    return ObjectDoesNotExist(
        {kinds::kNode, id}, absl::StrCat("node ", id, " does not exist; 'service list' shows all"));
  }
  std::string left;
  for (const auto& [disk, record] : r.disks.all()) {
    if (record.disk().node() == id) absl::StrAppend(&left, left.empty() ? "" : ", ", disk);
  }
  if (!left.empty() && !r.cluster.restoring()) {
    return Busy(absl::StrCat("node ", id, " still has disks (", left,
                             "); forget these first, with 'disk ID forget'"));
  }
  NoLongerAwait(r, id, out);
  if (left.empty()) r.nodes.Erase(id);
  Touch(r, "disks", out);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status ForgetClient(Records& r, uint32_t id, Outcome& out) {
  if (!r.clients.contains(id)) {
    return ObjectDoesNotExist(
        {kinds::kClient, id},
        absl::StrCat("client ", id, " does not exist; 'service list' shows all"));
  }
  const auto attached = r.attachments_by_client.lower_bound({id, 0});
  if (attached != r.attachments_by_client.end() && attached->first == id) {
    return Busy(absl::StrCat("client ", id, " has ", Called(*r.volumes.Find(attached->second)),
                             " attached; detach all of it first, with 'detach volume NAME client ",
                             id, " force yes'"));
  }
  r.clients.Erase(id);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace

absl::Status Apply(Records& r, const InitCluster& c, Outcome& out) {
  if (!r.cluster.uuid().empty()) {
    return ObjectExists(
        absl::StrCat("cluster ", r.cluster.name(),
                     " already exists here; a new cluster needs its own directory"));
  }
  if (c.uuid().size() != kUuidBytes || c.secret().size() != kSecretBytes) {
    return InvalidParam("a cluster needs a uuid of 16 bytes and a digest of its secret");
  }
  SP_RETURN_IF_ERROR(AsInvalid(model::ValidateClusterName(c.name())));
  ClusterRecord record;
  record.set_uuid(c.uuid());
  record.set_name(c.name());
  record.set_secret(c.secret());
  record.set_generation(1);
  record.set_next_volume(1);
  record.set_next_lineage(1);
  record.set_next_fence(1);
  record.set_next_table(1);
  record.set_next_template(1);
  record.set_next_group(1);
  PutCluster(r, record);
  Touch(r, "disks", out);
  out.result.set_changed(true);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const NodeJoined& c, Outcome& out) {
  SP_RETURN_IF_ERROR(CheckNode(r, c));
  const NodeHere& here = c.node();
  Node node;
  node.set_id(here.id());
  node.set_name(here.name());
  node.set_address(here.address());
  node.set_fault_set(here.fault_set());
  node.set_up(true);
  node.set_process(c.process());
  node.set_host_slot(c.host_slot());
  if (c.has_runner()) *node.mutable_runner() = c.runner();
  node.set_cluster_level_max(here.cluster_level_max());
  PutNodeOnHost(r, node, c.host(), out);
  NoLongerLeftBehind(r, absl::StrCat("node ", here.id()));
  std::set<uint32_t> given;
  for (const DiskHere& disk : here.disks()) {
    given.insert(disk.id());
    TakeDisk(r, c, disk, out);
  }
  std::vector<uint32_t> gone;
  for (const auto& [id, record] : r.disks.all()) {
    if (record.disk().node() == here.id() && record.disk().state() == Disk::UP &&
        !given.contains(static_cast<uint32_t>(id))) {
      gone.push_back(static_cast<uint32_t>(id));
    }
  }
  for (uint32_t id : gone) {
    DiskBecomes(r, id, Disk::DOWN, absl::StrCat("node ", here.id(), " does not give it any more"),
                c.now_seconds(), out);
  }
  ClearReactors(r, here.id(), given);
  TakeHighest(r, c);
  Touch(r, "disks", out);
  out.result.set_changed(true);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const SetDuplicates& c, Outcome&) {
  ClusterRecord cluster = r.cluster;
  *cluster.mutable_duplicates() = c.duplicates();
  PutCluster(r, cluster);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const ForgetService& c, Outcome& out) {
  return c.has_client() ? ForgetClient(r, c.client(), out) : ForgetNode(r, c.node(), out);
}

absl::Status Apply(Records& r, const RaiseClusterLevel& c, Outcome& out) {
  if (c.to() <= ClusterLevel(r)) return absl::OkStatus();
  SP_RETURN_IF_ERROR(CheckRaise(r, c));
  ClusterRecord record = r.cluster;
  record.set_level(c.to());
  PutCluster(r, record);
  if (c.to() >= model::kIscsiLevel) {
    for (const auto& [id, client] : r.clients.all()) TouchAttachments(r, id, out);  // They compare.
  }
  if (c.to() >= model::kRecoveryLevel) Touch(r, "disks", out);  // tells nodes the level
  if (c.to() >= model::kCancelMoveLevel) {
    for (const auto& [lineage, fill] : std::map(r.fills.all())) CutParent(r, lineage, out);
  }
  if (c.to() >= model::kMergesLevel) EndFillsForDepth(r);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
