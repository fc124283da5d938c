// storpool_appliance.h: an embed::Appliance, and a connection to it like that to any cluster.
#include "lib/appliance/appliance.h"

#include <functional>
#include <map>
#include <memory>
#include <new>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "bindings/c/arguments.h"
#include "bindings/c/host.h"
#include "bindings/c/rocksdb_exit.h"
#include "bindings/c/storpool_admin.h"
#include "bindings/c/storpool_appliance.h"
#include "bindings/c/storpool_backup.h"
#include "bindings/c/storpool_health.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/frontends/iscsi/controller/attached_targets.h"
#include "lib/server/process/headroom.h"
#include "storpool/v1/backups.pb.h"

struct sp_appliance {
  struct Running {
    storpool::capi::GrpcUse grpc;
    std::unique_ptr<storpool::appliance::Appliance> servers;
    sp_cluster cluster;
  };

  storpool::capi::HostLog log;
  storpool::appliance::ApplianceOptions options;
  storpool::host::HostSetupOptions setup;
  std::string port, memory, force;
  std::unique_ptr<Running> running;
};

namespace storpool::capi {
namespace {

using appliance::Appliance;

constexpr int64_t kConnectMs = 60'000;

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

uint32_t ExportClient(const sp_appliance& appliance) {
  return appliance.running->servers->access().export_client.value();
}

using Opener = std::function<absl::StatusOr<std::unique_ptr<Appliance>>()>;

absl::Status Connect(sp_appliance::Running& running) {
  const Appliance::Access& access = running.servers->access();
  sp_cluster& cluster = running.cluster;
  cluster.client_name = access.client_name;
  cluster.state_folder = access.state_folder;
  cluster.on_disk_forgotten = [&running] {
    return Report(Shielded([&running] { return running.servers->DropForgotten(); }));
  };
  SP_RETURN_IF_ERROR(cluster.Set("metadata", absl::StrJoin(access.metadata, ",")));
  SP_RETURN_IF_ERROR(cluster.Set("cluster", access.cluster_file));
  SP_RETURN_IF_ERROR(cluster.Set(
      "client", access.client == ClientId() ? "auto" : absl::StrCat(access.client.value())));
  return cluster.Connect(kConnectMs);
}

int Start(sp_appliance* appliance, const char* directory, const Opener& open) {
  if (const int error = RequireClosed(appliance)) return error;
  if (IsForked()) return Report(ForkedError());
  appliance::ApplianceOptions& options = appliance->options;
  if (!appliance->port.empty() && !absl::SimpleAtoi(appliance->port, &appliance->setup.port)) {
    return Report(SP_EINVAL, "the port is not a number: " + appliance->port);
  }
  if (!appliance->memory.empty() && !absl::SimpleAtoi(appliance->memory, &options.memory_bytes)) {
    return Report(SP_EINVAL, "memory is not a number of bytes: " + appliance->memory);
  }
  appliance->setup.force = appliance->force == "yes";
  if (!appliance->setup.force && !appliance->force.empty() && appliance->force != "no") {
    return Report(SP_EINVAL, "force is yes or no, not " + appliance->force);
  }
  if (options.disk_key.empty() && !options.recovery_key.empty()) {
    return Report(SP_EINVAL, "a recovery key needs a disk key");
  }
  options.directory = Text(directory);
  options.log = &appliance->log;
  return Report(Shielded([&] {
    SP_RETURN_IF_ERROR(server::CheckHeadroom(0));  // for gRPC
    auto running = std::make_unique<sp_appliance::Running>();
    SP_ASSIGN_OR_RETURN(running->servers, open());
    SP_RETURN_IF_ERROR(Connect(*running));
    appliance->running = std::move(running);
    WatchForExit();
    return absl::OkStatus();
  }));
}

embed::HostDrive DriveOf(const sp_drive& drive) {
  return {Text(drive.path), drive.create_size, Text(drive.journal), drive.journal_create_size};
}

int AddDrive(sp_appliance& appliance, const sp_drive& drive, const std::vector<std::string>& groups,
             uint32_t* disk) {
  return Report(Shielded([&] {
    const auto id = appliance.running->servers->AddDisk(DriveOf(drive), groups);
    if (id.ok() && disk != nullptr) *disk = *id;
    return id.status();
  }));
}

// So that its backups are listed. Waits for the bridge.
int RefreshLocation(sp_cluster* cluster, const std::string& name) {
  BackupJobCreateRequest request;
  request.set_kind(BackupJobCreateRequest::REFRESH);
  request.set_location(name);
  BackupJobAnswer answer;
  if (const int error = Command(cluster, request, answer)) return error;
  return sp_job_wait(cluster, answer.job().id(), kConnectMs);
}

}  // namespace

extern "C" {

sp_appliance* sp_appliance_new(void) { return new (std::nothrow) sp_appliance; }

int sp_appliance_set(sp_appliance* appliance, const char* key, const char* value) {
  if (const int error = RequireClosed(appliance)) return error;
  appliance::ApplianceOptions& options = appliance->options;
  const std::map<std::string, std::string*> settings = {
      {"admin", &options.admin},
      {"nbd", &options.nbd},
      {"nbd_tls", &options.nbd_tls},
      {"iscsi", &options.iscsi},
      {"iscsi_chap", &options.iscsi_chap},
      {"vhost", &options.vhost},
      {"metrics", &options.metrics},
      {"disk_key", &options.disk_key},
      {"recovery_key", &options.recovery_key},
      {"memory", &appliance->memory},
      {"cluster_name", &appliance->setup.cluster_name},
      {"hostname", &appliance->setup.name},
      {"rack", &appliance->setup.rack},
      {"site", &appliance->setup.site},
      {"replace", &appliance->setup.replaces},
      {"force", &appliance->force},
      {"address", &appliance->setup.address},
      {"port", &appliance->port}};
  const auto found = settings.find(Text(key));
  if (found == settings.end()) {
    const auto add_key = [](std::string* all, const auto& one) { *all += one.first; };
    return Report(SP_EINVAL, absl::StrCat("no such setting: ", Text(key), "; valid settings are ",
                                          absl::StrJoin(settings, ", ", add_key)));
  }
  *found->second = Text(value);
  return SP_OK;
}

int sp_appliance_add_disk(sp_appliance* appliance, const char* path, uint64_t create_size) {
  if (const int error = RequireClosed(appliance)) return error;
  const sp_drive drive = {path, create_size, nullptr, 0};
  return sp_appliance_add_drive(appliance, &drive, nullptr);
}

int sp_appliance_add_drive(sp_appliance* appliance, const sp_drive* drive, uint32_t* disk) {
  if (appliance == nullptr) return Missing("appliance");
  if (drive == nullptr || Text(drive->path).empty()) return Missing("path");
  if (!IsOpen(appliance)) {
    appliance->options.disks.push_back(DriveOf(*drive));
    return SP_OK;
  }
  if (const int error = RequireOpen(appliance)) return error;
  return AddDrive(*appliance, *drive, {}, disk);
}

int sp_appliance_replace_drive(sp_appliance* appliance, uint32_t old_disk, const sp_drive* drive,
                               uint32_t* disk) {
  if (const int error = RequireOpen(appliance)) return error;
  if (drive == nullptr || Text(drive->path).empty()) return Missing("path");
  sp_cluster* const cluster = &appliance->running->cluster;
  DiskInfo old;
  if (const int error = FindDisk(cluster, old_disk, old)) return error;
  if (!appliance->running->servers->Owns(old.disk())) {
    return Report(SP_EINVAL, absl::StrCat("disk ", old_disk, " belongs to host ", old.host(),
                                          "; replace it there"));
  }
  const bool is_up = old.disk().state() == Disk::UP;
  DiskRemoveRequest remove;
  remove.set_disk(old_disk);
  if (!is_up) Command(cluster, remove);  // Its node may still hold the path, or may not run.
  uint32_t added = 0;
  const auto& groups = old.placement_groups();
  if (const int error = AddDrive(*appliance, *drive, {groups.begin(), groups.end()}, &added)) {
    return error;
  }
  if (disk != nullptr) *disk = added;
  if (added == old_disk) return SP_OK;  // It is the old drive, which works again.
  const int error =
      is_up ? sp_disk_drain(cluster, old_disk, 1) : sp_disk_forget(cluster, old_disk, 0);
  if (error == SP_OK) return error;
  return Report(error, absl::StrCat("disk ", added, " was added, but ", sp_last_message()),
                storpool::capi::LastDetails());
}

int sp_appliance_replace_drive_wait(sp_appliance* appliance, uint32_t old_disk,
                                    const sp_drive* drive, const sp_replace_options* options,
                                    uint32_t* disk) {
  if (const int error = RequireOpen(appliance)) return error;
  if (drive == nullptr || Text(drive->path).empty()) return Missing("path");
  const sp_replace_options given = options != nullptr ? *options : sp_replace_options{};
  return Report(Shielded([&] {
    const auto on_progress = [&given](const storpool::host::DrainProgress& left) {
      return given.progress == nullptr || given.progress(given.user, left.bytes_left) != 0;
    };
    const auto id = appliance->running->servers->ReplaceDisk(
        old_disk, DriveOf(*drive),
        {.force = given.force != 0, .dry_run = given.dry_run != 0, .on_progress = on_progress});
    if (id.ok() && disk != nullptr) *disk = *id;
    return id.status();
  }));
}

int sp_appliance_open(sp_appliance* appliance, const char* directory) {
  return Start(appliance, directory, [=] { return Appliance::Open(appliance->options); });
}

int sp_appliance_recover(sp_appliance* appliance, const char* directory, int force) {
  return Start(appliance, directory,
               [=] { return Appliance::Recover(appliance->options, force != 0); });
}

int sp_appliance_create_cluster(sp_appliance* appliance, const char* directory) {
  return Start(appliance, directory,
               [=] { return Appliance::OpenHost(appliance->options, appliance->setup); });
}

int sp_appliance_join_cluster(sp_appliance* appliance, const char* directory, const char* token) {
  return Start(appliance, directory, [=] {
    host::HostSetupOptions setup = appliance->setup;
    setup.token = Text(token);
    return Appliance::OpenHost(appliance->options, setup);
  });
}

int sp_appliance_continue_cluster(sp_appliance* appliance, const char* directory,
                                  const char* without) {
  return Start(appliance, directory, [=] {
    return Appliance::ContinueHost(appliance->options,
                                   absl::StrSplit(Text(without), ',', absl::SkipEmpty()),
                                   appliance->setup.force);
  });
}

int sp_appliance_rebuild_cluster(sp_appliance* appliance, const char* directory,
                                 const char* cluster_file, sp_rebuild_waiter wait, void* context) {
  if (wait == nullptr) return Missing("wait");
  return Start(appliance, directory, [=] {
    host::HostSetupOptions setup = appliance->setup;
    setup.rebuilds = true;
    setup.cluster_file = Text(cluster_file);
    return Appliance::OpenHost(
        appliance->options, setup, [=](const std::string& token, const auto& absent) {
          return wait(context, token.c_str(), absl::StrJoin(absent, ",").c_str()) != 0;
        });
  });
}

int sp_appliance_join_as_witness(sp_appliance* appliance, const char* directory,
                                 const char* token) {
  return Start(appliance, directory, [=] {
    host::HostSetupOptions setup = appliance->setup;
    setup.token = Text(token);
    setup.witness = true;
    return Appliance::OpenHost(appliance->options, setup);
  });
}

int sp_appliance_join_token(sp_appliance* appliance, uint64_t lifetime_s, char* token) {
  if (const int error = RequireOpen(appliance)) return error;
  if (token == nullptr) return Missing("token");
  if (appliance->running->servers->access().client != ClientId()) {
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
  return IsOpen(appliance) ? appliance->running->servers->access().admin_address.c_str() : "";
}

const char* sp_appliance_nbd_address(const sp_appliance* appliance) {
  return IsOpen(appliance) ? appliance->running->servers->nbd_address().c_str() : "";
}

int sp_appliance_export(sp_appliance* appliance, const char* name) {
  if (const int error = RequireOpen(appliance)) return error;
  const appliance::ApplianceOptions& options = appliance->options;
  if (options.nbd.empty() && options.iscsi.empty() && options.vhost.empty()) {
    return Report(SP_EINVAL,
                  "cannot export: open the appliance with an nbd or iscsi address, or with vhost");
  }
  AttachRequest request;
  request.set_volume(Text(name));
  request.set_client(ExportClient(*appliance));
  return Command(&appliance->running->cluster, request);
}

int sp_appliance_unexport(sp_appliance* appliance, const char* name) {
  if (const int error = RequireOpen(appliance)) return error;
  return sp_volume_detach(&appliance->running->cluster, name, ExportClient(*appliance), 0);
}

int sp_appliance_export_list(sp_appliance* appliance, sp_export_visitor visit, void* context) {
  if (const int error = RequireOpen(appliance)) return error;
  AttachListRequest request;
  request.set_client(ExportClient(*appliance));
  std::string target;
  const auto convert = [&, &options = appliance->options](const Attachment& one) {
    if (!options.iscsi.empty()) target = controller::TargetOfAttached(one.global_id());
    return sp_export{one.volume_name().c_str(), options.nbd.empty() ? "" : one.device().c_str(),
                     target.c_str(), one.vhost_socket().c_str()};
  };
  return VisitEach(&appliance->running->cluster, request, &AttachListAnswer::mutable_attachments,
                   convert, visit, context);
}

int sp_appliance_add_location(sp_appliance* appliance, const sp_location* location) {
  if (const int error = RequireOpen(appliance)) return error;
  if (location == nullptr || Text(location->url).empty()) return Missing("url");
  const std::string url = location->url, name = Text(location->name);
  const std::map<std::string, std::string> settings = {
      {"URL", url.find("://") == std::string::npos ? appliance::AbsolutePath(url) : url},
      {"KEY_FILE", appliance::AbsolutePath(Text(location->key_file))},
      {"AWS_ACCESS_KEY_ID", Text(location->access_key_id)},
      {"AWS_SECRET_ACCESS_KEY", Text(location->secret_access_key)},
      {"AWS_REGION", Text(location->region)},
      {"CA_FILE", appliance::AbsolutePath(Text(location->ca_file))}};
  sp_appliance::Running& running = *appliance->running;
  bool has_changed = false;
  const absl::Status saved = Shielded([&] {
    SP_ASSIGN_OR_RETURN(has_changed, running.servers->SaveLocation(name, settings));
    return absl::OkStatus();
  });
  if (!saved.ok()) return Report(saved);
  BackupLocationChangeRequest request;
  request.set_what(BackupLocationChangeRequest::ADD);
  request.set_name(name);
  const int error = Command(&running.cluster, request);
  if (error != SP_OK && error != SP_EEXIST) return error;
  return error == SP_OK || has_changed ? RefreshLocation(&running.cluster, name) : SP_OK;
}

int sp_appliance_wait(sp_appliance* appliance, int64_t timeout_ms) {
  if (const int error = RequireOpen(appliance)) return error;
  return Report(appliance->running->servers->AwaitFailure(DeadlineIn(timeout_ms)));
}

void sp_appliance_free(sp_appliance* appliance) {
  if (IsOpen(appliance) && (IsForked() || IsExiting())) return;
  if (IsOpen(appliance)) {
    Shielded([appliance] { return appliance->running.reset(), absl::OkStatus(); }).IgnoreError();
  }
  delete appliance;
}

}  // extern "C"

}  // namespace storpool::capi
