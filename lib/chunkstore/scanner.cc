#include "lib/chunkstore/scanner.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "lib/base/check.h"
#include "lib/base/crc32c.h"
#include "lib/chunkstore/joined_reads.h"

namespace storpool::chunkstore {
namespace {

constexpr uint32_t kScanEntriesMax = 1024;
// Of one look: so many patches, and the rest of the last one's strip; then so many are opened.
constexpr size_t kListedPatches = 256;
constexpr size_t kOpenedPatches = 512;

// A cursor names the next block: strip, layer, block of the strip, plus one; 0 begins.
uint64_t CursorOf(PatchKey key, uint32_t block) {
  return (uint64_t{key.strip_of_chunk()} << 38 | uint64_t{key.layer} << 6 | block) + 1;
}

uint32_t StripOfCursor(uint64_t cursor) {
  return cursor == 0 ? 0 : static_cast<uint32_t>((cursor - 1) >> 38);
}

bool Continues(const Entry& entry, LayerId layer, uint32_t block, const IndexEntry& e) {
  return entry.place.layer == layer && entry.place.blocks.end() == block &&
         entry.version == e.version() && (entry.kind == EntryKind::kHole) == e.is_hole() &&
         (e.is_hole() || entry.place.blocks.count < kRequestBlocksMax);
}

// One block stands for the range, so that the chunk is not taken for complete. No write has
// sequence 0, so no mirror can supply it.
void ReportUncertain(const StoreState& state, ScanOp* op) {
  const UncertainRanges::Range* range = state.uncertain().Find(op->chunk);
  if (range == nullptr || range->up_to <= op->above) return;
  op->damaged.push_back({LayerId(1), range->blocks.first, Version(range->up_to.epoch(), 0)});
}

}  // namespace

uint64_t ScanOp::CursorAt(LayerId layer, uint32_t block) {
  return CursorOf({StripOf(0, block), layer.value()}, block % kStripBlocks);
}

void Scanner::Start(Task task) {
  tasks_.remove_if([](const Task& t) { return t.done(); });
  tasks_.push_back(std::move(task));
  tasks_.back().Start();
}

void Scanner::Scan(ScanOp* op) {
  Start(RunScan(op));
  core_.Wake();
}

// Entries are cut where version, kind or neighbourhood changes. They come by strip, layer and
// block: what a hand-over moves while the scan goes on moves to a newer layer of its strip, so it
// is never passed by (S7).
bool Scanner::Collect(ScanOp* op, Index::Hold& hold, Step* step) const {
  const Chunk* chunk = core_.index.chunks().Find(op->chunk);
  uint32_t end_strip = StripOfCursor(op->cursor);
  op->at_end = chunk == nullptr || end_strip >= kStripsPerChunk;
  if (op->at_end) return true;
  const KeyRange range{PatchKey::First(StripOf(chunk->serial, end_strip * kStripBlocks)),
                       LastKeyOfChunk(chunk->serial), 0};
  std::vector<PatchKey> keys;
  end_strip = kStripsPerChunk;
  const bool listed = core_.index.Walk(range, hold, [&](const Patch& patch) {
    if (keys.size() >= kListedPatches && keys.back().strip != patch.key.strip) {
      end_strip = patch.key.strip_of_chunk();
      return false;
    }
    if (patch.mask != 0 && CursorOf(patch.key, kStripBlocks - 1) >= op->cursor) {
      keys.push_back(patch.key);
    }
    return true;
  });
  if (!listed) return false;
  std::ranges::sort(keys, {}, [](PatchKey key) { return CursorOf(key, 0); });
  for (size_t i = 0; i < keys.size(); ++i) {
    op->cursor = std::max(op->cursor, CursorOf(keys[i], 0));
    bool full = i == kOpenedPatches;
    if (full) return true;
    const bool opened = core_.index.Walk({keys[i], keys[i]}, hold, [&](const Patch& patch) {
      full = !CollectPatch(op, patch, step);
      return false;
    });
    if (!opened || full) return opened;
  }
  op->at_end = end_strip == kStripsPerChunk;
  op->cursor = (uint64_t{end_strip} << 38) + 1;
  return true;
}

// False: the step is full.
bool Scanner::CollectPatch(ScanOp* op, const Patch& patch, Step* step) const {
  const LayerId layer(patch.key.layer);
  for (const uint32_t b : BlocksOf(patch.mask)) {
    const uint64_t cursor = CursorOf(patch.key, b);
    const IndexEntry& e = patch.entries[b];
    if (cursor < op->cursor || e.version() <= op->above) continue;
    const uint32_t block = patch.key.strip_of_chunk() * kStripBlocks + b;
    const bool joins = !op->entries.empty() && Continues(op->entries.back(), layer, block, e);
    if ((!e.is_hole() && step->checksums.size() >= kRequestBlocksMax) ||
        (!joins && op->entries.size() >= kScanEntriesMax)) {
      op->cursor = cursor;
      return false;
    }
    if (!joins) {
      Entry& entry = op->entries.emplace_back();
      entry.place = {op->chunk.lineage, op->chunk.chunk, layer, {block, 0}};
      entry.version = e.version();
      entry.kind = e.is_hole() ? EntryKind::kHole : EntryKind::kData;
      entry.arrival = Arrival::kCommitted;
    }
    const uint32_t within = op->entries.back().place.blocks.count++;
    if (e.is_hole()) continue;
    step->checksums.push_back(e.crc() ^
                              ChecksumSeed(op->chunk.lineage, op->chunk.chunk, block, e.version()));
    Fetch* last = within == 0 ? nullptr : &step->fetches.back();
    if (last != nullptr &&
        last->location + uint64_t{last->count} * kUnitsPerBlock == e.location() &&
        core_.segments.SegmentOf(last->location) == core_.segments.SegmentOf(e.location())) {
      ++last->count;
    } else {
      step->fetches.push_back({op->entries.size() - 1, e.location(), within, 1});
    }
  }
  return true;
}

// Payload of batches under way is copied at once; the rest is pinned, then read and verified.
Task Scanner::FetchPayload(std::vector<Entry>* entries, std::vector<Fetch> fetches,
                           std::vector<DamagedAt>* damaged) {
  for (Entry& entry : *entries) {
    if (entry.kind != EntryKind::kData) continue;
    entry.payload = core_.pool.Allocate(size_t{entry.place.blocks.count} * kBlockBytes);
  }
  bool is_read = false;
  JoinedReads reads(core_, [&](const absl::Status&) {
    is_read = true;
    core_.Wake();  // Also, a segment that was read may be freed now.
  });
  for (uint32_t n = 0; n < fetches.size(); ++n) {
    const Fetch& f = fetches[n];
    uint8_t* const target = (*entries)[f.entry].payload.data() + size_t{f.first} * kBlockBytes;
    const uint8_t* memory = IsMemory(f.location) ? core_.log().FindUnsealed(f.location)
                                                 : core_.log().FindUnderWay(f.location);
    if (memory == nullptr) {
      if (core_.ok()) reads.extents().push_back({f.location, target, f.count, n});
      continue;
    }
    for (uint32_t i = 0; i < f.count; ++i) {  // parts of a batch need not lie side by side
      const uint64_t at = f.location + (IsMemory(f.location) ? i : uint64_t{i} * kUnitsPerBlock);
      memory = IsMemory(at) ? core_.log().FindUnsealed(at) : core_.log().FindUnderWay(at);
      SP_CHECK(memory != nullptr);
      std::memcpy(target + size_t{i} * kBlockBytes, memory, kBlockBytes);
    }
  }
  reads.StartInBackground();
  while (!is_read) co_await core_.Progress();
  SP_RETURN_CO(core_.failure);
  std::ranges::sort(reads.extents(), {}, &JoinedReads::Extent::tag);
  for (const JoinedReads::Extent& extent : reads.extents()) {
    const Fetch& f = fetches[extent.tag];
    for (uint32_t i = 0; i < f.count; ++i) {
      const uint32_t crc = Crc32c(extent.memory + size_t{i} * kBlockBytes, kBlockBytes);
      if (!extent.is_unreadable && crc == (*entries)[f.entry].checksums[f.first + i]) continue;
      damaged->push_back({f.entry, f.first + i});
      core_.MeetDamage(f.location + uint64_t{i} * kUnitsPerBlock);
    }
  }
  co_return absl::OkStatus();
}

// What one look has found is pinned in the same turn; a step that has found nothing looks on.
Task Scanner::RunScan(ScanOp* op) {
  co_await core_.Progress();
  op->entries.clear();
  op->damaged.clear();
  Step step;
  for (Index::Hold hold(core_.cache); core_.ok();) {
    const bool complete = Collect(op, hold, &step);
    if (op->at_end || !op->entries.empty()) break;
    if (complete) {
      hold.Release();
      co_await core_.Pace();
    } else {
      (co_await core_.Await(hold)).IgnoreError();  // FetchPayload says it
    }
  }
  auto checksum = step.checksums.begin();
  for (Entry& entry : op->entries) {
    if (entry.kind != EntryKind::kData) continue;
    entry.checksums = Checksums(entry.place.blocks.count, core_.pool);
    for (uint32_t& crc : entry.checksums.span()) crc = *checksum++;
  }
  std::vector<DamagedAt> damaged;
  const absl::Status status =
      co_await FetchPayload(&op->entries, std::move(step.fetches), &damaged);
  if (!damaged.empty()) TakeOut(op, damaged);
  if (op->at_end) ReportUncertain(core_.state, op);
  op->OnDone(status);
  co_return status;
}

// Cuts the entries so that no damaged block is in one.
void Scanner::TakeOut(ScanOp* op, const std::vector<DamagedAt>& damaged) {
  std::vector<Entry> sound;
  for (size_t n = 0; n < op->entries.size(); ++n) {
    const Entry& entry = op->entries[n];
    uint32_t begin = 0;
    const auto keep = [&](uint32_t end) {
      if (end == begin) return;
      Entry& part = sound.emplace_back(entry);
      if (begin == 0 && end == entry.place.blocks.count) return;
      part.place.blocks = {entry.place.blocks.first + begin, end - begin};
      part.payload =
          entry.payload.Slice(size_t{begin} * kBlockBytes, size_t{end - begin} * kBlockBytes);
      part.checksums = Checksums(end - begin, core_.pool);
      std::copy_n(entry.checksums.span().begin() + begin, end - begin,
                  part.checksums.span().begin());
    };
    for (const DamagedAt& d : damaged) {
      if (d.entry != n) continue;
      keep(d.block);
      begin = d.block + 1;
      op->damaged.push_back({entry.place.layer, entry.place.blocks.first + d.block, entry.version});
    }
    keep(entry.place.blocks.count);
  }
  op->entries = std::move(sound);
}

void Scanner::PendingAbove(ChainId chain, Version above,
                           absl::AnyInvocable<void(absl::StatusOr<std::vector<Entry>>)> done) {
  Start(RunPending(chain, above, std::move(done)));
}

Task Scanner::RunPending(ChainId chain, Version above,
                         absl::AnyInvocable<void(absl::StatusOr<std::vector<Entry>>)> done) {
  // At once: what is committed from here on has left the pending set when the device answers.
  std::vector<Entry> entries;
  std::vector<Fetch> fetches;
  if (const ChainState* state = core_.state.FindChain(chain)) {
    for (const PendingEntry& p : state->pending) {
      if (p.entry.version <= above) continue;
      if (p.entry.kind == EntryKind::kData) {
        const auto add = [&](uint32_t first, uint32_t count, uint64_t location) {
          fetches.push_back({entries.size(), location, first, count});
        };
        p.payload.ForEachPart(p.entry.place.blocks.count, add);
      }
      entries.push_back(p.entry);
    }
  }
  std::vector<DamagedAt> damaged;
  absl::Status status = co_await FetchPayload(&entries, std::move(fetches), &damaged);
  if (status.ok() && !damaged.empty()) {
    const Entry& entry = entries[damaged[0].entry];
    status = absl::DataLossError(
        "block " + std::to_string(entry.place.blocks.first + damaged[0].block) + " of chunk " +
        std::to_string(entry.place.chunk.value()) + " of lineage " +
        std::to_string(entry.place.lineage.value()) + ", pending, is damaged on disk " +
        std::to_string(core_.superblock.disk) + ": the other members have it");
  }
  core_.Wake();
  co_await core_.Progress();  // never from within the call
  if (status.ok()) {
    done(std::move(entries));
  } else {
    done(status);
  }
  co_return status;
}

}  // namespace storpool::chunkstore
