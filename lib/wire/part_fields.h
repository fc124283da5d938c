// The fields of the parts that several messages have, for message_fields.h.
#pragma once

#include <cstdint>
#include <type_traits>

#include "lib/base/limits.h"
#include "lib/wire/field_archive.h"
#include "lib/wire/messages.h"

namespace storpool::wire {

// M is const when writing.
template <class M, class T>
concept Is = std::is_same_v<std::remove_const_t<M>, T>;

template <class A, class M>
void SessionFields(A& a, M& m) {
  a(m.volume), a(m.client), a(m.generation);
}

template <class A, class M>
void ChunkFields(A& a, M& m) {
  a(m.lineage), a(m.chunk);
}

// Blocks of one chunk; with a payload, at most one request of them.
template <class A, class M>
void RangeFields(A& a, M& m) {
  a(m.first), a(m.count);
  if (m.count == 0 || m.count > kBlocksPerChunk || m.first > kBlocksPerChunk - m.count) a.Fail();
}

template <class A, class M>
void CommonFields(A& a, M& m) {
  auto& h = a.header();
  a.Slot(h.chain, m.chain), a.Slot(h.epoch, m.epoch);
  a.Slot(h.durable, m.durable), a.Slot(h.committed, m.committed);
  a.Slot(h.from, m.from), a.Slot(h.to, m.to);
  if constexpr (A::kWriting) {
    if (m.opened) h.flags |= kFlagOpened;
  } else {
    m.opened = (h.flags & kFlagOpened) != 0;
  }
  if (m.opened) a(m.opened_at);
}

// Without the version and line version, which are in the header or before it.
template <class A, class M>
void EntryFields(A& a, M& m) {
  a(m.place.lineage), a(m.place.chunk), a(m.place.layer);
  BlockRange blocks = m.place.blocks;  // A store keeps none for an empty entry; frames need one.
  if (m.kind == EntryKind::kEmpty && blocks.count == 0) blocks = {0, 1};
  RangeFields(a, blocks);
  if constexpr (!A::kWriting) m.place.blocks = blocks;
  a.Enum(m.kind, EntryKind::kData, EntryKind::kEmpty);
  a.Enum(m.arrival, Arrival::kPending, Arrival::kCommitted);
  SessionFields(a, m.session);
  a(m.number), a(m.answered_below);
  if (m.kind != EntryKind::kData || !a.ok()) return;
  const size_t count = m.place.blocks.count;
  if (count > kRequestBlocksMax) return a.Fail();
  a.Sums(m.checksums, count);
  a.Blocks(m.payload, count * kBlockBytes);
}

template <class A, class M>
void HeadedEntryFields(A& a, M& m) {
  a.Slot(a.header().number, m.version), a.Slot(a.header().line_version, m.line_version);
  EntryFields(a, m);
}

template <class A, class M>
void SyncFields(A& a, M& m) {
  a(m.source), a(m.target), a(m.number);
}

template <class A, class W, class R>
void SessionLists(A& a, W& windows, R& raises) {
  a.List(windows, 54, false, [](A& l, auto& item) {
    SessionFields(l, item.session);
    if constexpr (A::kWriting) {
      l(item.window.mark()), l.Bytes(item.window.bits());
    } else {
      uint64_t mark = 0;
      RequestWindow::Bits bits = {};
      l(mark), l.Bytes(bits);
      item.window = RequestWindow::FromParts(mark, bits);
    }
  });
  a.List(raises, 14, false,
         [](A& l, auto& item) { l(item.volume), l(item.client), l(item.generation); });
}

}  // namespace storpool::wire
