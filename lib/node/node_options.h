// What a node is given (its disks, its settings, and the interfaces to its owner) and what it shows
// of its chains. The node's parts include this header instead of node.h, which is above them.
#pragma once

#include <array>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "lib/base/cluster_keys.h"
#include "lib/chain/replica.h"
#include "lib/chunkstore/chunk_store.h"
#include "lib/chunkstore/key_area.h"
#include "lib/env/device.h"
#include "lib/env/sector_cipher.h"
#include "storpool/v1/control.pb.h"

namespace storpool::node {

// What opens a disk's store, with the contract of chunkstore::ChunkStore::Open.
using OpenStore = std::function<void(
    const chunkstore::ChunkStore::Options& options, const chunkstore::ClusterUuid& cluster,
    absl::AnyInvocable<void(absl::StatusOr<std::unique_ptr<chunkstore::ChunkStore>>)> done)>;

struct NodeDisk {
  // Outlives Stop; before a crash (destruction without Stop) it must call nobody any more. nullptr:
  // it cannot be opened, and `missing` says why; if that is OK, Node::Provide will say.
  env::Device* device = nullptr;
  std::string name;          // for people: "/dev/sdb"
  std::string device_class;  // "nvme", "ssd", "hdd", "file"
  absl::Status missing = {};
  std::string model = {};  // for people, in UTF-8; empty: it is not known
  std::string serial = {};
  // By how much the device is larger now than its info() says; asked with each heartbeat.
  std::function<uint64_t()> grown_bytes = [] { return uint64_t{0}; };
  std::function<std::optional<DriveHealth>()> health = [] { return std::nullopt; };  // likewise
  bool is_added = false;  // by an order of metadata, which is to remember its path
  // Of a file; asked with each heartbeat, and while the disk is out for lack of space.
  std::function<std::optional<BackingSpace>()> backing_space = [] { return std::nullopt; };
  // The device of the disk's flash journal, with the rules of `device`. nullptr: if the disk has a
  // journal, the bay opens it.
  env::Device* journal = nullptr;
};

// Gives a running node further devices, and takes them back. Nobody is called from within a call.
class DriveBay {
 public:
  virtual ~DriveBay() = default;
  // With a device, or else `missing` says why not.
  virtual void Open(const std::string& path, absl::AnyInvocable<void(NodeDisk)> done) = 0;
  // Any of the node's devices; nothing is under way there, and nothing will be.
  virtual void Release(env::Device& device) = 0;
  virtual void Locate(env::Device& device, bool on,
                      absl::AnyInvocable<void(absl::Status)> done) = 0;
  // Gets the key of an encrypted disk. Answers within a minute. kAlreadyExists: the key fits, but
  // the disk would grow over foreign data.
  virtual void Unlock(env::Device& device, const chunkstore::KeyArea& keys,
                      absl::AnyInvocable<void(absl::StatusOr<env::DiskCiphers>)> done) = 0;
  // Of a disk that it has unlocked; asked with each heartbeat.
  virtual std::optional<DiskKeys> KeysOf(DiskId /*disk*/) { return std::nullopt; }
};

// The other reactors of the same node (reactor_group.h). Nobody is called from within a call.
class Siblings {
 public:
  virtual ~Siblings() = default;
  virtual uint32_t own_index() const = 0;
  // Reserves a disk id for a drive until Release. An error: another drive of the node has it.
  virtual void Claim(DiskId disk, const std::string& drive,
                     absl::AnyInvocable<void(absl::Status)> done) = 0;
  virtual void Release(const std::string& drive) = 0;
  // None of options.disks opened. This reactor starts anyway, since the others may have disks.
  virtual void OnNoDisk(const absl::Status& why) = 0;
};

struct NodeOptions {
  NodeId id;
  std::string name;                            // for people; "node 3" if empty
  std::array<uint8_t, 16> cluster = {};        // uuid
  std::string secret;                          // of the cluster
  std::string fault_set;                       // empty: one of its own
  std::string version;                         // of the software
  std::string listen_address = "127.0.0.1:0";  // as env::Network::Listen
  // What others connect to; empty: where it listens.
  std::string advertised_address;
  std::vector<NodeDisk> disks;
  OpenStore open_store = chunkstore::ChunkStore::Open;  // tests stack what they like upon it
  // The clock may miss time that passes, as that of a virtual machine does while this is paused:
  // no promise that runs out counts here (design 5.4).
  bool clock_may_stand_still = false;
  // Metadata does not take this node in, and trying again will not help: another cluster, a wrong
  // secret, an id that another node has. Whatever metadata refuses otherwise is tried again.
  std::function<void(std::string_view reason)> on_refused;
  uint64_t disk_budget_bytes = chunkstore::kBudgetBytesDefault;  // of each store
  Duration scrub_every = {};         // each disk; zero: only when metadata says so
  Duration check_drives_every = {};  // whether they still read, between scrubs; zero: never
  DriveBay* bay = nullptr;           // outlives the node; nullptr: its disks stay as they are
  Siblings* siblings = nullptr;      // outlives the node; nullptr: it has no other reactor
  const Keyring* keyring = nullptr;  // outlives the node; on connections it replaces `secret`
  const ArenaSource* arenas = nullptr;  // for its large buffers; nullptr: the heap
};

// For tests, status and tools. `replica` is valid until the node's next turn.
struct ChainHere {
  DiskId disk;
  ChainId chain;
  chain::ReplicaStatus status;
  const chain::Replica* replica = nullptr;
};

}  // namespace storpool::node
