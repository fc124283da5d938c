// A worker's client, as a restricted host. It has no access to the Kubernetes API.
#include <grpcpp/client_context.h>

#include <chrono>
#include <thread>

#include "absl/strings/str_cat.h"
#include "lib/api/join_token.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/env/posix/child_process.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/posix/run_program.h"
#include "lib/frontends/kernel/linux/open_driver.h"
#include "lib/host/issuer.h"
#include "lib/host/network.h"
#include "lib/kubernetes/files.h"
#include "lib/kubernetes/member.h"
#include "lib/model/host_name.h"
#include "lib/rpc/admin_call.h"
#include "lib/rpc/channel.h"
#include "lib/server/config/settings.h"
#include "lib/server/listeners/restricted_keyring.h"
#include "storpool/v1/local.pb.h"

namespace storpool::kubernetes {
namespace {

constexpr char kClientSocket[] = "/run/storpool/client.sock";

absl::StatusOr<LocalStatusAnswer> AskClientAt(const std::string& socket) {
  const auto channel = rpc::MakeChannel("unix:" + socket, Duration::Millis(kCallMs));
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + std::chrono::milliseconds(kCallMs));
  LocalStatusAnswer answer;
  const char* method = "/storpool.Local/LocalStatus";
  if (rpc::CallMethod(*channel, context, method, LocalStatusRequest(), answer).ok()) return answer;
  return absl::UnavailableError("waiting for storpool_client to start; see this pod's log");
}

absl::Status CheckKernel(const std::string& setting) {
  SP_ASSIGN_OR_RETURN(const kernel::Wish wish, kernel::WishFor(setting));
  if (wish == kernel::Wish::kNone) return absl::OkStatus();
  for (const char* module : {"nbd", "ublk_drv"}) {  // one is enough, and it may be built in
    env::RunProgram({"modprobe", module}, {.time_limit = Duration::Seconds(30)}).IgnoreError();
  }
  absl::Status usable;
  // OpenDriver changes how its thread gets memory, which the daemons would inherit.
  std::jthread([&] {
    env::PosixReactor reactor;
    const auto quiet = env::FileLog::ToStderr(env::LogLevel::kError);
    usable = kernel::OpenDriver(wish, kComponent, reactor, *quiet).status();
  }).join();
  if (!absl::IsNotFound(usable)) return usable;
  return absl::FailedPreconditionError(absl::StrCat(
      "this node's kernel lacks the module ", wish == kernel::Wish::kUblk ? "ublk_drv" : "nbd",
      ", which volumes need; install and load it, or exclude the node with node.nodeSelector"));
}

class ClientRole final : public Role {
 public:
  ClientRole(const PodOptions& options, const host::HostLayout& layout, env::LogSink& log)
      : options_(options), layout_(layout), log_(log) {}

  absl::Status Start(host::HostDaemons& daemons) override {
    if (!is_prepared_) SP_RETURN_IF_ERROR(PrepareMachine());
    is_prepared_ = true;
    if (!host::PathExists(layout_.own_settings)) return Join(daemons);
    SP_ASSIGN_OR_RETURN(const host::HostConfig config, host::LoadHostConfig(layout_));
    SP_RETURN_IF_ERROR(CheckIsClusterOfToken(config));
    SP_RETURN_IF_ERROR(CheckNotRemoved(layout_, config));
    return daemons.Start(config);
  }

  absl::Status Tend() override {
    SP_ASSIGN_OR_RETURN(const host::HostConfig config, host::LoadHostConfig(layout_));
    const absl::StatusOr<LocalStatusAnswer> status = AskClientAt(socket_);
    SP_RETURN_IF_ERROR(CheckIsClusterOfToken(config));
    if (status.ok() && status->hears_metadata()) return absl::OkStatus();
    SP_RETURN_IF_ERROR(CheckNotRemoved(layout_, config));
    SP_RETURN_IF_ERROR(status.status());
    return absl::UnavailableError("waiting for metadata to answer the client; see this pod's log");
  }

 private:
  absl::Status PrepareMachine() {
    // Any program on the node could reach an NBD server.
    server::Settings defaults = {{"STORPOOL_CLIENT_DEVICES", "auto"},
                                 {"STORPOOL_CLIENT_NBD", ""},
                                 {"STORPOOL_CLIENT_SOCKET", kClientSocket}};
    if (options_.metrics) {
      defaults["STORPOOL_CLIENT_METRICS"] =
          host::Endpoint(options_.node_ip, options_.port + kClientMetricsOffset);
    }
    SP_RETURN_IF_ERROR(WritePodSettings(options_, layout_, defaults));
    SP_ASSIGN_OR_RETURN(server::FileSettings files,
                        server::LoadSettings(layout_.settings, server::HostName()));
    socket_ = files.values["STORPOOL_CLIENT_SOCKET"];
    if (const auto other = AskClientAt(socket_); other.ok()) {
      return absl::AlreadyExistsError(
          absl::StrCat("client ", other->client(), " already runs on this node, at ", socket_,
                       "; stop it, or exclude the node with client.nodeSelector"));
    }
    return CheckKernel(files.values["STORPOOL_CLIENT_DEVICES"]);
  }

  absl::Status Join(host::HostDaemons& daemons) {
    const std::string suffix = options_.has_storage_pods ? model::kClientHostSuffix : "";
    host::HostSetupOptions setup = SetupOptionsFor(options_.node + suffix, log_);
    setup.site = ReadText(options_.sites + "/" + options_.node);
    setup.token = ReadText(options_.join_token_file);
    if (setup.token->empty() && options_.has_storage_pods) {
      return absl::UnavailableError(
          "waiting for the storage pods to put a join token into the Secret storpool-client; if "
          "this lasts, see their status");
    }
    if (setup.token->empty()) {
      return absl::FailedPreconditionError(
          "there is no join token, so the Secret of client.joinToken or client.existingSecret is "
          "lost; supply a new one from 'storpoolctl cluster token restricted'");
    }
    SP_ASSIGN_OR_RETURN(const JoinToken token, api::ParseJoinToken(*setup.token));
    if (!token.claim().has_restriction()) {
      return absl::InvalidArgumentError(
          "the join token would give this node the whole cluster; set client.joinToken to one from "
          "'storpoolctl cluster token restricted'");
    }
    const absl::Status joined = host::SetUpHost(layout_, setup, daemons).status();
    if (rpc::HasReason(joined, host::kHostNameTaken)) {
      return absl::AlreadyExistsError(absl::StrCat(
          "the cluster already has a host ", setup.name, "; if that was this node before it lost ",
          "its files, detach its volumes by force, then run 'storpoolctl host ", setup.name,
          " remove' and 'storpoolctl host ", setup.name, " forget'"));
    }
    if (!absl::IsUnauthenticated(joined) || options_.has_storage_pods) return joined;
    return absl::UnauthenticatedError(absl::StrCat(
        InChartTerms(joined).message(), ", and put it into client.joinToken or its Secret"));
  }

  // A rotation changes the CA too, so only the token's servers can tell.
  absl::Status CheckIsClusterOfToken(const host::HostConfig& config) {
    const std::string text = ReadText(options_.join_token_file);
    const absl::StatusOr<JoinToken> token = api::ParseJoinToken(text);
    if (!token.ok() || text == accepted_token_ ||
        token->authority_key() == config.cluster.host.authority_key) {
      return absl::OkStatus();
    }
    const auto addresses = host::ReachableAddresses(*token);
    if (!addresses.ok() || !host::ConnectToIssuer(*token, *addresses).ok()) return absl::OkStatus();
    const rpc::Key key = server::RestrictedKeyring(config.cluster, layout_.state).KeyForMetadata();
    const absl::Status shown =
        rpc::Dial(addresses->front(), Duration::Millis(kCallMs), key).status();
    if (shown.ok()) accepted_token_ = text;
    if (!absl::IsUnauthenticated(shown)) return absl::OkStatus();
    return WithWayToLeave(
        layout_,
        absl::AlreadyExistsError(absl::StrCat(
            "this node belongs to another cluster, ", embed::FormatUuid(config.cluster.uuid),
            ", than that of the join token, or has missed a rotation of its secret")));
  }

  const PodOptions& options_;
  const host::HostLayout& layout_;
  env::LogSink& log_;
  std::string socket_, accepted_token_;
  bool is_prepared_ = false;
};

}  // namespace

std::unique_ptr<Role> MakeClientRole(const PodOptions& options, const host::HostLayout& layout,
                                     env::LogSink& log) {
  return std::make_unique<ClientRole>(options, layout, log);
}

void AwaitClient() {
  while (!host::PathExists(kClientSocket) ||
         AskClientAt(kClientSocket).value_or(LocalStatusAnswer()).cluster_name().empty()) {
    std::this_thread::sleep_for(std::chrono::seconds(1));
  }
}

}  // namespace storpool::kubernetes
