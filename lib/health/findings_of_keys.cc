// Findings about disks that are less protected than the cluster or their template, and their keys.
#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/health/capacity.h"
#include "lib/health/disk_health.h"
#include "lib/health/findings.h"
#include "lib/metadata/state/chains/placing.h"

namespace storpool::health {
namespace {

constexpr char kEncryptDisk[] =
    "drain and forget the disk, format it with a key, and add it again "
    "(docs/operations/disk-encryption.md)";

// The node keeps running, and with it the old disk, until that is empty.
Steps StepsToReplace(uint32_t disk) {
  return {Do::SUPPLY_DRIVE, {"storpoolctl disk $0 replace PATH", disk}};
}

// `first`: what makes new disks encrypted.
void RemedyByEncrypting(const metadata::State& state, const Disk& disk, Steps first,
                        FindingDraft& draft) {
  if (TakesBlankDrives(disk.node(), state)) {
    first.append_range(StepsToReplace(disk.id()));
    draft.Remedy("replace it with a blank drive, which is then encrypted", first,
                 Subject("node", disk.node()));
  }
  draft.Remedy(kEncryptDisk, {{"storpoolctl disk $0 softEject", disk.id()}});
}

void AddUnencryptedDisks(const metadata::State& state, Findings& findings) {
  for (const auto& [id, record] : state.disks()) {
    if (record.device().encrypted()) continue;
    const std::string subject = Subject("disk", id);
    FindingDraft draft =
        findings
            .Add(Finding::WARNING, "disk-unencrypted", subject,
                 subject + " is not encrypted, although the cluster's disks are to be")
            .Because("it was formatted without a key")
            .Until("it is formatted with a key, or forgotten");
    RemedyByEncrypting(state, record.disk(), {}, draft);
    draft.Remedy("stop requiring encryption", {"storpoolctl disk protection encrypt off"});
  }
}

void AddMixedTables(const metadata::State& state, Findings& findings) {
  for (const auto& [id, table] : state.tables()) {
    std::set<uint32_t> plain;
    bool has_encrypted = false;
    for (const auto& [name, copies] : metadata::CopiesByGroupOf(table)) {
      const PlacementGroup* group = state.FindGroup(name);
      if (group == nullptr) continue;
      for (const uint32_t disk : group->disks()) {
        const metadata::DiskRecord* record = state.FindDisk(disk);
        if (record == nullptr) continue;
        has_encrypted = has_encrypted || record->device().encrypted();
        if (!record->device().encrypted()) plain.insert(disk);
      }
    }
    if (!has_encrypted || plain.empty()) continue;
    const std::string subject = metadata::NameOfTable(state, table);
    FindingDraft draft =
        findings
            .Add(Finding::WARNING, "partly-encrypted", subject,
                 absl::StrCat(subject,
                              " is only partly encrypted: its data is in plaintext on disk ",
                              absl::StrJoin(plain, ", ")))
            .Because("its placement groups have disks with and without a key")
            .Until("all of them are encrypted, or none");
    RemedyByEncrypting(state, state.FindDisk(*plain.begin())->disk(),
                       {"storpoolctl disk protection encrypt on"}, draft);
  }
}

// A key can be changed only while no node has the disk.
Steps WhileReleased(const metadata::DiskRecord& record, const remedy::Step& change) {
  return {{"storpoolctl disk $0 remove", record.disk().id()},
          change,
          {"storpoolctl disk add $0 server $1", record.device().path(), record.disk().node()}};
}

void AddUnreadableKey(const metadata::State& state, const metadata::DiskRecord& record,
                      const DiskKeys& keys, Findings& findings) {
  const std::string subject = Subject("disk", record.disk().id());
  const std::string node = Subject("node", record.disk().node());
  FindingDraft draft =
      findings.Add(Finding::WARNING, "key-unreadable", subject,
                   absl::StrCat(subject, " will be locked when its node restarts: ", keys.fault()));
  draft.Because(keys.fault())
      .Until("its node can read the key again")
      .Remedy("restore the key or key server that {} names",
              {remedy::Setting("STORPOOL_NODE_DISK_KEY")}, node);
  if (keys.has_recovery_key()) {
    draft.Remedy("if the key is lost, set a new one with the recovery key",
                 WhileReleased(record, {"storpoolctl disk key change $0 NEW_KEY key RECOVERY_KEY",
                                        record.device().path()}),
                 node);
  } else if (TakesBlankDrives(record.disk().node(), state)) {
    draft.Remedy("if the key is lost, keep the node running, and replace the drive",
                 StepsToReplace(record.disk().id()), node);
  } else {
    const uint32_t id = record.disk().id();
    draft.Remedy(
        "if the key is lost, keep the node running until the disk is drained, and forget it",
        {{"storpoolctl disk $0 softEject", id},
         "storpoolctl relocator status --watch",
         {"storpoolctl disk $0 remove", id},
         {"storpoolctl disk $0 forget", id}});
  }
}

// `wanted`: the public half of the cluster's key; empty if it has none, but other disks do.
void AddMissingRecoveryKey(const metadata::DiskRecord& record, const DiskKeys& keys,
                           const std::string& wanted, Findings& findings) {
  const std::string subject = Subject("disk", record.disk().id());
  const std::string& path = record.device().path();
  const auto change =
      wanted.empty() ? remedy::Step("storpoolctl disk key change $0 RECOVERY_KEY recovery", path)
                     : remedy::Step("storpoolctl disk key change $0 public:$1 recovery", path,
                                    absl::BytesToHexString(wanted));
  findings
      .Add(Finding::WARNING, "recovery-key-missing", subject,
           subject + (keys.has_recovery_key()
                          ? " has a recovery key that is not known to be the cluster's"
                          : " has no recovery key: its data is lost with its node's key"))
      .Because(wanted.empty() ? "other disks have one, and it was formatted without"
                              : "it was not formatted with the cluster's recovery key")
      .Until("it has that key")
      .Remedy("release the disk, and set the key", WhileReleased(record, change),
              Subject("node", record.disk().node()));
}

}  // namespace

Findings OfDiskKeys(const metadata::Leader& leader) {
  const metadata::State& state = leader.state();
  const DiskProtection protection =
      metadata::ProtectionAsSet(state, leader.live()).value_or(DiskProtection());
  Findings findings;
  protection.encrypted() ? AddUnencryptedDisks(state, findings) : AddMixedTables(state, findings);
  std::vector<std::pair<const metadata::DiskRecord*, const DiskKeys*>> open;
  bool has_any_recovery_key = false;
  for (const auto& [id, record] : state.disks()) {
    const DiskRoom* room = SpaceOfDisk(record.disk().id(), state, leader.live());
    if (room == nullptr || !room->has_keys()) continue;
    open.emplace_back(&record, &room->keys());
    has_any_recovery_key = has_any_recovery_key || room->keys().has_recovery_key();
  }
  const std::string& wanted = protection.recovery_key();
  for (const auto& [record, keys] : open) {
    if (!keys->fault().empty()) AddUnreadableKey(state, *record, *keys, findings);
    const bool falls_short = wanted.empty() ? has_any_recovery_key && !keys->has_recovery_key()
                                            : keys->recovery_key() != wanted;
    if (falls_short) AddMissingRecoveryKey(*record, *keys, wanted, findings);
  }
  return findings;
}

}  // namespace storpool::health
