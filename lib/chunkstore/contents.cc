#include "lib/chunkstore/contents.h"

#include <algorithm>
#include <utility>

namespace storpool::chunkstore {
namespace {

constexpr size_t kRowsPerRecord = 256;

template <class T>
std::span<const uint8_t> BytesOfRows(std::span<const T> rows) {
  return {reinterpret_cast<const uint8_t*>(rows.data()), rows.size_bytes()};
}

std::vector<uint8_t> Concatenate(std::span<const ChunkRow> rows,
                                 std::span<const ChunkDigest> digests) {
  std::vector<uint8_t> bytes(rows.size_bytes() + digests.size_bytes());
  std::ranges::copy(BytesOfRows(digests), std::ranges::copy(BytesOfRows(rows), bytes.begin()).out);
  return bytes;
}

ListRecord ListOf(uint32_t argument, size_t count) {
  return {argument, static_cast<uint32_t>(count)};
}

bool RestoreSegments(SegmentTable& segments, const Record& record) {
  if (uint64_t{record.list.argument} + record.list.count > segments.size()) return false;
  uint32_t segment = record.list.argument;
  for (const SegmentRow& row : record.segments) {
    if (row.bits != 0) {
      segments.Restore(segment, row.stream(), row.sequence());
      segments.RestoreIndexed(segment, row.indexed_blocks());
    }
    ++segment;
  }
  return true;
}

CellRow FullRow(const SegmentTable& segments, uint32_t segment) {
  CellRow row{segment};
  std::fill_n(row.indexed_blocks.begin(), segments.cells().segment_cells(), kCellBlocks);
  return row;
}

bool RestoreCells(SegmentTable& segments, const Record& record) {
  const auto restore = [&](const CellRow& row) { return segments.RestoreCells(row); };
  const auto restore_full = [&](uint32_t segment) { return restore(FullRow(segments, segment)); };
  return std::ranges::all_of(record.cell_rows, restore) &&
         std::ranges::all_of(record.full_segments, restore_full);
}

bool RestoreRun(StoreCore& core, const Record& record) {
  std::vector<Run>& runs = core.index.tree().runs();
  if (record.run.is_first != 0) {
    runs.emplace_back().from = {record.run.from_strip, record.run.from_layer};
  }
  if (runs.empty()) return false;
  Run& run = runs.back();
  for (const TableRow& table : record.tables) {
    if (!core.segments.IsInside(table.location, BlocksOfTable(table)) ||
        table.location * kLocationUnitBytes % core.superblock.sector_bytes != 0 ||
        LastKeyOf(table) < run.from ||
        (!run.tables.empty() && FirstKeyOf(table) <= LastKeyOf(run.tables.back()))) {
      return false;
    }
    run.Push(table);
    core.segments.AddHeld(table.location, BlocksOfTable(table));
    core.table_bytes += BytesOfTable(table);
  }
  return true;
}

bool RestoreChunks(ChunkTable& chunks, const Record& record) {
  for (size_t i = 0; i < record.chunks.size(); ++i) {
    const ChunkRow& row = record.chunks[i];
    const ChunkDigest digest =
        record.digests.empty() ? ChunkDigest{ChunkDigest::kUnknown} : record.digests[i];
    if (record.list.argument == ListRecord::kDropped) {
      chunks.dropped().push_back(row.serial);
    } else if (!chunks.Restore(row, digest)) {
      return false;
    }
  }
  return true;
}

bool RestoreOwn(StoreCore& core, const Record& record) {
  const auto fits = [&](const IndexEntry& e) {
    return e.is_hole() || core.segments.IsInside(e.location(), 1);
  };
  for (const CellPlace& cell : record.cells) {
    if (!core.segments.IsOfCell(cell.location)) return false;
  }
  switch (record.kind) {
    case RecordKind::kPendingAt: {
      const auto in_batch =
          static_cast<uint32_t>(record.checksums.size() - record.cells.size() * kCellBlocks);
      return in_batch == 0 || core.segments.IsInside(record.entry.location, in_batch);
    }
    case RecordKind::kCells:
      return RestoreCells(core.segments, record);
    case RecordKind::kPage:
      return std::ranges::all_of(record.entries, fits);
    case RecordKind::kSegments:
      return RestoreSegments(core.segments, record);
    case RecordKind::kRun:
      return RestoreRun(core, record);
    case RecordKind::kChunks:
      return RestoreChunks(core.index.chunks(), record);
    case RecordKind::kBacklog:
      for (const BacklogRow& row : record.backlog) {
        if (!fits(row.entry)) return false;
        core.index.RestoreBacklog(row);
      }
      return true;
    case RecordKind::kAnnounced:
      core.index.chunks().RestoreNextSerial(record.announced.next_serial);
      core.next_table = record.announced.next_table;
      return true;
    default:
      return true;
  }
}

}  // namespace

Contents::Contents(StoreCore& core, CheckpointCopy& copy, std::vector<uint32_t> announced,
                   std::vector<uint32_t>& indexed)
    : core_(core),
      copy_(copy),
      announced_(std::move(announced)),
      indexed_(indexed = core.segments.indexed()),
      cells_(core.segments.SnapshotCells()),
      next_serial_(core.index.chunks().next_serial()),
      dropped_(core.index.chunks().dropped().begin(), core.index.chunks().dropped().end()),
      chunks_(core.index.chunks().rows()),
      backlog_(core.index.backlog()),
      state_(core.state) {
  core.state_bytes = state_.bytes();
}

template <class Head, class Row>
Task Contents::Append(RecordKind kind, Head head, std::span<const Row> rows) {
  co_return co_await Append(kind, BytesOfRows(std::span<const Head>(&head, 1)), BytesOfRows(rows));
}

Task Contents::Append(RecordKind kind, std::span<const uint8_t> head,
                      std::span<const uint8_t> rest) {
  StreamWriter& stream = core_.writer(StreamId::kIndex);
  const auto bytes = static_cast<uint32_t>(head.size() + rest.size());
  uint8_t* body = stream.OpenFor(DescriptorWriter::RecordBytes(bytes), 0).writer.Add(kind, bytes);
  std::ranges::copy(rest, std::ranges::copy(head, body).out);
  stream.PokeFull();
  while (core_.ok() && stream.unsealed() > 1) {
    co_await core_.Progress();
    stream.PokeFull();
  }
  SP_RETURN_CO(co_await copy_.Append(kind, head, rest));
  co_await core_.Pace(1 + bytes / 64);
  co_return core_.failure;
}

// Chunks come before what names them: the backlog, and pending entries.
Task Contents::Write() {
  const AnnouncedRecord announced{next_serial_, core_.next_table,
                                  static_cast<uint32_t>(announced_.size())};
  SP_RETURN_CO(co_await Append(RecordKind::kAnnounced, announced, std::span(announced_)));
  SP_RETURN_CO(co_await WriteSegments());
  SP_RETURN_CO(co_await WriteCells());
  SP_RETURN_CO(co_await WriteRuns());
  SP_RETURN_CO(co_await WriteChunks());
  SP_RETURN_CO(co_await WriteBacklog());
  for (const StateRecords::One& record : state_.all()) {
    SP_RETURN_CO(co_await Append(record.kind, state_.BodyOf(record), std::span<const uint8_t>()));
  }
  co_return absl::OkStatus();
}

// Stream and sequence are those of now: a segment that had anything at the instant is not used
// again before this checkpoint ends, and of others they do not matter.
Task Contents::WriteSegments() {
  std::vector<SegmentRow> rows;
  for (uint32_t first = 0; first < indexed_.size(); first += kRowsPerRecord) {
    rows.assign(std::min(kRowsPerRecord, indexed_.size() - first), {});
    bool any = false;
    for (uint32_t i = 0; i < rows.size(); ++i) {
      const SegmentTable::Segment& s = core_.segments[first + i];
      if (s.state == SegmentTable::State::kFree) continue;
      rows[i] = SegmentRow::Make(indexed_[first + i], s.stream, s.sequence);
      any = true;
    }
    co_await core_.Pace(rows.size() / 16);
    if (!any) continue;
    SP_RETURN_CO(co_await Append(RecordKind::kSegments, ListOf(first, rows.size()),
                                 std::span<const SegmentRow>(rows)));
  }
  co_return absl::OkStatus();
}

// A segment without live blocks is left out, since it may have another use by now.
Task Contents::WriteCells() {
  std::vector<CellRow> rows;
  std::vector<uint32_t> full;
  for (uint32_t number = 0; number < cells_.size(); ++number) {
    const std::shared_ptr<const CellTable::Page> page = std::move(cells_[number]);
    for (uint32_t i = 0; page != nullptr && i < page->size(); ++i) {
      const uint32_t segment = number * CellTable::kPageRows + i;
      const CellTable::Row& row = (*page)[i];
      if (!row.has_cells || indexed_[segment] + row.held_blocks == 0) continue;
      if (core_.uses_cells) core_.segments.FindEmptiedCells(segment, row);
      if (row.is_counted && row.indexed_blocks == FullRow(core_.segments, segment).indexed_blocks) {
        full.push_back(segment);
      } else {
        rows.push_back({segment, row.is_counted ? 0 : CellRow::kUnknown, row.indexed_blocks});
      }
    }
    co_await core_.Pace(page == nullptr ? 0 : page->size());
    const size_t least = number + 1 == cells_.size() ? 1 : kRowsPerRecord;
    if (rows.size() >= least) {
      SP_RETURN_CO(co_await Append(RecordKind::kCells, ListOf(0, rows.size()),
                                   std::span<const CellRow>(rows)));
      rows.clear();
    }
    if (full.size() >= least) {
      SP_RETURN_CO(co_await Append(RecordKind::kCells, ListOf(ListRecord::kFullCells, full.size()),
                                   std::span<const uint32_t>(full)));
      full.clear();
    }
  }
  co_return absl::OkStatus();
}

Task Contents::WriteRuns() {
  std::vector<TableRow> rows;
  for (const Run& run : core_.index.tree().runs()) {
    for (auto table = run.tables.begin(); table != run.tables.end();) {
      const bool is_first = table == run.tables.begin();
      for (rows.clear(); table != run.tables.end() && rows.size() < kRowsPerRecord; ++table) {
        rows.push_back(*table);
      }
      const RunRecord record{run.from.strip, run.from.layer, static_cast<uint16_t>(rows.size()),
                             is_first};
      SP_RETURN_CO(co_await Append(RecordKind::kRun, record, std::span<const TableRow>(rows)));
    }
  }
  co_return absl::OkStatus();
}

Task Contents::WriteChunks() {
  std::vector<ChunkRow> rows;
  while (!chunks_.empty()) {
    std::vector<ChunkDigest> digests;
    for (rows.clear(); !chunks_.empty() && rows.size() < kRowsPerRecord; chunks_.Pop()) {
      for (const Chunk& c : chunks_.front()) {
        if (!c.has_committed()) continue;
        rows.push_back({c.name.lineage.value(), c.serial, c.highest.raw(), c.name.chunk.value(),
                        c.chain.raw(), c.entries, c.data_blocks});
        if (copy_.is_extended()) digests.push_back(c.digest);
      }
    }
    const std::vector<uint8_t> body = Concatenate(rows, digests);
    const ListRecord list = ListOf(digests.empty() ? 0 : ListRecord::kDigests, rows.size());
    SP_RETURN_CO(co_await Append(RecordKind::kChunks, list, std::span(body)));
  }
  for (auto serial = dropped_.begin(); serial != dropped_.end();) {
    for (rows.clear(); serial != dropped_.end() && rows.size() < kRowsPerRecord; ++serial) {
      rows.push_back({.serial = *serial});
    }
    SP_RETURN_CO(co_await Append(RecordKind::kChunks, ListOf(ListRecord::kDropped, rows.size()),
                                 std::span<const ChunkRow>(rows)));
  }
  co_return absl::OkStatus();
}

Task Contents::WriteBacklog() {
  std::vector<BacklogRow> rows;
  while (!backlog_.empty()) {
    for (rows.clear(); !backlog_.empty() && rows.size() < kRowsPerRecord; backlog_.Pop()) {
      for (const Index::Waiting& waiting : backlog_.front()) rows.push_back(waiting.row);
    }
    SP_RETURN_CO(co_await Append(RecordKind::kBacklog, ListOf(0, rows.size()),
                                 std::span<const BacklogRow>(rows)));
  }
  co_return absl::OkStatus();
}

absl::Status Restore(StoreCore& core, const Record& record, uint64_t location) {
  if (!RestoreOwn(core, record)) return IndexDamage("it names a place outside the segments");
  core.state.Apply(record, location, 0, true);
  return absl::OkStatus();
}

}  // namespace storpool::chunkstore
