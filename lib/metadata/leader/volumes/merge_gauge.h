// Measures what a merge would copy and free (design 9.15), from the marks of a sample of chunks.
//
// Invariants: measurements run one at a time, in order. Their memory is bounded by the sample,
// whatever the volume's size. It is exact if the merged layers have data in few chunks. Otherwise
// chunks are drawn in proportion to their data, so that no dense part of a thin volume is missed.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <span>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/volumes/changed_block_queries.h"
#include "lib/metadata/state/volumes/merges.h"

namespace storpool::metadata {

class MergeGauge {
 public:
  // Data of merged layers: what the lineage reads, and what it has overwritten or cut off.
  struct Amounts {
    uint64_t copied_bytes = 0;
    uint64_t freed_bytes = 0;

    bool is_worth_it() const { return freed_bytes * 6 >= copied_bytes; }
  };
  // One for each of LayersToMerge. An error says only that it should be tried again.
  using Done = absl::AnyInvocable<void(absl::StatusOr<std::vector<Amounts>>)>;

  MergeGauge(const Context& context, ChangedBlockQueries& queries)
      : state_(context.state), queries_(queries) {}

  bool busy() const { return !queue_.empty(); }
  // `oldest_layer`, if not 0: as if the layers beneath that were deleted.
  void Measure(const BeginMerge& merge, Done done, uint32_t oldest_layer = 0);

 private:
  using Answer = ChangedBlockQueries::Answer;
  using Then = absl::AnyInvocable<void(Answer)>;

  struct Request {
    BeginMerge merge;
    Done done;
    uint32_t oldest_layer = 0;
  };

  void Begin();
  void End(absl::StatusOr<std::vector<Amounts>> result);
  const BeginMerge& merge() const { return queue_.front().merge; }
  void FindChunks();
  void TakeSample(const Answer& found);
  void CountNext();
  void AskSample(const MergedLayers& layers, bool holes, Then then);
  void Ask(const std::vector<MarksOrder>& orders, Then then);

  const State& state_;
  ChangedBlockQueries& queries_;
  std::deque<Request> queue_;  // The rest is about its first.
  std::vector<MergedLayers> layers_;
  uint64_t priority_min_ = 1;
  std::map<uint32_t, double> sample_;    // by chunk: for how many chunks it stands
  ChangedBlockQueries::Bitmaps hidden_;  // by the layers above those that are counted next
  std::vector<Amounts> amounts_;
};

MergeGauge::Amounts SumOf(std::span<const MergeGauge::Amounts> row);
// The longest beginning of the row that is worth its copy.
std::span<const MergeGauge::Amounts> RowWorthMerging(std::span<const MergeGauge::Amounts> row);

}  // namespace storpool::metadata
