#include "lib/chunkstore/index_repair.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/chunkstore/table_reading.h"

namespace storpool::chunkstore {
namespace {

// No counter says which segment has the record of a lost trim. The disk is out of service while it
// is searched, so only this much of the newest segments is.
constexpr uint64_t kSearchBytesMax = uint64_t{4} << 30;
constexpr uint32_t kRecountPatchesAtOnce = 512;

class IndexRepair {
 public:
  IndexRepair(StoreCore& core, BatchOrder checkpoint) : core_(core), checkpoint_(checkpoint) {}
  Task Run();

 private:
  struct LostTable {
    KeyRange keys;  // that counted
    Buffer bytes;
    std::vector<PatchPage> pages;  // without the summary; lost ones are empty
  };
  // A chunk that had keys in the range of a lost table.
  struct Affected {
    ChunkKey key;
    ChunkDigest expected;
    BlockRange in_tables = {};
    BlockRange in_lost_pages = {};
  };

  Task RemoveLostTables();
  void AddAffected(const LostTable& table);
  void AddRange(PatchKey first, PatchKey last, BlockRange Affected::*range);
  Chunk* ChunkOf(PatchKey key);
  BlockMask LiveOf(const Chunk* chunk, const Patch& patch) const;
  Task Recount();
  bool Count(Patch& patch);
  Task InsertPage(PatchPage page, PatchKey from);
  Task Insert(PatchKey key, uint32_t i, IndexEntry entry, bool may_be_newer);
  Task ScanSegments();
  Task Scan(uint32_t segment);
  Task OfferBatch(const ScannedBatch& batch);
  bool WasIndexed(const ScannedBatch& cell) const;
  Task Offer(ScannedBlock found);
  Task ProveByDigests();
  bool IsInBacklog(PatchKey key, const ScannedBlock& found) const;
  Version& CommittedIn(ChainId chain, Epoch epoch) { return committed_[{chain, epoch}]; }
  void NoteCommitted(ChainId chain, Version version);
  BlockRange UnprovenOf(const Affected& affected) const;
  size_t MarkUnproven();

  StoreCore& core_;
  ChunkTable& chunks_ = core_.index.chunks();
  Tree& tree_ = core_.index.tree();
  const BatchOrder checkpoint_;
  DeviceWindow window_{core_.device, core_.pool};
  std::vector<LostTable> lost_;
  std::map<uint64_t, Affected> affected_;  // by serial number
  std::vector<uint32_t> expected_blocks_;  // by segment, as the checkpoint has them
  CellTable::Snapshot expected_cells_;     // likewise
  // The committed versions of an epoch have no gaps: all up to these were committed.
  std::map<std::pair<ChainId, Epoch>, Version> committed_;
  std::vector<ScannedBlock> maybe_voided_;
  Patch old_, new_;
};

Task IndexRepair::Run() {
  SP_RETURN_CO(co_await RemoveLostTables());
  if (lost_.empty()) co_return absl::OkStatus();
  for (const LostTable& table : lost_) AddAffected(table);
  SP_RETURN_CO(co_await Recount());
  for (const LostTable& table : lost_) {
    for (const PatchPage& page : table.pages) {
      SP_RETURN_CO(co_await InsertPage(page, table.keys.first));
    }
  }
  SP_RETURN_CO(co_await ScanSegments());
  SP_RETURN_CO(co_await ProveByDigests());
  const size_t uncertain = MarkUnproven();
  core_.Log(
      env::LogLevel::kWarning,
      absl::StrCat("rebuilt ", core_.repairs.lost_pages.size(), " lost index pages: ", uncertain,
                   " of ", affected_.size(), " affected chunks need another mirror"));
  co_return absl::OkStatus();
}

Task IndexRepair::RemoveLostTables() {
  for (auto& run : tree_.runs()) {
    for (size_t left = run.tables.size(); left > 0; --left) {
      const TableRow row = run.Pop();
      const Buffer bytes = core_.pool.Allocate(BytesOfTable(row));
      const absl::Status read =
          co_await ReadTable(core_, row, bytes.data(), &core_.repairs.lost_pages);
      if (!absl::IsDataLoss(read)) {
        SP_RETURN_CO(read);
        run.Push(row);
        continue;
      }
      core_.segments.DropHeld(row.location, BlocksOfTable(row));
      core_.table_bytes -= BytesOfTable(row);
      lost_.push_back({{std::max(run.from, FirstKeyOf(row)), LastKeyOf(row)}, bytes, {}});
      for (uint32_t page = 1; page < row.pages; ++page) {
        const uint8_t* at = bytes.data() + size_t{page} * kPageBytes;
        const bool is_intact = CheckPage(OwnerOfPages(core_), row, page, at).ok();
        lost_.back().pages.push_back(is_intact ? PatchPage(at) : PatchPage());
      }
    }
  }
  std::erase_if(tree_.runs(), [](const auto& run) { return run.tables.empty(); });
  co_return absl::OkStatus();
}

void IndexRepair::AddAffected(const LostTable& table) {
  const ChunkTable::Rows& rows = chunks_.rows();
  for (ChunkTable::Rows::Position at; const Chunk* chunk = rows.At(at); at = rows.Next(at)) {
    if (chunk->serial >= SerialOf(table.keys.first.strip) &&
        chunk->serial <= SerialOf(table.keys.last.strip) && chunks_.Find(chunk->name) != nullptr) {
      affected_.try_emplace(chunk->serial, Affected{chunk->name, chunk->digest});
      NoteCommitted(chunk->chain, chunk->highest);
    }
  }
  AddRange(table.keys.first, table.keys.last, &Affected::in_tables);
  PatchKey from = table.keys.first;
  bool is_in_gap = false;
  for (const PatchPage& page : table.pages) {
    const bool follows_gap = std::exchange(is_in_gap, page.size() == 0);
    if (is_in_gap) continue;
    if (follows_gap) AddRange(from, page.KeyAt(0), &Affected::in_lost_pages);
    from = std::max(from, page.KeyAt(page.size() - 1));
  }
  if (is_in_gap) AddRange(from, table.keys.last, &Affected::in_lost_pages);
}

void IndexRepair::AddRange(PatchKey first, PatchKey last, BlockRange Affected::*range) {
  for (auto it = affected_.lower_bound(SerialOf(first.strip));
       first <= last && it != affected_.end() && it->first <= SerialOf(last.strip); ++it) {
    const uint32_t begin = BlockOf(std::max(first, FirstKeyOfChunk(it->first)), 0);
    const uint32_t end = BlockOf(std::min(last, LastKeyOfChunk(it->first)), kStripBlocks);
    it->second.*range = HullOf(it->second.*range, {begin, end - begin});
  }
}

// nullptr unless it is affected.
Chunk* IndexRepair::ChunkOf(PatchKey key) {
  const auto it = affected_.find(SerialOf(key.strip));
  return it == affected_.end() ? nullptr : chunks_.Change(it->second.key, it->first);
}

// Without the lost table, entries show again that it had removed or superseded. Leaves out those
// that are certainly dead.
BlockMask IndexRepair::LiveOf(const Chunk* chunk, const Patch& patch) const {
  if (chunk == nullptr) return 0;
  const StoreLines& lines = core_.state.lines();
  const model::Line* line = lines.Find(chunk->name.lineage);
  if (line != nullptr && line->view->OwnerOf(LayerId(patch.key.layer)).removed &&
      !lines.NeedsHandOver(line->lineage)) {
    return 0;
  }
  BlockMask live = patch.mask;
  for (const uint32_t i : BlocksOf(patch.mask)) {
    const IndexEntry& entry = patch.entries[i];
    if (!entry.is_hole() && expected_blocks_[core_.segments.SegmentOf(entry.location())] == 0) {
      live &= ~MaskOf(i);
    }
  }
  return live;
}

Task IndexRepair::Recount() {
  expected_cells_ = core_.segments.cells().CopyRows();
  expected_blocks_ = core_.segments.ClearIndexed();
  for (const auto& [serial, affected] : affected_)
    chunks_.ClearCounts(*chunks_.Change(affected.key, serial));
  KeyRange rest{PatchKey(), LastKeyOfChunk(kSerialMax)};
  Index::Hold hold(core_.cache);
  for (uint32_t patches = kRecountPatchesAtOnce; patches == kRecountPatchesAtOnce;) {
    patches = 0;
    std::vector<Patch> corrected;
    const auto count = [&](Patch& patch) {
      if (Count(patch)) corrected.emplace_back(patch).whole = true;
      rest.first = patch.key.Next();
      return ++patches < kRecountPatchesAtOnce;
    };
    while (!tree_.Walk(rest, hold, count)) SP_RETURN_CO(co_await core_.Await(hold));
    hold.Release();
    for (const Patch& patch : corrected) tree_.Put(patch);
    co_await core_.Pace(kTurnSteps);
  }
  co_return core_.failure;
}

// True if dead entries were taken out of the patch.
bool IndexRepair::Count(Patch& patch) {
  const BlockMask before = patch.mask;
  Chunk* chunk = ChunkOf(patch.key);
  const auto covers = [&](const LostTable& t) {
    return t.keys.first <= patch.key && patch.key <= t.keys.last;
  };
  if (std::ranges::any_of(lost_, covers)) patch.mask = LiveOf(chunk, patch);
  for (const uint32_t i : BlocksOf(patch.mask)) {
    if (chunk != nullptr) NoteCommitted(chunk->chain, patch.entries[i].version());
    chunks_.Count(chunk, patch.key, i, patch.entries[i], 1);
    if (!patch.entries[i].is_hole()) core_.segments.AddIndexed(patch.entries[i].location());
  }
  return patch.mask != before;
}

Task IndexRepair::InsertPage(PatchPage page, PatchKey from) {
  Patch patch;
  for (uint32_t n = page.LowerBound(from); n < page.size(); ++n) {
    patch.Begin(page.KeyAt(n));
    patch.Underlay(page.At(n), kAllBlocks);
    for (const uint32_t i : BlocksOf(LiveOf(ChunkOf(patch.key), patch))) {
      SP_RETURN_CO(co_await Insert(patch.key, i, patch.entries[i], /*may_be_newer=*/true));
    }
  }
  co_return absl::OkStatus();
}

// The same version at another location was moved or repaired, and any intact copy will do.
Task IndexRepair::Insert(PatchKey key, uint32_t i, IndexEntry entry, bool may_be_newer) {
  co_await core_.Pace(4 + tree_.runs().size());
  for (Index::Hold hold(core_.cache); !tree_.Get(key, MaskOf(i), hold, &old_);) {
    SP_RETURN_CO(co_await core_.Await(hold));
  }
  bool wins = may_be_newer;
  if (old_.Has(i) && old_.entries[i].version() == entry.version()) {
    if (entry.is_hole() || old_.entries[i] == entry) co_return absl::OkStatus();
    if (old_.entries[i].crc() !=
        entry.crc()) {  // by a vote (4.16): only the digest knows which won
      BlockRange& lost = affected_.at(SerialOf(key.strip)).in_lost_pages;
      lost = HullOf(lost, {BlockOf(key, i), 1});
    }
    SP_RETURN_CO(co_await CheckBlock(core_, ChunkOf(key)->name, BlockOf(key, i), entry, &wins));
  }
  new_.Begin(key);
  if (wins) new_.Set(i, entry);
  core_.index.Reinsert(*ChunkOf(key), old_, new_);
  co_return absl::OkStatus();
}

// A segment that has fewer blocks than the checkpoint counted holds lost ones.
Task IndexRepair::ScanSegments() {
  const SegmentTable& segments = core_.segments;
  const bool salvages = core_.repair == Repair::kSalvage;
  std::vector<uint32_t> changed, others;
  for (uint32_t i = 0; i < segments.size(); ++i) {
    if (segments.indexed()[i] != expected_blocks_[i]) {
      changed.push_back(i);
    } else if (salvages || (segments[i].sequence != 0 && segments[i].stream != StreamId::kIndex)) {
      others.push_back(i);
    }
  }
  std::ranges::stable_sort(others, std::greater(),
                           [&](uint32_t i) { return segments[i].sequence; });
  if (!salvages)
    others.resize(std::min<size_t>(others.size(), kSearchBytesMax / segments.segment_bytes()));
  for (const uint32_t segment : changed) SP_RETURN_CO(co_await Scan(segment));
  auto unproven = affected_.begin();
  for (const uint32_t segment : others) {
    unproven = std::find_if(unproven, affected_.end(), [this](const auto& one) {
      return one.second.expected.is_known() && UnprovenOf(one.second).count > 0;
    });
    if (unproven == affected_.end() && segments.indexed() == expected_blocks_) break;
    SP_RETURN_CO(co_await Scan(segment));
  }
  co_return absl::OkStatus();
}

// The record that proves an entry committed follows the entry, perhaps in another segment.
Task IndexRepair::Scan(uint32_t segment) {
  std::vector<ScannedBatch> batches;
  if (core_.segments[segment].has_cells) {
    SP_RETURN_CO(co_await ScanCells(core_, segment, &batches));
  } else {
    SP_RETURN_CO(co_await ScanSegment(core_, window_, segment, &batches));
  }
  for (const ScannedBatch& batch : batches) SP_RETURN_CO(co_await OfferBatch(batch));
  const std::vector<ScannedBlock> waiting = std::exchange(maybe_voided_, {});
  for (const ScannedBlock& found : waiting) SP_RETURN_CO(co_await Offer(found));
  co_return absl::OkStatus();
}

Task IndexRepair::OfferBatch(const ScannedBatch& batch) {
  const BatchHeader& h = batch.header;
  const SegmentTable::Segment& segment = core_.segments[batch.segment];
  // The blocks of an older checkpoint may have been moved since.
  const bool may_be_later =
      core_.repairs.replaced_checkpoint && h.stream != static_cast<uint8_t>(StreamId::kLog);
  if (batch.order() >= checkpoint_ && !may_be_later) co_return absl::OkStatus();
  const bool has_live_data = segment.state != SegmentTable::State::kFree &&
                             segment.sequence == h.segment_sequence &&
                             (expected_blocks_[batch.segment] > 0 || may_be_later);
  const bool is_committed = h.magic == BatchHeader::kCellMagic && WasIndexed(batch);
  uint64_t at = core_.segments.OffsetOf(batch.segment) + h.offset_bytes +
                RoundUp(h.descriptor_bytes, core_.superblock.sector_bytes);
  RecordReader reader(batch.bytes(), h);
  std::vector<ScannedBlock> blocks;
  for (Record record; reader.Next(&record); at += uint64_t{record.payload_blocks} * kBlockBytes) {
    if (record.kind == RecordKind::kCommitted) {
      NoteCommitted(ChainId::FromRaw(record.version.chain),
                    Version::FromRaw(record.version.version));
    }
    blocks.clear();
    if (has_live_data || record.data_blocks() == 0) {
      AddBlocks(record, at / kLocationUnitBytes, &blocks);
      // Only a cell's own descriptor says what it holds now.
      const auto in_cells =
          blocks.begin() + record.PlaceAt(0).cells_from * (record.cell_blocks > 0);
      blocks.erase(in_cells, in_cells + record.cell_blocks);
    }
    for (ScannedBlock& found : blocks) {
      if (is_committed) found.arrival = Arrival::kCommitted;
      SP_RETURN_CO(co_await Offer(found));
    }
  }
  co_return absl::OkStatus();
}

// A cell outlives the log record that proves its entry committed. The checkpoint proves that too.
bool IndexRepair::WasIndexed(const ScannedBatch& cell) const {
  const uint32_t page = cell.segment / CellTable::kPageRows;
  if (page >= expected_cells_.size() || expected_cells_[page] == nullptr) return false;
  const CellTable::Row& row = (*expected_cells_[page])[cell.segment % CellTable::kPageRows];
  return row.has_cells && row.is_counted &&
         row.indexed_blocks[(cell.header.offset_bytes - OffsetOfCell(0)) / kCellBytes] > 0;
}

Task IndexRepair::Offer(ScannedBlock found) {
  co_await core_.Pace(4);
  const Chunk* chunk = chunks_.Find(found.chunk);
  const auto it = chunk == nullptr ? affected_.end() : affected_.find(chunk->serial);
  const Version version = found.entry.version();
  if (it == affected_.end() || !it->second.in_tables.Contains(found.block) ||
      version > chunk->highest) {
    co_return absl::OkStatus();
  }
  const StoreLines::Target target =
      core_.state.lines().TargetOf(found.chunk, found.layer, {found.block, 1});
  const PatchKey key{StripOf(chunk->serial, found.block), target.layer.value()};
  if (target.count == 0 || IsInBacklog(key, found)) co_return absl::OkStatus();
  const bool may_be_lost = it->second.in_lost_pages.Contains(found.block);
  if (may_be_lost && found.arrival == Arrival::kPending &&
      version > CommittedIn(chunk->chain, version.epoch())) {
    maybe_voided_.push_back(found);
    co_return absl::OkStatus();
  }
  co_return co_await Insert(key, found.block % kStripBlocks, found.entry, may_be_lost);
}

// The record that committed an epoch's last entries may be gone. If a chunk has its expected digest
// with all such entries, none of them was voided.
Task IndexRepair::ProveByDigests() {
  std::map<uint64_t, std::map<std::pair<PatchKey, uint32_t>, IndexEntry>> by_serial;
  for (const ScannedBlock& found : maybe_voided_) {
    const uint64_t serial = chunks_.Find(found.chunk)->serial;
    const LayerId layer =
        core_.state.lines().TargetOf(found.chunk, found.layer, {found.block, 1}).layer;
    const PatchKey key{StripOf(serial, found.block), layer.value()};
    IndexEntry& best =
        by_serial[serial].try_emplace({key, found.block % kStripBlocks}, found.entry).first->second;
    if (found.entry.version().Replaces(best.version())) best = found.entry;
  }
  for (const auto& [serial, entries] : by_serial) {
    const Affected& affected = affected_.at(serial);
    if (!affected.expected.is_known() || UnprovenOf(affected).count == 0) continue;
    ChunkDigest digest = chunks_.Find(affected.key)->digest;
    for (const auto& [place, entry] : entries) {
      const auto [key, i] = place;
      co_await core_.Pace(4 + tree_.runs().size());
      for (Index::Hold hold(core_.cache); !tree_.Get(key, MaskOf(i), hold, &old_);) {
        SP_RETURN_CO(co_await core_.Await(hold));
      }
      if (old_.Has(i) && !entry.version().Replaces(old_.entries[i].version())) continue;
      if (old_.Has(i)) digest.Count(key.layer, BlockOf(key, i), old_.entries[i], -1);
      digest.Count(key.layer, BlockOf(key, i), entry, 1);
    }
    if (digest.bits != affected.expected.bits) continue;
    for (const auto& [place, entry] : entries) {
      SP_RETURN_CO(co_await Insert(place.first, place.second, entry, /*may_be_newer=*/true));
    }
  }
  co_return absl::OkStatus();
}

// The digest covers the tree only.
bool IndexRepair::IsInBacklog(PatchKey key, const ScannedBlock& found) const {
  const Index::Backlog& backlog = core_.index.backlog();
  for (auto at = backlog.LowerBound({key}); const auto* one = backlog.At(at);
       at = backlog.Next(at)) {
    if (one->key().patch != key) break;
    if ((one->row.mask & MaskOf(found.block)) != 0 && one->row.entry == found.entry) return true;
  }
  return false;
}

void IndexRepair::NoteCommitted(ChainId chain, Version version) {
  Version& highest = CommittedIn(chain, version.epoch());
  highest = std::max(highest, version);
}

BlockRange IndexRepair::UnprovenOf(const Affected& affected) const {
  if (!affected.expected.is_known()) return affected.in_lost_pages;
  if (chunks_.Find(affected.key)->digest.bits == affected.expected.bits) return {};
  return affected.in_lost_pages.count > 0 ? affected.in_lost_pages : affected.in_tables;
}

size_t IndexRepair::MarkUnproven() {
  size_t marked = 0;
  for (const auto& [serial, affected] : affected_) {
    const BlockRange blocks = UnprovenOf(affected);
    if (blocks.count == 0) continue;
    const Chunk& chunk = *chunks_.Find(affected.key);
    core_.state.uncertain().Add(affected.key,
                                {chunk.chain, blocks, chunk.highest, /*is_new=*/true});
    core_.writes_extended = true;
    ++marked;
  }
  return marked;
}

}  // namespace

Task RepairIndex(StoreCore& core, BatchOrder checkpoint) {
  IndexRepair repair(core, checkpoint);
  co_return co_await repair.Run();
}

}  // namespace storpool::chunkstore
