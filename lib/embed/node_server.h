// A storage node on threads of its own: what storpool_node is, and what an appliance links.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/cluster_keys.h"
#include "lib/base/types.h"
#include "lib/embed/cluster_file.h"
#include "lib/env/log_sink.h"

namespace storpool {
class NodeFigures;
class Readers;
}  // namespace storpool

namespace storpool::chunkstore {
class SharedBudget;
}  // namespace storpool::chunkstore

namespace storpool::embed {

struct NodeServerOptions {
  NodeId id;         // 0..kNodeIdMax
  std::string name;  // for people; empty: "node ID"
  std::string fault_set;
  ClusterFile cluster;
  std::vector<std::string> metadata;   // "host:port" of each metadata daemon
  std::string listen = "127.0.0.1:0";  // for clients and other nodes
  std::vector<std::string> disks;      // files or block devices, made by `storpoolctl disk init`
  env::LogSink* log = nullptr;         // outlives the node
  // Metadata does not take this node in, and trying again will not help: another cluster, a wrong
  // secret, an id that another node has. Called on the node's thread.
  std::function<void(std::string_view reason)> on_refused;
  // If this machine is virtual: its hypervisor never pauses it, so its clock counts all time that
  // passes. Reads then rest on promises, as on hardware (design 5.4). If it is paused all the same,
  // they may return what was there before the pause.
  bool never_paused = false;
  // "auto", "control", "data" or "strict" (docs/operations/security.md).
  std::string encryption = "auto";
  // A file in PEM form: who has signed metadata's own certificate. Empty: the cluster's authority.
  std::string authority = "";
  // Memory for the index of each disk, beside 24 MiB for each TiB of it; at least 64 MiB.
  uint64_t disk_memory_bytes = uint64_t{256} << 20;
  // Each disk begins a scrub this long after its last one; zero: only when it is told to.
  Duration scrub_every = Duration::Seconds(int64_t{14} * 24 * 3600);
  // Each file or block device in it is a disk, too, from when it appears until it goes. Empty:
  // none.
  std::string disk_folder = "";
  // How often smartctl is asked about each drive; zero: never.
  Duration health_every = Duration::Seconds(600);
  // How files and block devices are driven: "libaio", "io_uring", or "auto" for what costs less.
  std::string io = "auto";
  // Index caches grow or shrink from `disk_memory_bytes` to suit the machine and the cgroup. This
  // is the daemon's --disk_memory=auto (docs/operations/hardware.md).
  bool adapts_disk_memory = false;
  // The name of this machine in the cluster; empty: its hostname.
  std::string host = "";
  // A directory that keeps the addresses learned from metadata over a restart; empty: none.
  std::string state_folder = "";
  // The cluster is shutting down, or this host was removed: destroy the server, but not from this
  // call, which comes on its thread. Without it the server takes no such order.
  std::function<void(std::string_view reason)> on_stop = nullptr;
  // Threads that serve the disks, at most 16; 0: as many as drives and allowed cores justify. With
  // more than one, `log` is called from all of them. Below feature level 4 only one gets disks.
  uint32_t reactors = 1;
  // The key of encrypted disks: a file, "credential:NAME" or "command:PROGRAM"; or several of
  // these, separated by commas. It is fetched anew for each attempt to unlock a disk.
  std::string disk_key = "";
  // Replaces `disk_key` once the node runs, so that the list can change. Called on other threads,
  // possibly after the server is destroyed.
  std::function<std::string()> current_disk_key = nullptr;
  // Replaces `adapts_disk_memory`: the index caches of all nodes that are given it stay within it.
  std::shared_ptr<chunkstore::SharedBudget> shared_budget = nullptr;
  // "auto", "on" or "off": whether reactors poll between requests (docs/performance.md).
  std::string poll = "off";
};

// kInvalidArgument: nobody could be told this address, since it is that of no one machine
// ("0.0.0.0:7481"). A node advertises what it listens at.
absl::Status CheckListen(std::string_view address);

class NodeServer {
 public:
  // Opens and recovers the disks, and returns when the first one serves; those that take longer
  // than a second join when they are open. One that is missing or does not open is left out, logged
  // and told to metadata, unless none opens. Errors name the disk or address and the way out.
  // Metadata is looked for until it is there.
  static absl::StatusOr<std::unique_ptr<NodeServer>> Start(const NodeServerOptions& options);
  NodeServer(const NodeServer&) = delete;
  NodeServer& operator=(const NodeServer&) = delete;
  // A clean stop: what is under way is finished, stores are closed.
  ~NodeServer();

  // With the port that was taken.
  const std::string& address() const;

  // What it has counted (figures.proto), and who may read that. Any thread but its own.
  NodeFigures Figures() const;
  std::optional<Readers> readers() const;
  // The cluster secrets that it has now.
  std::shared_ptr<const Keyring> keyring() const;

 private:
  class Impl;
  explicit NodeServer(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace storpool::embed
