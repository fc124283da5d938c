// The steps of removing a host: drain its disks, remove its metadata daemon, forget it.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/health/hosts.h"
#include "lib/health/metadata_health.h"
#include "lib/health/metadata_roles.h"
#include "lib/health/voting.h"
#include "lib/metadata/leader/live/mirror_state.h"
#include "lib/metadata/leader/live/relocation.h"
#include "lib/metadata/state/access/security.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/cluster/automatic_policy.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/cluster/sites.h"

namespace storpool::health {
namespace {

constexpr int kDaemonsForFailover = 3;
constexpr char kRelocatorIsOff[] =
    "its data cannot move while the relocator is off: 'relocator on'";
constexpr char kChainsAreDown[] = "some of its chains are down: 'explain' shows what they need";

// The metadata daemons, as far as they matter to a host that leaves.
struct Handover {
  const MetadataStatusAnswer::Daemon* leaving = nullptr;
  int staying = 0;          // on hosts that are not being removed
  int staying_to_lead = 0;  // of those, without a witness
  int voting = 0;           // of those, that would agree on a leader
  int needed = 0;
};

Handover HandoverOf(const HostsView& view, const Host& host) {
  Handover handover{.needed = host.removal_forced() ? 1 : kDaemonsForFailover};
  for (const MetadataStatusAnswer::Daemon& daemon : view.metadata.daemons()) {
    const std::string name = HostOfDaemon(view, daemon);
    if (name == host.name()) {
      if (handover.leaving == nullptr || !daemon.runs()) handover.leaving = &daemon;
      continue;
    }
    if (metadata::StateOfHost(view.leader.state(), name) != Host::ACTIVE) continue;
    ++handover.staying;
    handover.staying_to_lead += !daemon.witness();
  }
  Voting after(view.metadata);
  after.Remove([&](const Voting::Part& part) {
    if (part.daemon == nullptr) return false;
    const std::string name = HostOfDaemon(view, *part.daemon);
    return name == host.name() || metadata::StateOfHost(view.leader.state(), name) != Host::ACTIVE;
  });
  const auto leaders = static_cast<int>(after.Leaders().size());
  handover.voting = leaders > 0 && view.metadata.etcd_is_own() ? after.Votes() : leaders;
  return handover;
}

int CountStandbys(const HostsView& view) { return static_cast<int>(StandbyHosts(view).size()); }

// A witness alone cannot carry the service.
bool HasOtherLeader(const HostsView& view, const Handover& handover) {
  const auto may_lead = [&view](const std::string& host) {
    return !metadata::IsWitness(view.leader.state().records(), host);
  };
  return handover.staying_to_lead > 0 || std::ranges::any_of(StandbyHosts(view), may_lead);
}

// Empty if there is none. Removing a daemon that is down takes no vote away.
std::string ObstacleToHandover(const HostsView& view, const Handover& handover) {
  if (handover.leaving == nullptr || !handover.leaving->runs()) return "";
  const int staying = handover.staying + CountStandbys(view);
  const std::string add = "add a host that runs metadata first; see 'help high availability'";
  if (staying == 0) return "no other host runs metadata: " + add;
  if (!HasOtherLeader(view, handover)) return "only the witness would run metadata: " + add;
  if (staying >= handover.needed) return "";
  return absl::StrCat("metadata would be left with ", staying, " of the ", kDaemonsForFailover,
                      " daemons that failover needs: accept that with ", "'force', or ", add);
}

// Plans as if the host's disks were gone. Empty if all their chains find another place.
std::string ObstacleToDrain(const metadata::Leader& leader, const Host& host) {
  const metadata::State& state = leader.state();
  const std::set<uint32_t> disks = metadata::DisksOfHost(state, host.name());
  const auto chains = metadata::ChainsOnDisks(state, disks);
  if (chains.empty()) return "";
  if (state.cluster().relocator_off()) return kRelocatorIsOff;
  const auto is_down = [&](const auto* chain) {
    return metadata::IsDown(state, leader.live(), *chain);
  };
  if (!host.removal_forced() && std::ranges::any_of(chains, is_down)) return kChainsAreDown;
  // The automatic policy lets copies share a host once fewer hosts stay than there are copies.
  const bool may_share = state.cluster().has_automatic();
  if (may_share && host.removal_forced()) return "";
  const bool leaves_pair = state.cluster().automatic().had_witness() &&
                           !state.cluster().automatic().overridden() &&
                           metadata::StorageHosts(state.records()).size() == 3;
  std::set<uint32_t> present;
  for (const auto& [id, record] : state.disks()) {
    const Disk& disk = record.disk();
    if (disk.state() == Disk::UP && !disks.contains(disk.id())) present.insert(disk.id());
  }
  metadata::RelocationPlan plan = metadata::PlanRelocation(state, leader.live(), disks, present);
  std::map<uint32_t, const metadata::ChainDesired*> planned;
  for (const metadata::ChainDesired& row : plan.desired) planned[row.chain()] = &row;
  // A disk may take a chain back once it has dropped its old copy.
  std::set<uint32_t> dropping;
  for (const auto& [key, former] : state.formers()) {
    if (present.contains(former.disk())) dropping.insert(former.chain());
  }
  for (const metadata::ChainRecord* chain : chains) {
    const uint32_t id = chain->config().named().chain(), table = id >> 16;
    const auto& row = planned.contains(id) ? planned[id]->desired() : chain->desired();
    const bool stays = std::ranges::any_of(row, [&](uint32_t one) { return disks.contains(one); });
    if (!stays || dropping.contains(id) || !plan.missing.contains(table)) continue;
    // Copies may share a host, but never a disk.
    const bool has_disks = std::cmp_greater_equal(
        std::ranges::count_if(state.DisksOfTable(table),
                              [&](uint32_t one) { return !disks.contains(one); }),
        state.FindTable(table)->replication());
    return absl::StrCat("the other hosts cannot take its data of ",
                        metadata::NameOfTable(state, *state.FindTable(table)), " (",
                        plan.missing[table], "): add a host or disks first",
                        leaves_pair  ? ", or go down to two copies with 'force'"
                        : !has_disks ? ", or lower the replication"
                        : may_share  ? ", or let copies share a host with 'force'"
                                     : "");
  }
  return "";
}

void AddDrain(const metadata::Leader& leader, const std::string& host, HostRemoval& progress) {
  const metadata::State& state = leader.state();
  const std::set<uint32_t> disks = metadata::DisksOfHost(state, host);
  const auto chains = metadata::ChainsOnDisks(state, disks);
  if (chains.empty()) return;
  const metadata::ChainSizes sizes(state, leader.live());
  const uint32_t shrinks = metadata::TableAboutToLoseCopies(state.records());
  bool moves = false, is_down = false, all_wait = true;
  std::set<std::string> awaited;
  for (const metadata::ChainRecord* chain : chains) {
    progress.set_bytes_left(progress.bytes_left() + sizes.Of(*chain));
    const bool down = metadata::IsDown(state, leader.live(), *chain);
    std::set<std::string> absent = AwaitedDisks(state, *chain);
    all_wait = all_wait && !absent.empty();
    // A chain that only drops its copy here needs no other disk, whatever blocks other tables.
    const auto serves_elsewhere = [&](uint32_t id) {
      const metadata::DiskRecord* record = state.FindDisk(id);
      return !disks.contains(id) && record != nullptr && record->disk().state() == Disk::UP;
    };
    const bool drops =
        chain->config().named().chain() >> 16 == shrinks ||
        (chain->arriving().empty() && std::ranges::all_of(chain->desired(), serves_elsewhere));
    moves = moves || (!down && absent.empty() && (drops || metadata::IsMoving(*chain)));
    awaited.merge(absent);
    is_down = is_down || down;
  }
  progress.set_chains_left(static_cast<uint32_t>(chains.size()));
  for (const uint32_t disk : disks) {
    if (state.FindDisk(disk)->disk().soft_eject() == Disk::SOFT_EJECT_ON) continue;
    progress.add_obstacles(
        absl::StrCat("disk ", disk, " is not draining: 'disk ", disk, " softEject'"));
  }
  const std::string& blocked = leader.live().relocation_blocked();
  if (state.cluster().relocator_off()) {
    progress.add_obstacles(kRelocatorIsOff);
  } else if (is_down) {
    progress.add_obstacles(kChainsAreDown);
  } else if (all_wait || (!moves && !blocked.empty() && !awaited.empty())) {
    progress.add_obstacles(absl::StrCat("its chains also need ", absl::StrJoin(awaited, ", "),
                                        ": bring that back, or remove it first"));
  } else if (!moves && !blocked.empty()) {
    progress.add_obstacles("its data cannot move (" + blocked + "): see 'explain'");
  } else if (!awaited.empty()) {
    progress.set_waits_for(absl::StrCat("the return of ", absl::StrJoin(awaited, ", ")));
  }
}

}  // namespace

std::vector<std::string> ObstaclesToRemoval(const HostsView& view, const Host& host) {
  const metadata::State& state = view.leader.state();
  std::vector<std::string> obstacles = metadata::UsesOfClients(state, host.name());
  obstacles.push_back(ObstacleToDrain(view.leader, host));
  obstacles.push_back(ObstacleToHandover(view, HandoverOf(view, host)));
  std::erase(obstacles, "");
  return obstacles;
}

RemovalPlan PlanRemoval(const HostsView& view, const Host& host) {
  RemovalPlan plan;
  HostRemoval& progress = plan.progress;
  const Handover handover = HandoverOf(view, host);
  // It makes way for its replacement: etcd admits no member while one is down.
  if (handover.leaving != nullptr && !handover.leaving->runs())
    plan.daemon_to_remove = handover.leaving->name();
  AddDrain(view.leader, host.name(), progress);
  for (std::string& use : metadata::UsesOfClients(view.leader.state(), host.name())) {
    progress.add_obstacles(std::move(use));
  }
  if (progress.chains_left() > 0) {
    progress.set_step(HostRemoval::DRAIN);
    return plan;
  }
  // A new leader does not know the daemons yet.
  if (handover.leaving == nullptr && !view.metadata.daemons().empty()) {
    progress.set_step(HostRemoval::FORGET);
    plan.may_finish = progress.obstacles().empty();
    return plan;
  }
  progress.set_step(HostRemoval::HAND_OVER);
  const int possible = std::min(kDaemonsForFailover, handover.staying + CountStandbys(view));
  const int votes = std::max({handover.needed, possible, handover.staying / 2 + 1});
  if (std::string obstacle = ObstacleToHandover(view, handover); !obstacle.empty()) {
    progress.add_obstacles(std::move(obstacle));
  } else if (handover.leaving != nullptr && handover.voting >= votes) {
    plan.daemon_to_remove = handover.leaving->name();
  } else if (const absl::Status joins = metadata::CheckNotRotating(view.leader.state().records());
             plan.daemon_to_remove.empty() && handover.staying < votes && !joins.ok()) {
    progress.add_obstacles(
        absl::StrCat("another host must take over its metadata role, but ", joins.message()));
  } else if (const auto down = std::ranges::find(view.metadata.daemons(), false,
                                                 &MetadataStatusAnswer::Daemon::runs);
             plan.daemon_to_remove.empty() && down != view.metadata.daemons().end()) {
    progress.add_obstacles(DaemonAt(*down) + " is down, and its vote is needed: see 'explain'");
  } else if (plan.daemon_to_remove.empty()) {
    progress.set_waits_for(absl::StrCat(votes, " voting metadata daemons on other hosts, of which ",
                                        handover.voting, " are ready"));
  }
  return plan;
}

}  // namespace storpool::health
