#include "lib/sim/features.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "lib/base/crc32c.h"

namespace storpool::sim {
namespace {

struct FeatureRow {
  Feature feature;
  std::string_view name;
  // Of the seeds that have what it needs and nothing that it excludes. High enough that it does
  // its work in a tenth of all seeds.
  uint64_t percent;
  const char* description;  // after the semicolon: what counts as its work
  Features needs = {};
  Features excludes = {};
};

constexpr auto kFeatureRows = [] {
  using enum Feature;
  const Features kNewest = {kOldLevel};  // excluded by what needs the newest feature level
  // clang-format off
  return std::to_array<FeatureRow>({
      {kAged, "aged", 80, "the cluster has a history (aging.h); once"},
      {kOldLevel, "old-level", 25, "it starts at feature level 1; once"},
      {kOneCopy, "one-copy", 15, "volumes have one copy; writes"},
      {kTwoCopies, "two-copies", 25, "volumes have two copies; writes", {}, {kOneCopy}},
      {kTwoDisks, "two-disks", 55, "nodes have two disks; writes"},
      {kNodeReactors, "node-reactors", 60, "nodes have up to three reactors; stalls of one",
       {kTwoDisks}, kNewest},
      {kClientReactors, "client-reactors", 50, "clients have several reactors; stalls of one"},
      {kMetadataQuorum, "metadata-quorum", 35, "three metadata daemons; changes of the leader"},
      {kSmallIndexes, "small-indexes", 40, "indexes live on the devices; reads of devices"},
      {kCleaning, "cleaning", 35, "garbage is collected all the time; KiB freed"},
      {kHardDisks, "hard-disks", 35, "disks are rotational; KiB defragmented"},
      {kDefragmentation, "defragmentation", 50, "any two fragments are copied at rest; KiB copied",
       {}, kNewest},
      {kCells, "cells", 40, "many writes fill cells, and each reuse is checked; cells used again"},
      {kScrubs, "scrubs", 25, "disks are scrubbed all the time; steps"},
      {kJournals, "journals", 45, "most disks have flash journals; writes to them", {}, kNewest},
      {kEncryption, "encryption", 55, "most disks are encrypted; disks unlocked", {}, kNewest},
      {kGrownDisks, "grown-disks", 50, "key headers lag behind the size at each start; such disks",
       {kEncryption}},
      {kWitness, "witness", 22, "two hosts and a witness, lost and cut apart; such faults", {},
       {kOldLevel, kOneCopy}},
      {kSites, "sites", 30, "two sites and a witness, or three sites, likewise; such faults", {},
       {kOldLevel, kOneCopy, kWitness}},

      {kBursts, "bursts", 80, "light load, and a burst just before each fault; bursts"},
      {kSnapshots, "snapshots", 60, "snapshots are taken, read and deleted; snapshots read"},
      {kGroups, "groups", 50, "they are of two volumes; groups made", {kSnapshots}},
      {kGroupsAcrossClients, "groups-across-clients", 55, "on two clients; groups made", {kGroups}},
      {kClones, "clones", 65, "clones are made and changed in every way; clones read",
       {kSnapshots}},
      {kMerges, "merges", 60, "rows of clones grow, and lose their snapshots; KiB merged",
       {kClones}},
      {kTrash, "trash", 80, "clones are deleted and undeleted; undeletions", {kClones}, kNewest},
      {kSplits, "splits", 50, "chain tables are split; splits", {}, kNewest},
      {kMoves, "moves", 65, "attached volumes move between templates; moves", {}, kNewest},
      {kResizes, "resizes", 35, "attached volumes grow; resizes"},
      {kDrains, "drains", 45, "disks are drained and used again; disks emptied", {kTwoDisks}},
      {kCancelledMoves, "cancelled-moves", 70, "copies are limited, and moves cancelled; cancels",
       {kMoves}},
      {kTiers, "tiers", 95, "the templates have different disks; moves", {kMoves, kTwoDisks},
       {kDrains}},
      {kRotation, "rotation", 45, "the cluster secret is rotated; rotations", {}, kNewest},
      {kProtection, "protection", 60, "the recovery key of new disks is replaced; changes",
       {kEncryption}},
      {kUpgrade, "upgrade", 85, "the feature level is raised amid faults; once", {kOldLevel}},
      {kStops, "stops", 35, "nodes are stopped cleanly; stops"},
      {kDetaches, "detaches", 35, "the volume is detached and attached again; detaches"},
      {kDirectReads, "direct-reads", 75, "clients read from the nearest mirror; direct reads"},
      {kWriteLocks, "write-locks", 40, "volumes are attached with their lock; direct reads",
       {kDirectReads}, kNewest},
      {kRestrictedHosts, "restricted-hosts", 45, "clients are restricted, and rekeyed; new tokens",
       {}, kNewest},
      {kProjects, "projects", 45, "volumes belong to projects; checks of their use", {}, kNewest},
      {kPods, "pods", 25, "hosts are pods, and all are deleted at once (pods.h); restarts", {},
       kNewest},

      {kNodeCrashes, "node-crashes", 70, "nodes are killed; kills"},
      {kPowerLosses, "power-losses", 70, "a node loses power; losses"},
      {kMetadataCrashes, "metadata-crashes", 60, "a metadata daemon is killed; kills"},
      {kClientCrashes, "client-crashes", 60, "clients are killed; kills"},
      {kSitePowerLosses, "site-power-losses", 50, "all nodes and metadata lose power; losses"},
      {kPartitions, "partitions", 65, "a link breaks or stalls, also one way; partitions"},
      {kMetadataPartitions, "metadata-partitions", 60, "a host loses metadata; partitions"},
      {kDroppedConnections, "dropped-connections", 60, "a link's connections are reset; resets"},
      {kSlowLinks, "slow-links", 50, "a link is up to 200 times slower; links"},
      {kLinkFaults, "link-faults", 50, "firewalls, lost routes, a wrong MTU; faults"},
      {kLateMessages, "late-messages", 55, "one direction of a link is late by up to 3 s; links"},
      {kRecurringStalls, "recurring-stalls", 20, "one part keeps stalling; findings checked"},
      {kSlowEtcd, "slow-etcd", 60, "etcd answers late; periods", {kMetadataQuorum}},
      {kPausedMachines, "paused-machines", 25, "virtual machines and their clocks pause; pauses"},
      {kLongOutage, "long-outage", 15, "a process is frozen or down for over a minute; once"},
      {kLostReplies, "lost-replies", 35, "admin changes are resent with their ID; changes", {},
       kNewest},
      {kClockJumps, "clock-jumps", 30, "the time of day is hours off, then corrected; jumps"},
      {kKeyServerOutages, "key-server-outages", 80, "the key server stops; keys refused",
       {kEncryption}},
      {kFailingDisks, "failing-disks", 30, "requests to a drive fail; failures"},
      {kSlowDisks, "slow-disks", 30, "a drive is up to 200 times slower; periods"},
      {kHungDisks, "hung-disks", 25, "a drive answers nothing for seconds; periods"},
      {kFullDisks, "full-disks", 30, "a disk has no free space; reservations denied"},
      {kBitRot, "bit-rot", 40, "bits flip on one disk; blocks"},
      {kBadSectors, "bad-sectors", 90, "rotten sectors become unreadable; sectors", {kBitRot}},
      {kPendingRot, "pending-rot", 60,
       "also in acknowledged writes that are pending on the other mirrors; such blocks",
       {kBitRot}, {kOneCopy}},
      // The disk that dies may hold the only good copy of a rotten block.
      {kDiskDeath, "disk-death", 45, "a disk is replaced by an empty one; once", {},
       {kOneCopy, kBitRot}},
      {kClonedMachine, "cloned-machine", 18, "a copy of a machine runs beside it; boots"},
      // An image would bring back the dead disk, or predate the record of the clone.
      {kRollbacks, "rollbacks", 35, "a machine returns to an older image; rollbacks", {},
       {kOldLevel, kDiskDeath, kClonedMachine}},
      {kRestores, "restores", 80, "metadata is restored from an earlier backup; restores",
       {kRollbacks}},
      {kFormerMetadata, "former-metadata", 90, "the metadata before a restore runs again; returns",
       {kRestores}},
      {kTokens, "tokens", 80, "a token is replaced before metadata is rolled back; changes",
       {kRollbacks}},
      {kIncident, "incident", 22, "one lasting fault comes first (incident.h); once", {kAged}},
      // Metadata that has gone back does not know all writers.
      {kSecondWriters, "second-writers", 70,
       "two clients share, migrate and take a volume; commands while both have it",
       {kDirectReads}, {kOldLevel, kRollbacks}},
      // A rollback takes back the changes that it checks.
      {kDashboard, "dashboard", 35, "a user views and changes volumes in the dashboard; changes",
       {}, {kOldLevel, kRollbacks}},
      {kLosses, "losses", 15, "first, a cluster of a drawn layout has losses (loss_run.h); losses"},
      // It needs storpoolctl, which lib/ cannot link, so tests/sim/child_run.cc runs it.
      {kRepairs, "repairs", 13, "then an operator repairs another (tests/repairs); remedies"},
  });
  // clang-format on
}();
static_assert(std::ranges::equal(kFeatureRows, kAllFeatures, {}, &FeatureRow::feature));

struct NamedSet {
  std::string_view name;
  Features features;
};

constexpr NamedSet kNamedSets[] = {
    {"basic-faults", kBasicFaults},
    {"disk-trouble", kDiskTrouble},
    {"reactors", {Feature::kNodeReactors, Feature::kClientReactors}},
    {"growth", {Feature::kJournals, Feature::kSplits, Feature::kMoves}},
    {"keys",
     {Feature::kEncryption, Feature::kKeyServerOutages, Feature::kRotation, Feature::kProtection}},
};

const FeatureRow& RowOf(Feature feature) { return kFeatureRows[static_cast<size_t>(feature)]; }

}  // namespace

std::string NameOf(Feature feature) { return std::string(RowOf(feature).name); }

std::string DescriptionOf(Feature feature) { return RowOf(feature).description; }

Features Features::Draw(uint64_t seed) {
  Features drawn;
  for (const FeatureRow& row : kFeatureRows) {
    Random random(Random(seed).Next() ^ Crc32c(row.name.data(), row.name.size()));
    if (random.OneIn(row.percent, 100) && drawn.HasAll(row.needs) && !drawn.HasAny(row.excludes)) {
      drawn.Add(row.feature);
    }
  }
  return drawn;
}

absl::StatusOr<Features> Features::Parse(std::string_view names) {
  Features parsed;
  const std::vector<std::string> list = absl::StrSplit(std::string(names), ',', absl::SkipEmpty());
  for (const std::string& name : list) {
    const auto row = std::ranges::find(kFeatureRows, name, &FeatureRow::name);
    const auto set = std::ranges::find(kNamedSets, name, &NamedSet::name);
    if (row == kFeatureRows.end() && set == std::end(kNamedSets)) {
      return absl::InvalidArgumentError(absl::StrCat("there is no feature '", name, "'"));
    }
    parsed.bits_ |= row != kFeatureRows.end() ? BitOf(row->feature) : set->features.bits_;
  }
  const Features all = Features().With(parsed);
  for (const FeatureRow& row : kFeatureRows) {
    if (!all.Has(row.feature) || !all.HasAny(row.excludes)) continue;
    return absl::InvalidArgumentError(
        absl::StrCat(NameOf(row.feature), " cannot run beside ", row.excludes.ToString()));
  }
  return parsed;
}

std::string Features::DescribeSets() {
  std::string text;
  for (const NamedSet& set : kNamedSets) {
    absl::StrAppend(&text, "  ", std::string(set.name), " = ", set.features.ToString(), "\n");
  }
  return text;
}

Features Features::With(Features added) const {
  Features excluded;
  for (auto row = kFeatureRows.rbegin(); row != kFeatureRows.rend(); ++row) {
    if (added.Has(row->feature)) added.bits_ |= row->needs.bits_;
  }
  for (const FeatureRow& row : kFeatureRows) {
    if (added.Has(row.feature)) excluded.bits_ |= row.excludes.bits_;
    if (added.HasAny(row.excludes)) excluded.Add(row.feature);
  }
  added.bits_ |= Without(excluded).bits_;
  return added;
}

Features Features::Without(Features removed) const {
  Features left;
  for (const FeatureRow& row : kFeatureRows) {
    if (removed.HasAny(row.needs)) removed.Add(row.feature);
  }
  left.bits_ = bits_ & ~removed.bits_;
  return left;
}

std::string Features::ToString() const {
  std::vector<std::string> names;
  for (const Feature feature : kAllFeatures) {
    if (Has(feature)) names.push_back(NameOf(feature));
  }
  return absl::StrJoin(names, ",");
}

std::optional<Feature> ChooseByWeight(Random& random, Features features,
                                      std::initializer_list<std::pair<Feature, uint64_t>> choices) {
  uint64_t total = 0;
  for (const auto& [feature, weight] : choices) total += features.Has(feature) ? weight : 0;
  if (total == 0) return std::nullopt;
  uint64_t dice = random.Below(total);
  for (const auto& [feature, weight] : choices) {
    if (!features.Has(feature)) continue;
    if (dice < weight) return feature;
    dice -= weight;
  }
  return std::nullopt;
}

}  // namespace storpool::sim
