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

  // The same with a flash journal, for a hard disk.
  DiskPath WithJournal(const DiskPath& flash) const {
    DiskPath both = *this;
    both.journal = flash.path;
    both.journal_create_size = flash.create_size;
    return both;
  }

  std::filesystem::path path;
  uint64_t create_size;
  std::filesystem::path journal;
  uint64_t journal_create_size = 0;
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
  std::filesystem::path vhost = {};  // a directory for vhost-user-blk sockets; empty: none
  std::string metrics = {};          // for the dashboard and Prometheus, where metadata runs
  // Encrypts the disks that are formatted: a file, which the first start creates if it is missing,
  // "credential:NAME" or "command:PROGRAM". Keep it off the disks.
  std::string disk_key = {};
  // A second key of each disk. Give it at the first start, and then remove it from the machine.
  // Given again, it replaces a lost disk key.
  std::string recovery_key = {};
  // Bytes for the index caches of all disks, at least 64 MiB for each; 0: 256 MiB for each. A disk
  // needs 24 MiB more for each TiB.
  uint64_t memory = 0;
};

struct ReplaceOptions {
  bool force = false;    // gives up an old disk that is out even if no other copy of its data is up
  bool dry_run = false;  // only checks
  // Called during a drain; must not throw. False ends the wait with kBusy, but not the drain.
  std::function<bool(uint64_t bytes_left)> on_progress = nullptr;
};

struct RebuildOptions {
  // Called twice a second on another thread while `hosts`, separated by commas, have yet to join
  // with `token`; must not throw. False, or no function, ends the wait with kBusy.
  std::function<bool(const std::string& token, const std::string& hosts)> on_wait = nullptr;
  std::filesystem::path cluster_file = {};  // a copy of the former one; empty: a new secret
};

// Where an exported volume is; empty for a protocol that is not served.
struct ExportedVolume {
  std::string volume, nbd_uri, iscsi_target, vhost_socket;
};

// A directory or bucket for backups.
struct BackupLocation {
  std::string name = {};
  std::string url = {};                 // a directory that exists, or https://HOST/BUCKET[/PREFIX]
  std::filesystem::path key_file = {};  // encrypts the backups; nothing can be restored without it
  std::string access_key_id = {}, secret_access_key = {}, region = {};
  std::filesystem::path ca_file = {};
};

// As for `storpoolctl cluster create`, with the same defaults for what is empty or 0.
struct HostOptions {
  std::string cluster_name = {};  // but by default random, because iSCSI names contain it
  std::string hostname = {};
  std::string rack = {};
  std::string address = {};  // an IP address that the other hosts can reach
  uint16_t port = 0;
  ApplianceOptions exports = {};  // `admin` is ignored
  std::string site = {};
  std::string replace = {};  // a lost host whose place a join takes
  bool force = false;        // even if only that host's missing disks have some current data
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
  // failed, the appliance logs that and starts without it. Locks of an earlier run end.
  //
  // Refused, with nothing changed: a disk that holds anything else (kExists), a directory or disk
  // in use (kBusy), a directory of a newer release, and an address that cannot be bound.
  static Result<Appliance> Open(const std::filesystem::path& directory,
                                const std::vector<DiskPath>& disks,
                                const ApplianceOptions& options = {});

  // As Open, but if the directory is lost, first makes it again from the disks. Backup locations
  // and schedules must be added again. kBusy: a disk is missing. `force` goes on without it, and
  // loses the writes that only it had. A host of a cluster calls JoinCluster with its disks
  // instead.
  static Result<Appliance> Recover(const std::filesystem::path& directory,
                                   const std::vector<DiskPath>& disks,
                                   const ApplianceOptions& options = {}, bool force = false) {
    return Start(disks, {.exports = options}, [&](sp_appliance* handle) {
      return sp_appliance_recover(handle, directory.c_str(), force);
    });
  }

  // Make this process the first host of a cluster, or a further one, exactly like `storpoolctl
  // cluster create` and `cluster join`; a cluster may have hosts of both kinds. A host with disks
  // needs etcd in PATH, and one without disks is a client only.
  //
  // The same call restarts the host, even if the token has expired, and finishes a call that was
  // interrupted. It waits for metadata's quorum, for two minutes at most, and treats disks and
  // locks as Open does.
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
  // Likewise a host that only votes in metadata, so that two hosts or two sites can fail over. It
  // needs etcd in PATH.
  static Result<Appliance> JoinAsWitness(const std::string& token,
                                         const std::filesystem::path& directory,
                                         const HostOptions& options = {}) {
    return Start({}, options, [&](sp_appliance* handle) {
      return sp_appliance_join_as_witness(handle, directory.c_str(), token.c_str());
    });
  }
  // Restarts a surviving host after metadata has lost its quorum for good, like `storpoolctl
  // cluster continue`. The `lost` hosts must be off, and stay off. Without any it changes nothing,
  // and its error names the hosts that do not answer and the volumes that may lose writes.
  //
  // Volumes whose current data only the lost hosts have stay down. `options.force` gives that data
  // up, and takes an empty `lost` to mean all hosts that do not answer. kBusy: metadata has a
  // quorum, or a lost host answers. Later starts use the host's usual call.
  static Result<Appliance> ContinueCluster(const std::filesystem::path& directory,
                                           const std::vector<std::string>& lost,
                                           const HostOptions& options = {}) {
    std::string without;
    for (const std::string& host : lost) without += host + ",";
    return Start({}, options, [&](sp_appliance* handle) {
      return sp_appliance_continue_cluster(handle, directory.c_str(), without.c_str());
    });
  }
  // Brings a cluster back from this host's drives after all hosts have lost their directories, like
  // `storpoolctl cluster rebuild`. Call it on one host. No drive is erased, and the log names what
  // may be lost. `options.force` does without those of the host's drives that are not listed.
  //
  // It returns when each other host with disks has called JoinCluster with its drives. kBusy:
  // `on_wait` has returned false, or a host of the cluster still answers. The same call finishes an
  // interrupted one, and restarts the host later. If a host is permanently lost, call
  // ContinueCluster instead. A join waits 15 minutes at most for the other hosts.
  static Result<Appliance> RebuildCluster(const std::filesystem::path& directory,
                                          const std::vector<DiskPath>& disks,
                                          RebuildOptions rebuild, const HostOptions& options = {}) {
    const auto wait = [](void* context, const char* token, const char* hosts) noexcept -> int {
      const auto& on_wait = static_cast<RebuildOptions*>(context)->on_wait;
      return on_wait && on_wait(token, hosts);
    };
    return Start(disks, options, [&](sp_appliance* handle) {
      return sp_appliance_rebuild_cluster(handle, directory.c_str(), rebuild.cluster_file.c_str(),
                                          wait, &rebuild);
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

  // Formats a blank drive, starts to use it, and returns its disk's id. Later starts use it, listed
  // or not, until Cluster::ForgetDisk.
  Result<uint32_t> AddDisk(const DiskPath& drive) const {
    const sp_drive value = ToC(drive);
    return detail::Fetch<uint32_t>(sp_appliance_add_drive, handle_.get(), &value);
  }
  // The same, in the placement groups of a disk of this appliance. If that is up, it is drained:
  // forget it when it has no chains left. Otherwise it is forgotten at once.
  Result<uint32_t> ReplaceDisk(uint32_t old_disk, const DiskPath& drive) const {
    const sp_drive value = ToC(drive);
    return detail::Fetch<uint32_t>(sp_appliance_replace_drive, handle_.get(), old_disk, &value);
  }
  // The same, but waits until the old disk is empty, and forgets it. Refused beforehand if that
  // disk cannot be drained, or is out with the last copy of anything. It can be repeated.
  Result<uint32_t> ReplaceDiskAndWait(uint32_t old_disk, const DiskPath& drive,
                                      ReplaceOptions options = {}) const {
    const sp_drive value = ToC(drive);
    const auto tell = [](void* user, uint64_t bytes_left) noexcept -> int {
      const auto& on_progress = static_cast<ReplaceOptions*>(user)->on_progress;
      return !on_progress || on_progress(bytes_left);
    };
    const sp_replace_options how = {options.force, options.dry_run, tell, &options};
    return detail::Fetch<uint32_t>(sp_appliance_replace_drive_wait, handle_.get(), old_disk, &value,
                                   &how);
  }

  // Adds a location or changes its settings, unless it cannot be read with them. From now on, also
  // after a restart, the appliance runs backups. In a cluster, give every location to each host
  // that has one.
  Result<> AddLocation(const BackupLocation& l) const {
    const sp_location value = {l.name.c_str(),
                               l.url.c_str(),
                               l.key_file.c_str(),
                               l.access_key_id.c_str(),
                               l.secret_access_key.c_str(),
                               l.region.c_str(),
                               l.ca_file.c_str()};
    return detail::Check(sp_appliance_add_location(handle_.get(), &value));
  }

  // Serves a volume, or a snapshot read-only, by each protocol of the options. Exports persist
  // across restarts. An export counts as a writer for OpenOptions::exclusive.
  Result<> Export(const Image& image) const {
    return image.Check(sp_appliance_export(handle_.get(), image.reference()));
  }
  // kBusy: a host is connected to it.
  Result<> Unexport(const Image& image) const {
    return image.Check(sp_appliance_unexport(handle_.get(), image.reference()));
  }
  Result<std::vector<ExportedVolume>> ListExports() const {
    const auto convert = [](const sp_export* e) {
      return ExportedVolume{e->volume, e->nbd_uri, e->iscsi_target, e->vhost_socket};
    };
    return detail::Collect<ExportedVolume>(convert, sp_appliance_export_list, handle_.get());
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
  static sp_drive ToC(const DiskPath& d) {
    return {d.path.c_str(), d.create_size, d.journal.c_str(), d.journal_create_size};
  }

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
      {"nbd", options.nbd},
      {"nbd_tls", options.nbd_tls},
      {"iscsi", options.iscsi},
      {"iscsi_chap", options.iscsi_chap},
      {"admin", options.admin},
      {"cluster_name", host.cluster_name},
      {"hostname", host.hostname},
      {"rack", host.rack},
      {"site", host.site},
      {"replace", host.replace},
      {"force", host.force ? "yes" : "no"},
      {"address", host.address},
      {"port", std::to_string(host.port)},
      {"vhost", options.vhost},
      {"metrics", options.metrics},
      {"disk_key", options.disk_key},
      {"recovery_key", options.recovery_key},
      {"memory", std::to_string(options.memory)}};
  int code = SP_OK;
  for (const auto& [key, value] : settings) {
    if (code == SP_OK) code = sp_appliance_set(handle, key, value.c_str());
  }
  for (const DiskPath& disk : disks) {
    const sp_drive drive = ToC(disk);
    if (code == SP_OK) code = sp_appliance_add_drive(handle, &drive, nullptr);
  }
  if (code == SP_OK) code = open(handle);
  if (code != SP_OK) return detail::LastError(code);
  return appliance;
}

}  // namespace storpool::inline v1
