// Cleaning: live blocks of the worst segments move to survivor streams, then a checkpoint lets the
// emptied segments go (design 4.9, 4.10).
//
// Always holds: it begins a victim only with room for that and for the checkpoint; when it has
// given up it rests until something has changed.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "lib/chunkstore/checkpointer.h"
#include "lib/chunkstore/defragmenter.h"
#include "lib/chunkstore/reclaimer.h"
#include "lib/chunkstore/rest_defragmenter.h"
#include "lib/chunkstore/store_core.h"
#include "lib/chunkstore/survivors.h"

namespace storpool::chunkstore {

class Cleaner {
 public:
  Cleaner(StoreCore& core, Survivors& survivors, Defragmenter& defragmenter,
          RestDefragmenter& rest_defragmenter, Checkpointer& checkpointer,
          const Reclaimer& reclaimer)
      : core_(core),
        survivors_(survivors),
        defragmenter_(defragmenter),
        rest_defragmenter_(rest_defragmenter),
        checkpointer_(checkpointer),
        reclaimer_(reclaimer) {}

  // For as long as the store lives.
  Task Run();
  // Begins, if free segments are few.
  void Kick();
  bool busy() const { return kicked_; }
  // What it is yet to free; 0 while it rests.
  uint64_t LeftBytes() const;
  void NoteCellsAsked(uint32_t cells) { cells_asked_ += cells; }  // by clients

 private:
  struct Victim {
    uint32_t segment = 0;
    uint64_t sequence = 0;  // when it was tried
  };

  bool NeedsSpace() const;
  Task Clean();
  Task Rounds();
  Task MakeSpace();
  void ForgetEmptyVictims();
  bool IsCheckpointWorthwhile(const Room& room) const;
  bool HasRoomForVictim(const Room& room) const;
  bool MayClean(uint32_t segment) const;
  bool AreEmptyCellsNeeded() const;
  Task ChooseVictims();
  void SetAside(uint32_t victim);

  StoreCore& core_;
  Survivors& survivors_;
  Defragmenter& defragmenter_;
  RestDefragmenter& rest_defragmenter_;
  Checkpointer& checkpointer_;
  const Reclaimer& reclaimer_;
  bool kicked_ = false;
  std::optional<uint64_t> gave_up_at_;  // SegmentTable::changes() then
  std::vector<uint32_t> chosen_;        // the best last
  uint64_t cells_asked_ = 0;            // lately: each round forgets a part
  // Of this round. One on a large drive has tens of thousands of victims: none walks over them.
  uint32_t tried_count_ = 0;
  std::vector<bool> tried_;  // by segment
  std::vector<Victim> not_empty_;
};

}  // namespace storpool::chunkstore
