// The fields of every message, in the order of docs/internals/wire-format.md: Fields(archive,
// message) writes them with a FieldWriter and reads them with a FieldReader. Ranges are checked
// while reading.
#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>

#include "lib/base/limits.h"
#include "lib/wire/field_archive.h"
#include "lib/wire/messages.h"
#include "lib/wire/part_fields.h"

namespace storpool::wire {

template <class A, Is<Hello> M>
void Fields(A& a, M& m) {
  a(m.protocol_min), a(m.protocol_max);
  a.Bytes(m.cluster), a.Bytes(m.nonce), a.Bytes(m.proof);
  a(m.is_client), a(m.node), a(m.client), a(m.process);
  a.List(m.disks, 18, false, [](A& l, auto& d) { l(d.disk), l(d.store), l(d.incarnation); });
  bool is_restricted = m.serial != 0;
  if constexpr (!A::kWriting) is_restricted = m.is_client && !a.AtEnd();
  if (!is_restricted) return;
  a(m.serial), a(m.secret_number);
  if (m.serial == 0) a.Fail();
}

template <class A, Is<Grant> M>
void Fields(A& a, M& m) {
  auto& grant = m.grant;
  SessionFields(a, grant.key.session);
  a(grant.key.lineage), a(grant.key.layer), a(grant.writes), a(grant.table), a(grant.first_chains);
  a.Bytes(m.seal);
}

template <class A, Is<SealedLine> M>
void Fields(A& a, M& m) {
  a.Bytes(m.seal);
  a.List(m.line, 1, false, [](A& l, auto& byte) { l(byte); });
  if (m.line.size() > kSealedLineBytesMax) a.Fail();
}

template <class A, Is<WriteRequest> M>
void Fields(A& a, M& m) {
  auto& h = a.header();
  a.Slot(h.chain, m.chain), a.Slot(h.epoch, m.epoch), a.Slot(h.number, m.number);
  a.Slot(h.line_version, m.line_version);
  SessionFields(a, m.session);
  a(m.answered_below), a(m.attempt);
  a.Enum(m.op, WriteOp::kWrite, WriteOp::kInheritHole);
  a(m.lineage), a(m.chunk), a(m.layer), a(m.first_sector), a(m.sectors);
  constexpr uint32_t kSectors = kBlocksPerChunk * kSectorsPerBlock;
  if (m.sectors == 0 || m.sectors > kSectors || m.first_sector > kSectors - m.sectors) a.Fail();
  if (!HasPayload(m.op) || !a.ok()) return;
  if (m.sectors > kRequestBytesMax / kSectorBytes) return a.Fail();
  const uint32_t first = m.first_sector / kSectorsPerBlock;
  const uint32_t last = (m.first_sector + m.sectors - 1) / kSectorsPerBlock;
  a.Sums(m.checksums, last - first + 1);
  a.Blocks(m.payload, size_t{m.sectors} * kSectorBytes);
}

template <class A, Is<CompareRequest> M>
void Fields(A& a, M& m) {
  if constexpr (!std::is_const_v<M>) m.write.expected.emplace();
  a.Bytes(*m.write.expected);
  Fields(a, m.write);
  if (m.write.op != WriteOp::kWrite || m.write.checksums.size() != 1) a.Fail();
}

template <class A, Is<WriteClaim> M>
void Fields(A& a, M& m) {
  auto& h = a.header();
  a.Slot(h.chain, m.chain), a.Slot(h.epoch, m.epoch), a.Slot(h.number, m.number);
  SessionFields(a, m.session);
}

template <class A, Is<WriteAnswer> M>
void Fields(A& a, M& m) {
  a.Slot(a.header().chain, m.chain), a.Slot(a.header().number, m.number);
  a.Slot(a.header().committed, m.committed);
  SessionFields(a, m.session);
  a.Enum(m.result, Result::kOk, Result::kWritesLost), a(m.attempt);
}

enum class ReadMode : uint8_t { kData, kStates, kSeek };

template <class A, Is<ReadRequest> M>
void Fields(A& a, M& m) {
  auto& h = a.header();
  a.Slot(h.chain, m.chain), a.Slot(h.epoch, m.epoch), a.Slot(h.number, m.number);
  a.Slot(h.line_version, m.line_version);
  SessionFields(a, m.session);
  a(m.lineage), a(m.chunk), a(m.layer);
  RangeFields(a, m.blocks);
  ReadMode mode = m.states_only ? ReadMode::kStates : ReadMode::kData;
  if (m.seek) mode = ReadMode::kSeek;
  a.Enum(mode, ReadMode::kData, ReadMode::kSeek);
  if constexpr (!A::kWriting) {
    m.states_only = mode != ReadMode::kData;
    m.seek = mode == ReadMode::kSeek;
  }
  if (m.blocks.count > kRequestBlocksMax) a.Fail();
}

template <class A, Is<DirectRead> M>
void Fields(A& a, M& m) {
  a.Slot(a.header().to, m.disk), a.Slot(a.header().committed, m.known);
  Fields(a, m.read);
  if (m.read.states_only) a.Fail();
}

template <class A, Is<ReadAnswer> M>
void Fields(A& a, M& m) {
  a.Slot(a.header().chain, m.chain), a.Slot(a.header().number, m.number);
  a.Slot(a.header().from, m.from), a.Slot(a.header().committed, m.committed);
  a.Enum(m.result, Result::kOk, Result::kWritesLost);
  if (m.result == Result::kDiffers) a.Fail();
  a(m.blocks), a.Bytes(m.data), a.Bytes(m.absent);
  if (m.blocks > kRequestBlocksMax) a.Fail();
  size_t count = 0;
  for (size_t i = 0; i < m.data.size(); ++i) {
    const size_t first = i * 64;
    const uint64_t beyond = m.blocks >= first + 64 ? 0
                            : m.blocks <= first    ? ~uint64_t{0}
                                                   : ~uint64_t{0} << (m.blocks - first);
    // A block is data, or absent, or a hole.
    if (((m.data[i] | m.absent[i]) & beyond) != 0 || (m.data[i] & m.absent[i]) != 0) a.Fail();
    count += static_cast<size_t>(std::popcount(m.data[i]));
  }
  ReadMode mode = count > 0 && m.checksums.size() == 0 ? ReadMode::kStates : ReadMode::kData;
  if (m.next_data.has_value()) mode = ReadMode::kSeek;
  a.Enum(mode, ReadMode::kData, ReadMode::kSeek);
  if (mode == ReadMode::kSeek) {
    if constexpr (!A::kWriting) m.next_data.emplace();
    a(*m.next_data);
    if (m.blocks != 0) a.Fail();
  }
  if (mode == ReadMode::kStates && count == 0) a.Fail();
  if (mode != ReadMode::kData || !a.ok()) return;
  a.Sums(m.checksums, count);
  a.Blocks(m.payload, count * kBlockBytes);
}

template <class A, Is<ConfigHint> M>
void Fields(A& a, M& m) {
  auto& c = m.config;
  a.Slot(a.header().chain, c.chain), a.Slot(a.header().epoch, c.epoch);
  a(c.opened), a(c.opened_at);
  uint8_t count = static_cast<uint8_t>(c.members.size());
  a(count);
  if (count > kChainMembersMax) return a.Fail();
  if constexpr (!A::kWriting) c.members.resize(count);
  for (auto& member : c.members) {
    a(member.disk), a(member.store);
    a.Enum(member.role, model::Role::kServing, model::Role::kAway);
    a(member.excluded_at);
  }
  bool is_split = c.split.chains != 0;  // from feature level 4
  if constexpr (!A::kWriting) is_split = !a.AtEnd();
  if (is_split) a(c.split.first_chains), a(c.split.chains), a(c.inherited);
  if constexpr (!A::kWriting) {
    if (a.ok() && (!c.Validate().ok() || is_split != c.split.IsValid())) a.Fail();
  }
}

template <class A, Is<LineHint> M>
void Fields(A& a, M& m) {
  auto& line = m.line;
  a.Slot(a.header().line_version, line.version);
  a(line.lineage), a(line.volume), a(line.table), a(line.since), a(line.dropped);
  bool has_parent = line.foreign_parent.has_value();
  model::ForeignParent parent = line.foreign_parent.value_or(model::ForeignParent{});
  a(has_parent);
  if (has_parent) a(parent.lineage), a(parent.layer), a(parent.size_bytes);
  if constexpr (!A::kWriting) {
    if (has_parent) line.foreign_parent = parent;
  }
  a.List(line.layers, 25, false, [](A& l, auto& layer) {
    l(layer.id), l(layer.size_bytes), l(layer.cut_bytes), l(layer.sealed), l(layer.changed);
  });
  a.List(line.removed, 20, false, [](A& l, auto& removed) {
    l(removed.layer), l(removed.into), l(removed.cut_bytes), l(removed.changed);
  });
  if constexpr (!A::kWriting) {
    if (a.ok() && !line.Validate().ok()) a.Fail();
  }
}

template <class A, Is<Forward> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  HeadedEntryFields(a, m.entry);
}

template <class A, Is<FetchEntry> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  HeadedEntryFields(a, m.entry);
}

template <class A, class M>
  requires Is<M, Progress> || Is<M, Release>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
}

template <class A, Is<Resend> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  a.Slot(a.header().number, m.have);
}

template <class A, Is<RelayAnswer> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  a.Slot(a.header().number, m.answer.number), a.Slot(a.header().chain, m.answer.chain);
  SessionFields(a, m.answer.session);
  a.Enum(m.answer.result, Result::kOk, Result::kMediaError), a(m.answer.attempt);
}

template <class A, Is<Adopted> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  a.Slot(a.header().number, m.complete_up_to);
  a(m.incarnation), a(m.store), a(m.damaged);
}

template <class A, Is<Level> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  a.Slot(a.header().number, m.level);
}

template <class A, Is<Leveled> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  a.Slot(a.header().number, m.level);
  a(m.credit_bytes);
}

template <class A, Is<Fetch> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  a.Slot(a.header().number, m.up_to);
  a(m.above);
}

template <class A, Is<FetchEnd> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  a.Slot(a.header().number, m.up_to);
  a(m.more);
  SessionLists(a, m.windows, m.min_generations);
}

template <class A, Is<PromiseRequest> M>
void Fields(A& a, M& m) {
  a.Slot(a.header().number, m.nonce);
  a(m.heard), a(m.duration_ms);
}

template <class A, Is<PromiseAnswer> M>
void Fields(A& a, M& m) {
  a.Slot(a.header().number, m.nonce);
  a(m.duration_ms);
  a.List(m.named, 8, false, [](A& l, auto& item) { l(item.chain), l(item.epoch); });
}

template <class A, Is<Confirm> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  a.Slot(a.header().number, m.round);
}

template <class A, Is<ConfirmAnswer> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  a.Slot(a.header().number, m.round);
  a(m.highest_adopted);
}

template <class A, Is<CreditAsk> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  a.Slot(a.header().number, m.want_bytes);
}

template <class A, Is<CreditGrant> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  a.Slot(a.header().number, m.total_bytes);
  a(m.denied);
}

template <class A, Is<SyncOpen> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  SyncFields(a, m.session);
  a(m.more), a(m.base);
  a.List(m.chunk_bases, 20, false, [](A& l, auto& item) {
    ChunkFields(l, item.first);
    l(item.second);
  });
}

template <class A, Is<SyncBegin> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  SyncFields(a, m.session);
  a.Slot(a.header().number, m.stream_base);
  a(m.more);
  SessionLists(a, m.windows, m.min_generations);
}

template <class A, class M>
  requires Is<M, SyncStream> || Is<M, SyncScan>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  SyncFields(a, m.session);
  HeadedEntryFields(a, m.entry);
}

template <class A, Is<SyncChunkEnd> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  SyncFields(a, m.session);
  a.Slot(a.header().line_version, m.line_version);
  ChunkFields(a, m.chunk);
}

template <class A, Is<SyncScanEnd> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  SyncFields(a, m.session);
}

template <class A, Is<SyncAck> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  SyncFields(a, m.session);
  a.Slot(a.header().number, m.stream_durable);
  a(m.scan_bytes_durable), a(m.lacks_nothing);
}

template <class A, Is<SyncEnd> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  SyncFields(a, m.session);
  a.List(m.reason, 1, true, [](A& l, auto& c) {
    if constexpr (A::kWriting) {
      l(static_cast<uint8_t>(c));
    } else {
      uint8_t byte = 0;
      l(byte);
      c = static_cast<char>(byte);
    }
  });
}

template <class A, Is<RepairRead> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  a.Slot(a.header().number, m.number);
  ChunkFields(a, m.chunk);
  a(m.layer);
  RangeFields(a, m.blocks);
  a(m.version);
  if (m.blocks.count > kRequestBlocksMax) a.Fail();
}

template <class A, class M>
void EntryListFields(A& a, M& m) {
  CommonFields(a, m.common);
  a.Slot(a.header().number, m.number);
  uint16_t count = static_cast<uint16_t>(std::min(m.entries.size(), kRepairEntriesMax));
  a(count);
  if (count > kRepairEntriesMax) return a.Fail();
  if constexpr (!A::kWriting) m.entries.resize(count);
  for (size_t i = 0; i < count && a.ok(); ++i) {
    a(m.entries[i].version), a(m.entries[i].line_version);
    EntryFields(a, m.entries[i]);
  }
}

template <class A, Is<RepairAnswer> M>
void Fields(A& a, M& m) {
  EntryListFields(a, m);
}

template <class A, Is<SummaryAsk> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  a.Slot(a.header().number, m.number);
  ChunkFields(a, m.chunk);
}

template <class A, Is<SummaryAnswer> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  a.Slot(a.header().number, m.number);
  a.Slot(a.header().line_version, m.summary.line_version);
  a(m.summary.committed);
  a.List(m.summary.parts, 16, false, [](A& l, auto& part) { l(part.highest), l(part.sum); });
  if (!m.summary.parts.empty() && m.summary.parts.size() != ChunkSummary::kParts) a.Fail();
}

template <class A, Is<VoteNotice> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  ChunkFields(a, m.chunk);
}

template <class A, Is<VoteAsk> M>
void Fields(A& a, M& m) {
  CommonFields(a, m.common);
  a.Slot(a.header().number, m.number);
  ChunkFields(a, m.chunk);
  a(m.cursor);
}

template <class A, Is<VoteAnswer> M>
void Fields(A& a, M& m) {
  EntryListFields(a, m);
  a.Slot(a.header().line_version, m.line_version);
  a(m.end_cursor), a(m.originals);
}

template <class A, class M>
void NoticeFields(A& a, M& m) {
  auto& c = m.common;
  a(c.chain), a(c.epoch), a(c.from), a(c.to), a(c.durable), a(c.committed), a(c.opened);
  if (c.opened) a(c.opened_at);
  if constexpr (!Is<M, Progress>) a(m.round);
  if constexpr (Is<M, ConfirmAnswer>) a(m.highest_adopted);
}

template <class A, Is<NoticeBatch> M>
void Fields(A& a, M& m) {
  static const std::array<Notice, 3> kBlank = {Progress(), Confirm(), ConfirmAnswer()};
  auto count = static_cast<uint16_t>(m.notices.span().size());
  a(m.wants_reply), a(m.is_reply), a(count);
  if (count > NoticeList::kMax) return a.Fail();
  for (size_t i = 0; i < count && a.ok(); ++i) {
    auto kind = static_cast<uint8_t>(A::kWriting ? m.notices.span()[i].index() : 0);
    a(kind);
    if (kind >= kBlank.size()) return a.Fail();
    if constexpr (!A::kWriting) m.notices.Add(kBlank[kind], a.pool());
    std::visit([&a](auto& notice) { NoticeFields(a, notice); }, m.notices.span()[i]);
  }
}

}  // namespace storpool::wire
