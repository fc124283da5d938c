#include "lib/chunkstore/state_records.h"

#include <algorithm>
#include <cstring>
#include <string>
#include <string_view>

#include "lib/base/crc32c.h"

namespace storpool::chunkstore {
namespace {

template <class Body>
void Add(StateRecords& to, RecordKind kind, const Body& body) {
  std::memcpy(to.Add(kind, sizeof body), &body, sizeof body);
}

void AddPending(StateRecords& to, ChainId chain, const PendingEntry& p) {
  EntryRecord record = ToRecord(chain, p.entry);
  record.location = p.payload.location;
  const uint32_t blocks = p.entry.kind == EntryKind::kData ? record.block_count : 0;
  const auto head = static_cast<uint32_t>(RoundUp(sizeof record + blocks * sizeof(uint32_t), 8));
  const uint32_t cells = blocks > 0 ? p.payload.cell_count : 0;
  uint8_t* at = to.Add(RecordKind::kPendingAt, head + cells * sizeof(CellPlace));
  for (uint32_t i = 0; i < cells; ++i) {
    const CellPlace cell{p.payload.cells[i]};
    std::memcpy(at + head + i * sizeof cell, &cell, sizeof cell);
  }
  std::memcpy(at, &record, sizeof record);
  auto* crcs = reinterpret_cast<uint32_t*>(at + sizeof record);
  for (uint32_t i = 0; i < blocks; ++i) {
    crcs[i] = p.entry.checksums[i] ^ ChecksumSeed(p.entry.place.lineage, p.entry.place.chunk,
                                                  record.first_block + i, p.entry.version);
  }
}

void AddText(StateRecords& to, RecordKind kind, const void* head, size_t head_bytes,
             std::string_view first, std::string_view second) {
  const auto body = static_cast<uint32_t>(head_bytes + first.size() + second.size());
  uint8_t* at = to.Add(kind, body);
  std::memcpy(at, head, head_bytes);
  // Not memcpy: an empty text may have no address.
  std::copy(second.begin(), second.end(), std::copy(first.begin(), first.end(), at + head_bytes));
}

void AddNote(StateRecords& to, std::string_view key, std::string_view value) {
  size_t at = 0;
  do {
    const size_t part = std::min<size_t>(value.size() - at, kRecordTextBytesMax);
    NoteRecord record;
    record.key_bytes = static_cast<uint16_t>(key.size());
    record.is_first = at == 0;
    record.is_last = at + part == value.size();
    record.value_bytes = static_cast<uint32_t>(part);
    AddText(to, RecordKind::kNote, &record, sizeof record, key, value.substr(at, part));
    at += part;
  } while (at < value.size());
}

void AddLine(StateRecords& to, const LineAndForgotten& what, bool complete) {
  for (const std::string& body : LinePieces(what, complete)) {
    AddText(to, RecordKind::kLine, body.data(), body.size(), {}, {});
  }
}

void AddSessions(StateRecords& to, ChainId chain, const ChainRecord& r) {
  SessionRecord record;
  record.chain = chain.raw();
  for (const auto& [session, window] : r.windows) {
    record.volume = session.volume.value();
    record.client = session.client.value();
    record.generation = session.generation.value();
    record.mark = window.mark();
    std::copy(window.bits().begin(), window.bits().end(), std::begin(record.bits));
    Add(to, RecordKind::kWindow, record);
  }
  for (const auto& [key, generation] : r.min_generation) {
    record.volume = key.first.value();
    record.client = key.second.value();
    record.generation = generation.value();
    Add(to, RecordKind::kMinGeneration, record);
  }
}

// In the order in which replay needs them: bases of the chain before those of chunks, W before the
// pending entries, which are all above it or not yet moved.
void AddChains(StateRecords& to, const StoreState& state) {
  for (const auto& [key, value] : state.notes()) AddNote(to, key, value);
  for (const auto& [id, chain] : state.chains()) {
    const ChainRecord& r = chain.record;
    AdoptRecord adopt;
    adopt.chain = id.raw();
    adopt.epoch = r.epoch.value();
    adopt.text_bytes = static_cast<uint32_t>(r.config.size());
    AddText(to, RecordKind::kAdopt, &adopt, sizeof adopt, r.config, {});
    Add(to, RecordKind::kBase, VersionOf(id, r.base));
    Add(to, RecordKind::kCompleteUpTo, VersionOf(id, r.complete_up_to));
    Add(to, RecordKind::kCommitted, VersionOf(id, chain.applied));
    for (const auto& [key, base] : r.chunk_bases) {
      ChunkBaseRecord record;
      record.lineage = key.lineage.value();
      record.chunk = key.chunk.value();
      record.chain = id.raw();
      record.version = base.raw();
      Add(to, RecordKind::kChunkBase, record);
    }
    AddSessions(to, id, r);
    for (const PendingEntry& p : chain.pending) {
      if (p.is_sealed()) AddPending(to, id, p);  // unsealed ones come in the log
    }
  }
}

void AddLines(StateRecords& to, const StoreState& state) {
  for (const auto& [lineage, line] : state.lines().all()) {
    AddLine(to, state.lines().WithForgotten(lineage), true);
    Add(to, RecordKind::kHandedOver,
        HandedOverRecord{lineage.value(), state.lines().HandedOver(lineage).value()});
  }
  // The last piece comes in the log.
  if (state.lines().partial()) AddLine(to, *state.lines().partial(), false);
}

void AddSplits(StateRecords& to, const StoreState& state) {
  for (const auto& [table, split] : state.splits()) {
    Add(to, RecordKind::kSplit,
        SplitRecord{table.value(), /*is_done=*/1, static_cast<uint16_t>(split.first_chains),
                    static_cast<uint16_t>(split.chains)});
  }
}

// After the bases of chunks, which would end them.
void AddUncertain(StateRecords& to, const StoreState& state) {
  for (const auto& [key, range] : state.uncertain().all()) {
    Add(to, RecordKind::kUncertain,
        UncertainRecord{key.lineage.value(), key.chunk.value(), range.chain.raw(),
                        range.up_to.raw(), range.blocks.first, range.blocks.count});
  }
}

}  // namespace

StateRecords::StateRecords(const StoreState& state) {
  AddSplits(*this, state);
  AddLines(*this, state);
  AddChains(*this, state);
  AddUncertain(*this, state);
}

uint8_t* StateRecords::Add(RecordKind kind, uint32_t body_bytes) {
  const size_t at = words_.size();
  records_.push_back({kind, body_bytes, at});
  words_.resize(at + RoundUp(body_bytes, sizeof(uint64_t)) / sizeof(uint64_t));
  return reinterpret_cast<uint8_t*>(words_.data() + at);
}

}  // namespace storpool::chunkstore
