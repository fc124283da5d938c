#include "lib/host/embedded_host.h"

#include <string>
#include <string_view>

#include "lib/base/check.h"
#include "lib/server/membership/standby.h"
#include "lib/server/process/headroom.h"

namespace storpool::embed {

absl::StatusOr<std::unique_ptr<EmbeddedHost>> EmbeddedHost::Open(const ApplianceOptions& options,
                                                                 HostSetupOptions setup) {
  if (options.directory.empty())
    return absl::InvalidArgumentError("an appliance needs a directory");
  SP_RETURN_IF_ERROR(CheckHeadroom(5));  // metadata and its standby, the node, two clients
  const absl::StatusOr<HostLayout> layout = HostLayout::Of(options.directory);
  if (!layout.ok()) return layout.status();
  std::unique_ptr<EmbeddedHost> host(new EmbeddedHost(options, *layout));
  setup.disks = options.disks;
  setup.front_ends = false;
  setup.on_step = [&options](const std::string& step) {
    options.log->Log(env::LogLevel::kInfo, "setup", step);
  };
  setup.on_warning = [&options](const std::string& text) {
    options.log->Log(env::LogLevel::kWarning, "setup", text);
  };
  SP_RETURN_IF_ERROR(SetUpHost(*layout, setup, *host).status());
  return host;
}

EmbeddedHost::~EmbeddedHost() {
  client_.reset();
  node_.reset();
  {
    const std::lock_guard lock(mutex_);
    is_closing_ = true;
  }
  changed_.notify_all();
  if (metadata_.joinable()) metadata_.join();
}

template <class Options>
Options EmbeddedHost::MemberOptions() {
  Options options;
  options.id = decltype(options.id)(static_cast<uint16_t>(config_.id));
  options.host = config_.name;
  options.cluster = config_.cluster;
  options.metadata = config_.metadata;
  options.state_folder = layout_.state;
  options.log = options_.log;
  options.on_refused = options.on_stop = [this](std::string_view reason) {
    Fail(absl::FailedPreconditionError(std::string(reason)));
  };
  return options;
}

absl::Status EmbeddedHost::Start(const HostConfig& config) {
  config_ = config;
  auto lock = TryLockDaemons(layout_);
  if (!lock.ok()) return lock.status();
  lock_ = *std::move(lock);
  if (lock_ == nullptr) {
    return absl::FailedPreconditionError("the directory " + layout_.state +
                                         " is in use by a running host; stop that one first");
  }
  if (!config.disks.empty()) {
    metadata_ = std::thread([this] {
      if (const absl::Status status = RunMetadata(); !status.ok()) Fail(status);
    });
    auto options = MemberOptions<NodeServerOptions>();
    options.listen = config.node_address;
    options.disks = config.disks;
    options.disk_key = config.disk_key;
    options.current_disk_key = [layout = layout_, first = config.disk_key] {
      const absl::StatusOr<HostConfig> now = LoadHostConfig(layout);
      return now.ok() ? now->disk_key : first;
    };
    auto node = NodeServer::Start(options);
    if (!node.ok()) return node.status();
    node_ = *std::move(node);
  }
  auto options = MemberOptions<ClientServerOptions>();
  options.nbd = options_.nbd;
  options.nbd_tls = options_.nbd_tls;
  if (!options_.iscsi.empty()) options.iscsi = {options_.iscsi};
  options.iscsi_chap = options_.iscsi_chap;
  auto client = ClientServer::Start(options);
  if (!client.ok()) return client.status();
  client_ = *std::move(client);
  return absl::OkStatus();
}

absl::Status EmbeddedHost::RunMetadata() {
  const auto is_closing = [this] { return is_closing_; };
  const auto pause = [&](Duration time) {
    std::unique_lock lock(mutex_);
    return !changed_.wait_for(lock, std::chrono::nanoseconds(time.nanos()), is_closing);
  };
  const absl::StatusOr<bool> has_role =
      AwaitMetadataRole({layout_.metadata(), config_.address, config_.name, config_.cluster,
                         config_.metadata, layout_.state, options_.log, pause});
  if (!has_role.value_or(false)) return has_role.status();
  MetadataServerOptions options;
  options.folder = layout_.metadata();
  options.listen = config_.address;
  options.host = config_.name;
  options.state_folder = layout_.state;
  options.log = options_.log;
  options.on_failure = [this](const absl::Status& why) { Fail(why); };
  options.on_stop = MemberOptions<NodeServerOptions>().on_stop;
  const auto server = MetadataServer::Start(options);
  if (!server.ok()) return server.status();
  std::unique_lock lock(mutex_);
  changed_.wait(lock, is_closing);
  return absl::OkStatus();
}

void EmbeddedHost::Fail(const absl::Status& why) {
  options_.log->Log(env::LogLevel::kError, "appliance", std::string(why.message()));
  const std::lock_guard lock(mutex_);
  failure_.Update(why);
  changed_.notify_all();
}

absl::Status EmbeddedHost::AwaitFailure(std::chrono::steady_clock::time_point deadline) {
  std::unique_lock lock(mutex_);
  changed_.wait_until(lock, deadline, [this] { return !failure_.ok(); });
  return failure_;
}

}  // namespace storpool::embed
