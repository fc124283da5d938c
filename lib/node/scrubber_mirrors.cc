// Scrubber: comparing chunks with their other mirrors, and repairing those that differ.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/node/chain_table.h"
#include "lib/node/disk_host.h"
#include "lib/node/scrubber.h"

namespace storpool::node {
namespace {

constexpr int kDifferencesMax = 16;
constexpr size_t kToResolveMax = 1024;

ChunkKey ChunkOfDifference(const MirrorDifference& difference) {
  return {LineageId(difference.first().lineage()),
          ChunkIndex(static_cast<uint32_t>(difference.first().offset_bytes() / kChunkBytes))};
}

void AddOnce(const MirrorDifference& difference,
             google::protobuf::RepeatedPtrField<MirrorDifference>& to) {
  const auto is_same = [&](const MirrorDifference& other) {
    return other.SerializeAsString() == difference.SerializeAsString();
  };
  if (to.size() < kDifferencesMax && std::ranges::none_of(to, is_same)) *to.Add() = difference;
}

}  // namespace

void Scrubber::Repair(const ScrubOrder& order) {
  for (const MirrorDifference& repair : order.repairs()) {
    Resolve(ChainId::FromRaw(repair.chain()), ChunkOfDifference(repair),
            DiskId(static_cast<uint16_t>(repair.other_disk())));
  }
}

void Scrubber::CompareNext() {
  const auto next =
      disk_.store().NextChunk({LineageId(kept_.next_lineage()), ChunkIndex(kept_.next_chunk())});
  if (!next) {
    End();
    return timer_.StartIn(Duration());
  }
  job_ = Job::kCompare;
  comparer_.Compare(next->second, next->first,
                    [this](const Comparer::Outcome& outcome) { OnCompared(outcome); });
}

void Scrubber::Resolve(ChainId chain, const ChunkKey& chunk, std::optional<DiskId> source) {
  if (stopped_ || to_resolve_.size() == kToResolveMax) return;
  Suspect& suspect = to_resolve_[chunk];
  suspect.chain = chain;
  if (source) suspect.source = source;
  if (job_ == Job::kNone) timer_.StartIn(Duration());
}

void Scrubber::ResolveNext() {
  const auto next = to_resolve_.extract(to_resolve_.begin());
  job_ = Job::kCompare;
  comparer_.Compare(next.mapped().chain, next.key(),
                    [this, source = next.mapped().source](const Comparer::Outcome& outcome) {
                      voter_.Repair(outcome, source, [this, outcome](uint64_t replaced) {
                        OnResolved(outcome, replaced);
                      });
                    });
}

void Scrubber::OnResolved(const Comparer::Outcome& outcome, uint64_t replaced_blocks) {
  job_ = Job::kNone;
  if (disk_.failed()) return;
  ListDifferences(outcome);
  if (replaced_blocks > 0) {
    // All mirrors compare again, which ends the finding.
    voter_.NotifyMirrors(outcome);
    Resolve(outcome.chain, outcome.chunk);
  }
  Save();
  timer_.StartIn(Duration());
}

void Scrubber::ListDifferences(const Comparer::Outcome& outcome) {
  const ChunkKey& chunk = outcome.chunk;
  const auto is_here = [&](const MirrorDifference& d) { return ChunkOfDifference(d) == chunk; };
  auto& reported = *kept_.mutable_scrub()->mutable_differences();
  auto& of_this_scrub = *kept_.mutable_differences();
  // Only a comparison with all mirrors disproves an earlier one.
  if (outcome.is_whole) {
    for (auto* list : {&reported, &of_this_scrub}) {
      list->erase(std::remove_if(list->begin(), list->end(), is_here), list->end());
    }
  }
  for (const MirrorDifference& earlier : reported) {
    if (is_here(earlier)) AddOnce(earlier, of_this_scrub);
  }
  for (const auto& [other, block] : outcome.differences) {
    MirrorDifference difference;
    difference.set_other_disk(other.value());
    difference.set_chain(outcome.chain.raw());
    difference.mutable_first()->set_lineage(chunk.lineage.value());
    difference.mutable_first()->set_offset_bytes(uint64_t{chunk.chunk.value()} * kChunkBytes +
                                                 uint64_t{block} * kBlockBytes);
    AddOnce(difference, of_this_scrub);
    AddOnce(difference, reported);
  }
}

void Scrubber::OnCompared(const Comparer::Outcome& outcome) {
  const ChunkKey& chunk = outcome.chunk;
  DiskScrub& scrub = *kept_.mutable_scrub();
  if (!outcome.is_whole) scrub.set_chunks_not_compared(scrub.chunks_not_compared() + 1);
  Count(outcome.differences.size());
  ListDifferences(outcome);
  if (!outcome.differences.empty()) voter_.NotifyMirrors(outcome);
  if (outcome.differences.size() > 1) Resolve(outcome.chain, chunk);
  kept_.set_next_lineage(chunk.Next().lineage.value());
  kept_.set_next_chunk(chunk.Next().chunk.value());
  step_took_ = outcome.worked;
  live_bytes = 0;
  GoOn();
}

}  // namespace storpool::node
