// storpool_appliance.h: an embed::Appliance, and a connection to it like that to any cluster.
#include "lib/embed/appliance.h"

#include <atomic>
#include <cstdlib>
#include <map>
#include <memory>
#include <new>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "bindings/c/arguments.h"
#include "bindings/c/host.h"
#include "bindings/c/storpool_admin.h"
#include "bindings/c/storpool_appliance.h"
#include "lib/base/check.h"
#include "lib/host/embedded_host.h"
#include "lib/server/process/headroom.h"

struct sp_appliance {
  struct Running {
    storpool::capi::GrpcUse grpc;
    std::unique_ptr<storpool::embed::Appliance> servers;  // one of these two
    std::unique_ptr<storpool::embed::EmbeddedHost> host;
    std::string admin_address, nbd_address;
    uint32_t export_client = 0;
    sp_cluster cluster;
  };

  storpool::capi::HostLog log;
  storpool::embed::ApplianceOptions options;
  storpool::embed::HostSetupOptions setup;
  std::string port;
  std::unique_ptr<Running> running;
};

namespace storpool::capi {
namespace {

using embed::Appliance;

constexpr int64_t kConnectMs = 60'000;

// Set when exit() is about to destroy RocksDB's static objects. From then on a database cannot be
// closed, and its next start recovers it as after a crash.
std::atomic<bool> is_exiting = false;

bool IsOpen(const sp_appliance* appliance) {
  return appliance != nullptr && appliance->running != nullptr;
}

int RequireOpen(const sp_appliance* appliance) {
  if (IsOpen(appliance)) return appliance->running->cluster.WhyNotWait();
  return Report(SP_EUNAVAILABLE, "the appliance is not open: call sp_appliance_open first");
}

int RequireClosed(const sp_appliance* appliance) {
  if (appliance == nullptr) return Missing("appliance");
  return IsOpen(appliance) ? Report(SP_EINVAL, "the appliance is already open") : SP_OK;
}

absl::Status StartAlone(sp_appliance& appliance, sp_appliance::Running& running) {
  auto servers = Appliance::Open(appliance.options);
  if (!servers.ok()) return servers.status();
  running.servers = *std::move(servers);
  running.admin_address = running.servers->admin_address();
  running.nbd_address = running.servers->nbd_address();
  running.export_client = Appliance::kExportClient.value();
  SP_RETURN_IF_ERROR(running.cluster.Set("metadata", running.admin_address));
  SP_RETURN_IF_ERROR(running.cluster.Set("cluster", running.servers->cluster_file()));
  return running.cluster.Set("client", absl::StrCat(Appliance::kHostClient.value()));
}

absl::Status StartAsHost(sp_appliance& appliance, sp_appliance::Running& running) {
  if (!appliance.port.empty() && !absl::SimpleAtoi(appliance.port, &appliance.setup.port)) {
    return absl::InvalidArgumentError("the port is not a number: " + appliance.port);
  }
  auto host = embed::EmbeddedHost::Open(appliance.options, appliance.setup);
  if (!host.ok()) return host.status();
  running.host = *std::move(host);
  const embed::HostLayout& layout = running.host->layout();
  const auto status = ConnectAsHost(layout, running.host->config())->Ask(MetadataStatusRequest());
  if (!status.ok()) return status.status();
  running.admin_address =
      absl::StrJoin(status->daemons(), ",",
                    [](std::string* out, const auto& daemon) { *out += daemon.address(); });
  running.nbd_address = running.host->nbd_address();
  running.export_client = running.host->config().id;
  // This host may get the metadata role later, and outlive the others.
  SP_RETURN_IF_ERROR(running.cluster.Set(
      "metadata", running.admin_address + "," + running.host->config().address));
  SP_RETURN_IF_ERROR(running.cluster.Set("cluster", layout.cluster_file));
  return running.cluster.Set("client", "auto");
}

absl::Status Start(sp_appliance& appliance, const char* directory, decltype(StartAlone) start) {
  if (IsForked()) return ForkedError();
  appliance.options.directory = Text(directory);
  appliance.options.log = &appliance.log;
  const SignalsBlocked blocked;
  SP_RETURN_IF_ERROR(embed::CheckHeadroom(0));  // for gRPC
  auto running = std::make_unique<sp_appliance::Running>();
  SP_RETURN_IF_ERROR(start(appliance, *running));
  SP_RETURN_IF_ERROR(running->cluster.Connect(kConnectMs));
  appliance.running = std::move(running);
  [[maybe_unused]] static const int registered = std::atexit([] { is_exiting = true; });
  return absl::OkStatus();
}

}  // namespace

extern "C" {

sp_appliance* sp_appliance_new(void) { return new (std::nothrow) sp_appliance; }

int sp_appliance_set(sp_appliance* appliance, const char* key, const char* value) {
  if (const int error = RequireClosed(appliance)) return error;
  embed::ApplianceOptions& options = appliance->options;
  const std::map<std::string, std::string*> settings = {
      {"admin", &options.admin},
      {"nbd", &options.nbd},
      {"nbd_tls", &options.nbd_tls},
      {"iscsi", &options.iscsi},
      {"iscsi_chap", &options.iscsi_chap},
      {"cluster_name", &appliance->setup.cluster_name},
      {"hostname", &appliance->setup.name},
      {"rack", &appliance->setup.rack},
      {"address", &appliance->setup.address},
      {"port", &appliance->port}};
  const auto found = settings.find(Text(key));
  if (found == settings.end()) {
    return Report(SP_EINVAL, "no such setting: " + Text(key) +
                                 "; valid settings are admin, nbd, nbd_tls, iscsi, iscsi_chap, "
                                 "cluster_name, hostname, rack, address and port");
  }
  *found->second = Text(value);
  return SP_OK;
}

int sp_appliance_add_disk(sp_appliance* appliance, const char* path, uint64_t create_size) {
  if (const int error = RequireClosed(appliance)) return error;
  if (Text(path).empty()) return Missing("path");
  appliance->options.disks.push_back({path, create_size});
  return SP_OK;
}

int sp_appliance_open(sp_appliance* appliance, const char* directory) {
  if (const int error = RequireClosed(appliance)) return error;
  return Report(Start(*appliance, directory, StartAlone));
}

int sp_appliance_create_cluster(sp_appliance* appliance, const char* directory) {
  if (const int error = RequireClosed(appliance)) return error;
  appliance->setup.token = std::nullopt;
  return Report(Start(*appliance, directory, StartAsHost));
}

int sp_appliance_join_cluster(sp_appliance* appliance, const char* directory, const char* token) {
  if (const int error = RequireClosed(appliance)) return error;
  appliance->setup.token = Text(token);
  return Report(Start(*appliance, directory, StartAsHost));
}

int sp_appliance_join_token(sp_appliance* appliance, uint64_t lifetime_s, char* token) {
  if (const int error = RequireOpen(appliance)) return error;
  if (token == nullptr) return Missing("token");
  if (appliance->running->host == nullptr) {
    return Report(SP_EINVAL, "no host can join a standalone appliance; create a cluster instead");
  }
  JoinTokenCreateRequest request;
  request.set_lifetime_seconds(lifetime_s);
  JoinTokenCreateAnswer answer;
  if (const int error = Command(&appliance->running->cluster, request, answer)) return error;
  token[answer.token().copy(token, SP_JOIN_TOKEN_MAX - 1)] = '\0';
  return SP_OK;
}

sp_cluster* sp_appliance_cluster(sp_appliance* appliance) {
  return IsOpen(appliance) ? &appliance->running->cluster : nullptr;
}

const char* sp_appliance_admin_address(const sp_appliance* appliance) {
  return IsOpen(appliance) ? appliance->running->admin_address.c_str() : "";
}

const char* sp_appliance_nbd_address(const sp_appliance* appliance) {
  return IsOpen(appliance) ? appliance->running->nbd_address.c_str() : "";
}

int sp_appliance_export(sp_appliance* appliance, const char* name) {
  if (const int error = RequireOpen(appliance)) return error;
  if (appliance->options.nbd.empty() && appliance->options.iscsi.empty()) {
    return Report(SP_EINVAL, "cannot export: open the appliance with an nbd or iscsi address");
  }
  AttachRequest request;
  request.set_volume(Text(name));
  request.set_client(appliance->running->export_client);
  return Command(&appliance->running->cluster, request);
}

int sp_appliance_unexport(sp_appliance* appliance, const char* name) {
  if (const int error = RequireOpen(appliance)) return error;
  return sp_volume_detach(&appliance->running->cluster, name, appliance->running->export_client, 0);
}

int sp_appliance_wait(sp_appliance* appliance, int64_t timeout_ms) {
  if (const int error = RequireOpen(appliance)) return error;
  const sp_appliance::Running& running = *appliance->running;
  const Deadline deadline = DeadlineIn(timeout_ms);
  return Report(running.host ? running.host->AwaitFailure(deadline)
                             : running.servers->AwaitFailure(deadline));
}

void sp_appliance_free(sp_appliance* appliance) {
  if (IsOpen(appliance) && (IsForked() || is_exiting)) return;
  const SignalsBlocked blocked;
  delete appliance;
}

}  // extern "C"

}  // namespace storpool::capi
