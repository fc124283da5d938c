// A storage host or a witness. A host that is set up starts and serves without the Kubernetes API.
#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/env/posix/host.h"
#include "lib/host/activation.h"
#include "lib/host/network.h"
#include "lib/host/renumber.h"
#include "lib/kubernetes/drives.h"
#include "lib/kubernetes/member.h"
#include "lib/kubernetes/nodes.h"
#include "lib/kubernetes/publisher.h"
#include "lib/kubernetes/restart/restart.h"
#include "lib/kubernetes/roster.h"
#include "lib/server/metadata_store/metadata_folder.h"

namespace storpool::kubernetes {
namespace {

constexpr char kDeployment[] = "storpool-storage";
// For the Services: a standby has no dashboard, and a witness no node.
constexpr char kMetadataLabel[] = "libstorpool.csi/metadata";
constexpr char kDrivesLabel[] = "libstorpool.csi/drives";

PodHost PodHostOf(const host::HostConfig& config, rpc::AdminClient& admin) {
  const auto call = [&admin](const auto& request, auto& answer) {
    return admin.Call(request, answer, rpc::DeadlineIn(kCallMs));
  };
  return {config.name, config.id, config.address, config.witness, call};
}

class StorageRole final : public Role {
 public:
  StorageRole(const PodOptions& options, const host::HostLayout& layout, env::LogSink& log,
              const std::map<std::string, StorageNode>& nodes)
      : options_(options),
        layout_(layout),
        log_(log),
        own_(nodes.at(options.node)),
        ip_(own_.address.empty() ? options.node_ip : own_.address),
        api_(options.api, options.service_account, kDeployment) {
    for (const auto& [name, node] : nodes) names_.insert(name);
  }

  absl::Status Start(host::HostDaemons& daemons) override {
    SP_RETURN_IF_ERROR(WritePodSettings(options_, layout_, DefaultSettings()));
    const bool is_founding = host::PathExists(layout_.staging());
    if (host::PathExists(layout_.own_settings) && !is_founding) return Resume(daemons);
    auto cluster = embed::LoadClusterFile(layout_.cluster_file);
    if (!cluster.ok()) cluster = embed::LoadClusterFile(embed::ClusterFilePath(layout_.staging()));
    host::HostSetupOptions setup = SetupOptions();
    if (cluster.ok()) {  // Setup was interrupted.
      SP_ASSIGN_OR_RETURN(const Roster roster, Report(embed::FormatUuid(cluster->uuid)));
      SP_RETURN_IF_ERROR(CheckCluster(*cluster, roster));
      if (!is_founding) setup.token = roster.JoinToken();
      if (setup.token == "") return absl::UnavailableError("waiting for a join token");
    } else {
      SP_ASSIGN_OR_RETURN(setup.token, AwaitCluster(daemons));
    }
    if (!setup.token) setup.cluster_name = options_.cluster_name;
    SP_RETURN_IF_ERROR(RecordDrives(layout_, own_.drives));
    return host::SetUpHost(layout_, setup, daemons).status();
  }

  absl::Status Tend() override {
    SP_ASSIGN_OR_RETURN(const host::HostConfig config, host::LoadHostConfig(layout_));
    const absl::StatusOr<Roster> roster = Report(embed::FormatUuid(config.cluster.uuid));
    if (roster.ok()) SP_RETURN_IF_ERROR(CheckCluster(config.cluster, *roster));
    const auto admin = host::ConnectAsHost(layout_, config);
    const absl::StatusOr<MetadataStatusAnswer> metadata =
        admin->Ask(MetadataStatusRequest(), kCallMs);
    if (!metadata.ok()) {
      return absl::UnavailableError(absl::StrCat(
          "waiting for metadata, which needs most of its hosts: ", metadata.status().message()));
    }
    has_met_cluster_ = true;
    Warn(roster.ok() ? Publish(*admin, config, *roster, *metadata) : roster.status());
    SP_RETURN_IF_ERROR(CheckNotRemoved(layout_, config));
    // A node whose only drive was replaced starts only with the new one.
    const absl::Status applied = ApplyValues(*admin, config);
    const absl::Status returned =
        has_returned_ ? absl::OkStatus() : return_.Check(PodHostOf(config, *admin));
    has_returned_ = returned.ok();
    return applied.ok() ? returned : applied;
  }

  absl::Status PrepareStop() override {
    const absl::StatusOr<host::HostConfig> config = host::LoadHostConfig(layout_);
    if (!config.ok() || api_.IsUninstalled()) return absl::OkStatus();
    const auto admin = host::ConnectAsHost(layout_, *config);
    if (has_met_cluster_) DropForgottenDrives(layout_, *admin).IgnoreError();
    const absl::StatusOr<std::string> warning = departure_.Check(PodHostOf(*config, *admin));
    if (!warning.value_or("").empty()) {
      log_.Log(env::LogLevel::kWarning, kComponent, "stopping, although " + *warning);
    }
    // A host that metadata has never answered serves nothing.
    const bool is_idle = !has_met_cluster_ && !absl::IsFailedPrecondition(warning.status());
    return is_idle ? absl::OkStatus() : warning.status();
  }

 private:
  // Its client only copies data between disks. Volumes are attached to the node's other client.
  server::Settings DefaultSettings() const {
    const auto at = [this](int offset) {
      return host::Endpoint(options_.node_ip, options_.port + offset);
    };
    server::Settings settings = {{"STORPOOL_CLIENT_NBD", ""},
                                 {"STORPOOL_METADATA_HTTP", "none"},
                                 {"STORPOOL_METADATA_METRICS", at(kDashboardOffset)}};
    if (options_.metrics) settings["STORPOOL_NODE_METRICS"] = at(kNodeMetricsOffset);
    return settings;
  }

  host::HostSetupOptions SetupOptions() const {
    host::HostSetupOptions setup = SetupOptionsFor(options_.node, log_);
    setup.rack = own_.rack;
    setup.site = own_.site;
    setup.address = ip_;
    setup.port = options_.port;
    setup.disks = own_.drives;
    setup.witness = own_.drives.empty();
    return setup;
  }

  // Stores the report, and whatever `change` then does to the roster.
  absl::StatusOr<Roster> Report(const std::string& report,
                                const std::function<void(Roster&)>& change = nullptr) {
    for (;;) {
      SP_ASSIGN_OR_RETURN(secret_, api_.Read(kRosterSecret));
      Roster roster(secret_.data, names_);
      roster.Report(options_.node, report);
      if (change) change(roster);
      const absl::Status written = api_.Write(secret_, roster.data());
      if (written.ok()) return roster;
      if (!absl::IsAborted(written)) return written;
    }
  }

  // For a node in no cluster. Returns a join token, or none if this node is to create the cluster.
  absl::StatusOr<std::optional<std::string>> AwaitCluster(host::HostDaemons& daemons) {
    SP_ASSIGN_OR_RETURN(const Roster before, Report(is_blank_ ? Roster::kBlank : ""));
    if (!before.JoinToken().empty()) return before.JoinToken();
    if (!is_blank_ && before.Chosen().empty()) SP_RETURN_IF_ERROR(CheckIsBlank(daemons));
    absl::Status claim;
    const auto ask = [&](Roster& roster) {
      claim = roster.ClaimFounding(options_.node, !own_.drives.empty());
    };
    SP_RETURN_IF_ERROR(Report(is_blank_ ? Roster::kBlank : "", ask).status());
    SP_RETURN_IF_ERROR(claim);
    return std::nullopt;
  }

  absl::Status CheckIsBlank(host::HostDaemons& daemons) {
    host::HostSetupOptions trial = SetupOptions();
    trial.cluster_name = options_.cluster_name;
    trial.dry_run = true;
    trial.on_step = [](const std::string&) {};
    const absl::Status checked =
        trial.witness ? absl::OkStatus() : host::SetUpHost(layout_, trial, daemons).status();
    is_blank_ = checked.ok();
    if (!rpc::HasReason(checked, host::kDiskOfOtherCluster)) return checked;
    return WithPayloadsOf(
        checked,
        absl::AlreadyExistsError(absl::StrCat(
            InChartTerms(checked).message(),
            ". But if it holds this installation's data, leave it: this node joins ",
            "with it once the other storage pods run, if the value directory is as it was")));
  }

  absl::Status CheckCluster(const embed::ClusterFile& cluster,
                            const absl::StatusOr<Roster>& roster) const {
    if (cluster.name != options_.cluster_name) {
      return WithWayToLeave(layout_, absl::AlreadyExistsError(absl::StrCat(
                                         "this node belongs to another cluster, ", cluster.name,
                                         ", than cluster.name, ", options_.cluster_name)));
    }
    if (!roster.ok()) return absl::OkStatus();
    return WithWayToLeave(layout_, roster->CheckIsChosen(embed::FormatUuid(cluster.uuid)));
  }

  absl::Status Resume(host::HostDaemons& daemons) {
    SP_ASSIGN_OR_RETURN(const host::HostConfig config, host::LoadHostConfig(layout_));
    SP_RETURN_IF_ERROR(CheckCluster(config.cluster, absl::UnknownError("not read yet")));
    SP_RETURN_IF_ERROR(
        CheckCluster(config.cluster, Report(embed::FormatUuid(config.cluster.uuid))));
    SP_RETURN_IF_ERROR(CheckNotRemoved(layout_, config));
    SP_RETURN_IF_ERROR(NoticeReplacedDrives(layout_, config, own_.drives));
    SP_RETURN_IF_ERROR(FollowRenamedDrives(layout_, config, own_.drives));
    if (env::HostOf(config.address) == ip_) {
      return StartWithoutForgottenDrives(layout_, config, own_.drives, daemons);
    }
    const host::RenumberOptions renumber = {
        .address = ip_, .metadata = {}, .on_step = StepsTo(log_)};
    const absl::Status moved = host::RenumberHost(layout_, renumber, daemons).status();
    if (moved.ok()) return moved;
    return WithContext(
        absl::StrCat("'", layout_.Command("renumber address " + ip_), "' fails in this pod"),
        InChartTerms(moved));
  }

  absl::Status Publish(rpc::AdminClient& admin, const host::HostConfig& config,
                       const Roster& roster, const MetadataStatusAnswer& metadata) {
    const auto own = std::ranges::find(metadata.daemons(), config.address,
                                       &MetadataStatusAnswer::Daemon::address);
    const bool has_daemon = own != metadata.daemons().end();
    absl::Status status;
    if (is_labeled_ != has_daemon) {
      status =
          api_.Label(options_.pod, {{kMetadataLabel, has_daemon}, {kDrivesLabel, !config.witness}});
      if (status.ok()) is_labeled_ = has_daemon;
    }
    if (!has_daemon || !own->leads()) return status;
    SP_ASSIGN_OR_RETURN(const auto security, admin.Ask(SecurityStatusRequest(), kCallMs));
    if (security.encrypts() != options_.encrypts_traffic) {
      AccessEncryptRequest request;
      request.set_on(options_.encrypts_traffic);
      status.Update(admin.Ask(request, kCallMs).status());
    }
    if (!roster.Chosen().empty()) {
      status.Update(PublishSecrets(api_, secret_, admin, config, metadata));
    }
    return absl::IsAborted(status) ? absl::OkStatus() : status;
  }

  absl::Status ApplyValues(rpc::AdminClient& admin, const host::HostConfig& config) {
    if (config.witness != own_.drives.empty() ||
        config.address != host::Endpoint(ip_, options_.port)) {
      return absl::FailedPreconditionError(absl::StrCat(
          "this host is ", config.witness ? "the witness" : "a host with drives", " at ",
          config.address,
          ", and keeps its role and port; restore them in the chart's values, or run 'storpoolctl "
          "host ",
          config.name, " remove' and follow this pod's next message"));
    }
    if (!has_place_) {
      HostUpdateRequest rack, site;
      rack.set_name(config.name);
      site = rack;
      rack.set_rack(own_.rack);
      site.set_site(own_.site);
      if (!own_.rack.empty()) SP_RETURN_IF_ERROR(admin.Ask(rack, kCallMs).status());
      if (!own_.site.empty()) SP_RETURN_IF_ERROR(admin.Ask(site, kCallMs).status());
      has_place_ = true;
    }
    absl::Status status = AddNewDrives(layout_, config, own_.drives, log_);
    status.Update(DropForgottenDrives(layout_, admin));
    return status;
  }

  void Warn(const absl::Status& status) {
    if (std::exchange(warned_, status) == status || status.ok()) return;
    log_.Log(env::LogLevel::kWarning, kComponent,
             absl::StrCat("cannot update the Secrets yet: ", status.message()));
  }

  const PodOptions& options_;
  const host::HostLayout& layout_;
  env::LogSink& log_;
  const StorageNode own_;
  const std::string ip_;
  std::set<std::string> names_;
  Api api_;
  Secret secret_;  // the roster's, as last seen
  Return return_;
  Departure departure_;
  bool is_blank_ = false, has_met_cluster_ = false, has_returned_ = false, has_place_ = false;
  std::optional<bool> is_labeled_;
  absl::Status warned_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<Role>> MakeStorageRole(const PodOptions& options,
                                                      const host::HostLayout& layout,
                                                      env::LogSink& log) {
  SP_ASSIGN_OR_RETURN(const auto nodes, ParseNodes(options.nodes, layout.state));
  if (!nodes.contains(options.node)) {
    return absl::InvalidArgumentError(absl::StrCat("--nodes does not name ", options.node));
  }
  return std::make_unique<StorageRole>(options, layout, log, nodes);
}

}  // namespace storpool::kubernetes
