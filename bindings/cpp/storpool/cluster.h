// A connection to a cluster, remote or embedded (appliance.h).
//
//   auto cluster = storpool::Cluster::Connect().value();
//   auto volume = cluster.EnsureVolume("db", 10_GiB, "ssd").value();
//   auto device = volume.Open({.exclusive = true}).value();
//
// Copies of a Cluster share the connection, as do the volumes, snapshots and devices obtained from
// it. It closes with the last of them, so they can be destroyed in any order. All methods are
// thread-safe, block until metadata has answered, and follow a metadata failover.
//
// sp_set_logger in <storpool.h> receives the library's log; that header also has the rule for
// fork().
#pragma once

#include <storpool/detail.h>
#include <storpool/literals.h>
#include <storpool/placement.h>
#include <storpool/result.h>
#include <storpool/volume.h>

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace storpool::inline v1 {

// Empty members come from `config_file` or, without one, from /etc/storpool.conf and the
// environment.
struct ConnectOptions {
  std::filesystem::path config_file = {};
  std::string metadata = {};                // "host:port" of each daemon, separated by commas
  std::filesystem::path cluster_file = {};  // identifies the cluster and holds its secret
  std::string encryption = {};              // "auto", "control", or "data" to encrypt I/O too
  std::filesystem::path authority = {};     // the CA of metadata's certificate, if it is external
  // 0: metadata leases a client id (feature level 4), and detaches its volumes if the process dies.
  // Otherwise a fixed id from 1 to 4095, which one process can use at a time.
  uint32_t client = 0;
  // For connecting, and for each later management call. Negative: no limit.
  std::chrono::milliseconds timeout = std::chrono::seconds(60);
};

class Cluster {
 public:
  // kPermissionDenied: another cluster, or a wrong secret. kTimedOut: metadata did not answer.
  static Result<Cluster> Connect(const ConnectOptions& options = {});

  uint32_t client_id() const { return sp_cluster_client(native_handle()); }

  // ---- Volumes and snapshots, which share one name space ----

  // kExists: the name is taken. Size 0: the template's.
  Result<Volume> CreateVolume(const std::string& name, uint64_t size,
                              const std::string& template_name) const {
    const int code = sp_volume_create(native_handle(), name.c_str(), size, template_name.c_str());
    return code == SP_OK ? GetVolume(name) : detail::LastError(code);
  }
  // Creates the volume unless it exists. kExists: it is smaller, or has another template.
  Result<Volume> EnsureVolume(const std::string& name, uint64_t size,
                              const std::string& template_name) const;

  // By name, or by "~" and the global id. kNotFound if there is none.
  Result<Volume> GetVolume(const std::string& name) const {
    return Image::Get<Volume>(connection_, name);
  }
  Result<Snapshot> GetSnapshot(const std::string& name) const {
    return Image::Get<Snapshot>(connection_, name);
  }
  Result<std::vector<Volume>> ListVolumes() const {
    return Image::List<Volume>(connection_, sp_volume_list);
  }
  Result<std::vector<Snapshot>> ListSnapshots() const {
    return Image::List<Snapshot>(connection_, sp_snapshot_list, nullptr);
  }

  // ---- Placement ----

  Result<std::vector<Disk>> ListDisks() const {
    return detail::Collect<Disk>(detail::ToDisk, sp_disk_list, native_handle());
  }

  // Creates the group, or gives it exactly these disks. Data moves in the background.
  Result<> PutGroup(const PlacementGroup& group) const {
    const sp_group value = detail::ToC(group);
    return detail::Check(sp_group_put(native_handle(), &value));
  }
  Result<std::vector<PlacementGroup>> ListGroups() const {
    return detail::Collect<PlacementGroup>(detail::ToGroup, sp_group_list, native_handle());
  }
  // kBusy: a template uses it.
  Result<> DeleteGroup(const std::string& name) const {
    return detail::Check(sp_group_delete(native_handle(), name.c_str()));
  }

  // Creates or updates the template. Of an update, only min_copies affects existing volumes.
  // kNoSpace: its groups span too few failure domains.
  Result<> PutTemplate(const Template& settings) const {
    const sp_template value = detail::ToC(settings);
    return detail::Check(sp_template_put(native_handle(), &value));
  }
  Result<std::vector<Template>> ListTemplates() const {
    return detail::Collect<Template>(detail::ToTemplate, sp_template_list, native_handle());
  }
  Result<> DeleteTemplate(const std::string& name) const {
    return detail::Check(sp_template_delete(native_handle(), name.c_str()));
  }

  // ---- Everything else ----

  // Calls a non-streaming method of the gRPC service storpool.Admin, in protobuf's JSON mapping:
  //   cluster.Call("VolumeRevert", R"({"name": "db", "toSnapshot": "monday"})")
  Result<std::string> Call(const std::string& method, const std::string& request = "{}") const {
    char* answer = nullptr;
    const int code = sp_call(native_handle(), method.c_str(), request.c_str(), &answer);
    const std::unique_ptr<char, void (*)(char*)> owner(answer, sp_free);
    if (code != SP_OK) return detail::LastError(code);
    return std::string(answer);
  }

  // For the C API. The cluster keeps ownership.
  sp_cluster* native_handle() const { return connection_.get(); }

 private:
  friend class Appliance;

  explicit Cluster(detail::Connection connection) : connection_(std::move(connection)) {}

  detail::Connection connection_;
};

inline Result<Cluster> Cluster::Connect(const ConnectOptions& options) {
  Cluster cluster(detail::Connection(sp_cluster_new(), sp_cluster_free));
  sp_cluster* const handle = cluster.native_handle();
  const std::pair<const char*, std::string> settings[] = {
      {"metadata", options.metadata},
      {"cluster", options.cluster_file},
      {"encryption", options.encryption},
      {"authority", options.authority},
      {"client", options.client == 0 ? "auto" : std::to_string(options.client)},
      {"timeout", std::to_string(options.timeout.count())}};
  int code = SP_OK;
  for (const auto& [key, value] : settings) {
    if (code == SP_OK && !value.empty()) code = sp_cluster_set(handle, key, value.c_str());
  }
  if (code == SP_OK) code = sp_cluster_configure(handle, options.config_file.c_str());
  if (code == SP_OK) code = sp_cluster_connect(handle, options.timeout.count());
  if (code != SP_OK) return detail::LastError(code);
  return cluster;
}

inline Result<Volume> Cluster::EnsureVolume(const std::string& name, uint64_t size,
                                            const std::string& template_name) const {
  Result<Volume> volume = CreateVolume(name, size, template_name);
  if (volume || volume.error().code() != ErrorCode::kExists) return volume;
  volume = GetVolume(name);
  if (!volume || (volume->size() >= size && volume->template_name() == template_name))
    return volume;
  return Error(ErrorCode::kExists, "volume " + name + " exists with " +
                                       std::to_string(volume->size()) + " bytes and template \"" +
                                       volume->template_name() +
                                       "\"; change it, or choose another name");
}

}  // namespace storpool::inline v1
