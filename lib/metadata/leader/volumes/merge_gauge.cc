#include "lib/metadata/leader/volumes/merge_gauge.h"

#include <algorithm>
#include <bit>
#include <functional>
#include <utility>

#include "lib/base/limits.h"
#include "lib/metadata/state/volumes/lines.h"

namespace storpool::metadata {
namespace {

constexpr uint32_t kSampleChunksMin = 64;
constexpr uint32_t kSampleChunksMax = 96;
constexpr uint64_t kBits = ChangedBlockQueries::kBlocksPerBitmap;

MarksOrder OrderFor(const MergedLayers& layers, uint32_t first_chunk, uint32_t end_chunk) {
  MarksOrder order;
  order.set_lineage(layers.lineage);
  order.set_above_layer(layers.above);
  order.set_up_to_layer(layers.up_to);
  order.set_first_chunk(first_chunk);
  order.set_end_chunk(end_chunk);
  return order;
}

uint32_t CountChunks(const State& state, const MergedLayers& layers) {
  const uint64_t size_bytes = state.FindLayer(layers.lineage, layers.up_to)->size_bytes();
  return static_cast<uint32_t>((size_bytes + kChunkBytes - 1) / kChunkBytes);
}

// Of the bitmap at `place`.
uint64_t BlocksBelow(uint64_t place, uint64_t bytes) {
  const uint64_t blocks = (bytes + kBlockBytes - 1) / kBlockBytes;
  const uint64_t count = blocks - std::min(blocks, place * kBits);
  return count >= kBits ? ~uint64_t{0} : (uint64_t{1} << count) - 1;
}

}  // namespace

MergeGauge::Amounts SumOf(std::span<const MergeGauge::Amounts> row) {
  MergeGauge::Amounts sum;
  for (const MergeGauge::Amounts& one : row) {
    sum = {sum.copied_bytes + one.copied_bytes, sum.freed_bytes + one.freed_bytes};
  }
  return sum;
}

std::span<const MergeGauge::Amounts> RowWorthMerging(std::span<const MergeGauge::Amounts> row) {
  while (!row.empty() && !SumOf(row).is_worth_it()) row = row.first(row.size() - 1);
  return row;
}

void MergeGauge::Measure(const BeginMerge& merge, Done done, uint32_t oldest_layer) {
  queue_.push_back({merge, std::move(done), oldest_layer});
  if (queue_.size() == 1) Begin();
}

void MergeGauge::End(absl::StatusOr<std::vector<Amounts>> result) {
  hidden_.clear();
  queue_.front().done(std::move(result));
  queue_.pop_front();
  if (!queue_.empty()) Begin();
}

void MergeGauge::Begin() {
  layers_ = LayersToMerge(state_.records(), merge().lineage(), merge().merge());
  amounts_.clear();
  priority_min_ = 1;
  for (const MergedLayers& layers : layers_) {
    const uint64_t chunks = CountChunks(state_, layers);
    if (chunks <= kSampleChunksMax) continue;
    priority_min_ = std::max(priority_min_, chunks * kBlocksPerChunk / kSampleChunksMax);
  }
  FindChunks();
}

// It begins as if the layers were full, and lowers the mark until enough chunks are above it.
void MergeGauge::FindChunks() {
  std::vector<MarksOrder> orders;
  for (const MergedLayers& layers : layers_) {
    orders.emplace_back(OrderFor(layers, 0, CountChunks(state_, layers)))
        .set_priority_min(priority_min_);
  }
  Ask(orders, [this](const Answer& found) {
    if (found.sample.size() < kSampleChunksMin && priority_min_ > 1) {
      priority_min_ = std::max<uint64_t>(priority_min_ / 8, 1);
      return FindChunks();
    }
    TakeSample(found);
    const uint32_t oldest =
        std::max(queue_.front().oldest_layer, OldestLayer(state_.records(), merge().lineage()));
    AskSample({merge().lineage(), 0, oldest}, /*holes=*/true, [this](Answer own) {
      hidden_ = std::move(own.marks);
      CountNext();
    });
  });
}

// Priority sampling: a chunk stands for the inverse of its chance to be above the mark.
void MergeGauge::TakeSample(const Answer& found) {
  std::vector<std::pair<uint64_t, uint32_t>> chunks;
  chunks.reserve(found.sample.size());
  for (const auto& [chunk, sampled] : found.sample) chunks.emplace_back(sampled.priority(), chunk);
  std::ranges::sort(chunks, std::greater());
  const uint64_t mark =
      chunks.size() > kSampleChunksMax ? chunks[kSampleChunksMax].first : priority_min_;
  chunks.resize(std::min<size_t>(chunks.size(), kSampleChunksMax));
  sample_.clear();
  for (const auto& [priority, chunk] : chunks) {
    const uint32_t blocks = std::max(found.sample.at(chunk).blocks(), 1u);
    sample_[chunk] = std::max(1.0, static_cast<double>(mark) / blocks);
  }
}

void MergeGauge::CountNext() {
  const MergedLayers layers = layers_[amounts_.size()];
  AskSample(layers, /*holes=*/false, [this, layers](const Answer& data) {
    double all = 0, read = 0;
    for (const auto& [place, mask] : data.marks) {
      const auto chunk = sample_.find(static_cast<uint32_t>(place * kBits / kBlocksPerChunk));
      const double scale = chunk == sample_.end() ? 0 : chunk->second;
      all += scale * std::popcount(mask);
      read +=
          scale * std::popcount(mask & ~hidden_[place] & BlocksBelow(place, layers.visible_bytes));
    }
    amounts_.push_back({static_cast<uint64_t>(read) * kBlockBytes,
                        static_cast<uint64_t>(all - read) * kBlockBytes});
    if (amounts_.size() == layers_.size()) return End(amounts_);
    AskSample(layers, /*holes=*/true, [this](const Answer& entries) {
      for (const auto& [place, mask] : entries.marks) hidden_[place] |= mask;
      CountNext();
    });
  });
}

void MergeGauge::AskSample(const MergedLayers& layers, bool holes, Then then) {
  std::vector<MarksOrder> orders;
  for (const auto& [chunk, scale] : sample_) {
    orders.emplace_back(OrderFor(layers, chunk, chunk + 1)).set_holes(holes);
  }
  Ask(orders, std::move(then));
}

void MergeGauge::Ask(const std::vector<MarksOrder>& orders, Then then) {
  auto answered = [this, then = std::move(then)](absl::StatusOr<Answer> marks) mutable {
    if (layers_.empty() ||
        LayersToMerge(state_.records(), merge().lineage(), merge().merge()) != layers_) {
      marks = absl::AbortedError("the parents have changed");
    }
    marks.ok() ? then(*std::move(marks)) : End(marks.status());
  };
  queries_.Ask(orders, std::move(answered), Caller());
}

}  // namespace storpool::metadata
