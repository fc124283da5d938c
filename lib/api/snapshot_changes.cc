// Where a snapshot differs from one that it has come from (design 9.10).

#include <algorithm>
#include <bit>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/base/limits.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/cluster_level.h"

namespace storpool::api {
namespace {

// Of one page: what the nodes answer stays below half a MiB, the page below one.
constexpr uint64_t kChunksPerPage = 128;
constexpr int kRangesPerPageMax = 65536;

// All that lies between two snapshots.
struct Between {
  struct Layers {
    uint64_t lineage = 0;
    uint32_t above = 0;
    uint32_t up_to = 0;
    bool operator==(const Layers&) const = default;
  };
  std::vector<Layers> layers;
  uint64_t size_bytes = 0;  // of the newer one
  // What was cut off on the way, and has grown again: zeroes that no entry tells of.
  uint64_t cut_bytes = 0;
  uint64_t cut_end_bytes = 0;
  bool operator==(const Between&) const = default;
};

absl::StatusOr<Between> WhatIsBetween(const metadata::State& state,
                                      const SnapshotChangesRequest& request) {
  const absl::StatusOr<Volume> newer = state.FindVolume(request.snapshot(), true);
  if (!newer.ok()) return newer.status();
  const absl::StatusOr<Volume> older =
      request.since().empty() ? Volume() : state.FindVolume(request.since(), true);
  if (!older.ok()) return older.status();
  Between between;
  between.size_bytes = newer->size_bytes();
  between.cut_bytes = between.cut_end_bytes = std::min(older->size_bytes(), newer->size_bytes());
  uint64_t lineage = newer->lineage();
  uint32_t up_to = newer->layer();
  while (true) {
    const bool arrived = lineage == older->lineage() && older->layer() <= up_to;
    const uint32_t above = arrived ? older->layer() : 0;
    between.layers.push_back({lineage, above, up_to});
    for (uint32_t layer = up_to; layer > above; layer = state.NextOlder(lineage, layer)) {
      between.cut_bytes = std::min(between.cut_bytes, state.FindLayer(lineage, layer)->cut_bytes());
    }
    const Line& line = *state.FindLine(lineage);
    if (arrived || (request.since().empty() && !line.has_foreign_parent())) return between;
    if (!line.has_foreign_parent()) {
      return metadata::InvalidParam(
          absl::StrCat(metadata::Called(*newer), " does not descend from ",
                       metadata::Called(*older), ", or was rebased since; copy all of it"));
    }
    between.cut_bytes = std::min(between.cut_bytes, line.parent_size_bytes());
    lineage = line.parent_lineage();
    up_to = line.parent_layer();
  }
}

// The bytes from `begin` to the answer's next offset, which it lowers if the page is full.
void AddRanges(const Between& between, const metadata::ChangedBlockQueries::Bitmaps& marks,
               uint64_t begin, SnapshotChangesAnswer& answer) {
  std::vector<std::pair<uint64_t, uint64_t>> pieces = {{between.cut_bytes, between.cut_end_bytes}};
  constexpr uint64_t kBits = metadata::ChangedBlockQueries::kBlocksPerBitmap;
  for (const auto& [place, mask] : marks) {
    for (uint64_t left = mask; left != 0;) {
      const int first = std::countr_zero(left);
      const int count = std::countr_one(left >> first);
      const uint64_t at = (place * kBits + first) * kBlockBytes;
      pieces.emplace_back(at, at + uint64_t{kBlockBytes} * count);
      left &= left + (uint64_t{1} << first);  // The carry clears this run of bits.
    }
  }
  std::ranges::sort(pieces);
  uint64_t covered = begin;
  for (const auto& piece : pieces) {
    const uint64_t from = std::max(piece.first, covered);
    const uint64_t to = std::min(piece.second, answer.next_offset_bytes());
    if (from >= to) continue;
    if (answer.ranges().empty() || from > covered) {
      if (answer.ranges_size() == kRangesPerPageMax) return answer.set_next_offset_bytes(from);
      answer.add_ranges()->set_offset_bytes(from);
    }
    SnapshotChangesAnswer::Range& range = *answer.mutable_ranges()->rbegin();
    range.set_size_bytes(to - range.offset_bytes());
    covered = to;
  }
}

}  // namespace

void Admin::Call(const SnapshotChangesRequest& request, Done<SnapshotChangesAnswer> done) {
  if (metadata::ClusterLevel(state().records()) < model::kContainersLevel) {
    return done(metadata::Busy(absl::StrCat("listing changed blocks needs feature level ",
                                            model::kContainersLevel,
                                            " of the cluster; see 'metadata level'")));
  }
  const absl::StatusOr<Between> between = WhatIsBetween(state(), request);
  if (!between.ok()) return done(between.status());
  if (metadata::HasLostRanges(state(), *state().FindVolume(request.snapshot(), /*snapshot=*/true),
                              metadata::ChainsWithLostRanges(state()))) {
    return done(metadata::Busy(
        absl::StrCat("snapshot ", request.snapshot(),
                     " has lost ranges, which would be missing from the list; see 'explain'")));
  }
  if (request.offset_bytes() > between->size_bytes) {
    return done(metadata::InvalidParam(
        absl::StrCat("snapshot ", request.snapshot(), " ends at ", between->size_bytes, " bytes")));
  }
  const uint64_t first_chunk = request.offset_bytes() / kChunkBytes;
  const uint64_t end = std::min(between->size_bytes, (first_chunk + kChunksPerPage) * kChunkBytes);
  std::vector<MarksOrder> orders;
  for (const Between::Layers& layers : between->layers) {
    MarksOrder& order = orders.emplace_back();
    order.set_lineage(layers.lineage);
    order.set_above_layer(layers.above);
    order.set_up_to_layer(layers.up_to);
    order.set_holes(!request.since().empty());
    order.set_first_chunk(static_cast<uint32_t>(first_chunk));
    order.set_end_chunk(static_cast<uint32_t>((end + kChunkBytes - 1) / kChunkBytes));
  }
  metadata::Caller caller = done.caller();
  auto report = [this, request, asked = *between, end, done = std::move(done)](
                    const absl::StatusOr<metadata::ChangedBlockQueries::Answer>& found) mutable {
    if (!found.ok()) return done(found.status());
    // Entries of a layer that went meanwhile were on their way to another one.
    const absl::StatusOr<Between> now = WhatIsBetween(state(), request);
    if (!now.ok()) return done(now.status());
    if (*now != asked) {
      return done(metadata::BusyForNow(absl::StrCat("the parents of snapshot ", request.snapshot(),
                                                    " have changed; try again")));
    }
    SnapshotChangesAnswer answer;
    answer.set_size_bytes(asked.size_bytes);
    answer.set_next_offset_bytes(end);
    answer.set_generation(generation());
    AddRanges(asked, found->marks, request.offset_bytes(), answer);
    done(std::move(answer));
  };
  leader_.changed_block_queries().Ask(orders, std::move(report), std::move(caller));
}

}  // namespace storpool::api
