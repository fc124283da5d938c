// The components of a Node and the state of its start and stop. Private to node.cc.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "lib/chunkstore/chunk_store.h"
#include "lib/directory/directory.h"
#include "lib/link/connection.h"
#include "lib/node/chain_table.h"
#include "lib/node/changed_blocks.h"
#include "lib/node/clients.h"
#include "lib/node/disk_host.h"
#include "lib/node/doorstep.h"
#include "lib/node/drive_changes.h"
#include "lib/node/drives.h"
#include "lib/node/leases.h"
#include "lib/node/lines.h"
#include "lib/node/metadata_session.h"
#include "lib/node/node.h"
#include "lib/node/peers.h"
#include "lib/node/revocations.h"
#include "lib/node/scan_queue.h"
#include "lib/node/space.h"

namespace storpool::node {

class Node::Impl : private ChainEvents, private DriveChanges::Host {
 public:
  Impl(NodeOptions options, env::Reactor& reactor, env::Network& network, env::Entropy& entropy,
       env::LogSink& log, control::MetadataLink& metadata);

  void Start(absl::AnyInvocable<void(absl::Status)> done);
  void Provide(size_t place, NodeDisk disk);
  void Stop(absl::AnyInvocable<void(absl::Status)> done);
  std::string address() const { return listener_ == nullptr ? "" : listener_->address(); }

 private:
  friend class Node;

  // ChainEvents
  void OnConfig(ChainId chain, Epoch epoch) override { leases_.OnConfig(chain, epoch); }
  void OnNamedAgainst(DiskId tail, ChainId chain, Epoch epoch) override {
    leases_.NameAgainst(tail, chain, epoch);
  }
  void OnLineNeeded(ChainHost& host, LineageId lineage, LineVersion version) override {
    lines_.Await(host, lineage, version);
  }
  void OnLineWanted(LineageId lineage) override { lines_.Want(lineage); }
  void OnLineKept(DiskId disk, LineageId lineage) override { lines_.OnKept(disk, lineage); }
  void OnDiskFailed(DiskId disk) override;

  // DriveChanges::Host
  absl::Status Join(size_t place, std::unique_ptr<chunkstore::ChunkStore> store) override;
  void Drop(size_t place) override;
  void OnAnswer() override { metadata_.BeatNow(); }

  NodeIdentity MakeIdentity() const;
  void OpenFirst(size_t place);
  void OnOpened(size_t place, Drives::Store store);
  bool OnGivenUp(size_t place, const absl::Status& why);
  void OnCalm(size_t place);
  void OnReturned(size_t place, Drives::Store store);
  void OnAllOpened();
  void OnOpeningLasts();
  void OnOpenedLate(size_t place, const absl::Status& status);
  void Announce(DiskHost& disk);
  void GoOnWithout(const absl::Status& why);
  void TellSoon(const std::string& alarm);
  void TellAlarms();
  absl::Status AddDisk(size_t place, std::unique_ptr<chunkstore::ChunkStore> store);
  absl::Status Listen();
  void LogListening() const;
  void Finish(const absl::Status& status);
  void LookWhetherDone();
  void StopServing();
  void CloseAll();
  void OnClosed(size_t place, const absl::Status& status);

  // Order matters: what is used by others is made before them and goes after them.
  NodeOptions options_;
  env::Reactor& reactor_;
  env::Network& network_;
  BufferPool pool_, request_pool_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  Graveyard graveyard_;
  Services services_;
  link::Local local_;
  directory::Directory directory_;
  Reports reports_;
  ClientLinks client_links_;
  PeerLinks peer_links_;
  ChainTable chains_;
  ScanQueue scans_;
  Leases leases_;
  Lines lines_;
  Space space_;
  ChangedBlocks changed_blocks_;
  Peers peers_;
  Revocations revocations_{chains_, reports_};
  Clients clients_;
  Doorstep doorstep_;
  MetadataSession metadata_;
  ChainContext chain_context_;
  Drives drives_;
  DriveChanges changes_;
  std::map<size_t, std::unique_ptr<DiskHost>> disks_;  // by place; none, or nullptr: not open
  std::unique_ptr<env::Listener> listener_;
  size_t opening_ = 0;                       // disks whose first opening has not ended
  std::set<size_t> closing_;                 // places that the stop waits for
  std::map<size_t, absl::Status> unopened_;  // why disks are not here, by place
  absl::Status add_status_;                  // why the start fails, though they opened
  bool starting_ = false;                    // Start has not been answered
  bool stopping_ = false;
  bool serving_ = false;
  env::Timer opening_timer_;
  std::vector<std::string> alarms_;  // that metadata has not been told
  env::Timer tell_timer_;
  absl::AnyInvocable<void(absl::Status)> done_;
  absl::Status close_status_;
  Instant stop_until_;
  env::Timer stop_timer_;
};

}  // namespace storpool::node
