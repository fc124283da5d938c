#include "lib/sim/site_faults.h"

#include <algorithm>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/check.h"
#include "lib/sim/admin_commands.h"

namespace storpool::sim {
namespace {

using SiteFaultKind = SiteFault::Kind;

constexpr Duration kSiteFaultTime = Duration::Seconds(18);
constexpr Duration kSiteWaitMax = Duration::Seconds(8);

int PlaceIn(const Cluster& cluster, const std::string& process) {
  return PlaceOf(cluster.options().layout, process);
}

std::string DaemonOf(int place) { return absl::StrCat("metadata", place + 1); }

void CutPlaces(Cluster& cluster, const SiteFault& fault, int other, bool cut) {
  if (fault.kind != SiteFaultKind::kDataCut) {
    cluster.metadata().CutMembers(DaemonOf(fault.place), DaemonOf(other), cut);
  }
  for (const std::string& host : cluster.hosts()) {
    const int here = PlaceIn(cluster, host);
    if (here != fault.place && here != other) continue;
    const int there = here == other ? fault.place : other;
    if (fault.kind != SiteFaultKind::kDataCut)
      cluster.site().control.Cut(host, DaemonOf(there), cut);
    if (cut && fault.is_one_way && here == other) continue;
    for (const std::string& peer : cluster.hosts()) {
      if (PlaceIn(cluster, peer) == there) cluster.site().network.Stall(host, peer, cut);
    }
  }
}

void SetPower(Cluster& cluster, int place, bool on) {
  on ? cluster.metadata().Start() : cluster.metadata().CrashOne(DaemonOf(place));
  for (const auto& node : cluster.nodes()) {
    if (PlaceIn(cluster, node->host()) != place || node->running() == on) continue;
    on ? node->Start() : node->Crash(/*power_lost=*/true);
  }
  SimClient& client = cluster.client();
  if (PlaceIn(cluster, client.host()) != place || client.running() == on) return;
  on ? client.Start() : client.Crash();
}

bool IsOfOnePlace(const SiteFault& fault) {
  return fault.kind == SiteFaultKind::kPowerLoss || fault.kind == SiteFaultKind::kIsolation;
}

// The places with a serving copy; an error if they do not serve every chain together.
absl::StatusOr<std::set<int>> ServingPlaces(Cluster& cluster, const SiteFault& fault) {
  if (!cluster.metadata().ready()) return absl::UnavailableError("metadata has no leader");
  const metadata::State& state = cluster.metadata().leader().state();
  std::set<int> places;
  for (const auto& [id, chain] : state.chains()) {
    const ChainConfig& config = chain.config().named();
    if (!config.opened()) return absl::UnavailableError("a chain is not open");
    for (const ChainMember& member : config.members()) {
      if (member.role() != CHAIN_ROLE_SERVING) continue;
      const uint32_t node = state.FindDisk(member.disk())->disk().node();
      places.insert(PlaceIn(cluster, absl::StrCat("node", node)));
    }
  }
  if (!places.contains(fault.place) || !(IsOfOnePlace(fault) || places.contains(fault.other))) {
    return places;
  }
  return absl::UnavailableError("chains are served in places " + absl::StrJoin(places, ", "));
}

}  // namespace

SiteFault SiteFault::Draw(Random& random) {
  SiteFault fault;
  fault.kind = static_cast<Kind>(random.Below(static_cast<uint64_t>(Kind::kCount)));
  fault.place = static_cast<int>(random.Below(kPlaceCount));
  fault.other = (fault.place + 1 + static_cast<int>(random.Below(kPlaceCount - 1))) % kPlaceCount;
  if (random.OneIn(1, 2)) {  // These two always have nodes.
    fault.place = static_cast<int>(random.Below(2));
    fault.other = 1 - fault.place;
  }
  fault.is_one_way = fault.kind != Kind::kPowerLoss && random.OneIn(1, 3);
  if (fault.kind != Kind::kDataCut && random.OneIn(1, 2)) {
    fault.election = Duration::Millis(static_cast<int64_t>(random.Below(2500)));
  }
  return fault;
}

void SetSiteFault(Cluster& cluster, const SiteFault& fault, bool on) {
  cluster.site().log.Add(
      "sites",
      absl::StrCat("fault ", static_cast<int>(fault.kind), " of place ", fault.place, " and ",
                   fault.other, fault.is_one_way ? ", one way, " : " ", on ? "begins" : "ends"));
  for (int other = 0; other < kPlaceCount; ++other) {
    if (other != fault.place && (IsOfOnePlace(fault) || other == fault.other)) {
      CutPlaces(cluster, fault, other, on);
    }
  }
  if (fault.kind == SiteFaultKind::kPowerLoss) SetPower(cluster, fault.place, !on);
}

absl::Status MoveLeaderTo(Cluster& cluster, int place) {
  SimMetadata& metadata = cluster.metadata();
  const auto cut_others = [&](bool cut) {
    for (int other = 0; other < kPlaceCount; ++other) {
      const bool is_witness = MachineOf(cluster.options().layout, DaemonOf(other)) == kWitnessHost;
      if (other != place && !is_witness) metadata.CutFromStore(DaemonOf(other), cut);
    }
  };
  cut_others(true);
  const absl::Status moved = AwaitThat(cluster, DaemonOf(place) + " leads", [&] {
    return metadata.leader_host() == DaemonOf(place) || !CheckLeader(cluster).ok();
  });
  cut_others(false);
  SP_RETURN_IF_ERROR(moved);
  SP_RETURN_IF_ERROR(CheckLeader(cluster));
  return AwaitHealthyStatus(cluster);
}

absl::Status RunSiteIncident(Cluster& cluster, const SiteFault& fault) {
  cluster.Await(Duration::Millis(500), [] { return false; });  // The loads connect.
  SP_RETURN_IF_ERROR(AwaitThat(cluster, "metadata has a leader", [] { return true; }));
  const std::string leader = cluster.metadata().leader_host();
  const Instant began = cluster.world().now();
  bool is_electing = !IsOfOnePlace(fault) || leader != DaemonOf(fault.place);
  if (is_electing) cluster.metadata().CutFromStore(leader, true);
  SetSiteFault(cluster, fault, true);
  Duration longest;
  cluster.Await(kSiteFaultTime, [&] {
    if (is_electing && cluster.world().now() - began >= fault.election) {
      is_electing = false;
      cluster.metadata().CutFromStore(leader, false);
    }
    longest = std::max(longest, cluster.load().OldestRequestAge());
    return !CheckLeader(cluster).ok();
  });
  SP_RETURN_IF_ERROR(CheckLeader(cluster));
  absl::StatusOr<std::set<int>> places;
  // A chain may be between two epochs for another reason, such as a split.
  cluster.Await(Duration::Seconds(1),
                [&] { return (places = ServingPlaces(cluster, fault)).ok(); });
  if (!places.ok()) {
    return absl::InternalError(
        absl::StrCat("6.19: no side serves every volume: ", places.status().message()));
  }
  if (places->contains(PlaceIn(cluster, cluster.client().host())) && longest > kSiteWaitMax) {
    return absl::DeadlineExceededError(
        absl::StrCat("a request on the serving side has waited for ", longest.millis(), " ms"));
  }
  SetSiteFault(cluster, fault, false);
  cluster.Heal();
  return absl::OkStatus();
}

absl::Status CheckLeader(Cluster& cluster) {
  const std::string leader = cluster.metadata().leader_host();
  if (leader.empty() || MachineOf(cluster.options().layout, leader) != kWitnessHost) {
    return absl::OkStatus();
  }
  // Here a restore begins a log with all daemons at once, and any may take its first term.
  if (cluster.metadata().leader().state().cluster().restoring()) return absl::OkStatus();
  return absl::InternalError("6.19: the witness leads");
}

}  // namespace storpool::sim
