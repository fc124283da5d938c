// What all appliances do, whether they are a whole cluster or one host of one: they take a list of
// drives and further drives while they run, end their predecessor's sessions, and run backups.
//
// Invariants: disks carry their own ids, so a start finishes whatever an interrupted one began. No
// disk is formatted until the whole list has been accepted.
#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/appliance/options.h"
#include "lib/embed/client_server.h"
#include "lib/embed/metadata_server.h"
#include "lib/embed/node_server.h"
#include "lib/host/replacement.h"
#include "lib/host/setup.h"
#include "lib/rpc/admin_client.h"

namespace storpool::appliance {

class BackupRunner;

class Appliance {
 public:
  // How the host program connects.
  struct Access {
    std::vector<std::string> metadata;
    std::string admin_address, cluster_file, state_folder;
    ClientId client;          // 0: it leases one,
    std::string client_name;  // by which its successor recognizes it
    ClientId export_client;   // what is attached to this one is served
  };

  // Creates or restarts a whole cluster with a node for each disk, because the copies of a chain
  // never share a node.
  static absl::StatusOr<std::unique_ptr<Appliance>> Open(const ApplianceOptions& options);
  // The same after its directory was lost. With `force` it goes on without disks that are missing.
  static absl::StatusOr<std::unique_ptr<Appliance>> Recover(const ApplianceOptions& options,
                                                            bool force);
  // Sets up or restarts a host, as `storpoolctl cluster create ... directory DIR` and `join` do.
  // After a rebuild it waits for the other hosts with disks: as long as `on_wait` returns true, or
  // without that for some minutes.
  using OnWait =
      std::function<bool(const std::string& token, const std::vector<std::string>& absent)>;
  static absl::StatusOr<std::unique_ptr<Appliance>> OpenHost(const ApplianceOptions& options,
                                                             host::HostSetupOptions setup,
                                                             const OnWait& on_wait = nullptr);
  // Restarts a host as `storpoolctl cluster continue` does.
  static absl::StatusOr<std::unique_ptr<Appliance>> ContinueHost(const ApplianceOptions& options,
                                                                 std::vector<std::string> lost,
                                                                 bool force);
  virtual ~Appliance();

  // Any thread, like all that follows.
  const Access& access() const { return access_; }
  const std::string& nbd_address() const { return exporter_->nbd_address(); }
  virtual bool Owns(const Disk& disk) const = 0;

  // Returns its id once it serves. Without `groups` it joins those that a listed drive would.
  absl::StatusOr<uint32_t> AddDisk(const embed::HostDrive& drive,
                                   const std::vector<std::string>& groups = {});
  // The same in the groups of `old_disk`. Returns when that is empty and forgotten.
  absl::StatusOr<uint32_t> ReplaceDisk(uint32_t old_disk, const embed::HostDrive& drive,
                                       const host::ReplacementOptions& options);
  // Removes what is left of disks that metadata has forgotten.
  virtual absl::Status DropForgotten() { return absl::OkStatus(); }
  // Writes the file of a backup location, and runs backups from now on. False: it is as it was.
  absl::StatusOr<bool> SaveLocation(const std::string& name,
                                    const std::map<std::string, std::string>& settings);
  // The first failure that only a restart repairs; OK if there is none by `deadline`.
  absl::Status AwaitFailure(std::chrono::steady_clock::time_point deadline);

 protected:
  explicit Appliance(const ApplianceOptions& options);

  // "appliance." and random letters, which make global ids and iSCSI names unique.
  static std::string DrawClusterName();
  absl::Status CheckMemory(size_t disks) const;
  // Creates the key file if the options name one that is missing; returns whether it did.
  absl::StatusOr<bool> CreateKeyFile() const;

  // These fill in what the options and `access_` say.
  embed::MetadataServerOptions MetadataOptions();
  embed::NodeServerOptions NodeOptions() const;
  embed::ClientServerOptions ClientOptions() const;
  embed::ClientServerOptions WithFrontEnds(embed::ClientServerOptions client) const;

  // The steps of a start, in this order, once `cluster_` and `access_` are set.
  absl::Status StartExporter(embed::ClientServerOptions client);
  // Checks the listed and the added drives, and formats those that are blank. `is_new`: whether the
  // directory is.
  absl::StatusOr<std::vector<embed::AssignedDisk>> PrepareDisks(bool is_new);
  absl::Status CheckOneOpens(const std::vector<embed::AssignedDisk>& disks) const;
  absl::Status FinishStart();
  // Before metadata and the nodes stop.
  void StopClients();

  virtual void Limit(embed::KnownDisks& known) const = 0;
  virtual absl::Status Serve(const embed::AssignedDisk& disk) = 0;
  // Keeps the next start from using a disk that is about to be forgotten, unless it is listed.
  virtual absl::Status Drop(const DiskInfo& /*disk*/) { return absl::OkStatus(); }
  // Where own disks go that are in no placement group.
  virtual std::map<std::string, std::vector<uint32_t>> Groups(
      const DiskListAnswer& list, const HostListAnswer& hosts) const = 0;

  void Fail(const absl::Status& why);
  void Log(env::LogLevel level, const std::string& text) const;

  ApplianceOptions options_;
  embed::ClusterFile cluster_;
  Access access_;
  std::unique_ptr<rpc::AdminClient> admin_;  // from StartExporter on
  std::unique_ptr<embed::ClientServer> exporter_;
  std::vector<std::string> provisional_;  // created paths; removed unless the drives are accepted
  std::mutex changes_;                    // held while drives or locations change

 private:
  absl::StatusOr<embed::KnownDisks> ListKnownDisks();
  absl::Status Prepare(const embed::AssignedDisk& disk, const embed::KnownDisks& known,
                       bool dry_run = false);
  absl::Status Protect();
  absl::Status PlaceNewDisks();
  absl::Status DetachPredecessor();
  std::string locations() const { return options_.directory + "/locations"; }

  const std::shared_ptr<chunkstore::SharedBudget> budget_;
  std::unique_ptr<BackupRunner> backups_;

  std::mutex mutex_;  // guards failure_
  std::condition_variable failed_;
  absl::Status failure_;
};

}  // namespace storpool::appliance
