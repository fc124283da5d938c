// How much of a disk clients may fill, and what is kept back so that the store can always clean,
// checkpoint, trim and open (design 4.9, 4.11).
//
// Always holds: what backs a reservation is never needed by the store itself.
#pragma once

#include <algorithm>
#include <cstdint>

#include "lib/chunkstore/format/format.h"

namespace storpool::chunkstore {

struct Room {
  uint32_t segments = 0;
  uint32_t segment_bytes = 0;
  uint32_t index_segments = 0;       // one whole index
  uint32_t root_segments = 0;        // the same with what is dead in it
  uint32_t checkpoint_segments = 0;  // what one checkpoint writes
  uint32_t ahead_segments = 0;       // kept free for the next burst
  uint32_t live_segments = 0;        // that the live data would fill

  // `index_now`: its bytes now; holes, and strips of few blocks, may make it larger than that of a
  // full disk.
  static Room Of(uint32_t segments, uint32_t segment_bytes, uint64_t index_now,
                 uint64_t checkpoint_bytes) {
    const uint64_t blocks = uint64_t{segments} * (segment_bytes / kBlockBytes);
    const uint64_t of_full_disk = blocks * (sizeof(IndexEntry) + 2);
    const uint64_t index_bytes = std::max(of_full_disk, index_now) + (256u << 10);
    const auto most = [&](uint64_t bytes) {
      return static_cast<uint32_t>(
          std::min<uint64_t>(RoundUp(bytes, segment_bytes) / segment_bytes, segments / 4));
    };
    return {segments, segment_bytes, most(index_bytes), most(index_bytes + index_bytes / 2),
            most(std::min(index_bytes, checkpoint_bytes))};
  }
  // A victim's live blocks fill at most two new segments; then a checkpoint must still fit, and the
  // log's first batch after a crash. With this many free a victim may be cleaned.
  uint32_t cleaning_segments() const { return checkpoint_segments + 3; }
  // Data of clients never takes the last ones.
  uint32_t kept_segments() const { return cleaning_segments() + 2; }
  // Room that is kept free is room in which nothing dies, so victims have more to move. More than
  // this is therefore made only while the disk has time, and less of it the fuller the disk is.
  uint32_t spare_segments() const {
    return std::min(segments / 48, (segments - live_segments) / 24);
  }
  void SetLive(uint64_t bytes) {
    live_segments = static_cast<uint32_t>(std::min<uint64_t>(bytes / segment_bytes, segments));
  }
  void PrepareForBurst() {
    ahead_segments = std::min(segments / 20, (segments - live_segments) / 5);
  }
  void CleanAbove(uint32_t used_segments) {
    ahead_segments = segments - std::min(segments, used_segments + kept_segments() + 4);
  }
  // Cleaning begins below this, and goes on for some more: each round ends with a checkpoint, and
  // while it runs clients must not come down to the kept ones, or they stand still until its end.
  uint32_t low_segments() const {
    return kept_segments() + 4 + std::max(spare_segments(), ahead_segments);
  }
  uint32_t round_segments() const { return 4 + spare_segments() / 2; }
  uint32_t enough_segments() const { return low_segments() + round_segments(); }
  // Down to here the cleaner spares clients; below it they would soon stand still.
  uint32_t hurry_segments() const { return kept_segments() + 2 + spare_segments() / 4; }
  // So many may be kept for nothing but a damaged block.
  uint32_t damaged_segments_max() const { return 2 + segments / 200; }
  uint64_t usable_bytes() const { return PercentForClients(94); }
  // What may be pending beyond that, of data that takes the place of data. Victims of the cleaner
  // must still have a part that is worth it.
  uint64_t loan_bytes() const { return PercentForClients(1); }

 private:
  uint64_t PercentForClients(uint64_t percent) const {
    // The index, and room to write it anew; the other kept ones, three open ones, two for progress.
    const uint32_t fixed = root_segments + index_segments + 10;
    if (segments <= fixed) return 0;
    return uint64_t{segments - fixed} * segment_bytes / 100 * percent / kBlockBytes * kBlockBytes;
  }
};

}  // namespace storpool::chunkstore
