// Replaces the blocks of one disk that differ from its mirrors, by majority or from a mirror that
// the operator chose, and answers the other mirrors' requests for its own blocks (design 4.16).
//
// Invariants: a majority is two mirrors that both received the block from its client. The old data
// is saved in the log before its replacement. A replacement keeps the version that the block has on
// its source, so it never takes the place of a newer write.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <optional>

#include "absl/functional/any_invocable.h"
#include "lib/chunkstore/chunk_store.h"
#include "lib/env/reactor.h"
#include "lib/node/chain_host.h"
#include "lib/node/comparer.h"
#include "lib/node/services.h"
#include "lib/wire/messages.h"

namespace storpool::node {

class Voter {
 public:
  using Done = absl::AnyInvocable<void(uint64_t replaced_blocks)>;

  // All outlive it, and it outlives the disk's store.
  Voter(Services& services, const ChainContext& context, DiskHost& disk);

  // Repairs what a comparison has just found: from `source`, or else by majority. One at a time.
  // `done` never comes from within the call.
  void Repair(const Comparer::Outcome& compared, std::optional<DiskId> source, Done done);
  // Makes the other mirrors compare the chunk too.
  void NotifyMirrors(const Comparer::Outcome& compared);
  void OnAsk(const wire::VoteAsk& ask);
  void OnAnswer(wire::VoteAnswer&& answer);
  void Stop();

 private:
  struct Scan final : chunkstore::ScanOp {
    void OnDone(const absl::Status& status) override;
    absl::AnyInvocable<void(ScanOp&)> then;  // empty once it has ended
  };
  // Single-block entries, by their scan cursor.
  using Blocks = std::map<uint64_t, Entry>;

  wire::Common CommonTo(DiskId mirror, const Comparer::Outcome& compared) const;
  void StartScan(const ChunkKey& chunk, uint64_t cursor,
                 absl::AnyInvocable<void(chunkstore::ScanOp&)> then);
  LineVersion LineVersionOf(const ChunkKey& chunk) const;
  void Answer(const wire::VoteAsk& ask, chunkstore::ScanOp& scan);
  void AskFrom(uint64_t cursor);
  void AddBlocks(const Entry& entry, Blocks& blocks) const;
  Blocks Winners() const;
  void Decide(const chunkstore::ScanOp& scan);
  void Replace(const Entry* own, Entry winner);
  bool Save(const Entry& own);
  void Finish();

  Services& services_;
  const ChainContext& context_;
  DiskHost& disk_;
  bool stopped_ = false;
  uint64_t saved_ever_ = 0;
  std::list<Scan> scans_;
  // Of the repair in progress.
  Comparer::Outcome compared_;
  bool by_operator_ = false;
  Done done_;
  uint64_t request_;  // unique over the disk's incarnations
  uint64_t cursor_ = 0;
  std::map<DiskId, std::optional<wire::VoteAnswer>> answers_;
  uint64_t replaced_ = 0;
  const char* obstacle_ = nullptr;  // why a block that lost was not replaced
  env::Timer finish_;
};

}  // namespace storpool::node
