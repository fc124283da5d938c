#include "lib/chunkstore/reader.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "lib/base/check.h"
#include "lib/base/crc32c.h"

namespace storpool::chunkstore {
namespace {

uint64_t ByteOf(ChunkIndex chunk, uint32_t block) {
  return uint64_t{chunk.value()} * kChunkBytes + uint64_t{block} * kBlockBytes;
}

}  // namespace

void Reader::FindPending(const ReadOp& op, const ChainState& chain, uint32_t block,
                         model::LayerSearch* search) {
  BlockResult& result = op.results[block - op.blocks.first];
  for (auto it = chain.pending.end(); it != chain.pending.begin();) {
    --it;
    const Entry& e = it->entry;
    if (!op.include_pending && e.version > op.pending_up_to) continue;
    if (e.kind == EntryKind::kEmpty || e.place.lineage != op.chunk.lineage ||
        e.place.chunk != op.chunk.chunk || !e.place.blocks.Contains(block) ||
        !search->Take(e.place.layer, e.version)) {
      continue;
    }
    if (e.kind == EntryKind::kHole) {
      result.state = BlockResult::State::kHole;
      continue;
    }
    const uint32_t i = block - e.place.blocks.first;
    result.state = BlockResult::State::kData;
    result.checksum = e.checksums[i];
    // Blocks of an unsealed batch are counted in blocks, those on the device in units.
    locations_[block - op.blocks.first] =
        it->is_sealed() ? it->payload.LocationOf(i) : it->payload.location + i;
  }
}

void Reader::Found(const ReadOp& op, uint32_t block, const IndexEntry& entry) {
  BlockResult& result = op.results[block - op.blocks.first];
  result.state = entry.is_hole() ? BlockResult::State::kHole : BlockResult::State::kData;
  result.checksum = entry.is_hole() ? 0
                                    : entry.crc() ^ ChecksumSeed(op.chunk.lineage, op.chunk.chunk,
                                                                 block, entry.version());
  locations_[block - op.blocks.first] = entry.location();
}

// `blocks` lie in one strip.
bool Reader::Locate(Job& job, const ChainState* pending, BlockRange blocks) {
  const ReadOp& op = *job.op;
  const bool has_floor = ByteOf(op.chunk.chunk, blocks.end()) > op.line->LowestCut(op.layer);
  searches_.clear();
  for (uint32_t block = blocks.first; block < blocks.end(); ++block) {
    const uint64_t byte = ByteOf(op.chunk.chunk, block);
    const LayerId floor = has_floor ? op.line->FloorOf(op.layer, byte) : LayerId();
    searches_.emplace_back(*op.line, op.layer, byte, floor);
    op.results[block - op.blocks.first] = {};
    if (pending != nullptr) FindPending(op, *pending, block, &searches_.back());
  }
  const auto lowest = [this] {
    return std::ranges::min_element(searches_, {}, &model::LayerSearch::bottom)->bottom.value();
  };
  uint32_t bottom = lowest();
  const uint32_t begin = blocks.first / kStripBlocks * kStripBlocks;
  const BlockMask wanted = MaskOf(blocks, blocks.first / kStripBlocks);
  const auto offer = [&](const Patch& patch) {
    const LayerId layer(patch.key.layer);
    for (const uint32_t i : BlocksOf(patch.mask & wanted)) {
      model::LayerSearch& search = searches_[begin + i - blocks.first];
      if (layer > search.bottom && search.Take(layer, patch.entries[i].version())) {
        Found(op, begin + i, patch.entries[i]);
      }
    }
    if ((patch.mask & wanted) != 0) bottom = lowest();
    return patch.key.layer > bottom + 1;
  };
  if (job.serial && op.layer.value() > bottom) {
    const uint64_t strip = StripOf(*job.serial, blocks.first);
    const KeyRange range{{strip, op.layer.value()}, {strip, bottom + 1}, wanted};
    if (!core_.index.Walk(range, job.hold, offer)) return false;
  }
  BlockResult* result = &op.results[blocks.first - op.blocks.first];
  for (const model::LayerSearch& search : searches_) {
    result->layer = search.found;
    result->version = search.version;
    if (search.found == LayerId() && search.floor != LayerId()) {
      result->state = BlockResult::State::kHole;  // 4.7: it lies beyond the cut
    }
    ++result;
  }
  return true;
}

void Reader::Read(ReadOp* op) {
  SP_CHECK(op->results.size() >= op->blocks.count && op->blocks.end() <= kBlocksPerChunk);
  if (spare_jobs_.empty())
    spare_jobs_.push_back(jobs_.emplace_back(std::make_unique<Job>(*this)).get());
  Job* job = spare_jobs_.back();
  spare_jobs_.pop_back();
  job->op = op;
  job->number = ++reads_;
  job->serial.reset();
  ++under_way_;
  if (!Try(job)) waiting_.push_back(job);
}

bool Reader::Try(Job* job) {
  ReadOp* op = job->op;
  job->status = core_.failure;
  const Chunk* chunk = core_.index.chunks().Find(op->chunk);
  if (!job->serial && chunk != nullptr && chunk->has_committed()) job->serial = chunk->serial;
  const bool reads_pending = op->include_pending || op->pending_up_to != Version();
  const ChainState* pending = reads_pending && chunk != nullptr && chunk->pending > 0
                                  ? core_.state.FindChain(chunk->chain)
                                  : nullptr;
  job->may_have_pending = pending != nullptr;
  if (locations_.size() < op->blocks.count) locations_.resize(op->blocks.count);
  bool located = true;
  for (uint32_t block = op->blocks.first; block < op->blocks.end() && core_.ok();) {
    const uint32_t end = std::min(op->blocks.end(), (block / kStripBlocks + 1) * kStripBlocks);
    located = Locate(*job, pending, {block, end - block}) && located;
    block = end;
  }
  if (!located) return false;
  job->hold.Release();
  core_.state.uncertain().FailResults(op->chunk, op->blocks, op->results);
  Fetch(job);
  return true;
}

// Copies what is still in memory, and reads the rest.
void Reader::Fetch(Job* job) {
  const ReadOp& op = *job->op;
  std::vector<JoinedReads::Extent>& extents = job->reads.extents();
  extents.clear();
  for (uint32_t i = 0; i < op.blocks.count && op.target != nullptr && core_.ok(); ++i) {
    if (op.results[i].state != BlockResult::State::kData) continue;
    const uint64_t location = locations_[i];
    uint8_t* const target = op.target + size_t{i} * kBlockBytes;
    const uint8_t* memory = IsMemory(location) ? core_.log().FindUnsealed(location)
                                               : core_.log().FindUnderWay(location);
    SP_CHECK(memory != nullptr || !IsMemory(location));
    JoinedReads::Extent* last = extents.empty() ? nullptr : &extents.back();
    if (memory != nullptr) {
      std::memcpy(target, memory, kBlockBytes);
    } else if (last != nullptr && last->end() == location && last->tag + last->blocks == i) {
      ++last->blocks;
    } else {
      extents.push_back({location, target, 1, i});
    }
  }
  job->began = core_.reactor.Now();
  if (!extents.empty()) return job->reads.Start(extents.size());
  ready_.push_back(job);
  core_.Wake();
}

Task Reader::AwaitEarlierLookups() {
  for (const uint64_t last = reads_;
       core_.ok() && !waiting_.empty() && waiting_.front()->number <= last;) {
    co_await core_.Progress();
  }
  co_return core_.failure;
}

void Reader::OnRead(Job* job, const absl::Status& status) {
  const ReadOp& op = *job->op;
  job->status = status;
  for (const JoinedReads::Extent& extent : job->reads.extents()) {
    for (uint32_t i = extent.tag; i < extent.tag + extent.blocks && status.ok(); ++i) {
      const uint8_t* block = op.target + size_t{i} * kBlockBytes;
      if (extent.is_unreadable || Crc32c(block, kBlockBytes) != op.results[i].checksum) {
        op.results[i].state = BlockResult::State::kDamaged;
        core_.MeetDamage(extent.location + uint64_t{i - extent.tag} * kUnitsPerBlock);
      }
    }
  }
  if (!job->may_have_pending) defragmenter_.OnRead(op, job->reads.extents(), job->began);
  End(job);
}

void Reader::End(Job* job) {
  ReadOp* op = job->op;
  const absl::Status status = std::exchange(job->status, absl::OkStatus());
  spare_jobs_.push_back(job);
  --under_way_;
  op->OnDone(status);
  if (core_.closing || core_.segments.MayRelease()) core_.Wake();
}

void Reader::Complete() {
  std::erase_if(waiting_,
                [this](Job* job) { return (!core_.ok() || !job->hold.waits()) && Try(job); });
  completing_.swap(ready_);
  for (Job* job : completing_) End(job);
  completing_.clear();
}

}  // namespace storpool::chunkstore
