#include "lib/sim/incident.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/sim/admin_commands.h"

namespace storpool::sim {
namespace {

constexpr Duration kIncidentTime = Duration::Seconds(17);  // enough for a request to count as old
constexpr Duration kStallMax = Duration::Seconds(8);
constexpr Duration kReattachTime = Duration::Seconds(5);
constexpr Duration kSlowStoreLatency = Duration::Millis(350);
constexpr Duration kLongOutageTime = Duration::Seconds(65);
constexpr Duration kOutageLoadTime = Duration::Seconds(4);  // at each end
constexpr int kIdleVolumes = 30;

absl::Status RestartClientWithManyVolumes(Cluster& cluster) {
  for (int i = 0; i < kIdleVolumes; ++i) {
    SP_RETURN_IF_ERROR(CreateAttachedVolume(cluster, absl::StrCat("idle", i)));
  }
  cluster.client().Crash();
  cluster.client().Start();
  if (cluster.Await(kReattachTime, [&cluster] { return cluster.load().attached(); })) {
    return absl::OkStatus();
  }
  return absl::DeadlineExceededError("the restarted client has not got its volume back");
}

// Returns the other ends.
std::vector<std::string> FailLinks(Cluster& cluster, const std::string& host, bool all) {
  Random& random = cluster.world().random();
  std::vector<std::string> others = cluster.hosts();
  std::erase(others, host);
  if (!all) others = {others[random.Below(others.size())]};
  const env::LinkFault fault = RandomLinkFault(random);
  for (const std::string& other : others) cluster.FailLink(host, other, fault);
  return others;
}

absl::Status LetIncidentLast(Cluster& cluster, bool has_good_copy) {
  const auto is_stalled = [](const Workload* load) { return load->OldestRequestAge() > kStallMax; };
  const bool stalled = cluster.Await(kIncidentTime, [&] {
    return has_good_copy && std::ranges::any_of(cluster.loads(), is_stalled);
  });
  if (!stalled) return absl::OkStatus();
  return absl::DeadlineExceededError("a request has waited for 8 s although a good copy is there");
}

void StartLongOutage(Cluster& cluster, Random& random) {
  const uint64_t dice = random.Below(4);
  const bool is_frozen = random.OneIn(2, 3);
  if (dice == 0) {
    return is_frozen ? cluster.metadata().StandStill(true) : cluster.metadata().Crash(false);
  }
  if (dice == 1) {
    for (size_t i = 0; i < cluster.options().client_reactors; ++i) {
      cluster.client().Stall(i, kLongOutageTime);
    }
    return;
  }
  SimNode& node = *cluster.nodes()[random.Below(cluster.nodes().size())];
  if (!is_frozen) return node.Crash(/*power_lost=*/true);
  for (size_t i = 0; i < node.reactors(); ++i) node.Stall(i, kLongOutageTime);
}

}  // namespace

void RunLongOutage(Cluster& cluster) {
  Random random = cluster.world().random().Fork();
  const auto pass = [&cluster](Duration time, bool has_load) {
    for (Workload* load : cluster.loads()) load->Run(has_load);
    cluster.PauseCommands(!has_load);
    cluster.Await(time, [] { return false; });
  };
  pass(Duration::Millis(static_cast<int64_t>(random.Below(4000))), true);
  cluster.site().log.Add("outage", "begins");
  StartLongOutage(cluster, random);
  pass(kOutageLoadTime, true);
  pass(kLongOutageTime - kOutageLoadTime * 2, false);  // More load would add only run time.
  pass(kOutageLoadTime, true);
  cluster.site().log.Add("outage", "has ended");
  cluster.Heal();
}

absl::Status RunIncident(Cluster& cluster, Incident incident) {
  if (incident == Incident::kClientRestarts) return RestartClientWithManyVolumes(cluster);
  cluster.Await(Duration::Millis(500), [] { return false; });  // The loads connect.
  SimNode& node = *cluster.nodes()[cluster.world().random().Below(cluster.nodes().size())];
  DiskState& drive = cluster.site().disks[node.disks().front().id];
  bool has_good_copy = cluster.options().replication > 1;
  if (incident == Incident::kClientUnreachable) {
    FailLinks(cluster, cluster.client().host(), /*all=*/true);
    has_good_copy = false;
  } else if (incident == Incident::kDriveHangs) {
    cluster.site().log.Add("incident", "a drive of " + node.host() + " hangs");
    drive.silent = true;
  } else if (incident == Incident::kNodeDies) {
    cluster.metadata().SetStoreLatency(kSlowStoreLatency);
    node.Crash(/*power_lost=*/false);
  } else {
    const std::vector<std::string> others =
        FailLinks(cluster, node.host(), /*all=*/incident == Incident::kNodeUnreachable);
    // A restricted host can have a mirror moved to the middle of a chain, but not removed.
    const SimKeyring* keyring = cluster.site().KeyringOf(others.front());
    if (others.size() == 1 && keyring != nullptr && keyring->is_restricted()) {
      has_good_copy = cluster.options().replication > 2;
    }
  }
  SP_RETURN_IF_ERROR(LetIncidentLast(cluster, has_good_copy));
  cluster.site().log.Add("incident", "has ended");
  drive.silent = false;
  cluster.Heal();
  return absl::OkStatus();
}

}  // namespace storpool::sim
