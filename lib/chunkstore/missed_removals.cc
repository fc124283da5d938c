// A line arrives that has neither a layer of the stored line nor its removal (design 5.5g).
// Metadata forgets a removal only after every member has applied it, so a disk that has data of the
// lineage was rolled back, or has left those chains while it was away. It cannot tell whether the
// layer was merged or freed: a chain that it is still a member of needs a full resync.
#include <algorithm>
#include <string>

#include "absl/strings/numbers.h"
#include "lib/chunkstore/chunk_store_impl.h"

namespace storpool::chunkstore {
namespace {

// The highest lineage at the change to format 3. Up to it, a stored line may still list layers that
// were removed while the disk was no member, so a missed removal proves nothing.
constexpr char kOlderLinesNote[] = "older lines";

// As restored metadata sends one to a disk that it has not heard: the line has missed something.
bool IsBehindStored(const model::Line& line, const model::Line& stored) {
  return std::ranges::any_of(stored.layers, [&](const model::Layer& before) {
    const model::Layer* now = line.Find(before.id);
    return now != nullptr && before.sealed && !now->sealed;
  });
}

}  // namespace

void ChunkStoreImpl::NoteOlderLines() {
  if (lines().empty()) return;
  AppendNote(kOlderLinesNote, std::to_string(lines().rbegin()->first.value()));
}

LineAndForgotten ChunkStoreImpl::CatchUpWith(const model::Line& line, const model::Line& stored) {
  bool has_missed = false;
  std::vector<model::RemovedLayer> merged;  // assumed, because that erases nothing
  for (const model::Layer& layer : stored.layers) {
    if (line.dropped || line.Find(layer.id) != nullptr) continue;
    if (std::ranges::binary_search(line.removed, layer.id, {}, &model::RemovedLayer::layer))
      continue;
    has_missed = true;
    const auto heir = std::ranges::upper_bound(line.layers, layer.id, {}, &model::Layer::id);
    if (heir == line.layers.end()) continue;
    merged.push_back({layer.id, heir->id, kVolumeBytesMax, line.version});
  }
  if (!has_missed || IsBehindStored(line, stored)) return {line.Since(stored.version), {}};
  uint64_t older = 0;
  if (core_.is_extended() && absl::SimpleAtoi(Note(kOlderLinesNote).value_or("0"), &older) &&
      line.lineage.value() > older) {
    MarkRolledBack(line.lineage);
  }
  return {line, std::move(merged)};
}

// The note precedes the line in the log, since the line destroys the evidence.
void ChunkStoreImpl::MarkRolledBack(LineageId lineage) {
  const size_t before = damaged_chains_.size();
  ChunkKey next{lineage, ChunkIndex(0)};
  while (const Chunk* chunk = core_.index.chunks().NextOfLineage(next)) {
    if (!discarding_.contains(chunk->chain)) damaged_chains_.insert(chunk->chain);
    if (chunk->name.chunk.value() == UINT32_MAX) break;
    next.chunk = ChunkIndex(chunk->name.chunk.value() + 1);
  }
  if (damaged_chains_.size() > before) reopen_at_ = AppendDamage();
}

// Replicas learn of damage only when the store is opened. A chain that the disk has left is
// discarded instead, and its damage with it.
void ChunkStoreImpl::FailIfRolledBack(uint64_t durable) {
  if (durable >= discarded_at_ && !discarding_.empty()) discarding_.clear();
  if (damaged_chains_.empty()) reopen_at_ = 0;
  if (reopen_at_ == 0 || durable < reopen_at_) return;
  const auto is_named = [this](ChainId chain) { return !events_ || events_->IsNamedIn(chain); };
  if (std::ranges::none_of(damaged_chains_, is_named)) return;
  OnDeviceFailed(absl::AbortedError("it was rolled back to an older state"));
}

}  // namespace storpool::chunkstore
