#include "lib/host/plan.h"

#include <netinet/in.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/join_token.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/digest.h"
#include "lib/env/etcd/etcd_supervisor.h"
#include "lib/env/etcd/host_checks.h"
#include "lib/env/posix/host.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/tls/identity.h"
#include "lib/host/disk_keys.h"
#include "lib/host/drive_copy.h"
#include "lib/host/drive_owners.h"
#include "lib/host/growth.h"
#include "lib/host/issuer.h"
#include "lib/host/leave.h"
#include "lib/host/lost_host.h"
#include "lib/host/network.h"
#include "lib/host/rebuild.h"
#include "lib/metadata/state/cluster/enrollment.h"
#include "lib/metadata/state/errors.h"
#include "lib/model/cluster_level.h"
#include "lib/model/names.h"
#include "lib/remedy/refusal.h"
#include "lib/server/config/settings.h"
#include "lib/server/membership/standby.h"
#include "lib/server/metadata_store/metadata_folder.h"

namespace storpool::host {
namespace {

constexpr char kDefaultClusterName[] = "local.one";
// From the host's first port. NBD and the JSON API keep their usual ports unless that is moved.
constexpr int kNodePortOffset = 1, kHttpPortOffset = 2, kNbdPortOffset = 3;
constexpr int kDashboardPortOffset = 10;
constexpr int kUsualHttpPort = 81, kUsualNbdPort = 10809;

bool IsTokenFor(const JoinToken& token, const embed::ClusterFile& cluster) {
  return std::ranges::any_of(embed::KeysOf(cluster), [&token](const ClusterKey& key) {
    return token.authority_key() == env::ListenerAuthorityKey(key.key);
  });
}

absl::StatusOr<embed::ClusterFile> Redeem(const JoinToken& token,
                                          const std::vector<std::string>& addresses) {
  SP_ASSIGN_OR_RETURN(const auto issuer, ConnectToIssuer(token, addresses));
  const auto answer = issuer->Ask(token.claim());
  if (!answer.ok()) return answer.status();
  return embed::ParseClusterFile(answer->cluster_file(), "the received cluster file");
}

class Planner {
 public:
  Planner(const HostLayout& layout, const HostSetupOptions& options)
      : layout_(layout), options_(options), port_(options.port == 0 ? kHostPort : options.port) {}

  absl::StatusOr<HostPlan> Run() {
    if (options_.witness && !options_.disks.empty()) {
      return absl::InvalidArgumentError(
          "a witness has no disks; omit 'disks', or omit 'witness' to store data");
    }
    if (options_.disks.empty() || !(options_.token || options_.rebuilds))
      SP_RETURN_IF_ERROR(CheckForceHasUse());
    if (!options_.replaces.empty() && !options_.token) {
      return absl::InvalidArgumentError("a new cluster has no host to replace; omit 'replace'");
    }
    if (options_.token) {
      absl::StatusOr<JoinToken> token = api::ParseJoinToken(*options_.token);
      if (!token.ok()) return token.status();
      token_ = *std::move(token);
    }
    plan_.is_member = PathExists(layout_.own_settings);
    if (plan_.is_member) {
      SP_ASSIGN_OR_RETURN(config_, LoadHostConfig(layout_));
    }
    if (config_.cluster.is_restricted() && !options_.may_be_restricted) return NeedsSecret();
    SP_RETURN_IF_ERROR(token_ && token_->claim().has_restriction() ? PlanRestricted(*token_)
                       : plan_.is_member                           ? CheckMember()
                                                                   : PlanNewcomer());
    return plan_;
  }

 private:
  bool runs_metadata() const { return options_.witness || !options_.disks.empty(); }

  absl::Status CheckForceHasUse() const {
    if (!options_.force || !options_.replaces.empty()) return absl::OkStatus();
    return absl::InvalidArgumentError("'force' is only for a join with 'replace'; omit it");
  }

  absl::Status InAnotherCluster(const std::string& evidence) const {
    return absl::AlreadyExistsError(absl::StrCat("this host is already in a cluster (", evidence,
                                                 "); take it out with '", layout_.Command("leave"),
                                                 "' first"));
  }

  static absl::Status NeedsSecret() {
    return absl::InvalidArgumentError(
        "a restricted host runs only storpool_client: no disks, witness or appliance; for those, "
        "use the token of a plain 'storpoolctl cluster token'");
  }

  absl::Status PlanRestricted(const JoinToken& token) {
    if (runs_metadata() || config_.runs_metadata() || !options_.may_be_restricted)
      return NeedsSecret();
    if (options_.encrypts || !options_.disk_key.empty() || !options_.recovery_key.empty()) {
      return absl::InvalidArgumentError("a restricted host has no disks to encrypt");
    }
    if (!options_.replaces.empty()) {
      return remedy::Advise(absl::InvalidArgumentError("a restricted host replaces no other"),
                            "omit 'replace', and join with the token of '{command}'",
                            {{"storpoolctl host $0 rekey", options_.replaces}});
    }
    const std::string& rekeyed = token.claim().restriction().host();
    const std::string& name = plan_.is_member ? config_.name : options_.name;
    if (!rekeyed.empty() && !name.empty() && name != rekeyed) {
      return absl::InvalidArgumentError(
          absl::StrCat("the token is for host ", rekeyed, ", not for ", name));
    }
    if (!rekeyed.empty() && !(options_.rack.empty() && options_.site.empty())) {
      return absl::InvalidArgumentError("a host keeps its rack and site in a rekey; omit them");
    }
    if (Admission::HasMade(token, config_.cluster) ||
        (rekeyed.empty() && token.authority_key() == config_.cluster.host.authority_key)) {
      return CheckIsStillRestricted();
    }
    if (plan_.is_member && rekeyed.empty()) {
      return InAnotherCluster(absl::StrCat(config_.cluster.name, ", as ", config_.name,
                                           "; 'storpoolctl host ", config_.name,
                                           " rekey' gives a token for it"));
    }
    RestrictedJoinRequest wish;
    wish.set_name(options_.name.empty() ? server::HostName() : options_.name);
    wish.set_rack(options_.rack);
    wish.set_site(options_.site);
    SP_ASSIGN_OR_RETURN(const Admission admission,
                        Admission::Plan(token, layout_.cluster_file, wish));
    plan_.admission = admission;
    config_.cluster = admission.file;
    if (plan_.is_member) return absl::OkStatus();
    config_.name = admission.name;
    config_.id = admission.file.host.client;
    config_.metadata = admission.metadata;
    SP_ASSIGN_OR_RETURN(const server::FileSettings settings,
                        server::LoadSettings(layout_.settings, server::HostName()));
    SP_RETURN_IF_ERROR(CheckUnused(settings));
    SP_RETURN_IF_ERROR(ChooseAddresses(settings.values));
    SP_RETURN_IF_ERROR(OccupyPorts(listen_at_).status());
    return FormatHostConfig(layout_, config_, plan_.front_ends).status();
  }

  absl::Status CheckIsStillRestricted() const {
    if (IsStillMember(layout_, config_, /*timeout_ms=*/1000).value_or(true))
      return absl::OkStatus();
    return absl::FailedPreconditionError(
        absl::StrCat("this host was revoked or removed; join with the token of 'storpoolctl host ",
                     config_.name, " rekey', or run '", layout_.Command("leave"), "'"));
  }

  absl::Status CheckMember() {
    const auto differs = [](const std::string& given, const std::string& set) {
      return !given.empty() && !set.empty() && given != set;
    };
    const std::string ip = env::HostOf(config_.address);
    if (options_.rebuilds && !PathExists(RebuildMark(layout_))) {
      return remedy::Advise(
          absl::AlreadyExistsError("this host is still set up for cluster " + config_.cluster.name),
          "if metadata has lost its quorum, continue without the lost hosts",
          {"storpoolctl cluster continue"});
    }
    const bool has_created = options_.rebuilds || config_.id == 1;
    if (differs(options_.address, ip) && !differs(options_.name, config_.name) &&
        (token_ ? IsTokenFor(*token_, config_.cluster) : has_created)) {
      return absl::AlreadyExistsError(
          absl::StrCat("this host is already in cluster ", config_.cluster.name, ", at ", ip,
                       "; change its address with '",
                       layout_.Command("renumber address " + options_.address), "'"));
    }
    if (!(token_ ? IsTokenFor(*token_, config_.cluster) : has_created) ||
        differs(options_.cluster_name, config_.cluster.name) ||
        differs(options_.name, config_.name) ||
        (options_.port != 0 && differs(Endpoint(ip, port_), config_.address))) {
      return InAnotherCluster(absl::StrCat(config_.cluster.name, ", as ", config_.name,
                                           ip.empty() ? "" : " at ", config_.address));
    }
    if (options_.witness != config_.witness) {
      return InAnotherCluster(config_.cluster.name +
                              (config_.witness ? ", as its witness" : ", but not as its witness"));
    }
    if (!options_.replaces.empty() && PathExists(layout_.activated())) {
      SP_RETURN_IF_ERROR(
          CheckHasReplaced(*ConnectAsHost(layout_, config_), config_, options_.replaces));
    }
    SP_RETURN_IF_ERROR(CheckHasKeys(config_, options_));
    for (const embed::HostDrive& disk : options_.disks) {
      if (config_.disks.empty()) return InAnotherCluster(config_.cluster.name + ", without disks");
      // A drive that has died must not keep the host from starting.
      const bool is_gone =
          !PathExists(disk.path) && !std::ranges::all_of(config_.disks, PathExists);
      if (is_gone ||
          std::ranges::count(config_.disks, ResolvedDiskPath(disk.path), ResolvedDiskPath) != 0)
        continue;
      return AdviseAdding(layout_, disk);
    }
    if (IsStillMember(layout_, config_, /*timeout_ms=*/1000).value_or(true))
      return config_.witness ? CheckIsStillWitness() : absl::OkStatus();
    return absl::FailedPreconditionError(absl::StrCat("this host was removed from cluster ",
                                                      config_.cluster.name, "; run '",
                                                      layout_.Command("leave"), "' first"));
  }

  // Restored metadata may be older than the join.
  absl::Status CheckIsStillWitness() const {
    HostListRequest request;
    request.set_name(config_.name);
    const auto list = ConnectAsHost(layout_, config_)->Ask(request, /*timeout_ms=*/1000);
    if (!list.ok() || list->hosts().empty() || list->hosts(0).host().witness()) {
      return absl::OkStatus();
    }
    return absl::FailedPreconditionError(absl::StrCat(
        "cluster ", config_.cluster.name, " no longer knows this host as its witness; run ",
        "'storpoolctl host ", config_.name, " remove', then '", layout_.Command("leave"),
        "' here, and join again"));
  }

  absl::Status PlanNewcomer() {
    if (!token_ && options_.disks.empty()) {
      return absl::InvalidArgumentError("the first host of a cluster needs at least one disk");
    }
    if (port_ < 1 || port_ > kHostPortMax) {
      return absl::InvalidArgumentError(absl::StrCat("the port must be in 1..", kHostPortMax));
    }
    if (layout_.user && port_ < IPPORT_RESERVED) {
      return absl::InvalidArgumentError("the daemons may not use ports below 1024; choose another");
    }
    const absl::StatusOr<server::FileSettings> settings =
        server::LoadSettings(layout_.settings, server::HostName());
    if (!settings.ok()) return settings.status();
    SP_RETURN_IF_ERROR(CheckUnused(*settings));
    config_.witness = options_.witness;
    if (runs_metadata()) {
      SP_RETURN_IF_ERROR(env::FindEtcd().status());
      SP_RETURN_IF_ERROR(
          env::CheckSpaceForEtcd(PathExists(layout_.state) ? layout_.metadata() : layout_.state));
    }
    SP_RETURN_IF_ERROR(token_              ? FindCluster(*token_)
                       : options_.rebuilds ? ReadFormerCluster(layout_, options_, plan_)
                                           : DrawCluster());
    SP_RETURN_IF_ERROR(ChooseAddresses(settings->values));
    auto disks = InspectHostDisks(options_.disks, config_.cluster.uuid, layout_);
    if (!disks.ok()) return disks.status();
    plan_.disks = *std::move(disks);
    config_.name = options_.name.empty() ? server::HostName() : options_.name;
    SP_RETURN_IF_ERROR(PlanEncryption(settings->values));
    plan_.enroll.set_name(config_.name);
    plan_.enroll.set_rack(options_.rack);
    plan_.enroll.set_site(options_.site);
    plan_.enroll.set_witness(options_.witness);
    plan_.enroll.set_address(config_.address);
    for (const HostDisk& disk : plan_.disks) config_.disks.push_back(disk.path);
    plan_.enroll.mutable_disks()->Resize(static_cast<int>(plan_.disks.size()), 0);
    const auto listeners = OccupyPorts(listen_at_);
    if (!listeners.ok()) return listeners.status();
    SP_RETURN_IF_ERROR(token_              ? AskCluster()
                       : options_.rebuilds ? PlanRebuild(options_, plan_)
                                           : NumberFirstHost());
    WarnOfUnencryptedDisks();
    return FormatHostConfig(layout_, config_, plan_.front_ends).status();
  }

  absl::Status PlanEncryption(server::Settings settings) {
    SecurityStatusAnswer security;
    if (token_) {
      const auto admin = ConnectAsHost(layout_, config_);
      SP_ASSIGN_OR_RETURN(security, admin->Ask(SecurityStatusRequest()));
      const std::string& former = options_.replaces.empty() ? config_.name : options_.replaces;
      SP_RETURN_IF_ERROR(InheritEncryption(*admin, former, *security.mutable_disks()));
    }
    inherited_ =
        plan_.copy ? plan_.copy->records.cluster.security().order().disks() : security.disks();
    return PlanDiskKeys(layout_, options_, inherited_, settings["STORPOOL_NODE_DISK_KEY"], plan_);
  }

  void WarnOfUnencryptedDisks() {
    for (size_t i = 0; i < plan_.disks.size(); ++i) {
      const HostDisk& disk = plan_.disks[i];
      if (!inherited_.encrypted() || disk.keys || disk.id != plan_.disk_ids[i]) continue;
      plan_.warnings.push_back(
          absl::StrCat("disk ", disk.id, " keeps its data, and stays unencrypted"));
    }
  }

  // A reinstalled host proves who it is by its drives. Returns the address that it had.
  absl::StatusOr<std::string> FindFormerAddress(rpc::AdminClient& admin,
                                                const HostListAnswer& list) {
    for (const HostInfo& info : list.hosts()) {
      const std::string& address = info.host().enrollment().address();
      const auto is_its = [&info](const HostDisk& disk) {
        return std::ranges::count(info.disks(), disk.id) > 0;
      };
      if (info.host().name() != config_.name || address.empty() || address == config_.address)
        continue;
      plan_.moves = info.status() == HostInfo::DOWN && std::ranges::any_of(plan_.disks, is_its);
      if (!plan_.moves) continue;
      SP_ASSIGN_OR_RETURN(const bool has_level,
                          admin.HasLevel(model::kHostAddressLevel, rpc::DeadlineIn(30'000)));
      if (has_level) return address;
      return absl::FailedPreconditionError(
          absl::StrCat("host ", config_.name, " had the address ", address,
                       ", and a new one needs feature level ", model::kHostAddressLevel,
                       "; see 'storpoolctl help upgrade'"));
    }
    return config_.address;
  }

  absl::Status CheckUnused(const server::FileSettings& settings) const {
    for (const char* key : {"SP_OURID", "STORPOOL_CLIENT_ID", "STORPOOL_NODE_ID",
                            "STORPOOL_METADATA", "STORPOOL_HOST", "STORPOOL_METADATA_LISTEN",
                            "STORPOOL_NODE_LISTEN", "STORPOOL_NODE_DISKS"}) {
      if (!settings.places.contains(key)) continue;
      return absl::AlreadyExistsError(
          absl::StrCat("this host is already configured for a cluster: ", settings.places.at(key),
                       " sets ", key, "; stop its daemons and remove that configuration first"));
    }
    if (PathExists(embed::StorePath(layout_.metadata())) ||
        PathExists(embed::ClusterFilePath(layout_.metadata()))) {
      return InAnotherCluster("it has " + layout_.metadata());
    }
    return absl::OkStatus();
  }

  absl::Status DrawCluster() {
    const std::string name =
        options_.cluster_name.empty() ? kDefaultClusterName : options_.cluster_name;
    SP_RETURN_IF_ERROR(model::ValidateClusterName(name));
    env::PosixEntropy entropy;
    config_.cluster = embed::LoadClusterFile(embed::ClusterFilePath(layout_.staging()))
                          .value_or(embed::DrawClusterFile(name, entropy, embed::Doors::kLocked));
    config_.cluster.name = name;
    const absl::StatusOr<embed::ClusterFile> there = embed::LoadClusterFile(layout_.cluster_file);
    if (!PathExists(layout_.cluster_file) || (there.ok() && there->uuid == config_.cluster.uuid)) {
      return absl::OkStatus();
    }
    return InAnotherCluster("it has " + layout_.cluster_file);
  }

  absl::Status FindCluster(const JoinToken& token) {
    absl::StatusOr<embed::ClusterFile> cluster = embed::LoadClusterFile(layout_.cluster_file);
    if (PathExists(layout_.cluster_file) && !(cluster.ok() && IsTokenFor(token, *cluster))) {
      return InAnotherCluster("it has " + layout_.cluster_file);
    }
    SP_ASSIGN_OR_RETURN(config_.metadata, ReachableAddresses(token));
    if (!cluster.ok()) cluster = Redeem(token, config_.metadata);
    if (cluster.ok()) config_.cluster = *cluster;
    return cluster.status();
  }

  absl::Status ChooseAddresses(const server::Settings& settings) {
    const absl::StatusOr<std::string> ip =
        ChooseAddress(options_.address, token_ ? config_.metadata.front() : "");
    if (!ip.ok()) return ip.status();
    plan_.ip = *ip;
    const auto at = [&](int offset) { return Endpoint(*ip, port_ + offset); };
    config_.address = at(0);
    config_.node_address = at(kNodePortOffset);
    plan_.etcd = {at(server::kEtcdPortOffset), at(server::kEtcdPortOffset + 1)};
    const auto add_front_end = [&](const std::string& key, const std::string& address) {
      if (!options_.front_ends || settings.contains(key)) return;
      plan_.front_ends[key] = address;
      listen_at_.push_back(address);
    };
    const std::string local = IsLoopbackIp(*ip) ? *ip : "127.0.0.1";
    const bool is_usual = port_ == kHostPort;
    add_front_end("STORPOOL_CLIENT_NBD",
                  Endpoint(local, is_usual ? kUsualNbdPort : port_ + kNbdPortOffset));
    if (!runs_metadata()) return absl::OkStatus();
    add_front_end(
        "STORPOOL_METADATA_HTTP",
        Endpoint(local, is_usual && layout_.user ? kUsualHttpPort : port_ + kHttpPortOffset));
    add_front_end("STORPOOL_METADATA_METRICS", Endpoint(local, port_ + kDashboardPortOffset));
    for (const int offset :
         {0, kNodePortOffset, server::kEtcdPortOffset, server::kEtcdPortOffset + 1}) {
      if (offset == kNodePortOffset && options_.witness) continue;
      listen_at_.push_back(at(offset));
      cluster_ports_.push_back(port_ + offset);
    }
    return absl::OkStatus();
  }

  absl::Status NumberFirstHost() {
    config_.metadata = {config_.address};
    const absl::StatusOr<Host> host = metadata::PlanEnrollment(metadata::Records(), plan_.enroll);
    if (!host.ok()) return host.status();
    return WithRebuildAdvice(TakeEnrollment(host->enrollment(), options_.erase, plan_), plan_);
  }

  absl::Status AskCluster() {
    const auto admin = ConnectAsHost(layout_, config_);
    const auto metadata = admin->Ask(MetadataStatusRequest());
    if (!metadata.ok()) return metadata.status();
    const bool needs_etcd = metadata->etcd_is_own() && runs_metadata();
    std::optional<std::string> oldest;
    for (const MetadataStatusAnswer::EtcdMember& member : metadata->etcd()) {
      if (!needs_etcd || !member.answers()) continue;
      oldest = std::ranges::min(oldest.value_or(member.version()), member.version(), {},
                                env::ParseEtcdVersion);
    }
    if (oldest) SP_RETURN_IF_ERROR(env::CheckEtcdCanJoin(*oldest));
    SP_ASSIGN_OR_RETURN(const HostListAnswer hosts, admin->Ask(HostListRequest()));
    SP_RETURN_IF_ERROR(PlanReturn(layout_, *admin, hosts, *metadata, options_, plan_));
    if (plan_.keeps_place) {
      SP_RETURN_IF_ERROR(CheckHaveJournals(plan_, plan_.disk_ids));
      return CheckReachesCluster(*admin, needs_etcd);
    }
    SP_RETURN_IF_ERROR(CheckForceHasUse());
    SP_RETURN_IF_ERROR(DropFormerIds(*admin, plan_));
    std::ranges::transform(plan_.disks, plan_.enroll.mutable_disks()->begin(), &HostDisk::id);
    SP_ASSIGN_OR_RETURN(const HostInfo lost,
                        PlanReplacement(*admin, hosts, options_, plan_.enroll));
    if (!options_.replaces.empty() && !lost.has_host()) {
      plan_.warnings.push_back("host " + options_.replaces +
                               " was removed or replaced already, so this host replaces no other");
    }
    SP_ASSIGN_OR_RETURN(const std::string former_address,
                        lost.has_host()
                            ? absl::StatusOr<std::string>(lost.host().enrollment().address())
                            : FindFormerAddress(*admin, hosts));
    for (const MetadataStatusAnswer::Daemon& daemon : metadata->daemons()) {
      if (daemon.address() == former_address) plan_.lost_daemon = daemon.name();
      const std::string& address =
          daemon.address() == former_address ? config_.address : daemon.address();
      if (std::ranges::count(config_.metadata, address) == 0) config_.metadata.push_back(address);
    }
    HostEnrollRequest trial = plan_.enroll;
    trial.set_dry_run(true);
    trial.set_moves(plan_.moves);
    // A refusal says more than that the host to be replaced cannot be reached.
    SP_RETURN_IF_ERROR(admin->Ask(trial).status());
    if (lost.has_host() && former_address != config_.address)
      SP_RETURN_IF_ERROR(CheckIsSilent(lost.host()));
    SP_RETURN_IF_ERROR(CheckReachesCluster(*admin, needs_etcd));
    trial.mutable_ports()->Add(cluster_ports_.begin(), cluster_ports_.end());
    const auto answer = admin->Ask(trial);
    if (!answer.ok()) return answer.status();
    plan_.replaced = lost.host().name();
    for (const uint32_t disk : lost.disks()) {
      if (std::ranges::count(answer->enrollment().disks(), disk) == 0)
        plan_.lost_disks.push_back(disk);
    }
    SP_RETURN_IF_ERROR(CheckMayFormat(*admin, plan_, answer->enrollment(), options_.erase));
    SP_RETURN_IF_ERROR(CheckHaveSpace(*admin, plan_, answer->enrollment().disks()));
    SP_RETURN_IF_ERROR(CheckHaveJournals(plan_, answer->enrollment().disks()));
    return TakeEnrollment(answer->enrollment(), options_.erase, plan_);
  }

  const HostLayout& layout_;
  const HostSetupOptions& options_;
  const int port_;
  std::optional<JoinToken> token_;
  DiskProtection inherited_;
  HostPlan plan_;
  HostConfig& config_ = plan_.config;
  std::vector<std::string> listen_at_;
  std::vector<uint32_t> cluster_ports_;  // that other hosts connect to
};

}  // namespace

absl::StatusOr<HostPlan> PlanHost(const HostLayout& layout, const HostSetupOptions& options) {
  return Planner(layout, options).Run();
}

absl::Status TakeEnrollment(const Host::Enrollment& enrollment, bool erase, HostPlan& plan) {
  plan.config.id = enrollment.id();
  plan.disk_ids = {enrollment.disks().begin(), enrollment.disks().end()};
  if (plan.disk_ids.size() != plan.disks.size()) {
    return absl::InternalError("metadata has answered for another list of disks");
  }
  for (size_t i = 0; i < plan.disks.size(); ++i) {
    const HostDisk& disk = plan.disks[i];
    if (erase || disk.verdict.is_blank() || disk.id == plan.disk_ids[i]) continue;
    return remedy::Advise(
        disk.verdict.Explain(disk.path, absl::AlreadyExistsError(absl::StrCat(
                                            "disk ", disk.path, " ", disk.verdict.Describe()))),
        ChooseOrErase(disk));
  }
  return absl::OkStatus();
}

}  // namespace storpool::host
