// The Append calls of the store: each encodes its record straight into the batch being filled.
#include <algorithm>
#include <cstring>
#include <utility>

#include "lib/base/check.h"
#include "lib/base/crc32c.h"
#include "lib/chunkstore/chunk_store_impl.h"

namespace storpool::chunkstore {
namespace {

SessionRecord SessionOf(ChainId chain, VolumeId volume, ClientId client, Generation generation) {
  SessionRecord record;
  record.volume = volume.value();
  record.chain = chain.raw();
  record.generation = generation.value();
  record.client = client.value();
  return record;
}

bool IsAligned(const Buffer& buffer, uint32_t sector_bytes) {
  return reinterpret_cast<uintptr_t>(buffer.data()) % sector_bytes == 0;
}

}  // namespace

Batch& ChunkStoreImpl::OpenLog(uint32_t body_bytes, uint32_t blocks) {
  return core_.log().OpenFor(DescriptorWriter::RecordBytes(body_bytes), blocks);
}

uint64_t ChunkStoreImpl::Appended(Batch& batch) {
  batch.last_position = ++position_;
  core_.Wake();
  return position_;
}

template <class Body>
uint64_t ChunkStoreImpl::AppendFixed(RecordKind kind, const Body& body) {
  Batch& batch = OpenLog(sizeof body, 0);
  batch.writer.AddFixed(kind, body);
  return Appended(batch);
}

uint64_t ChunkStoreImpl::AppendEntry(ChainId chain, Entry entry) {
  reserved_bytes_ -= std::min<uint64_t>(reserved_bytes_, entry.payload.size());
  return AddEntry(chain, std::move(entry));
}

uint64_t ChunkStoreImpl::AppendHeal(ChainId chain, Entry entry) {
  SP_CHECK(entry.arrival == Arrival::kCommitted);
  return AddEntry(chain, std::move(entry));
}

uint64_t ChunkStoreImpl::AddEntry(ChainId chain, Entry&& entry) {
  // It must not register its chunk, which after a split may be another chain's (5.12).
  if (entry.kind == EntryKind::kEmpty) entry.place.blocks = {};
  const BlockRange range = entry.place.blocks;
  const bool data = entry.kind == EntryKind::kData;
  SP_CHECK(range.first <= kBlocksPerChunk && range.count <= kBlocksPerChunk - range.first);
  SP_CHECK(!data || (range.count > 0 && range.count <= kRequestBlocksMax &&
                     entry.payload.size() == size_t{range.count} * kBlockBytes &&
                     entry.checksums.size() == range.count));
  const EntryRecord record = ToRecord(chain, entry);
  const uint32_t blocks = data ? range.count : 0;
  const auto head = static_cast<uint32_t>(RoundUp(sizeof record + blocks * sizeof(uint32_t), 8));
  const uint32_t ranges = core_.uses_cells ? CountWholeRanges(range.first, blocks) : 0;
  const auto body = static_cast<uint32_t>(head + ranges * sizeof(CellPlace));
  Batch& batch = OpenLog(body, blocks);
  uint8_t* at = batch.writer.Add(RecordKind::kEntry, body);
  std::memcpy(at, &record, sizeof record);
  auto* crcs = reinterpret_cast<uint32_t*>(at + sizeof record);
  for (uint32_t i = 0; i < blocks; ++i) {
    crcs[i] = entry.checksums[i] ^
              ChecksumSeed(entry.place.lineage, entry.place.chunk, range.first + i, entry.version);
  }
  const uint32_t first_block = batch.payload_blocks;
  if (data) {
    batch.AddPayload(IsAligned(entry.payload, core_.superblock.sector_bytes)
                         ? std::move(entry.payload)
                         : core_.pool.Copy(entry.payload.span()));
  }
  for (uint32_t i = 0; i < ranges; ++i) {
    batch.OfferToCell(at + head + i * sizeof(CellPlace),
                      BlocksBeforeRange(range.first) + i * kCellBlocks, kCellBlocks);
  }
  if (entry.arrival == Arrival::kPending) {
    core_.state.AddUnsealed(chain, std::move(entry), MemoryLocation(batch.slot, first_block));
  } else {
    core_.state.CountUnsealed(blocks);
  }
  return Appended(batch);
}

uint64_t ChunkStoreImpl::AppendAdopt(ChainId chain, Epoch epoch, std::string config) {
  SP_CHECK(epoch.value() <= kEpochMax && config.size() <= kRecordTextBytesMax);
  AdoptRecord record;
  record.chain = chain.raw();
  record.epoch = epoch.value();
  record.text_bytes = static_cast<uint32_t>(config.size());
  const auto body = static_cast<uint32_t>(sizeof record + config.size());
  Batch& batch = OpenLog(body, 0);
  uint8_t* at = batch.writer.Add(RecordKind::kAdopt, body);
  std::memcpy(at, &record, sizeof record);
  std::memcpy(at + sizeof record, config.data(), config.size());
  return Appended(batch);
}

uint64_t ChunkStoreImpl::AppendVoid(ChainId chain, Version above, Epoch below) {
  if (ChainState* state = core_.state.FindChain(chain)) {
    above = std::max(above, state->record.committed);  // I7: nothing at or below W is ever voided
    core_.state.DropPending(*state, above, below, false);
  }
  VersionRecord record = VersionOf(chain, above);
  record.below_epoch = below.value();
  Batch& batch = OpenLog(sizeof record, 0);
  batch.drain_first = true;  // R14
  batch.writer.AddFixed(RecordKind::kVoid, record);
  return Appended(batch);
}

uint64_t ChunkStoreImpl::AppendBase(ChainId chain, Version base) {
  return AppendFixed(RecordKind::kBase, VersionOf(chain, base));
}

uint64_t ChunkStoreImpl::AppendChunkBase(ChainId chain, ChunkKey chunk, Version base) {
  ChunkBaseRecord record;
  record.lineage = chunk.lineage.value();
  record.chunk = chunk.chunk.value();
  record.chain = chain.raw();
  record.version = base.raw();
  return AppendFixed(RecordKind::kChunkBase, record);
}

uint64_t ChunkStoreImpl::AppendCompleteUpTo(ChainId chain, Version complete_up_to) {
  return AppendFixed(RecordKind::kCompleteUpTo, VersionOf(chain, complete_up_to));
}

uint64_t ChunkStoreImpl::AppendMinGeneration(ChainId chain, VolumeId volume, ClientId client,
                                             Generation generation) {
  return AppendFixed(RecordKind::kMinGeneration, SessionOf(chain, volume, client, generation));
}

uint64_t ChunkStoreImpl::AppendWindow(ChainId chain, const Session& session,
                                      const RequestWindow& window) {
  SessionRecord record = SessionOf(chain, session.volume, session.client, session.generation);
  record.mark = window.mark();
  std::copy(window.bits().begin(), window.bits().end(), std::begin(record.bits));
  return AppendFixed(RecordKind::kWindow, record);
}

uint64_t ChunkStoreImpl::AppendEndSession(ChainId chain, const Session& session) {
  return AppendFixed(RecordKind::kEndSession,
                     SessionOf(chain, session.volume, session.client, session.generation));
}

uint64_t ChunkStoreImpl::AppendDiscardChain(ChainId chain) {
  core_.state.ForgetCommitted(chain);
  const uint64_t position = AppendFixed(RecordKind::kDiscardChain, IdRecord{chain.raw()});
  discarding_.insert(chain);
  discarded_at_ = position;
  return damaged_chains_.erase(chain) > 0 ? AppendDamage() : position;
}

uint64_t ChunkStoreImpl::AppendDropLineage(LineageId lineage) {
  return AppendFixed(RecordKind::kDropLineage, IdRecord{lineage.value()});
}

uint64_t ChunkStoreImpl::AppendLine(const model::Line& line) {
  SP_CHECK(line.whole() && line.Validate().ok());
  const model::Line* known = core_.state.lines().Find(line.lineage);
  const LineVersion have = known == nullptr ? LineVersion() : known->version;
  if (line.version <= std::max(have, hand_over_.Appended(line.lineage))) return position_;
  const bool is_comparable =
      core_.writes_extended && known != nullptr && hand_over_.Appended(line.lineage) <= have;
  const LineAndForgotten news =
      is_comparable ? CatchUpWith(line, *known) : LineAndForgotten{line.Since(have), {}};
  for (const std::string& body : LinePieces(news, true)) {
    Batch& batch = OpenLog(static_cast<uint32_t>(body.size()), 0);
    uint8_t* at = batch.writer.Add(RecordKind::kLine, static_cast<uint32_t>(body.size()));
    std::memcpy(at, body.data(), body.size());
    Appended(batch);
  }
  hand_over_.OnAppended(line.lineage, line.version, position_);
  return position_;
}

uint64_t ChunkStoreImpl::AppendNote(std::string key, std::string value) {
  SP_CHECK(!key.empty() && key.size() <= kNameBytesMax);
  uint64_t position = 0;
  size_t at = 0;
  do {
    NoteRecord record;
    const size_t part = std::min<size_t>(value.size() - at, kRecordTextBytesMax);
    record.key_bytes = static_cast<uint16_t>(key.size());
    record.is_first = at == 0;
    record.is_last = at + part == value.size();
    record.value_bytes = static_cast<uint32_t>(part);
    const auto body = static_cast<uint32_t>(sizeof record + key.size() + part);
    Batch& batch = OpenLog(body, 0);
    uint8_t* to = batch.writer.Add(RecordKind::kNote, body);
    std::memcpy(to, &record, sizeof record);
    std::memcpy(to + sizeof record, key.data(), key.size());
    std::memcpy(to + sizeof record + key.size(), value.data() + at, part);
    at += part;
    position = Appended(batch);
  } while (at < value.size());
  return position;
}

void ChunkStoreImpl::SetCommitted(ChainId chain, Version committed) {
  core_.state.SetCommitted(chain, committed);
  if (!core_.state.dirty().empty() && !idle_timer_.active() && core_.ok() && !core_.closing) {
    idle_timer_.StartIn(kIdle);
  }
  const bool has_work = settler_.busy() || core_.index.tree().has_frozen();
  if (denied_ || core_.log_waits || has_work) core_.Wake();
}

Version ChunkStoreImpl::DurableCommitted(ChainId chain) const {
  const auto it = core_.state.chains().find(chain);
  if (it == core_.state.chains().end()) return Version();
  const uint64_t durable = core_.log().durable_number();
  return it->second.marked_in <= durable ? it->second.marked : it->second.proven;
}

}  // namespace storpool::chunkstore
