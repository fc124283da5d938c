// A whole cluster in the virtual world: metadata, nodes with their disks, a client with its load,
// and what can happen to them.
//
// Invariant: everything follows from the seed. Faults are what the world does to processes, disks
// and links from outside; none is a switch inside the product.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "lib/sim/clone_load.h"
#include "lib/sim/metadata.h"
#include "lib/sim/processes.h"
#include "lib/sim/site.h"
#include "lib/sim/snapshot_load.h"
#include "lib/sim/workload.h"
#include "lib/sim/world.h"

namespace storpool::sim {

struct ClusterOptions {
  uint64_t seed = 0;
  int nodes = 3;
  int disks_per_node = 1;
  uint32_t replication = 3;
  uint64_t disk_bytes = uint64_t{1} << 30;
  bool volatile_cache = true;
  // Whether snapshots are taken; a second client reads them.
  bool snapshots = false;
  // Two volumes, "v" and "w", each with a load: their snapshots are of one moment.
  bool group = false;
  // "w" is attached to the second client.
  bool apart = false;
  // Clones are made of snapshots, and changed in every way.
  bool clones = false;
  uint32_t level = 0;  // to which it is raised before anything is created; 0: it is not
  int metadata_daemons = 1;
  size_t client_reactors = 1;
  size_t node_reactors = 1;  // at most; more than one needs level 4
  // Clients 11, 12 ... besides, to which nothing is attached: who uses what a test gives each.
  std::vector<SimClient::UserOf> more_clients = {};
  // All machines are virtual: they may stand still, and their clocks with them.
  bool guests = false;
  // So small that the stores' indexes live on their devices, as those of large drives do.
  bool small_indexes = false;
  bool cleaning = false;  // stores collect garbage long before they are full
  bool hard_disks = false;
  bool defragments_eagerly = false;  // any two fragments of a range; needs level 6
  bool cells = false;                // stores free them soon, and check each reuse
  uint64_t journal_bytes = 0;  // of each disk on all nodes but the last; 0: they have none
  // Of templates "t" and "u", which keep this size until they are split; 0: as metadata chooses.
  uint32_t chains = 0;
  bool tiers = false;          // "u" has the second disk of each node, and "t" the others
  bool scrubs = false;         // of each disk, every 10 s
  bool encrypted = false;      // the disks of all nodes but the first; needs level 4
  bool keyrings = false;       // the secret can be rotated; needs level 4
  bool disks_fill_up = false;  // DiskState::is_full has an effect
  // Loads ask for direct reads, and clients 1 and 11 share a machine with node 1, 2 and 12 with
  // node 2.
  bool direct_reads = false;
  bool write_locks = false;  // of "v" and "w"
  WorkloadOptions load{.volume_bytes = 5 * uint64_t{kChunkBytes}};
  bool verbose = false;
  Seams seams;
  Layout layout = Layout::kNoSites;     // Any other needs three metadata daemons and level 5.
  bool clients_have_own_hosts = false;  // so that they can be restricted, which needs `keyrings`
  bool pods = false;                    // hosts have the names that the Helm chart gives them
  bool disks_grow = false;              // as in Site
  bool dashboards = false;              // of the metadata daemons
};

// Any but kNone.
env::LinkFault RandomLinkFault(Random& random);

class Cluster {
 public:
  explicit Cluster(ClusterOptions options);
  Cluster(const Cluster&) = delete;
  Cluster& operator=(const Cluster&) = delete;
  ~Cluster();

  // Formats disks, starts everything, makes the volume and attaches it.
  absl::Status SetUp();
  // Only its first step: starts metadata, and makes a cluster of it.
  absl::Status StartMetadata();

  World& world() { return world_; }
  Site& site() { return site_; }
  SimMetadata& metadata() { return metadata_; }
  std::vector<std::unique_ptr<SimNode>>& nodes() { return nodes_; }
  SimClient& client() { return client_; }
  std::deque<SimClient>& more_clients() { return more_clients_; }
  Workload& load() { return load_; }
  // Of "v" and "w".
  std::vector<Workload*> loads();
  // For another volume, once that is attached to client 1.
  Workload& AddLoad(const std::string& volume);
  EventOrder& events() { return events_; }
  // nullptr: none are taken.
  SnapshotLoad* snapshots() { return snapshots_ ? &*snapshots_ : nullptr; }
  CloneLoad* clones() { return clones_ ? &*clones_ : nullptr; }
  SimClient& reader() { return *reader_; }  // of snapshots
  const ClusterOptions& options() const { return options_; }

  metadata::Command AttachCommand(const std::string& volume = "v") const;

  // Every host with data connections: nodes, then the client.
  std::vector<std::string> hosts() const;
  // The host has no power: it says nothing any more, not even that its connections are gone.
  void Silence(const std::string& host, bool silent);
  // These hosts reach only each other, until Heal or a call with false.
  void Isolate(const std::string& a, const std::string& b, bool isolated);
  // Both directions of a data link fail in this way, until it is kNone.
  void FailLink(const std::string& a, const std::string& b, env::LinkFault fault);
  // Data between two hosts takes so many times as long, until it is 1 again.
  void SetSlowness(const std::string& a, const std::string& b, int factor);
  // What is sent from now on takes so much longer, in this direction only, until it is 0 again. One
  // end may be ControlNetwork::kMetadata.
  void SetLateness(const std::string& from, const std::string& to, Duration lateness);
  Duration DiskLatency(DiskId disk, const env::DeviceIo& io);

  // Everything that is down starts, every link is good.
  void Heal();
  // Each chain is open with every member serving. Otherwise says which is not, and why.
  absl::Status CheckHealthy() { return CheckServing(options_.replication); }
  absl::Status CheckServing(uint32_t copies);
  // Runs until healthy, at most so long.
  absl::Status AwaitHealthy(Duration limit);
  // Called every few milliseconds by whatever lets time pass.
  void Look();
  // The loads of snapshots and clones give no commands meanwhile; reads and writes go on.
  void PauseCommands(bool paused) { commands_paused_ = paused; }
  bool commands_paused() const { return commands_paused_; }
  // "t", and "u" if volumes move.
  std::vector<std::string> templates() const;
  // Returns the previous one.
  std::function<void()> set_look(std::function<void()> look) {
    return std::exchange(look_, std::move(look));
  }
  // Runs until `done`, asked every few milliseconds; false if the limit came first.
  bool Await(Duration limit, const std::function<bool()>& done);

 private:
  Duration LinkDelay(const std::string& from, const std::string& to, size_t size_bytes);
  void MakeKeyrings();
  absl::Status NameSites();
  absl::Status Configure();

  const ClusterOptions options_;
  World world_;
  Random delays_;
  env::MemoryNetwork network_;
  ControlNetwork control_;
  LogBook log_;
  Site site_;
  std::map<std::pair<std::string, std::string>, int> slowness_;
  std::map<std::pair<std::string, std::string>, Duration> lateness_;
  EventOrder events_ = 0;
  Workload load_;
  std::optional<Workload> other_load_;
  std::map<std::string, Workload> added_loads_;
  SimMetadata metadata_;
  std::vector<std::unique_ptr<SimNode>> nodes_;
  SimClient client_;
  std::optional<SnapshotLoad> snapshots_;
  std::optional<CloneLoad> clones_;
  std::optional<SimClient> reader_;
  std::deque<SimClient> more_clients_;
  std::function<void()> look_;
  bool commands_paused_ = false;
};

}  // namespace storpool::sim
