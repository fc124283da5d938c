// A whole cluster inside the process: metadata, storage nodes and clients, on their own threads.
//
//   auto box = storpool::Appliance::Open("/var/lib/box", {"/dev/sdb", "/dev/sdc"},
//                                        {.nbd = "127.0.0.1:10809"}).value();
//   box.cluster().PutTemplate({.name = "mirror", .replication = 2}).value();
//   box.Export(box.cluster().EnsureVolume("db", 10_GiB, "mirror").value()).value();
//   box.Wait().value();
//
// Each disk is a node and failure domain of its own, so N copies need N disks (at most 63).
// Appliances on several machines form one cluster with CreateCluster and JoinCluster instead.
// Link storpool::appliance instead of storpool::storpool.
#pragma once

#include <storpool/cluster.h>
#include <storpool_appliance.h>

#include <chrono>
#include <concepts>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace storpool::inline v1 {

// A block device or file: "/dev/sdb", or {"/srv/disk1", 100_GiB} to create the file if it is
// missing.
struct DiskPath {
  DiskPath(const std::convertible_to<std::filesystem::path> auto& where, uint64_t size = 0)
      : path(where), create_size(size) {}

  std::filesystem::path path;
  uint64_t create_size;
};

// Addresses are "host:port". Without nbd_tls or iscsi_chap, anyone who can reach the address has
// access to the exported volumes.
struct ApplianceOptions {
  std::string nbd = {};                   // where to serve NBD; empty: nowhere
  std::filesystem::path nbd_tls = {};     // a directory of certificates or a file of keys
  std::string iscsi = {};                 // where to serve iSCSI; empty: nowhere
  std::filesystem::path iscsi_chap = {};  // a file of accounts
  // For storpoolctl and Cluster::Connect, with the cluster file DIRECTORY/appliance/cluster.
  std::string admin = "127.0.0.1:0";
};

// As for `storpoolctl cluster create`, with the same defaults for what is empty or 0.
struct HostOptions {
  std::string cluster_name = {};
  std::string hostname = {};
  std::string rack = {};
  std::string address = {};  // an IP address that the other hosts can reach
  uint16_t port = 0;
  ApplianceOptions exports = {};  // `admin` is ignored
};

// A copyable, thread-safe handle. The appliance shuts down cleanly when its last handle, and the
// last Cluster, Volume, Snapshot and Device obtained from it, are destroyed. If the process exits
// first, no completed write is lost.
class Appliance {
 public:
  // Creates the cluster, with its metadata in `directory`, or restarts it, also after a crash.
  //
  // Disks are recognized by their contents, so their order and paths may change. Blank ones are
  // formatted, and disks in no placement group join "default". If a known disk is missing or has
  // failed, the appliance logs that and starts without it.
  //
  // Refused, with nothing changed: a disk that holds anything else (kExists), a directory or disk
  // in use (kBusy), a directory of a newer release, and an address that cannot be bound.
  static Result<Appliance> Open(const std::filesystem::path& directory,
                                const std::vector<DiskPath>& disks,
                                const ApplianceOptions& options = {});

  // Make this process the first host of a cluster, or a further one, exactly like `storpoolctl
  // cluster create` and `cluster join`; a cluster may have hosts of both kinds. A host with disks
  // needs etcd in PATH, and one without disks is a client only.
  //
  // The same call restarts the host, even if the token has expired, and finishes a call that was
  // interrupted. It waits for metadata's quorum, for two minutes at most.
  static Result<Appliance> CreateCluster(const std::filesystem::path& directory,
                                         const std::vector<DiskPath>& disks,
                                         const HostOptions& options = {}) {
    return Start(disks, options, [&](sp_appliance* handle) {
      return sp_appliance_create_cluster(handle, directory.c_str());
    });
  }
  static Result<Appliance> JoinCluster(const std::string& token,
                                       const std::filesystem::path& directory,
                                       const std::vector<DiskPath>& disks,
                                       const HostOptions& options = {}) {
    return Start(disks, options, [&](sp_appliance* handle) {
      return sp_appliance_join_cluster(handle, directory.c_str(), token.c_str());
    });
  }
  // For JoinCluster on any number of hosts. It gives full access to the cluster.
  Result<std::string> CreateJoinToken(std::chrono::seconds lifetime = std::chrono::hours(1)) const {
    char token[SP_JOIN_TOKEN_MAX];
    const int code =
        sp_appliance_join_token(handle_.get(), static_cast<uint64_t>(lifetime.count()), token);
    if (code != SP_OK) return detail::LastError(code);
    return std::string(token);
  }

  Cluster cluster() const { return Cluster({handle_, sp_appliance_cluster(handle_.get())}); }

  // The addresses with the ports that were bound.
  std::string nbd_address() const { return sp_appliance_nbd_address(handle_.get()); }
  std::string admin_address() const { return sp_appliance_admin_address(handle_.get()); }

  // Serves a volume, or a snapshot read-only, as nbd://ADDRESS/NAME and as an iSCSI target. Exports
  // persist across restarts. An export counts as a writer for OpenOptions::exclusive.
  Result<> Export(const Image& image) const {
    return detail::Check(sp_appliance_export(handle_.get(), image.reference()));
  }
  // kBusy: a host is connected to it.
  Result<> Unexport(const Image& image) const {
    return detail::Check(sp_appliance_unexport(handle_.get(), image.reference()));
  }

  // Blocks until a failure that only a restart repairs, such as a directory that can no longer be
  // written, and returns it. Succeeds if `timeout` passes first. The appliance serves regardless of
  // whether a thread waits here.
  Result<> Wait(std::chrono::milliseconds timeout = std::chrono::milliseconds::max()) const {
    return detail::Check(sp_appliance_wait(handle_.get(), timeout.count()));
  }

 private:
  Appliance() : handle_(sp_appliance_new(), sp_appliance_free) {}
  static Result<Appliance> Start(const std::vector<DiskPath>& disks, const HostOptions& host,
                                 const std::function<int(sp_appliance*)>& open);

  std::shared_ptr<sp_appliance> handle_;
};

inline Result<Appliance> Appliance::Open(const std::filesystem::path& directory,
                                         const std::vector<DiskPath>& disks,
                                         const ApplianceOptions& options) {
  return Start(disks, {.exports = options},
               [&](sp_appliance* handle) { return sp_appliance_open(handle, directory.c_str()); });
}

inline Result<Appliance> Appliance::Start(const std::vector<DiskPath>& disks,
                                          const HostOptions& host,
                                          const std::function<int(sp_appliance*)>& open) {
  const ApplianceOptions& options = host.exports;
  Appliance appliance;
  sp_appliance* const handle = appliance.handle_.get();
  const std::pair<const char*, std::string> settings[] = {
      {"nbd", options.nbd},        {"nbd_tls", options.nbd_tls},
      {"iscsi", options.iscsi},    {"iscsi_chap", options.iscsi_chap},
      {"admin", options.admin},    {"cluster_name", host.cluster_name},
      {"hostname", host.hostname}, {"rack", host.rack},
      {"address", host.address},   {"port", std::to_string(host.port)}};
  int code = SP_OK;
  for (const auto& [key, value] : settings) {
    if (code == SP_OK) code = sp_appliance_set(handle, key, value.c_str());
  }
  for (const DiskPath& disk : disks) {
    if (code == SP_OK) code = sp_appliance_add_disk(handle, disk.path.c_str(), disk.create_size);
  }
  if (code == SP_OK) code = open(handle);
  if (code != SP_OK) return detail::LastError(code);
  return appliance;
}

}  // namespace storpool::inline v1
