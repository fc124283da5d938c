// A real cluster for one run: metadata and nodes as processes of their own with default options,
// and volumes attached to a client inside this process, so that load starts on the client's
// reactor. Front ends are those of a client daemon.
//
// Invariant: whatever happens to the bench, no process and no file of a disk stays behind.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "lib/block/block_device.h"
#include "lib/embed/client_server.h"
#include "lib/env/log_sink.h"
#include "tests/bench/child.h"
#include "tests/bench/scratch_folder.h"

namespace storpool::bench {

struct ClusterOptions {
  std::string folder;    // for everything; made, and removed at the end
  std::string programs;  // a folder with the daemons and storpoolctl; empty: those of this build
  std::vector<std::string> volumes = {"bench"};
  uint64_t volume_bytes = 0;  // of each
  uint64_t disk_bytes = 0;
  // All space of disks is taken before anything is measured, as that of the floor's files is.
  bool preallocate = false;
  uint32_t replicas = 3;
  std::vector<std::string> node_environment;
  int nodes = 3;
  int disks_per_node = 1;
  std::string encryption = "auto";  // of the client in this process
  bool encrypts_disks = false;
  bool is_restricted = false;  // the client in this process
};

class BenchCluster {
 public:
  static constexpr int kDaemonClient = 2;

  static absl::StatusOr<std::unique_ptr<BenchCluster>> Start(const ClusterOptions& options);
  BenchCluster(const BenchCluster&) = delete;
  BenchCluster& operator=(const BenchCluster&) = delete;
  ~BenchCluster();

  // Runs `fn` on the client's reactor with the first volume, and waits for it.
  void OnReactor(const std::function<void(block::BlockDevice&)>& fn);
  // The device of a volume or snapshot that is attached, or will be within some seconds. To be used
  // and let go of on the client's reactor.
  absl::StatusOr<embed::ClientServer::Device> Await(const std::string& name);
  // Runs `fn` on the client's reactor, and waits for it.
  void Run(const std::function<void()>& fn);
  const std::string& metadata_address() const { return metadata_address_; }
  // Attaches it to the client, unless that is 0.
  absl::Status AddVolume(const std::string& name, int client);
  // Starts client kDaemonClient with all front ends, unless it runs already.
  absl::Status StartClientDaemon();
  const std::string& nbd_address() const { return nbd_address_; }
  const std::string& iscsi_address() const { return iscsi_address_; }
  std::string vhost_folder() const { return options_.folder + "/vhost"; }
  absl::StatusOr<std::string> GlobalIdOf(const std::string& volume) const;
  absl::StatusOr<uint64_t> UsableBytes() const;  // of all disks
  std::vector<pid_t> client_daemons() const;
  // Of the daemons; the client is this process.
  std::vector<pid_t> metadata_and_nodes() const;
  std::vector<pid_t> nodes() const;
  // An error with the log of a daemon that ended.
  absl::Status Check();
  const std::string& folder() const { return options_.folder; }
  // The file of node 1's disk, for whoever reads it beside the node; valid while this exists.
  const std::string& a_disk() const { return a_disk_; }

 private:
  explicit BenchCluster(const ClusterOptions& options) : options_(options) {}
  absl::Status StartAll();
  absl::Status MakeDisks();
  absl::Status StartDaemon(const std::string& name, const std::string& program,
                           std::vector<std::string> words);
  absl::Status StartDaemons();
  absl::Status StartClient();
  // Nodes and clients that are up, and their disks.
  absl::Status WaitForServices(size_t count);
  bool AllKnown(size_t services, absl::Status* last) const;
  absl::Status MakeVolume();
  absl::StatusOr<std::string> Control(std::vector<std::string> words) const;
  absl::StatusOr<std::string> PathOf(const std::string& program) const;
  std::vector<int> DisksOf(int first_node, int last_node) const;
  std::vector<int> AllDisks() const { return DisksOf(1, options_.nodes); }
  std::string DiskPath(int disk) const;
  static absl::Status TakeSpace(const std::string& path, uint64_t bytes);
  std::string ClusterFile() const { return options_.folder + "/metadata/cluster"; }

  ClusterOptions options_;
  std::unique_ptr<ScratchFolder> folder_;  // outlives what uses it
  std::string storpoolctl_;
  std::string metadata_address_;
  std::string nbd_address_;
  std::string iscsi_address_;
  int a_disk_fd_ = -1;
  std::string a_disk_;
  std::vector<std::pair<std::string, Child>> daemons_;  // by name: metadata, nodes, client
  std::unique_ptr<env::LogSink> log_;
  std::unique_ptr<embed::ClientServer> client_;
};

}  // namespace storpool::bench
