// storpool_appliance.h: an embed::Appliance, and a connection to it like that to any cluster.
#include "lib/embed/appliance.h"

#include <atomic>
#include <cstdlib>
#include <map>
#include <memory>
#include <new>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "bindings/c/arguments.h"
#include "bindings/c/host.h"
#include "bindings/c/storpool_admin.h"
#include "bindings/c/storpool_appliance.h"
#include "lib/base/check.h"
#include "lib/server/process/headroom.h"

struct sp_appliance {
  struct Running {
    storpool::capi::GrpcUse grpc;
    std::unique_ptr<storpool::embed::Appliance> servers;
    sp_cluster cluster;
  };

  storpool::capi::HostLog log;
  storpool::embed::ApplianceOptions options;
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

absl::Status Start(sp_appliance& appliance) {
  if (IsForked()) return ForkedError();
  const SignalsBlocked blocked;
  SP_RETURN_IF_ERROR(embed::CheckHeadroom(0));  // for gRPC
  auto running = std::make_unique<sp_appliance::Running>();
  auto servers = Appliance::Open(appliance.options);
  if (!servers.ok()) return servers.status();
  running->servers = *std::move(servers);
  sp_cluster& cluster = running->cluster;
  SP_RETURN_IF_ERROR(cluster.Set("metadata", running->servers->admin_address()));
  SP_RETURN_IF_ERROR(cluster.Set("cluster", running->servers->cluster_file()));
  SP_RETURN_IF_ERROR(cluster.Set("client", absl::StrCat(Appliance::kHostClient.value())));
  SP_RETURN_IF_ERROR(cluster.Connect(kConnectMs));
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
  const std::map<std::string, std::string*> settings = {{"admin", &options.admin},
                                                        {"nbd", &options.nbd},
                                                        {"nbd_tls", &options.nbd_tls},
                                                        {"iscsi", &options.iscsi},
                                                        {"iscsi_chap", &options.iscsi_chap}};
  const auto found = settings.find(Text(key));
  if (found == settings.end()) {
    return Report(SP_EINVAL, "no such setting: " + Text(key) +
                                 "; valid settings are admin, nbd, nbd_tls, iscsi and iscsi_chap");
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
  appliance->options.directory = Text(directory);
  appliance->options.log = &appliance->log;
  return Report(Start(*appliance));
}

sp_cluster* sp_appliance_cluster(sp_appliance* appliance) {
  return IsOpen(appliance) ? &appliance->running->cluster : nullptr;
}

const char* sp_appliance_admin_address(const sp_appliance* appliance) {
  return IsOpen(appliance) ? appliance->running->servers->admin_address().c_str() : "";
}

const char* sp_appliance_nbd_address(const sp_appliance* appliance) {
  return IsOpen(appliance) ? appliance->running->servers->nbd_address().c_str() : "";
}

int sp_appliance_export(sp_appliance* appliance, const char* name) {
  if (const int error = RequireOpen(appliance)) return error;
  if (appliance->options.nbd.empty() && appliance->options.iscsi.empty()) {
    return Report(SP_EINVAL, "cannot export: open the appliance with an nbd or iscsi address");
  }
  AttachRequest request;
  request.set_volume(Text(name));
  request.set_client(Appliance::kExportClient.value());
  return Command(&appliance->running->cluster, request);
}

int sp_appliance_unexport(sp_appliance* appliance, const char* name) {
  if (const int error = RequireOpen(appliance)) return error;
  return sp_volume_detach(&appliance->running->cluster, name, Appliance::kExportClient.value(), 0);
}

int sp_appliance_wait(sp_appliance* appliance, int64_t timeout_ms) {
  if (const int error = RequireOpen(appliance)) return error;
  return Report(appliance->running->servers->AwaitFailure(DeadlineIn(timeout_ms)));
}

void sp_appliance_free(sp_appliance* appliance) {
  if (IsOpen(appliance) && (IsForked() || is_exiting)) return;
  const SignalsBlocked blocked;
  delete appliance;
}

}  // extern "C"

}  // namespace storpool::capi
