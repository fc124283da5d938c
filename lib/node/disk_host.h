// One opened disk: its store and the replicas of its chains.
//
// Invariant: after the store has failed nothing is appended or read any more, every replica knows
// it, and metadata has been told.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "lib/base/latencies.h"
#include "lib/chain/effects.h"
#include "lib/chain/replica.h"
#include "lib/chunkstore/chunk_store.h"
#include "lib/chunkstore/copy_store.h"
#include "lib/directory/directory.h"
#include "lib/node/chain_host.h"
#include "lib/node/defragmentation.h"
#include "lib/node/node_options.h"
#include "lib/node/scan_queue.h"
#include "lib/node/scrubber.h"
#include "lib/node/services.h"
#include "lib/node/stopwatches.h"
#include "lib/node/trim_wait.h"
#include "lib/node/watched_device.h"
#include "lib/wire/messages.h"

namespace storpool::node {

// Of clients, since the node started: reads that a disk has answered, writes that it has stored.
struct DiskCounters {
  uint64_t reads = 0;
  uint64_t read_bytes = 0;
  uint64_t writes = 0;
  uint64_t written_bytes = 0;
  Latencies store_reads, store_writes;  // until verified, until durable here
  Latencies commits;                    // as a tail: until durable on all mirrors
  uint64_t copied_bytes = 0;            // for resyncs

  Traffic AtStore() const { return {store_reads, store_writes, read_bytes, written_bytes}; }
};

class DiskHost : private chunkstore::StoreEvents {
 public:
  // The store is on `drive`, which watches the device of `given`; that outlives it.
  DiskHost(Services& services, const ChainContext& context, const directory::Directory& directory,
           ScanQueue& scan_queue, std::unique_ptr<chunkstore::ChunkStore> store,
           WatchedDevice& drive, const NodeDisk& given);
  ~DiskHost() override;

  // Builds the replicas of what recovery found.
  void LoadChains();
  // Changes the disk's format, if the feature level allows that.
  void FollowClusterLevel();
  // Once, after LoadChains.
  void BeginScrubs(Duration every, Duration check_every) {
    scrubber_ = std::make_unique<Scrubber>(services_, context_, *this, every, check_every);
  }
  Scrubber& scrubber() { return *scrubber_; }
  Defragmentation& defragmentation() { return *defragmentation_; }

  DiskId id() const { return own_.disk; }
  const chain::OwnDisk& own() const { return own_; }
  wire::DiskHere here() const { return {own_.disk, own_.store, own_.incarnation}; }
  const std::string& name() const { return given_.name; }
  const NodeDisk& given() const { return given_; }
  // What had been lost when it was opened (4.2), for people; empty: nothing.
  const std::string& damage() const { return damage_; }
  chunkstore::ChunkStore& store() { return *store_; }
  chunkstore::CopyStore& metadata_copy() { return *metadata_copy_; }
  WatchedDevice& drive() { return drive_; }
  bool failed() const { return failed_; }
  DiskCounters& counters() { return counters_; }

  ChainHost* Find(ChainId chain) const;
  // For a config that has this disk as a member. Makes an empty replica if there is none.
  ChainHost& FindOrMake(ChainId chain);
  const absl::btree_map<ChainId, std::unique_ptr<ChainHost>>& chains() const { return chains_; }

  // Splits (design 5.12, disk_splits.cc). A replica may be given a config only if this is true: the
  // disk divides the config's table into the same chains, or has no part in that table.
  bool IsAtSizeOf(const model::ChainConfig& config) const;
  // Otherwise: splits the table and calls `then`, unless the config is from before a split.
  void GrowToSizeOf(const model::ChainConfig& config, absl::AnyInvocable<void()> then);
  // Includes a split that is in progress.
  model::TableSplit SplitOf(TableId table) const;

  // Effects of a replica.
  void Read(ChainHost& host, chain::StoreRead&& read);
  void Scan(ChainHost& host, const chain::StoreScan& scan);
  void ReadPending(ChainHost& host, const chain::StorePendingAbove& pending);
  void AwaitsDurable(ChainHost* host) { awaiting_.push_back(host); }
  // The record at `position` is a write of a client.
  void TimeWrite(uint64_t position, Instant now) { writes_.Start(position, now); }
  // It has steps of resyncs to do.
  bool is_copying() const;
  void OnDiscarded(ChainId chain, uint64_t position);

  TrimWait& trim_wait() { return trim_wait_; }
  // What each chain may have on loan when the disk is full (4.11).
  uint64_t LoanBytes() const;
  // The most that a chain reserves at a time.
  uint64_t PieceBytesMax() const;
  // Reserves space that is promised but unused, up to half of the loan. Otherwise the idle credits
  // of chains that were resynced first could keep the others out for good (4.11).
  bool Overbook(uint64_t size_bytes);
  // What is free, what resyncs have borrowed, and what those of other chains hold unused.
  uint64_t FreeBytesAfterResyncs(const ChainHost& asker) const;

  // Calls `done` when the store's records up to `position` are durable; never if it fails.
  void WhenDurable(uint64_t position, absl::AnyInvocable<void()> done);

 private:
  class ReadRun;
  class ScanRun;

  ChainHost& Make(const ChainRecord& record, std::optional<model::NamedConfig> config);
  ChainHost& Load(const ChainRecord& record);
  void Split(TableId table, model::TableSplit to);
  void OnSplit(TableId table, uint32_t from, const std::map<ChainId, ChainRecord>& chains);
  uint64_t BorrowedByResyncs() const;
  WatchedDevice::LastCopies CountLastCopies() const;
  void StartScan(ChainHost& host, const chain::StoreScan& scan);
  void OnDurable(uint64_t position) override;
  void OnFailed(const absl::Status& status) override;
  void OnLine(LineageId lineage) override;
  bool IsNamedIn(ChainId chain) const override { return named_.contains(chain); }
  void OnRoom() override {}  // replicas that were denied ask again by themselves

  Services& services_;
  const ChainContext& context_;
  const directory::Directory& directory_;
  ScanQueue& scan_queue_;
  WatchedDevice& drive_;
  const NodeDisk& given_;
  chain::OwnDisk own_;
  std::string damage_;
  bool failed_ = false;
  DiskCounters counters_;
  Stopwatches writes_;  // by position
  std::vector<std::unique_ptr<ReadRun>> reads_;
  std::vector<ReadRun*> free_reads_;
  std::vector<std::unique_ptr<ScanRun>> scans_;
  std::vector<ScanRun*> free_scans_;
  absl::btree_map<ChainId, std::unique_ptr<ChainHost>> chains_;
  absl::flat_hash_map<ChainId, ChainHost*> by_id_;  // the same, for each message
  std::vector<ChainHost*> awaiting_;                // have records that are not durable
  std::set<ChainId> named_;                         // since it was opened
  std::map<TableId, model::TableSplit> splits_;
  // Of each table that is being split: what waits for that.
  std::map<TableId, std::vector<absl::AnyInvocable<void()>>> splitting_;
  // The parents of splits, to which requests to the store may still refer.
  std::vector<std::unique_ptr<ChainHost>> retired_;
  struct Waiter {
    uint64_t position;
    absl::AnyInvocable<void()> done;
  };
  std::vector<Waiter> waiters_;
  TrimWait trim_wait_;
  std::unique_ptr<Scrubber> scrubber_;
  std::unique_ptr<Defragmentation> defragmentation_;
  std::unique_ptr<chunkstore::CopyStore> metadata_copy_;
  // Last, so that it goes first: nothing is called any more while the others go.
  std::unique_ptr<chunkstore::ChunkStore> store_;
};

}  // namespace storpool::node
