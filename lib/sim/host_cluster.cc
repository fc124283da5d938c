#include "lib/sim/host_cluster.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/model/cluster_level.h"
#include "lib/placement/locate.h"
#include "lib/sim/admin_commands.h"

namespace storpool::sim {
namespace {

constexpr uint16_t kFirstClient = 21;  // Cluster has one of its own, which never starts here.
constexpr Duration kServedWithin = Duration::Seconds(150);

ClusterOptions OptionsFor(uint64_t seed, const std::vector<HostPlan>& hosts, Seams seams,
                          bool verbose) {
  ClusterOptions options;
  options.seed = seed;
  options.nodes = 0;
  options.level = model::kClusterLevelMax;
  options.metadata_daemons = static_cast<int>(std::ranges::count_if(hosts, &HostPlan::has_daemon));
  options.layout = Layout::kListed;
  options.load.may_lose_reads = true;  // Failed disks raise alarms.
  options.seams = std::move(seams);
  options.verbose = verbose;
  return options;
}

}  // namespace

HostCluster::HostCluster(uint64_t seed, std::vector<HostPlan> hosts, Seams seams, bool verbose)
    : plans_(std::move(hosts)), cluster_(OptionsFor(seed, plans_, std::move(seams), verbose)) {
  Site& site = cluster_.site();
  int daemons = 0;
  for (size_t i = 0; i < plans_.size(); ++i) {
    const HostPlan& plan = plans_[i];
    Processes& own = hosts_.emplace_back();
    if (plan.has_daemon) {
      const bool is_alone = cluster_.options().metadata_daemons == 1;
      own.daemon = is_alone ? ControlNetwork::kMetadata : absl::StrCat("metadata", ++daemons);
      site.machines[own.daemon] = NameOf(i);
    }
    if (plan.is_witness) continue;
    std::vector<DiskId> disks;
    for (int d = 1; d <= plan.disks; ++d)
      disks.emplace_back(static_cast<uint16_t>(100 * (i + 1) + d));
    own.node = std::make_unique<SimNode>(
        site, NodeId(static_cast<uint16_t>(i + 1)), disks,
        env::DeviceInfo{.size_bytes = plan.disk_bytes, .rotational = plan.has_hard_disks},
        [this](DiskId id, const env::DeviceIo& io) { return cluster_.DiskLatency(id, io); });
    own.client =
        std::make_unique<SimClient>(site, ClientId(static_cast<uint16_t>(kFirstClient + i)),
                                    [this, i](const std::string& name) -> ClientUser* {
                                      return &volumes_.at(name).probes.at(i);
                                    });
    for (const std::string& process : DataProcessesOf(i)) site.machines[process] = NameOf(i);
  }
}

std::string HostCluster::NameOf(size_t host) const {
  return plans_[host].is_witness ? kWitnessHost : absl::StrCat("h", host + 1);
}

std::vector<std::string> HostCluster::DataProcessesOf(size_t host) const {
  if (hosts_[host].node == nullptr) return {};
  return {hosts_[host].node->host(), hosts_[host].client->host()};
}

absl::Status HostCluster::Start(size_t leader) {
  SimMetadata& metadata = cluster_.metadata();
  const auto keep_others_out = [&](bool out) {
    for (size_t i = 0; i < hosts_.size(); ++i) {
      if (i != leader && plans_[i].has_daemon) metadata.CutFromStore(hosts_[i].daemon, out);
    }
  };
  keep_others_out(true);
  SP_RETURN_IF_ERROR(cluster_.StartMetadata());
  for (size_t i = 0; i < hosts_.size(); ++i) {
    if (!plans_[i].is_witness) continue;
    metadata::Command enroll;
    enroll.mutable_enroll_host()->set_name(kWitnessHost);
    enroll.mutable_enroll_host()->set_address(hosts_[i].daemon);
    enroll.mutable_enroll_host()->set_witness(true);
    SP_RETURN_IF_ERROR(metadata.Do(enroll).status());
    joined_.insert(i);
  }
  keep_others_out(false);
  return absl::OkStatus();
}

absl::Status HostCluster::Join(size_t host, const std::vector<std::string>& groups) {
  const HostPlan& plan = plans_[host];
  Processes& own = hosts_[host];
  joined_.insert(host);
  own.node->Format();
  own.node->Start();
  own.client->Start();
  SP_RETURN_IF_ERROR(AwaitThat(cluster_, NameOf(host) + " registers", [&] {
    const metadata::State& state = cluster_.metadata().leader().state();
    return state.FindClient(own.client->id().value()) != nullptr &&
           std::ranges::all_of(own.node->disks(), [&](const SimNode::DiskHere& disk) {
             return state.FindDisk(disk.id.value()) != nullptr;
           });
  }));
  HostUpdateRequest site, rack;
  site.set_name(NameOf(host));
  site.set_site(plan.site);
  rack.set_name(NameOf(host));
  rack.set_rack(plan.rack);
  if (!plan.site.empty()) SP_RETURN_IF_ERROR(RunCommand(cluster_, site));
  if (!plan.rack.empty()) SP_RETURN_IF_ERROR(RunCommand(cluster_, rack));
  std::vector<std::string> all = groups;
  all.emplace_back(plan.has_hard_disks ? "hdd" : "flash");
  for (const std::string& name : all) {
    PlacementGroupUpdateRequest group;
    group.set_name(name);
    for (const SimNode::DiskHere& disk : own.node->disks()) group.add_add_disks(disk.id.value());
    SP_RETURN_IF_ERROR(RunCommand(cluster_, group));
  }
  return absl::OkStatus();
}

absl::Status HostCluster::AddTemplate(const std::string& name, const std::string& group,
                                      uint32_t copies, uint32_t min_copies, uint32_t chains) {
  metadata::Command create, update;
  create.set_table_chains(chains);
  create.mutable_create_template()->set_name(name);
  create.mutable_create_template()->set_replication(copies);
  create.mutable_create_template()->set_place_all(group);
  SP_RETURN_IF_ERROR(cluster_.metadata().Do(create).status());
  TemplateUpdateRequest& change = *update.mutable_update_template()->mutable_update();
  change.set_name(name);
  change.set_chains(chains);
  change.set_min_copies(min_copies);
  return cluster_.metadata().Do(update).status();
}

absl::Status HostCluster::AddVolume(const std::string& name, const std::string& template_name,
                                    uint32_t chunks, const std::set<size_t>& hosts) {
  VolumeCreateRequest create;
  create.set_name(name);
  create.set_template_name(template_name);
  create.set_size_bytes(uint64_t{chunks} * kChunkBytes);
  SP_RETURN_IF_ERROR(RunCommand(cluster_, create));
  ProbedVolume& volume = volumes_[name];
  volume.chunks = chunks;
  for (const size_t host : hosts) {
    volume.probes.try_emplace(host, chunks, static_cast<uint32_t>(host));
    metadata::Command attach;
    attach.mutable_attach()->set_volume(name);
    attach.mutable_attach()->set_client(hosts_[host].client->id().value());
    attach.mutable_attach()->set_rights(READ_WRITE);
    SP_RETURN_IF_ERROR(cluster_.metadata().Do(attach).status());
  }
  return absl::OkStatus();
}

// A host without power sends no reset, so it looks like one whose links are all cut.
void HostCluster::ApplyLink(HostLink link) {
  const auto [one, other] = link;
  const bool cut = cuts_.contains(link) || off_.contains(one) || off_.contains(other);
  Site& site = cluster_.site();
  for (const auto& [from, to] : {link, HostLink(other, one)}) {
    for (const std::string& process : DataProcessesOf(from)) {
      if (plans_[to].has_daemon) site.control.Cut(process, hosts_[to].daemon, cut);
      for (const std::string& peer : DataProcessesOf(to)) site.network.Stall(process, peer, cut);
    }
  }
  if (plans_[one].has_daemon && plans_[other].has_daemon) {
    cluster_.metadata().CutMembers(hosts_[one].daemon, hosts_[other].daemon, cut);
  }
}

void HostCluster::Cut(HostLink link, bool cut) {
  cluster_.site().log.Add("network", absl::StrCat(NameOf(link.first), " and ", NameOf(link.second),
                                                  cut ? " are cut apart" : " are joined"));
  cut ? static_cast<void>(cuts_.insert(link)) : static_cast<void>(cuts_.erase(link));
  ApplyLink(link);
}

void HostCluster::SetPower(size_t host, bool on) {
  if (is_on(host) == on) return;
  on ? static_cast<void>(off_.erase(host)) : static_cast<void>(off_.insert(host));
  for (size_t other = 0; other < hosts_.size(); ++other) {
    if (other != host) ApplyLink(std::minmax(host, other));
  }
  Processes& own = hosts_[host];
  if (!own.daemon.empty()) {
    on ? cluster_.metadata().StartOne(own.daemon) : cluster_.metadata().CrashOne(own.daemon);
  }
  if (own.node == nullptr || !has_joined(host)) return;
  on ? own.node->Start() : own.node->Crash(/*power_lost=*/true);
  on ? own.client->Start() : own.client->Crash();
}

void HostCluster::FailDisk(uint32_t disk) {
  cluster_.site().log.Add("disks", absl::StrCat("disk ", disk, " fails"));
  cluster_.site().disks[DiskId(static_cast<uint16_t>(disk))].fail_next = UINT32_MAX;
  with_failed_disks_.insert(HostOfDisk(disk));
}

void HostCluster::Retire(size_t host) {
  SetPower(host, false);
  joined_.erase(host);
  retired_.insert(host);
}

void HostCluster::Heal() {
  while (!cuts_.empty()) Cut(*cuts_.begin(), false);
  for (const size_t host : std::exchange(with_failed_disks_, {})) {
    hosts_[host].node->Crash(/*power_lost=*/false);
    if (is_on(host)) hosts_[host].node->Start();
  }
  for (size_t host = 0; host < hosts_.size(); ++host) {
    if (!retired_.contains(host)) SetPower(host, true);
  }
}

void HostCluster::AskAll() {
  for (auto& [name, volume] : volumes_) {
    for (auto& [host, probe] : volume.probes) probe.Ask();
  }
}

absl::Status HostCluster::AwaitServed() {
  std::string waiting;
  const auto all = [&](const std::function<bool(VolumeProbe&)>& holds) {
    waiting.clear();
    for (auto& [name, volume] : volumes_) {
      for (auto& [host, probe] : volume.probes) {
        if (!holds(probe)) waiting = absl::StrCat(name, " on ", NameOf(host));
      }
    }
    return waiting.empty();
  };
  const auto is_served = [](VolumeProbe& probe) {
    if (probe.attached() && probe.reads() && probe.writes()) return true;
    probe.Ask();
    return false;
  };
  const auto are_read = [&] { return all([](VolumeProbe& probe) { return probe.reads(); }); };
  bool is_ready = false;
  for (Duration time; !is_ready && time < kServedWithin; time = time + Duration::Seconds(1)) {
    is_ready = all(is_served);
    if (!is_ready) Pass(Duration::Seconds(1));
  }
  if (is_ready) all([](VolumeProbe& probe) { return probe.Verify(), true; });
  if (!is_ready || !cluster_.Await(kServedWithin, are_read)) {
    return absl::DeadlineExceededError("I8: nothing is wrong, but requests wait: " + waiting);
  }
  absl::Status verdict = cluster_.site().ledger.verdict();
  all([&verdict](VolumeProbe& probe) { return verdict.Update(probe.verdict()), true; });
  return verdict;
}

std::vector<std::set<uint32_t>> HostCluster::MirrorsOf(const std::string& name) {
  std::map<uint32_t, std::pair<Epoch, std::set<uint32_t>>> newest;  // by chain
  for (const Processes& host : hosts_) {
    if (host.node == nullptr) continue;
    for (const node::ChainHere& here : host.node->chains()) {
      auto& [epoch, disks] = newest[here.chain.raw()];
      if (here.status.role != chain::ReplicaStatus::Role::kServing || here.status.epoch < epoch) {
        continue;
      }
      if (std::exchange(epoch, here.status.epoch) < here.status.epoch) disks.clear();
      disks.insert(here.disk.value());
    }
  }
  const metadata::State& state = cluster_.metadata().leader().state();
  const uint64_t lineage = state.FindVolume(name)->lineage();
  const Table& table = *state.FindTable(state.FindLine(lineage)->table());
  std::vector<std::set<uint32_t>> mirrors;
  for (uint32_t chunk = 0; chunk < volumes_.at(name).chunks; ++chunk) {
    const uint16_t index = placement::Locate(LineageId(lineage), ChunkIndex(chunk), table.chains());
    mirrors.push_back(newest[table.id() << 16 | index].second);
  }
  return mirrors;
}

}  // namespace storpool::sim
