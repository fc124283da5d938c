#include "tests/repairs/machines.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/remedy.h"
#include "lib/server/membership/fault_tolerance.h"

namespace storpool::sim {
namespace {

DiskId IdOf(uint32_t disk) { return DiskId(static_cast<uint16_t>(disk)); }

std::vector<std::string> ProcessesOf(const Machine& machine) {
  std::vector<std::string> processes;
  if (machine.client != nullptr) processes.push_back(machine.client->host());
  if (machine.node != nullptr) processes.push_back(machine.node->host());
  return processes;
}

}  // namespace

Machines::Machines(uint64_t seed, MachineOptions options, Seams seams, SimClient::UserOf user_of,
                   bool verbose)
    : options_(options),
      user_of_(std::move(user_of)),
      cluster_(OptionsFor(seed, std::move(seams), verbose)),
      secrets_{{SecretKey(cluster_.site().secret)}} {
  Site& site = cluster_.site();
  site.has_spare_bays = true;
  const SimKeyring& own =
      site.keyrings.emplace(ControlNetwork::kMetadata, secrets_[0]).first->second;
  site.control.set_authenticator(
      [&site, &own](const std::string& host) { return own.Accepts(*site.KeyringOf(host)); });
  cluster_.set_look([this] { Tick(); });
}

ClusterOptions Machines::OptionsFor(uint64_t seed, Seams seams, bool verbose) {
  ClusterOptions options;
  options.seed = seed;
  options.nodes = 0;
  options.level = model::kClusterLevelMax;
  options.metadata_daemons = 0;
  options.layout = Layout::kListed;
  options.load.may_lose_reads = true;  // Dead drives raise alarms.
  options.seams = std::move(seams);
  options.seams.judge_metadata = [](MetadataStatusAnswer& status) {
    status.set_folder("metadata");
    server::AddFaultTolerance(status);
  };
  options.seams.node_options = [](node::NodeOptions& node) {
    node.check_drives_every = Duration::Seconds(5);  // as in the daemon
  };
  options.seams.join_support = this;
  options.verbose = verbose;
  return options;
}

Machine* Machines::Find(const std::string& name) {
  const auto found = std::find_if(machines_.rbegin(), machines_.rend(),
                                  [&name](const Machine& one) { return one.name == name; });
  return found == machines_.rend() ? nullptr : &*found;
}

Machine& Machines::Supply(const std::string& name, const std::string& site, int bays) {
  Machine& machine = machines_.emplace_back();
  machine.name = name;
  machine.site = site;
  machine.is_witness = bays == 0;
  machine.bays = bays;
  machine.address = absl::StrCat("metadata", machines_.size());
  cluster_.site().machines[machine.address] = name;
  return machine;
}

absl::Status Machines::CreateCluster(Machine& first) {
  cluster_.metadata().Join(first.address);
  SP_RETURN_IF_ERROR(cluster_.StartMetadata());
  metadata::Command policy, lock;
  policy.mutable_advance_policy();
  lock.mutable_lock();
  SP_RETURN_IF_ERROR(cluster_.metadata().Do(policy).status());
  return cluster_.metadata().Do(lock).status();
}

void Machines::Install(Machine& machine, uint32_t id) {
  Site& site = cluster_.site();
  machine.id = id;
  const auto number = static_cast<uint16_t>(id);
  machine.client = std::make_unique<SimClient>(site, ClientId(number), user_of_);
  if (!machine.is_witness) {
    machine.node = std::make_unique<SimNode>(site, NodeId(number), std::vector<DiskId>(),
                                             env::DeviceInfo(), nullptr);
  }
  for (const std::string& process : ProcessesOf(machine)) {
    site.machines[process] = machine.name;
    site.keyrings.insert_or_assign(process, site.keyrings.at(ControlNetwork::kMetadata));
    site.control.ForgetHistory(process);
  }
  SetReachable(machine, true);
}

void Machines::FormatDrive(Machine& machine, uint32_t disk) {
  const DiskId id = IdOf(disk);
  // A forgotten disk's id is used again.
  for (Machine& any : machines_) {
    if (any.node == nullptr) continue;
    for (SimNode::DiskHere& old : any.node->disks()) {
      if (old.id == id) old.id = DiskId();
    }
  }
  dead_.erase(disk);
  dropped_.erase(disk);
  cluster_.site().disks[id] = {};
  cluster_.site().ledger.Replaced(id);
  SimNode::DiskHere drive{id, env::MemoryDisk({.size_bytes = options_.drive_bytes})};
  drive.is_encrypted = options_.encrypts;
  drive.disk.set_latency(
      [this, id](const env::DeviceIo& io) { return cluster_.DiskLatency(id, io); });
  machine.node->AddDisk(std::move(drive));
}

void Machines::MoveDrive(Machine& from, Machine& to, uint32_t disk) {
  std::vector<SimNode::DiskHere>& drives = from.node->disks();
  const auto drive = std::ranges::find(drives, IdOf(disk), &SimNode::DiskHere::id);
  to.node->disks().push_back(std::move(*drive));
  drives.erase(drive);
}

void Machines::Start(Machine& machine, const std::string& daemon) {
  if (daemon == remedy::kMetadata) cluster_.metadata().StartOne(machine.address);
  if (daemon == remedy::kClient && !machine.client->running()) machine.client->Start();
  if (daemon != remedy::kNode || machine.node == nullptr || machine.node->running()) return;
  std::erase_if(machine.node->disks(), [this](const SimNode::DiskHere& drive) {
    return drive.id == DiskId() || dropped_.contains(drive.id.value());
  });
  for (const uint32_t disk : dead_) cluster_.site().disks[IdOf(disk)].fail_next = UINT32_MAX;
  if (!machine.node->disks().empty()) machine.node->Start();
}

void Machines::Stop(Machine& machine, const std::string& daemon) {
  if (daemon == remedy::kMetadata) cluster_.metadata().CrashOne(machine.address);
  if (daemon == remedy::kClient) machine.client->Crash();
  if (daemon == remedy::kNode && machine.node != nullptr) machine.node->Crash(/*power_lost=*/false);
}

void Machines::StartAll(Machine& machine) {
  for (const char* daemon : {remedy::kMetadata, remedy::kNode, remedy::kClient})
    Start(machine, daemon);
}

// A host without power sends no reset.
void Machines::SetReachable(Machine& machine, bool is_reachable) {
  Site& site = cluster_.site();
  site.control.CutOff(machine.address, !is_reachable);
  for (const std::string& own : ProcessesOf(machine)) {
    site.control.CutOff(own, !is_reachable);
    for (const Machine& other : machines_) {
      if (&other == &machine || !other.is_on()) continue;
      for (const std::string& peer : ProcessesOf(other)) {
        site.network.Stall(own, peer, !is_reachable);
        site.network.Stall(peer, own, !is_reachable);
      }
    }
  }
}

void Machines::SetPower(Machine& machine, Machine::Power power) {
  const bool was_on = machine.is_on();
  machine.power = power;
  if (was_on == machine.is_on()) return;
  SetReachable(machine, machine.is_on());
  if (machine.is_on()) return StartAll(machine);
  cluster_.metadata().CrashOne(machine.address);
  if (machine.node != nullptr) machine.node->Crash(/*power_lost=*/true);
  if (machine.client != nullptr) machine.client->Crash();
}

void Machines::KillDrive(uint32_t disk) {
  dead_.insert(disk);
  cluster_.site().disks[IdOf(disk)].fail_next = UINT32_MAX;
}

void Machines::SetKeyIsLost(Machine& machine, bool is_lost) {
  for (const SimNode::DiskHere& drive : machine.node->disks())
    cluster_.site().disks[drive.id].key_is_lost = is_lost;
}

bool Machines::IsLocked(uint32_t disk) {
  return cluster_.site().disks[IdOf(disk)].key_is_lost && !dead_.contains(disk);
}

std::vector<uint32_t> Machines::IntactDrives(Machine& machine) const {
  std::vector<uint32_t> drives;
  if (machine.node == nullptr) return drives;
  for (const SimNode::DiskHere& drive : machine.node->disks()) {
    const uint32_t id = drive.id.value();
    if (id != 0 && !dead_.contains(id) && !dropped_.contains(id)) drives.push_back(id);
  }
  return drives;
}

const std::vector<ClusterKey>& Machines::NewSecrets() {
  if (secrets_.size() == 1) secrets_.push_back({SecretKey("another"), secrets_[0].number + 1});
  return secrets_;
}

void Machines::ApplySecrets(Machine& machine) {
  std::vector<std::string> users = ProcessesOf(machine);
  if (cluster_.metadata().has_daemon(machine.address))
    users.emplace_back(ControlNetwork::kMetadata);
  for (const std::string& user : users) cluster_.site().keyrings.at(user).Apply(secrets_);
}

void Machines::Tick() {
  if (cluster_.world().now() < next_tick_) return;
  next_tick_ = cluster_.world().now() + Duration::Seconds(1);
  SimMetadata& metadata = cluster_.metadata();
  metadata.Tick();
  for (Machine& machine : machines_) {
    if (!machine.is_on() || machine.id == 0) continue;
    // A node without a disk exits, and is started again.
    if (machine.node != nullptr && machine.node->running() && !machine.node->start_status().ok()) {
      Stop(machine, remedy::kNode);
    }
    if (!metadata.ready()) continue;
    FollowStandbyStatus(machine);
    // Real daemons exit when their host is removed, and its ids are used again.
    if (metadata::StateOfHost(metadata.leader().state(), machine.name) == Host::REMOVED)
      SetPower(machine, Machine::Power::kBroken);
  }
  if (!metadata.ready()) return;
  cluster_.site()
      .keyrings.at(ControlNetwork::kMetadata)
      .Follow(metadata.leader().state().cluster().security().order());
}

void Machines::FollowStandbyStatus(Machine& machine) {
  SimMetadata& metadata = cluster_.metadata();
  StandbyStatusRequest request;
  request.set_host(machine.name);
  StandbyStatusAnswer told;
  metadata.admin().Call(request, [&told](const absl::StatusOr<StandbyStatusAnswer>& answer) {
    told = answer.value_or(told);
  });
  if (told.invited() && !metadata.has_daemon(machine.address)) metadata.Join(machine.address);
  if (!told.retires()) return;
  metadata.CrashOne(machine.address);
  MetadataRemoveRequest remove;
  remove.set_daemon(machine.address);
  remove.set_force(true);
  metadata.admin().Call(remove, [](const absl::StatusOr<ChangeAnswer>&) {});
}

}  // namespace storpool::sim
