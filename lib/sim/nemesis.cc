#include "lib/sim/nemesis.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/sim/site_faults.h"

namespace storpool::sim {
namespace {

constexpr Duration kLookAtFaults = Duration::Millis(10);

}  // namespace

Nemesis::Nemesis(Cluster& cluster, Features features)
    : cluster_(cluster),
      features_(features),
      random_(cluster.world().random().Fork()),
      calm_ms_(static_cast<int>(500 + random_.Below(3000))) {}

Duration Nemesis::Between(int64_t low_ms, int64_t high_ms) {
  return Duration::Millis(
      low_ms + static_cast<int64_t>(random_.Below(static_cast<uint64_t>(high_ms - low_ms))));
}

Duration Nemesis::Span() {
  switch (random_.Below(4)) {
    case 0:
      return Between(10, 300);
    case 1:
      return Between(300, 2000);
    case 2:
      return Between(2000, 5000);
    default:
      return Between(4000, 10000);
  }
}

void Nemesis::Later(Duration delay, std::function<void()> fn) {
  plans_.emplace(cluster_.world().now() + delay, std::move(fn));
}

void Nemesis::RunFor(Duration time, DiskTrouble* trouble, const std::function<void()>& look) {
  World& world = cluster_.world();
  const Instant end = world.now() + time;
  Instant strike = world.now() + Between(100, 2 * calm_ms_);
  while (world.now() < end) {
    look();
    Instant next = std::min({end, strike, world.now() + kLookAtFaults});
    if (!plans_.empty()) next = std::min(next, plans_.begin()->first);
    if (trouble != nullptr) next = std::min(next, trouble->next());
    world.RunFor(std::max(next, world.now()) - world.now());  // A burst takes time.
    if (trouble != nullptr && trouble->next() <= world.now()) trouble->Act();
    while (!plans_.empty() && plans_.begin()->first <= world.now()) {
      const std::function<void()> plan = std::move(plans_.begin()->second);
      plans_.erase(plans_.begin());
      plan();
    }
    if (world.now() >= strike) {
      Strike();
      strike = world.now() + Between(50, 2 * calm_ms_);
    }
  }
}

// A feature that is off takes no random number, so adding one changes no run without it.
bool Nemesis::Draws(Feature feature, uint64_t one_in) {
  return features_.Has(feature) && random_.OneIn(1, one_in);
}

// Under a steady load few requests are in flight at any moment, and most faults would hit none.
void Nemesis::Burst() {
  Count(Feature::kBursts);
  for (Workload* load : cluster_.loads()) load->Burst();
  cluster_.world().RunFor(Duration::Micros(static_cast<int64_t>(200 + random_.Below(1000))));
}

void Nemesis::Strike() {
  if (features_.Has(Feature::kBursts)) Burst();
  if (Draws(Feature::kLateMessages, 2)) DelayMessages();
  if (Draws(Feature::kFullDisks, 4)) FillDisk();
  if (Draws(Feature::kClockJumps, 5)) ShiftClocks();
  if (Draws(Feature::kWitness, 5) || Draws(Feature::kSites, 5)) return TroubleSite();
  if (Draws(Feature::kLinkFaults, 10)) return FailLinksOfHost();
  if (Draws(Feature::kSlowEtcd, 6)) SlowStore();
  if (cluster_.options().client_reactors > 1 && random_.OneIn(1, 6)) StallClientReactor();
  if (cluster_.options().node_reactors > 1 && random_.OneIn(1, 5)) return StallNodeReactor();
  if (cluster_.options().guests && random_.OneIn(1, 4)) return PauseMachine();
  if (!cluster_.more_clients().empty() && random_.OneIn(1, 3)) return TroubleMoreClients();
  if (cluster_.options().metadata_daemons > 1 && random_.OneIn(1, 5)) return TroubleDaemon();
  StrikeBasic();
}

void Nemesis::StrikeBasic() {
  const std::optional<Feature> fault = ChooseByWeight(random_, features_,
                                                      {{Feature::kNodeCrashes, 16},
                                                       {Feature::kPowerLosses, 18},
                                                       {Feature::kMetadataCrashes, 8},
                                                       {Feature::kClientCrashes, 10},
                                                       {Feature::kSitePowerLosses, 5},
                                                       {Feature::kPartitions, 15},
                                                       {Feature::kMetadataPartitions, 8},
                                                       {Feature::kDroppedConnections, 10},
                                                       {Feature::kSlowLinks, 10}});
  if (fault == Feature::kNodeCrashes) KillNode(false);
  if (fault == Feature::kPowerLosses) KillNode(true);
  if (fault == Feature::kMetadataCrashes) KillMetadata();
  if (fault == Feature::kClientCrashes) KillClient();
  if (fault == Feature::kSitePowerLosses) SitePower();
  if (fault == Feature::kPartitions) Partition();
  if (fault == Feature::kMetadataPartitions) CutOffMetadata();
  if (fault == Feature::kDroppedConnections) Drop();
  if (fault == Feature::kSlowLinks) SlowLink();
}

void Nemesis::NodeDown(size_t n, bool power, Duration downtime) {
  SimNode& node = *cluster_.nodes()[n];
  if (!node.running()) return;
  Count(power ? Feature::kPowerLosses : Feature::kNodeCrashes);
  if (power) cluster_.Silence(node.host(), true);
  node.Crash(power);
  Later(downtime, [this, &node, power] {
    if (power) cluster_.Silence(node.host(), false);
    if (!node.running()) node.Start();
  });
}

void Nemesis::KillNode(bool power) {
  const Duration time = Span();
  NodeDown(random_.Below(cluster_.nodes().size()), power, time);
}

void Nemesis::KillMetadata() {
  if (!cluster_.metadata().running()) return;
  Count(Feature::kMetadataCrashes);
  cluster_.metadata().Crash(random_.OneIn(1, 2));
  Later(Span(), [this] { cluster_.metadata().Start(); });
}

void Nemesis::KillClient() {
  const bool second = cluster_.snapshots() != nullptr && random_.OneIn(1, 3);
  SimClient& client = second ? cluster_.reader() : cluster_.client();
  if (!client.running()) return;
  Count(Feature::kClientCrashes);
  client.Crash();
  Later(Between(5, 2000), [&client] {
    if (!client.running()) client.Start();
  });
}

void Nemesis::StallClientReactor() {
  const size_t reactor = random_.Below(cluster_.options().client_reactors);
  if (cluster_.client().running()) Count(Feature::kClientReactors);
  cluster_.client().Stall(reactor, Between(5, 3000));
}

void Nemesis::StallNodeReactor() {
  SimNode& node = *cluster_.nodes()[random_.Below(cluster_.nodes().size())];
  if (!node.running()) return;
  if (node.reactors() > 1) Count(Feature::kNodeReactors);
  const size_t reactor = random_.Below(node.reactors());
  node.Stall(reactor, Span());
}

void Nemesis::SitePower() {
  Count(Feature::kSitePowerLosses);
  for (size_t n = 0; n < cluster_.nodes().size(); ++n) NodeDown(n, true, Between(100, 4000));
  if (cluster_.metadata().running()) {
    cluster_.metadata().CrashAll(true);
    Later(Between(100, 4000), [this] { cluster_.metadata().Start(); });
  }
  if (random_.OneIn(1, 2)) KillClient();
}

template <class Process>
void Nemesis::Pause(Process& process) {
  if (!process.running()) return;
  Count(Feature::kPausedMachines);
  process.StandStill(true);
  Later(Span(), [&process] { process.StandStill(false); });
}

void Nemesis::PauseMachine() {
  const uint64_t dice = random_.Below(10);
  if (dice == 0) return Pause(cluster_.metadata());
  if (dice < 3) return Pause(cluster_.client());
  Pause(*cluster_.nodes()[random_.Below(cluster_.nodes().size())]);
}

std::pair<std::string, std::string> Nemesis::Pair() {
  const std::vector<std::string> hosts = cluster_.hosts();
  const size_t a = random_.Below(hosts.size());
  const size_t b = (a + 1 + random_.Below(hosts.size() - 1)) % hosts.size();
  return {hosts[a], hosts[b]};
}

void Nemesis::Partition() {
  Count(Feature::kPartitions);
  const auto [a, b] = Pair();
  env::MemoryNetwork& network = cluster_.site().network;
  const uint64_t kind = random_.Below(3);
  cluster_.site().log.Add("nemesis", absl::StrCat("partition ", kind, " of ", a, " and ", b));
  if (kind == 0) {
    network.Break(a, b, true);
  } else {
    network.Stall(a, b, true);
    if (kind == 1) network.Stall(b, a, true);
  }
  Later(Span(), [&network, a = a, b = b, this] {
    cluster_.site().log.Add("nemesis", absl::StrCat(a, " and ", b, " are joined again"));
    network.Break(a, b, false);
    network.Stall(a, b, false);
    network.Stall(b, a, false);
  });
}

void Nemesis::CutOffMetadata() {
  Count(Feature::kMetadataPartitions);
  const std::string host = Pair().first;
  cluster_.site().log.Add("nemesis", absl::StrCat(host, " is cut off from metadata"));
  cluster_.site().control.CutOff(host, true);
  Later(Span(), [this, host] {
    cluster_.site().log.Add("nemesis", absl::StrCat(host, " reaches metadata again"));
    cluster_.site().control.CutOff(host, false);
  });
}

// One of several that share their log.
void Nemesis::TroubleDaemon() {
  const uint64_t dice = random_.Below(3);
  if (dice == 0) return KillMetadata();
  if (dice == 1) return Pause(cluster_.metadata());
  cluster_.metadata().CutOff(true);
  Later(Span(), [this] { cluster_.metadata().CutOff(false); });
}

void Nemesis::TroubleMoreClients() {
  const size_t index = random_.Below(cluster_.more_clients().size());
  SimClient& client = cluster_.more_clients()[index];
  if (cluster_.options().direct_reads && random_.OneIn(2, 3))
    return IsolateMachine(client, index % cluster_.nodes().size());
  const uint64_t dice = random_.Below(4);
  const bool trusts_its_clock = cluster_.options().direct_reads && !cluster_.options().guests;
  if (dice == 0) return trusts_its_clock ? client.Stall(0, Span()) : Pause(client);
  const bool silent = dice != 1, dies = dice != 2;
  if (!client.running()) return;
  if (silent) cluster_.Silence(client.host(), true);
  if (dies) client.Crash();
  Later(Span(), [this, &client] {
    cluster_.Silence(client.host(), false);
    if (!client.running()) client.Start();
  });
}

// The client can go on reading from a mirror that the others have left out, or from all of them
// without hearing of a fence.
void Nemesis::IsolateMachine(const SimClient& client, size_t node) {
  const auto set = [this, a = client.host(), b = cluster_.nodes()[node]->host(),
                    with_node = random_.OneIn(1, 2)](bool isolated) {
    with_node ? cluster_.Isolate(a, b, isolated) : cluster_.site().control.CutOff(a, isolated);
  };
  set(true);
  Later(Between(3000, 9000), [set] { set(false); });
}

void Nemesis::TroubleSite() {
  Count(features_.Has(Feature::kSites) ? Feature::kSites : Feature::kWitness);
  const SiteFault fault = SiteFault::Draw(random_);
  SetSiteFault(cluster_, fault, true);
  Later(Span(), [this, fault] { SetSiteFault(cluster_, fault, false); });
}

void Nemesis::Drop() {
  Count(Feature::kDroppedConnections);
  const auto [a, b] = Pair();
  cluster_.site().log.Add("nemesis", absl::StrCat("drops connections of ", a, " and ", b));
  cluster_.site().network.DropConnections(a, b);
}

void Nemesis::SlowStore() {
  Count(Feature::kSlowEtcd);
  const Duration latency = Between(100, 1000);
  cluster_.site().log.Add("nemesis", absl::StrCat("slows etcd by ", latency.millis(), " ms"));
  cluster_.metadata().SetStoreLatency(latency);
  Later(Span() * 2, [this] { cluster_.metadata().SetStoreLatency(Duration()); });
}

// One link of a host, or all of them.
void Nemesis::FailLinksOfHost() {
  Count(Feature::kLinkFaults);
  const auto set = [this, pair = Pair(), all = random_.OneIn(1, 3)](env::LinkFault fault) {
    for (const std::string& other : cluster_.hosts()) {
      if (all ? other != pair.first : other == pair.second) {
        cluster_.FailLink(pair.first, other, fault);
      }
    }
  };
  set(RandomLinkFault(random_));
  Later(Span(), [set] { set(env::LinkFault::kNone); });
}

void Nemesis::SlowLink() {
  Count(Feature::kSlowLinks);
  const auto [a, b] = Pair();
  const int factor = static_cast<int>(5 + random_.Below(200));
  cluster_.site().log.Add("nemesis", absl::StrCat("slows ", a, " and ", b, " by ", factor));
  cluster_.SetSlowness(a, b, factor);
  Later(Span(), [this, a = a, b = b] { cluster_.SetSlowness(a, b, 1); });
}

// Unlike a stall, it keeps the link alive, so nobody times out while others move on.
void Nemesis::DelayMessages() {
  Count(Feature::kLateMessages);
  auto [from, to] = Pair();
  if (random_.OneIn(1, 2)) to = cluster_.client().host();
  if (from == to || random_.OneIn(1, 3)) from = ControlNetwork::kMetadata;
  if (random_.OneIn(1, 3)) std::swap(from, to);
  cluster_.SetLateness(from, to, random_.OneIn(1, 2) ? Between(50, 1000) : Between(1000, 3000));
  Later(Span() * 2, [this, from = from, to = to] { cluster_.SetLateness(from, to, Duration()); });
}

void Nemesis::FillDisk() {
  auto& disks = cluster_.nodes()[random_.Below(cluster_.nodes().size())]->disks();
  const DiskId disk = disks[random_.Below(disks.size())].id;
  cluster_.site().log.Add("nemesis", absl::StrCat("fills disk ", disk.value()));
  cluster_.site().disks[disk].is_full = true;
  Later(Span(), [this, disk] {
    cluster_.site().log.Add("nemesis", absl::StrCat("frees space on disk ", disk.value()));
    cluster_.site().disks[disk].is_full = false;
  });
}

void Nemesis::ShiftClocks() {
  Count(Feature::kClockJumps);
  int64_t hours = 1 + static_cast<int64_t>(random_.Below(48));
  if (random_.OneIn(1, 3)) hours = -hours;
  cluster_.site().log.Add("nemesis", absl::StrCat("shifts the time of day by ", hours, " hours"));
  cluster_.world().SetWallClockError(hours * 3600);
  Later(Span(), [this] { cluster_.world().SetWallClockError(0); });
}

}  // namespace storpool::sim
