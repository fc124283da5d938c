// The processes of a simulated cluster, each with lives: what is durable outlives its process, all
// else goes with it (design 7).
//
// Invariant: destroying a process drops what it had under way without a word, as SIGKILL does;
// only a reset of its connections is noticed by others, and not even that when its host has lost
// power.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/client/client.h"
#include "lib/env/memory/memory_device.h"
#include "lib/node/node.h"
#include "lib/node/reactor_group.h"
#include "lib/sim/encrypted_disks.h"
#include "lib/sim/sim_device.h"
#include "lib/sim/site.h"

namespace storpool::sim {

using DiskLatency = std::function<Duration(DiskId disk, const env::DeviceIo& io)>;

// A node and its disks.
class SimNode {
 public:
  SimNode(Site& site, NodeId id, std::vector<DiskId> disks, const env::DeviceInfo& disk_info,
          DiskLatency latency);
  ~SimNode();
  // Another host with the same id and a copy of the disks. Checkers do not watch its stores.
  std::unique_ptr<SimNode> Clone(Random& random) const;

  const std::string& host() const { return host_; }
  NodeId id() const { return id_; }
  // Makes empty stores. Before the first Start.
  void Format();
  void Start();
  // `power_lost`: the disks lose what was not flushed.
  void Crash(bool power_lost);
  // Its virtual machine is paused, and its clock with it; or it goes on.
  void StandStill(bool still);
  // One reactor gets no CPU for so long.
  void Stall(size_t reactor, Duration time);
  void EndStalls();
  // Ends properly: `running` until it has. The first error of a stop is kept.
  void Stop();
  bool running() const { return life_ != nullptr; }
  // Its disks are open and it serves what it can.
  bool started() const { return life_ != nullptr && life_->started && !life_->stopping; }
  bool has_failed_disk() const;
  // The error that a start ended with, if it did.
  const absl::Status& start_status() const { return start_status_; }
  // Of all its reactors; none while it does not run.
  std::vector<node::ChainHere> chains() const;
  size_t reactors() const { return life_ == nullptr ? 0 : life_->threads.size(); }

  // A disk while the node does not run: for checkers.
  struct DiskHere {
    DiskId id;
    env::MemoryDisk disk;
    std::optional<env::MemoryDisk> journal = std::nullopt;
    bool is_encrypted = false;
  };
  std::vector<DiskHere>& disks() { return disks_; }
  static std::string PathOf(DiskId disk);
  // A blank disk, which is formatted. The node may run.
  void AddDisk(DiskHere disk);

 private:
  struct Thread {
    std::unique_ptr<env::ManualReactor> reactor;
    std::vector<std::unique_ptr<SimDevice>> devices, journals;  // by disk; a journal may be null
    std::unique_ptr<env::Network> network;
    std::unique_ptr<KeyServerBay> bay;  // only with encrypted disks
    std::unique_ptr<node::Node> node;
  };
  struct Life {
    std::vector<Thread> threads;
    std::unique_ptr<SeededEntropy> entropy;
    std::unique_ptr<ProcessLog> log;
    std::unique_ptr<control::MetadataLink> metadata;
    std::unique_ptr<node::ReactorGroup> group;
    bool started = false;
    bool stopping = false;
  };
  node::NodeDisk Plug(Thread& thread, DiskHere& disk);
  node::NodeOptions OptionsOf(Thread& thread, const std::vector<DiskHere*>& disks);

  Site& site_;
  const NodeId id_;
  std::string host_;
  std::vector<DiskHere> disks_;
  absl::Status start_status_;
  std::unique_ptr<Life> life_;
};

// Makes an empty store. Lets virtual time pass.
void FormatDisk(Site& site, env::Reactor& reactor, SimNode::DiskHere& disk, StoreId store);

// What uses one volume of a client at a time; outlives it.
class ClientUser {
 public:
  virtual ~ClientUser() = default;
  virtual void OnVolume(client::Volume& volume, env::Reactor& reactor) = 0;
  // A detach: nothing new is to be started; OnVolumeGone follows.
  virtual void OnDetach() = 0;
  // The volume is gone, with its session or with the process. No request comes back any more.
  virtual void OnVolumeGone() = 0;
};

class SimClient {
 public:
  // Who uses a volume of this name; nullptr: nobody, it is only attached.
  using UserOf = std::function<ClientUser*(const std::string& volume)>;

  // Each can be an iSCSI controller.
  SimClient(Site& site, ClientId id, UserOf user_of);
  ~SimClient();
  // Another host with the same id. Nobody uses its volumes.
  std::unique_ptr<SimClient> Clone() const;

  const std::string& host() const { return host_; }
  ClientId id() const { return id_; }
  void Start();
  void Crash();
  // As a node's.
  void StandStill(bool still);
  // One reactor gets no turn for `time`.
  void Stall(size_t reactor, Duration time);
  void EndStalls();
  // None: the volume cannot be used here.
  std::optional<size_t> ReactorOf(const std::string& volume);
  bool running() const { return life_ != nullptr; }

 private:
  struct Part;
  struct Life;
  Site& site_;
  const ClientId id_;
  std::string host_;
  const UserOf user_of_;
  std::unique_ptr<Life> life_;
};

}  // namespace storpool::sim
