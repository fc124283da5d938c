// Reads of blocks: finds them in index, pending sets and batches under way, fetches the rest from
// the device and verifies every byte against the index (design 4.12).
//
// Always holds: no unverified block is handed out; a read that waits for pages of the index looks
// all its blocks up again in one turn, in the chunk that it found first; a segment that is being
// read is not used again; in steady state nothing is allocated.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "lib/chunkstore/defragmenter.h"
#include "lib/chunkstore/joined_reads.h"
#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class Reader {
 public:
  Reader(StoreCore& core, Defragmenter& defragmenter) : core_(core), defragmenter_(defragmenter) {}

  void Read(ReadOp* op);
  // Goes on with those whose pages have come, and ends what needed no device.
  void Complete();
  bool idle() const { return under_way_ == 0; }
  // Until all reads that have come so far know where their blocks are.
  Task AwaitEarlierLookups();

 private:
  struct Job {
    explicit Job(Reader& reader)
        : hold(reader.core_.cache), reads(reader.core_, [this, &reader](const absl::Status& read) {
            reader.OnRead(this, read);
          }) {}
    ReadOp* op = nullptr;
    uint64_t number = 0;
    std::optional<uint64_t> serial;  // none: the chunk has nothing committed
    bool may_have_pending = false;
    Instant began;  // its reads of the device
    Index::Hold hold;
    JoinedReads reads;  // The tag of an extent is its first index in op->results.
    absl::Status status;
  };

  // False: it has to wait for pages.
  bool Try(Job* job);
  bool Locate(Job& job, const ChainState* pending, BlockRange blocks);
  void FindPending(const ReadOp& op, const ChainState& chain, uint32_t block,
                   model::LayerSearch* search);
  void Found(const ReadOp& op, uint32_t block, const IndexEntry& entry);
  void Fetch(Job* job);
  void OnRead(Job* job, const absl::Status& status);
  void End(Job* job);

  StoreCore& core_;
  Defragmenter& defragmenter_;
  uint64_t reads_ = 0;
  uint64_t under_way_ = 0;
  std::vector<std::unique_ptr<Job>> jobs_;
  std::vector<Job*> spare_jobs_;
  std::vector<Job*> waiting_;                 // for pages; the oldest first
  std::vector<uint64_t> locations_;           // of the read being located, like its results
  std::vector<model::LayerSearch> searches_;  // of one strip of it
  std::vector<Job*> ready_;
  std::vector<Job*> completing_;
};

}  // namespace storpool::chunkstore
