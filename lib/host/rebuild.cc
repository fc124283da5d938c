#include "lib/host/rebuild.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/embed/disks/disk_key.h"
#include "lib/embed/disks/drive_contents.h"
#include "lib/env/posix/host.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/host/drive_copy.h"
#include "lib/host/drive_owners.h"
#include "lib/host/resumption.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/refusal.h"
#include "lib/server/membership/port_probe.h"

namespace storpool::host {
namespace {

absl::Status NotOfFormerHost(const std::string& path, const std::string& why) {
  return remedy::Advise(
      absl::InvalidArgumentError(absl::StrCat("disk ", path, " ", why)),
      "name only the drives that this host had; '{command}' adds a new one after the rebuild",
      {"storpoolctl disk add PATH"});
}

// The given and the default sources, as far as they exist.
std::string KeysForDrives(const HostLayout& layout, const HostSetupOptions& options) {
  std::vector<std::string> keys = {options.disk_key, options.recovery_key,
                                   PathExists(layout.disk_key()) ? layout.disk_key() : ""};
  std::erase(keys, "");
  return absl::StrJoin(keys, ",");
}

absl::StatusOr<embed::ClusterUuid> ClusterOfDrives(const std::vector<std::string>& paths,
                                                   const std::string& keys) {
  std::optional<embed::ClusterUuid> cluster;
  for (const std::string& path : paths) {
    const embed::Occupant disk = embed::DiskAt(path);
    if (!disk.cluster || disk.is_journal) {
      return NotOfFormerHost(path, PathExists(embed::PlaceOf(path).path)
                                       ? "holds no disk of a cluster"
                                       : "does not exist");
    }
    if (cluster && cluster != disk.cluster)
      return NotOfFormerHost(path, "belongs to another cluster than " + paths.front());
    cluster = disk.cluster;
    if (!disk.keys || embed::OpensDisk(*disk.keys, keys)) continue;
    return remedy::Advise(
        absl::InvalidArgumentError("disk " + path + " is encrypted, and no given key opens it"),
        "{}, or {}",
        {{remedy::Do::SET_OPTION, {"recoveryKey", "SOURCE"}},
         {remedy::Do::SET_OPTION, {"diskKey", "SOURCE"}}});
  }
  if (!cluster) return absl::InvalidArgumentError("name the drives that this host had");
  return *cluster;
}

// The operator's, or else that of an interrupted call. Without either it has no secret.
absl::StatusOr<embed::ClusterFile> FindClusterFile(const HostLayout& layout,
                                                   const HostSetupOptions& options,
                                                   const embed::ClusterUuid& uuid) {
  for (const std::string& path : {options.cluster_file, layout.cluster_file}) {
    if (path.empty() || (path != options.cluster_file && !PathExists(path))) continue;
    SP_ASSIGN_OR_RETURN(const embed::ClusterFile file, embed::LoadClusterFile(path));
    if (file.uuid == uuid) continue;
    return absl::InvalidArgumentError(path + " belongs to another cluster than the drives");
  }
  if (!options.cluster_file.empty()) return embed::LoadClusterFile(options.cluster_file);
  return embed::LoadClusterFile(layout.cluster_file)
      .value_or(embed::ClusterFile{.uuid = uuid, .name = "", .secret = ""});
}

// An earlier rebuild replaces the secret without a rotation, so its number does not tell.
bool IsStillSealed(const metadata::Records& records) {
  return records.cluster.level() >= model::kWholeCopyLevel && records.cluster.secret().empty();
}

// Also drops the ids that these records do not confirm.
HostListAnswer HostsOfRecords(const metadata::Records& records, HostPlan& plan) {
  std::map<uint32_t, uint64_t> stores;
  for (const auto& [key, one] : records.disks.all()) stores[one.disk().id()] = one.disk().store();
  DropFormerIds(stores, plan);
  HostListAnswer list;
  for (const auto& [key, host] : records.hosts.all()) {
    HostInfo& info = *list.add_hosts();
    *info.mutable_host() = host;
    for (const uint32_t disk : metadata::DisksOfHost(records, host.name())) info.add_disks(disk);
  }
  return list;
}

// Otherwise there would be two clusters with the same volumes.
absl::Status CheckClusterIsGone(const metadata::Records& records, const HostPlan& plan) {
  std::map<std::string, std::string> hosts;  // by address
  for (const auto& [key, host] : records.hosts.all())
    hosts[host.enrollment().address()] = host.name();
  for (const auto& [id, node] : records.nodes.all()) hosts[node.address()] = node.host();
  std::vector<std::string> addresses;
  for (const auto& [address, name] : hosts) {
    const std::string ip = env::HostOf(address);
    if (env::IsIpAddress(ip) && address != plan.config.address &&
        address != plan.config.node_address) {
      addresses.push_back(address);
    }
  }
  const std::vector<std::string> silent = server::FindUnreachable(addresses);
  std::set<std::string> running;
  for (const std::string& address : addresses) {
    if (!std::ranges::contains(silent, address)) running.insert(hosts[address]);
  }
  if (running.empty()) return absl::OkStatus();
  // `cluster continue` there would give up what only the reinstalled hosts have.
  const absl::Status refusal = remedy::Advise(
      absl::FailedPreconditionError(absl::StrCat(
          "host ", NameSome({running.begin(), running.end()}), " of this cluster answers")),
      "if '{command}' works there, join this host with its drives", {"storpoolctl cluster token"});
  return remedy::Advise(refusal,
                        "if metadata has lost its quorum, run '{command}' there, which erases no "
                        "drive, and {}; then join those again",
                        {"storpoolctl cluster leave force", remedy::Do::REPEAT});
}

// A restored state gains a few generations by itself, so a copy that is not later may be newer too.
absl::StatusOr<HostListAnswer> NewerHosts(rpc::AdminClient& admin, const HostListAnswer& restored,
                                          const std::string& keys, HostPlan& plan) {
  std::vector<std::string> paths;
  for (const HostDisk& disk : plan.disks) {
    if (disk.id != 0) paths.push_back(disk.path);
  }
  DriveCopy copy;
  const bool is_later = ReadDriveCopy(paths, keys, plan.config.cluster, copy).ok() &&
                        copy.records.cluster.generation() > restored.generation();
  // Metadata would take that state, and then refuse to run with a secret that it calls retired.
  const SecretRotation& rotation = copy.records.cluster.security().order().rotation();
  if (is_later && rotation.phase() != SecretRotation::ADD &&
      embed::KeysOf(plan.config.cluster).back().number < rotation.number()) {
    return remedy::Advise(
        absl::FailedPreconditionError(
            "these drives know a later secret than the restored metadata"),
        "run '{command}' where the rebuild began, and begin again here with '{command}'",
        {"storpoolctl cluster leave force", "storpoolctl cluster rebuild disks PATH"});
  }
  if (is_later) return HostsOfRecords(copy.records, plan);
  SP_RETURN_IF_ERROR(DropFormerIds(admin, plan));
  return restored;
}

absl::Status CheckAllAreKnown(const HostListAnswer& hosts, const HostPlan& plan) {
  for (const HostDisk& disk : plan.disks) {
    const auto has_it = [&disk](const HostInfo& info) {
      return std::ranges::contains(info.disks(), disk.id);
    };
    const embed::Occupant* own = disk.verdict.OwnDisk();
    if (own == nullptr || std::ranges::any_of(hosts.hosts(), has_it)) continue;
    return remedy::Advise(
        absl::FailedPreconditionError(absl::StrCat("disk ", disk.path, " was disk ", own->disk,
                                                   ", which the restored metadata does not know")),
        "if it was replaced or removed, leave it out; if this host was up for longer than the one "
        "where the rebuild began, run '{command}' there, and begin again here with '{command}'",
        {"storpoolctl cluster leave force", "storpoolctl cluster rebuild disks PATH"});
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status ReadFormerCluster(const HostLayout& layout, const HostSetupOptions& options,
                               HostPlan& plan) {
  std::vector<std::string> paths;
  paths.reserve(options.disks.size());
  for (const embed::HostDrive& drive : options.disks) paths.push_back(drive.path);
  const std::string keys = KeysForDrives(layout, options);
  SP_ASSIGN_OR_RETURN(const embed::ClusterUuid uuid, ClusterOfDrives(paths, keys));
  embed::ClusterFile& cluster = plan.config.cluster;
  SP_ASSIGN_OR_RETURN(cluster, FindClusterFile(layout, options, uuid));
  plan.copy = std::make_shared<DriveCopy>();
  SP_RETURN_IF_ERROR(ReadDriveCopy(paths, keys, cluster, *plan.copy));
  const metadata::Rebuilt& found = plan.copy->rebuilt;
  cluster.name = found.cluster_name;
  if (cluster.secret.empty()) {
    env::PosixEntropy entropy;
    cluster.secret = embed::DrawSecret(entropy);
    cluster.secret_number = std::max(found.rotated_to, 1u) + 1;
    plan.warnings.emplace_back(
        "the cluster gets a new secret: former cluster files stop working, users of tokens need "
        "the new CA, other hosts without disks must leave and join again, and restricted hosts "
        "need 'host NAME rekey'; 'clusterFile FILE' keeps the former one");
  } else if (embed::KeysOf(cluster).back().number < found.rotated_to) {
    return absl::FailedPreconditionError(
        cluster.path + " is older than the last rotation of the secret; use a newer copy, or none");
  } else if (!options.cluster_file.empty() && IsStillSealed(plan.copy->records)) {
    return absl::FailedPreconditionError(
        cluster.path +
        " does not have the secret that these drives last ran with; use a copy that has, begin on "
        "a host that was up until the end, or use none");
  }
  for (const std::string& missing : found.missing) {
    plan.warnings.push_back("these drives do not provide the " + missing);
  }
  plan.warnings.emplace_back(
      "changes of the configuration in the cluster's last second may be lost; 'metadata "
      "forgotten' will list volumes that were created then");
  return absl::OkStatus();
}

absl::Status PlanRebuild(const HostSetupOptions& options, HostPlan& plan) {
  const metadata::Records& records = plan.copy->records;
  SP_ASSIGN_OR_RETURN(const bool is_known,
                      TakeFormerPlace(HostsOfRecords(records, plan), options, plan));
  if (!is_known) {
    return absl::FailedPreconditionError(
        "these drives are not of a host that 'cluster create' or 'cluster join' has set up; see "
        "'Rebuild metadata from the disks' in the manual");
  }
  for (const HostDisk& disk : plan.disks) {
    const auto& read = plan.copy->disks.disks();
    if (std::ranges::count(read, disk.id, &metadata::DiskSummaries::One::disk) > 0) continue;
    return remedy::Advise(absl::DataLossError("disk " + disk.path + " cannot be opened"),
                          "'{command}' says why; repair it, or leave it out",
                          {{"storpool_disk verify $0", disk.path}});
  }
  plan.config.metadata = {plan.config.address};
  return CheckClusterIsGone(records, plan);
}

absl::Status PlanReturn(const HostLayout& layout, rpc::AdminClient& admin,
                        const HostListAnswer& hosts, const MetadataStatusAnswer& metadata,
                        const HostSetupOptions& options, HostPlan& plan) {
  SP_ASSIGN_OR_RETURN(const bool awaits_nodes, AwaitsNodes(admin));
  if (!awaits_nodes) return absl::OkStatus();
  SP_ASSIGN_OR_RETURN(const HostListAnswer newer,
                      NewerHosts(admin, hosts, KeysForDrives(layout, options), plan));
  SP_RETURN_IF_ERROR(CheckAllAreKnown(newer, plan));
  const absl::StatusOr<bool> returns = TakeFormerPlace(newer, options, plan);
  if (!returns.value_or(false)) return returns.status();
  for (const MetadataStatusAnswer::Daemon& daemon : metadata.daemons()) {
    if (daemon.address() == plan.config.address) plan.lost_daemon = daemon.name();
  }
  // Its node may run elsewhere, from copies of these drives.
  SP_ASSIGN_OR_RETURN(const std::vector<std::string> absent, FindAbsentHosts(admin, ""));
  const auto has_node = [&plan](const HostInfo& info) {
    return info.host().name() == plan.config.name && !info.nodes().empty();
  };
  if (std::ranges::contains(absent, plan.config.name) ||
      std::ranges::none_of(hosts.hosts(), has_node))
    return absl::OkStatus();
  return absl::FailedPreconditionError("these are the drives of host " + plan.config.name +
                                       ", whose node still runs; switch that host off");
}

absl::Status WithRebuildAdvice(const absl::Status& refusal, const HostPlan& plan) {
  const auto is_disk = [](const HostDisk& disk) {
    return disk.verdict.kind == embed::DriveVerdict::Kind::kDisk;
  };
  if (refusal.ok() || !std::ranges::any_of(plan.disks, is_disk) ||
      remedy::IsPod(remedy::RunnerOfProcess())) {
    return refusal;
  }
  return remedy::Advise(refusal,
                        "if all hosts of that cluster were reinstalled, '{command}' keeps it",
                        {"storpoolctl cluster rebuild disks PATH"});
}

absl::StatusOr<bool> TakeFormerPlace(const HostListAnswer& hosts, const HostSetupOptions& options,
                                     HostPlan& plan) {
  const auto has = [](const HostInfo& info, const HostDisk& disk) {
    return disk.id != 0 && std::ranges::count(info.disks(), disk.id) > 0;
  };
  const auto owner = std::ranges::find_if(hosts.hosts(), [&](const HostInfo& info) {
    return info.host().has_enrollment() &&
           std::ranges::any_of(plan.disks, [&](const HostDisk& disk) { return has(info, disk); });
  });
  if (owner == hosts.hosts().end()) return false;
  const std::string& name = owner->host().name();
  for (const std::string& given : {options.name, options.replaces}) {
    if (given.empty() || given == name) continue;
    return absl::InvalidArgumentError(absl::StrCat("these are the drives of host ", name,
                                                   ", which keeps its name; omit ", given));
  }
  std::set<uint32_t> absent(owner->disks().begin(), owner->disks().end());
  plan.disk_ids.clear();
  for (const HostDisk& disk : plan.disks) {
    if (!has(*owner, disk)) return NotOfFormerHost(disk.path, "is no disk of host " + name);
    if (absent.erase(disk.id) == 0)
      return NotOfFormerHost(disk.path, absl::StrCat("is a second copy of disk ", disk.id));
    plan.disk_ids.push_back(disk.id);
  }
  if (!absent.empty() && !options.force) {
    return remedy::Advise(
        absl::FailedPreconditionError(
            absl::StrCat("host ", name, " also had disk ", absl::StrJoin(absent, ", "))),
        remedy::Option("name every drive that still works, or {} to do without the writes that "
                       "only the others have",
                       {"force"}));
  }
  plan.config.name = name;
  plan.config.id = owner->host().enrollment().id();
  plan.keeps_place = true;
  return true;
}

absl::StatusOr<bool> AwaitsNodes(rpc::AdminClient& admin) {
  SP_ASSIGN_OR_RETURN(const StatusAnswer status, admin.Ask(StatusRequest()));
  return IsRestoring(status);
}

absl::StatusOr<std::vector<std::string>> FindAbsentHosts(rpc::AdminClient& admin,
                                                         const std::string& own) {
  SP_ASSIGN_OR_RETURN(const ServiceListAnswer list, admin.Ask(ServiceListRequest()));
  std::set<std::string> absent;
  for (const Service& service : list.services()) {
    if (service.kind() == "server" && !service.up()) absent.insert(service.host());
  }
  absent.erase(own);
  return std::vector(absent.begin(), absent.end());
}

}  // namespace storpool::host
