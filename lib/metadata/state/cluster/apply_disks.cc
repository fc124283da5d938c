// What operators do with disks, and with the relocator.
#include <algorithm>
#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/state/access/security.h"
#include "lib/metadata/state/cluster/disks.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/model/names.h"
#include "lib/remedy/refusal.h"

namespace storpool::metadata {
namespace {

absl::Status NoDisk(uint32_t disk) {
  return ObjectDoesNotExist({kinds::kDisk, disk},
                            absl::StrCat("disk ", disk, " does not exist; 'disk list' shows all"));
}

// Chains that nobody serves but this disk.
uint32_t OnlyServedBy(const Records& r, uint32_t disk) {
  uint32_t count = 0;
  for (const auto& [raw, chain] : r.chains.all()) {
    const ChainConfig& named = chain.config().named();
    const ChainConfig& config = named.opened() ? named : chain.config().last_opened();
    uint32_t others = 0;
    bool serves = false;
    for (const ChainMember& m : config.members()) {
      if (m.role() != CHAIN_ROLE_SERVING) continue;
      const DiskRecord* record = r.disks.Find(m.disk());
      serves = serves || m.disk() == disk;
      others += m.disk() != disk && record != nullptr && record->disk().state() == Disk::UP;
    }
    count += serves && others == 0;
  }
  return count;
}

}  // namespace

absl::Status Apply(Records& r, const EjectDisk& c, Outcome& out) {
  const DiskRecord* known = r.disks.Find(c.disk());
  if (known == nullptr) return NoDisk(c.disk());
  DiskRecord record = *known;
  if (!c.bring_back()) {
    if (record.ejected_by_operator()) return absl::OkStatus();
    if (const uint32_t chains = OnlyServedBy(r, c.disk()); chains > 0) {
      return Busy(absl::StrCat("disk ", c.disk(), " has the only copy of ", chains,
                               " chains; move them first: 'disk ", c.disk(), " softEject'"));
    }
    record.set_ejected_by_operator(true);
    r.disks.Put(c.disk(), record);
    DiskBecomes(r, c.disk(), Disk::EJECTED, "ejected by an operator", c.now_seconds(), out);
    BumpGeneration(r, out);
    return absl::OkStatus();
  }
  const Node* node = r.nodes.Find(record.disk().node());
  const bool up = node != nullptr && node->up();
  SP_RETURN_IF_ERROR(CheckDiskEncryption(r, record));
  const auto restart = [id = record.disk().node()](const char* verb, const char* more) {
    return remedy::AtNode(id, remedy::Do::RESTART, absl::StrCat(verb, " node ", id, more));
  };
  if (!record.ejected_by_operator()) {
    if (record.disk().state() == Disk::UP) return absl::OkStatus();
    if (record.disk().state() == Disk::DOWN) {
      return remedy::Advise(Busy(absl::StrCat("disk ", c.disk(), " is down, not ejected")),
                            restart(up ? "restart" : "start", ""), ": ");
    }
    return remedy::Advise(Busy(absl::StrCat("disk ", c.disk(), " was ejected automatically (",
                                            record.disk().state_reason(), ")")),
                          restart("restart", ", which tests it"));
  }
  if (record.failed_incarnation() == record.disk().incarnation()) {
    return remedy::Advise(Busy(absl::StrCat("disk ", c.disk(), " has failed meanwhile (",
                                            record.disk().state_reason(), ")")),
                          restart("restart", ", which tests it, then return it to service"));
  }
  record.set_ejected_by_operator(false);
  // It is as its node left it: nothing was read or written meanwhile.
  record.mutable_disk()->set_state(up ? Disk::UP : Disk::DOWN);
  record.mutable_disk()->set_state_reason(
      up ? "" : absl::StrCat("node ", record.disk().node(), " does not answer"));
  record.mutable_disk()->clear_state_cause();
  if (up) record.set_down_since_seconds(0);
  r.disks.Put(c.disk(), record);
  Touch(r, "disks", out);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const UpdateDisk& c, Outcome& out) {
  const DiskRecord* known = r.disks.Find(c.disk());
  if (known == nullptr) return NoDisk(c.disk());
  DiskRecord record = *known;
  if (c.has_description()) {
    if (absl::Status ok = model::ValidateDiskDescription(c.description()); !ok.ok()) {
      return InvalidParam(std::string(ok.message()));
    }
    record.mutable_disk()->set_description(c.description());
  }
  if (c.has_soft_eject()) {
    if (!Disk::SoftEject_IsValid(c.soft_eject())) {
      return InvalidParam("a soft eject is off, on or paused");
    }
    record.mutable_disk()->set_soft_eject(c.soft_eject());
  }
  if (record.SerializeAsString() == known->SerializeAsString()) return absl::OkStatus();
  r.disks.Put(c.disk(), record);
  Touch(r, "disks", out);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const ForgetDisk& c, Outcome& out) {
  const DiskRecord* record = r.disks.Find(c.disk());
  if (record == nullptr) {
    return ObjectDoesNotExist({kinds::kDisk, c.disk()},
                              absl::StrCat("disk ", c.disk(), " does not exist"));
  }
  if (record->disk().state() == Disk::UP) {
    return Busy(absl::StrCat("disk ", c.disk(), " is up on node ", record->disk().node(),
                             "; only a disk that is down can be forgotten"));
  }
  const std::map<uint64_t, PlacementGroup> groups = r.groups.all();
  for (const auto& [id, group] : groups) {
    PlacementGroup changed = group;
    auto& disks = *changed.mutable_disks();
    disks.erase(std::remove(disks.begin(), disks.end(), c.disk()), disks.end());
    if (disks.size() != group.disks_size()) r.groups.Put(id, changed);
  }
  // What it still had to drop is gone with it: base nothing if it ever returns (5.5g).
  DropsDone done;
  done.set_disk(c.disk());
  for (const auto& [lineage, drop] : r.drops.all()) done.add_lineages(lineage);
  auto former = r.formers.all().lower_bound({c.disk(), 0});
  for (; former != r.formers.all().end() && former->first.first == c.disk(); ++former) {
    done.add_former_chains(former->second.chain());
  }
  r.disks.Erase(c.disk());
  SP_CHECK(Apply(r, done, out).ok());
  Touch(r, "disks", out);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const SetRelocator& c, Outcome& out) {
  if (r.cluster.relocator_off() == !c.on()) return absl::OkStatus();
  ClusterRecord record = r.cluster;
  record.set_relocator_off(!c.on());
  PutCluster(r, record);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
