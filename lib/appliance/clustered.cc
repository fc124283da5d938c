// A host whose daemons are threads of this process. Only its etcd member is a child process. Its
// directory is laid out as by `storpoolctl cluster create ... directory DIR`. An order to stop,
// from a shutdown or a removal, counts as a failure.
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <string>
#include <string_view>
#include <thread>

#include "absl/strings/str_join.h"
#include "lib/appliance/appliance.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/embed/disks/disk_key.h"
#include "lib/embed/option_checks.h"
#include "lib/env/posix/steady_wait.h"
#include "lib/host/activation.h"
#include "lib/host/continuation.h"
#include "lib/host/disks.h"
#include "lib/host/growth.h"
#include "lib/host/rebuild.h"
#include "lib/metadata/state/cluster/enrollment.h"
#include "lib/remedy/refusal.h"
#include "lib/server/membership/standby.h"
#include "lib/server/process/headroom.h"

namespace storpool::appliance {
namespace {

constexpr std::chrono::minutes kRestartWait{2}, kReturnWait{15};
constexpr std::chrono::minutes kTokenRenewal{30};  // half of its lifetime
constexpr int64_t kReturnPollMs = 500;

class Clustered final : public Appliance, private host::HostDaemons {
 public:
  Clustered(const ApplianceOptions& options, host::HostLayout layout)
      : Appliance(options), layout_(std::move(layout)) {}

  ~Clustered() override {
    StopClients();
    node_.reset();
    {
      const std::lock_guard lock(closing_mutex_);
      is_closing_ = true;
    }
    closing_.notify_all();
    if (metadata_.joinable()) metadata_.join();
  }

  // Setup takes the drives and keys of a newcomer. Those of a member may have changed.
  absl::Status SetUp(host::HostSetupOptions setup, const OnWait& on_wait) {
    is_member_ = host::PathExists(layout_.own_settings);
    if (!is_member_) {
      SP_RETURN_IF_ERROR(CheckMemory(options_.disks.size()));
      if (!setup.erase) SP_RETURN_IF_ERROR(embed::CheckNewJournals(options_.disks));
      SP_RETURN_IF_ERROR(CreateKeyFile().status());
      for (const embed::HostDrive& drive : options_.disks) {
        SP_RETURN_IF_ERROR(
            embed::CheckJournalCanBeAdded(drive, options_.disk_key, options_.directory));
      }
      setup.disks = options_.disks;
      setup.disk_key = options_.disk_key;
      setup.recovery_key = options_.recovery_key;
      if (!setup.token && setup.cluster_name.empty()) setup.cluster_name = DrawClusterName();
    }
    // By now another host may have that name.
    if (host::PathExists(layout_.activated())) {
      setup.replaces.clear();
      setup.force = false;
    }
    setup.front_ends = setup.may_be_restricted = false;
    setup.on_step = [this](const std::string& step) { Log(env::LogLevel::kInfo, step); };
    setup.on_warning = [this](const std::string& text) { Log(env::LogLevel::kWarning, text); };
    SP_RETURN_IF_ERROR(remedy::RenderForCaller(host::SetUpHost(layout_, setup, *this).status(),
                                               remedy::RunnerOfProcess()));
    SP_RETURN_IF_ERROR(AwaitOtherHosts(on_wait));
    return FinishSetUp();
  }

  // Volumes that stay down are no reason to keep the others from serving.
  absl::Status Continue(host::ContinueOptions options) {
    is_member_ = true;
    options.on_step = [this](const std::string& step) { Log(env::LogLevel::kInfo, step); };
    options.on_note = [this](const std::string& text) { Log(env::LogLevel::kWarning, text); };
    const absl::StatusOr<host::Continued> done = host::ContinueCluster(layout_, options, *this);
    SP_RETURN_IF_ERROR(remedy::RenderForCaller(done.status(), remedy::RunnerOfProcess()));
    if (const absl::Status& down = done->resumed.still_down; !down.ok()) {
      Log(env::LogLevel::kError,
          std::string(remedy::RenderForCaller(down, remedy::RunnerOfProcess()).message()));
    }
    for (const remedy::Remedy& step : done->resumed.next_steps)
      options.on_note(remedy::Format(step, "  "));
    return FinishSetUp();
  }

  absl::Status FinishSetUp() {
    SP_ASSIGN_OR_RETURN(const MetadataStatusAnswer status, admin_->Ask(MetadataStatusRequest()));
    access_.metadata.clear();
    for (const auto& daemon : status.daemons()) access_.metadata.push_back(daemon.address());
    access_.admin_address = absl::StrJoin(access_.metadata, ",");
    // This host may get the metadata role later, and outlive the others.
    if (!config_.address.empty()) access_.metadata.push_back(config_.address);
    return FinishStart();
  }

  bool Owns(const Disk& disk) const override { return disk.node() == config_.id; }

 private:
  // Until then metadata leases no client id, and ends no session of the predecessor.
  absl::Status AwaitOtherHosts(const OnWait& on_wait) {
    const rpc::Deadline deadline = admin_->Now() + (is_member_ ? kRestartWait : kReturnWait);
    std::string token;
    for (rpc::Deadline renew_at; host::AwaitsNodes(*admin_).value_or(false);) {
      SP_ASSIGN_OR_RETURN(const auto absent, host::FindAbsentHosts(*admin_, config_.name));
      if (on_wait && !absent.empty() && admin_->Now() >= renew_at) {
        SP_ASSIGN_OR_RETURN(const auto made, admin_->Ask(JoinTokenCreateRequest()));
        token = made.token();
        renew_at = admin_->Now() + kTokenRenewal;
      }
      if (on_wait && !absent.empty() ? !on_wait(token, absent)
                                     : !on_wait && admin_->Now() >= deadline) {
        return absl::FailedPreconditionError(
            absl::StrCat("restored metadata waits for the drives of ",
                         absent.empty() ? "its hosts" : host::NameSome(absent),
                         "; repeat the call, and let them join; if one is permanently lost, call "
                         "ContinueCluster without it where metadata was restored"));
      }
      SP_RETURN_IF_ERROR(AwaitFailure(rpc::DeadlineIn(kReturnPollMs)));
    }
    return absl::OkStatus();
  }

  // Its servers take the appliance's options, not the settings. Only the front ends can be wrong.
  absl::Status CheckWouldStart(const host::HostLayout&, const host::HostChange& change) override {
    embed::ClientServerOptions client = WithFrontEnds(ClientOptions());
    client.cluster = change.file.value_or(cluster_);
    return embed::CheckOptions(client);
  }

  absl::Status Check() override { return AwaitFailure(std::chrono::steady_clock::now()); }

  template <class Options>
  Options AsMember(Options options) {
    options.host = config_.name;
    options.on_refused = options.on_stop = [this](std::string_view reason) {
      Fail(absl::FailedPreconditionError(std::string(reason)));
    };
    return options;
  }

  absl::Status Start(const host::HostConfig& config) override {
    config_ = config;
    SP_ASSIGN_OR_RETURN(lock_, host::TryLockDaemons(layout_));
    if (lock_ == nullptr) {
      return absl::FailedPreconditionError(
          "the directory " + layout_.state +
          " is in use by a running host, or by a process that one has forked; stop that first");
    }
    if (config.disks.empty() && !options_.disks.empty()) return NoDisks();
    cluster_ = config.cluster;
    access_ = {config.metadata,
               "",
               layout_.cluster_file,
               layout_.state,
               ClientId(),
               config.name + ":appliance",
               ClientId(static_cast<uint16_t>(config.id))};
    if (options_.disk_key.empty()) options_.disk_key = config.disk_key;
    SP_RETURN_IF_ERROR(StartExporter(AsMember(ClientOptions())));
    if (!config.runs_metadata()) return absl::OkStatus();
    metadata_ = std::thread([this, metadata = MetadataOptions()] {
      if (const absl::Status status = RunMetadata(metadata); !status.ok()) Fail(status);
    });
    return config.disks.empty() ? absl::OkStatus() : StartNode();
  }

  static absl::Status NoDisks() {
    return absl::InvalidArgumentError(
        "this host has joined without disks; to give it some, remove it and join again");
  }

  absl::Status StartNode() {
    if (options_.disks.empty()) {
      for (const std::string& path : config_.disks) options_.disks.push_back({path});
    }
    SP_ASSIGN_OR_RETURN(const std::vector<embed::AssignedDisk> disks, PrepareDisks(!is_member_));
    // With its former key the host starts anyway, because the others may need its metadata daemon.
    if (options_.disk_key != config_.disk_key) SP_RETURN_IF_ERROR(CheckOneOpens(disks));
    embed::NodeServerOptions node = AsMember(NodeOptions());
    node.id = NodeId(static_cast<uint16_t>(config_.id));
    node.listen = config_.node_address;
    for (const embed::AssignedDisk& disk : disks) node.disks.push_back(disk.drive.path);
    SP_RETURN_IF_ERROR(SaveSettings(node.disks));
    node.current_disk_key = [layout = layout_, first = options_.disk_key] {
      const absl::StatusOr<host::HostConfig> now = host::LoadHostConfig(layout);
      return now.ok() ? now->disk_key : first;
    };
    auto started = embed::NodeServer::Start(node);
    if (!started.ok() && is_member_) {  // The other hosts have its data, and it can get new drives.
      Log(env::LogLevel::kError, std::string(started.status().message()));
      node.disks.clear();
      started = embed::NodeServer::Start(node);
    }
    if (!started.ok()) return started.status();
    node_ = *std::move(started);
    return absl::OkStatus();
  }

  // For storpoolctl. A host without this setting has no node.
  absl::Status SaveSettings(const std::vector<std::string>& disks) const {
    server::Settings changes;
    if (!disks.empty() &&
        !std::ranges::is_permutation(disks, config_.disks, {}, host::ResolvedDiskPath,
                                     host::ResolvedDiskPath)) {
      changes["STORPOOL_NODE_DISKS"] = absl::StrJoin(disks, ",");
    }
    if (options_.disk_key != config_.disk_key)
      changes["STORPOOL_NODE_DISK_KEY"] = options_.disk_key;
    return changes.empty() ? absl::OkStatus() : host::WriteHostSettings(layout_, changes);
  }

  absl::Status RunMetadata(embed::MetadataServerOptions options) {
    const auto is_closing = [this] { return is_closing_; };
    const auto pause = [&](Duration time) {
      std::unique_lock lock(closing_mutex_);
      return !env::WaitFor(closing_, lock, std::chrono::nanoseconds(time.nanos()), is_closing);
    };
    options.folder = layout_.metadata();
    options.listen = config_.address;
    options.host = config_.name;
    options.on_stop = AsMember(embed::NodeServerOptions()).on_stop;
    return server::RunMetadataWhenNeeded(
        {layout_.metadata(), config_.address, config_.name, config_.cluster, config_.metadata,
         layout_.state, options.log, pause},
        [&options] { return embed::MetadataServer::Start(options); });
  }

  void Limit(embed::KnownDisks& known) const override {
    known.first_id = config_.id * metadata::kDiskIdsPerHost + 1;
    known.last_id = config_.disks.empty() ? 0 : kDiskIdMax;
  }

  absl::Status Serve(const embed::AssignedDisk& disk) override {
    DiskAddRequest request;
    request.set_node(config_.id);
    request.set_path(disk.drive.path);
    constexpr int64_t kAddMs = 60'000;  // longer than metadata waits for the node
    return admin_->Ask(request, kAddMs).status();
  }

  absl::Status Drop(const DiskInfo& disk) override { return host::DropHostDisk(layout_, disk); }

  std::map<std::string, std::vector<uint32_t>> Groups(const DiskListAnswer& list,
                                                      const HostListAnswer& hosts) const override {
    return host::GroupsForNode(list, hosts, config_.id);
  }

  const host::HostLayout layout_;
  bool is_member_ = false;
  host::HostConfig config_;
  std::unique_ptr<env::Descriptor> lock_;

  std::mutex closing_mutex_;  // guards is_closing_
  bool is_closing_ = false;
  std::condition_variable closing_;

  std::thread metadata_;  // stands by, then owns the metadata server
  std::unique_ptr<embed::NodeServer> node_;
};

absl::StatusOr<std::unique_ptr<Clustered>> MakeClustered(const ApplianceOptions& options) {
  if (options.directory.empty())
    return absl::InvalidArgumentError("an appliance needs a directory");
  SP_RETURN_IF_ERROR(server::CheckHeadroom(5));  // metadata and its standby, the node, two clients
  SP_ASSIGN_OR_RETURN(host::HostLayout layout,
                      host::HostLayout::Of(AbsolutePath(options.directory)));
  return std::make_unique<Clustered>(options, std::move(layout));
}

}  // namespace

absl::StatusOr<std::unique_ptr<Appliance>> Appliance::OpenHost(const ApplianceOptions& options,
                                                               host::HostSetupOptions setup,
                                                               const OnWait& on_wait) {
  SP_ASSIGN_OR_RETURN(std::unique_ptr<Clustered> host, MakeClustered(options));
  SP_RETURN_IF_ERROR(host->SetUp(std::move(setup), on_wait));
  return host;
}

absl::StatusOr<std::unique_ptr<Appliance>> Appliance::ContinueHost(const ApplianceOptions& options,
                                                                   std::vector<std::string> lost,
                                                                   bool force) {
  SP_ASSIGN_OR_RETURN(std::unique_ptr<Clustered> host, MakeClustered(options));
  host::ContinueOptions how;
  how.without = std::move(lost);
  how.force = force;
  SP_RETURN_IF_ERROR(host->Continue(std::move(how)));
  return host;
}

}  // namespace storpool::appliance
