#include "lib/metadata/leader/volumes/merge_gauge.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "lib/base/limits.h"
#include "lib/metadata/state/volumes/lines.h"

namespace storpool::metadata {
namespace {

constexpr uint32_t kSampleChunksMin = 24;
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
  stride_ = 1;
  for (const MergedLayers& layers : layers_) {
    // Odd, because file systems lay out their data in powers of two.
    stride_ = std::max(stride_, CountChunks(state_, layers) / kSampleChunksMax | 1);
  }
  FindChunks();
}

// A thin volume may have no data where a wide stride looks.
void MergeGauge::FindChunks() {
  std::vector<MarksOrder> orders;
  for (const MergedLayers& layers : layers_) {
    orders.emplace_back(OrderFor(layers, 0, CountChunks(state_, layers))).set_stride(stride_);
  }
  Ask(orders, [this](const Bitmaps& data) {
    TakeSample(data);
    if (sample_.size() < kSampleChunksMin && stride_ > 1) {
      stride_ = stride_ / 4 | 1;
      return FindChunks();
    }
    const uint32_t oldest =
        std::max(queue_.front().oldest_layer, OldestLayer(state_.records(), merge().lineage()));
    AskSample({merge().lineage(), 0, oldest}, /*holes=*/true, [this](Bitmaps own) {
      hidden_ = std::move(own);
      CountNext();
    });
  });
}

void MergeGauge::TakeSample(const Bitmaps& data) {
  std::vector<uint32_t> found;
  for (const auto& [place, mask] : data) {
    const auto chunk = static_cast<uint32_t>(place * kBits / kBlocksPerChunk);
    if (found.empty() || found.back() != chunk) found.push_back(chunk);
  }
  sample_.resize(std::min<size_t>(found.size(), kSampleChunksMax));
  for (size_t i = 0; i < sample_.size(); ++i) sample_[i] = found[i * found.size() / sample_.size()];
  scale_ = static_cast<double>(stride_ * found.size()) /
           static_cast<double>(std::max<size_t>(sample_.size(), 1));
}

void MergeGauge::CountNext() {
  const MergedLayers layers = layers_[amounts_.size()];
  AskSample(layers, /*holes=*/false, [this, layers](const Bitmaps& data) {
    double all = 0, read = 0;
    for (const auto& [place, mask] : data) {
      all += std::popcount(mask);
      read += std::popcount(mask & ~hidden_[place] & BlocksBelow(place, layers.visible_bytes));
    }
    amounts_.push_back({static_cast<uint64_t>(read * scale_) * kBlockBytes,
                        static_cast<uint64_t>((all - read) * scale_) * kBlockBytes});
    if (amounts_.size() == layers_.size()) return End(amounts_);
    AskSample(layers, /*holes=*/true, [this](const Bitmaps& entries) {
      for (const auto& [place, mask] : entries) hidden_[place] |= mask;
      CountNext();
    });
  });
}

void MergeGauge::AskSample(const MergedLayers& layers, bool holes,
                           absl::AnyInvocable<void(Bitmaps)> then) {
  std::vector<MarksOrder> orders;
  for (const uint32_t chunk : sample_) {
    orders.emplace_back(OrderFor(layers, chunk, chunk + 1)).set_holes(holes);
  }
  Ask(orders, std::move(then));
}

void MergeGauge::Ask(const std::vector<MarksOrder>& orders,
                     absl::AnyInvocable<void(Bitmaps)> then) {
  auto answered = [this, then = std::move(then)](absl::StatusOr<Bitmaps> marks) mutable {
    if (layers_.empty() ||
        LayersToMerge(state_.records(), merge().lineage(), merge().merge()) != layers_) {
      marks = absl::AbortedError("the parents have changed");
    }
    marks.ok() ? then(*std::move(marks)) : End(marks.status());
  };
  queries_.Ask(orders, std::move(answered), Caller());
}

}  // namespace storpool::metadata
