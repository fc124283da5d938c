#include "lib/chunkstore/cleaner.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <utility>

#include "absl/strings/str_cat.h"

namespace storpool::chunkstore {
namespace {

// A victim must free at least this part of itself.
constexpr uint32_t kLeastGain = 24;
// One walk over so many segments gives one victim more.
constexpr uint32_t kSegmentsPerVictim = 2048;
constexpr uint32_t kRoundsWithoutGainMax = 8;
// Large writes need at most so many rounds' worth of empty cells until a checkpoint frees more.
constexpr uint64_t kRoundsOfCellsMax = 3;

}  // namespace

bool Cleaner::NeedsSpace() const {
  return core_.ok() && core_.is_current() && !core_.stopping() &&
         core_.segments.free_count() <
             (core_.is_only_read ? core_.room().cleaning_segments() : core_.room().low_segments());
}

void Cleaner::Kick() {
  if (kicked_ || gave_up_at_ == core_.segments.changes() || !NeedsSpace()) return;
  kicked_ = true;
  core_.Wake();
}

uint64_t Cleaner::LeftBytes() const {
  if (!kicked_) return 0;
  const Room room = core_.room();
  const uint32_t has = core_.segments.free_count() + core_.segments.emptied_count();
  return uint64_t{room.enough_segments() - std::min(has, room.enough_segments())} *
         room.segment_bytes;
}

Task Cleaner::Run() {
  while (core_.ok()) {
    co_await core_.Rest();
    if (defragmenter_.busy()) SP_RETURN_CO(co_await defragmenter_.Write());
    if (kicked_) SP_RETURN_CO(co_await Clean());
    if (!rest_defragmenter_.busy()) continue;
    SP_RETURN_CO(co_await rest_defragmenter_.Step());
    Kick();
    if (kicked_) SP_RETURN_CO(co_await Clean());
    rest_defragmenter_.EndStep();
  }
  co_return core_.failure;
}

Task Cleaner::Clean() {
  SP_RETURN_CO(co_await Rounds());
  defragmenter_.Clear();  // It may be minutes old.
  kicked_ = false;
  gave_up_at_.reset();
  if (NeedsSpace()) gave_up_at_ = core_.segments.changes();
  core_.Wake();
  co_return absl::OkStatus();
}

// What moving costs the index may take back what it has freed, now more and now less. So while no
// client needs room a round gains only what no round before it has had. What the log has taken
// meanwhile is gain, too: a cleaner that gave up beside it would leave it waiting for ever.
Task Cleaner::Rounds() {
  const SegmentTable& segments = core_.segments;
  uint32_t to_beat = 0;
  for (uint32_t without_gain = 0; NeedsSpace() && without_gain < kRoundsWithoutGainMax;) {
    const uint32_t before = segments.free_count();
    const uint32_t log_segment = core_.log().segment();
    SP_RETURN_CO(co_await MakeSpace());
    if (tried_count_ == 0 && segments.emptied_count() == 0 && !segments.SparseIndexSegment() &&
        !checkpointer_.copy().HoldsNeededSpace()) {
      break;
    }
    SP_RETURN_CO(co_await checkpointer_.AskAndWait());
    while (reclaimer_.busy() && NeedsSpace()) co_await core_.Progress();
    const bool log_went_on = core_.log().segment() != log_segment;
    to_beat = core_.log_waits || log_went_on ? before : std::max(to_beat, before);
    without_gain = log_went_on || segments.free_count() > to_beat ? 0 : without_gain + 1;
  }
  co_return core_.failure;
}

// Cleans as much as the free segments allow, leaving enough for the checkpoint that frees them.
Task Cleaner::MakeSpace() {
  const SegmentTable& segments = core_.segments;
  chosen_.clear();
  tried_count_ = 0;
  tried_.assign(segments.size(), false);
  not_empty_.clear();
  if (segments.free_count() <= core_.room().hurry_segments()) core_.segments.CloseCells();
  const uint64_t round_cells =
      uint64_t{core_.room().round_segments()} * segments.cells().segment_cells();
  cells_asked_ = std::min(cells_asked_ * 7 / 8, kRoundsOfCellsMax * round_cells);
  survivors_.BeginRound();
  const uint64_t retired = core_.index.patches_retired();
  while (core_.ok() && !core_.stopping()) {
    if (!survivors_.WantsVictim()) {
      co_await core_.Progress();
      continue;
    }
    const Room room = core_.room();
    // What is still on its way from a victim counts as moved.
    ForgetEmptyVictims();
    const size_t moving = not_empty_.size();
    if (segments.free_count() + segments.emptied_count() + moving >= room.enough_segments()) break;
    if (!HasRoomForVictim(room)) break;  // the checkpoint frees some
    if (IsCheckpointWorthwhile(room)) checkpointer_.Ask();
    if (chosen_.empty()) {
      SP_RETURN_CO(co_await ChooseVictims());
      if (chosen_.empty()) break;
      continue;
    }
    const uint32_t victim = chosen_.back();
    if (MayClean(victim) && !survivors_.MayBegin(victim)) {
      co_await core_.Progress();
      continue;
    }
    chosen_.pop_back();
    if (!MayClean(victim)) continue;
    // A root between two victims' begin and end would keep both them and their copies: after a
    // crash there would be less room than before.
    if (segments.free_count() < room.kept_segments()) core_.victims_half_moved = true;
    ++tried_count_;
    tried_[victim] = true;
    not_empty_.push_back({victim, segments[victim].sequence});
    survivors_.Begin(victim);
  }
  SP_RETURN_CO(co_await survivors_.Drain());
  core_.victims_half_moved = false;
  // What a sweep has handed over meanwhile was not found again, and what it will free not at all.
  if (retired != core_.index.patches_retired() || core_.index.chunks().has_dropped()) {
    co_return absl::OkStatus();
  }
  ForgetEmptyVictims();
  for (const Victim& victim : not_empty_) SetAside(victim.segment);
  co_return absl::OkStatus();
}

void Cleaner::ForgetEmptyVictims() {
  std::erase_if(not_empty_, [&segments = core_.segments](const Victim& victim) {
    return segments[victim.segment].sequence != victim.sequence ||
           segments.LiveBlocks(victim.segment) == 0;
  });
}

// Survivors use up free segments, and victims give none back before a checkpoint. Were that asked
// for only at the end of a long round, clients would come down to the kept ones and stand still.
bool Cleaner::IsCheckpointWorthwhile(const Room& room) const {
  return core_.clients_write && checkpointer_.is_between_roots() && !reclaimer_.busy() &&
         core_.segments.free_count() <= room.kept_segments() + room.round_segments() &&
         core_.segments.emptied_count() >= room.round_segments();
}

// Crashes leave segments half used, and may leave fewer free ones than the cleaner ever would. Then
// it goes on by one victim a round, which takes one segment at most and gives one back.
bool Cleaner::HasRoomForVictim(const Room& room) const {
  const bool is_only_hope = tried_count_ == 0 && core_.segments.emptied_count() == 0;
  return core_.segments.free_count() >=
         (is_only_hope ? room.checkpoint_segments : room.cleaning_segments());
}

bool Cleaner::MayClean(uint32_t segment) const {
  const SegmentTable::Segment& s = core_.segments[segment];
  const uint32_t blocks = core_.segments.segment_blocks();
  const uint32_t live = core_.segments.LiveBlocks(segment);
  return s.state == SegmentTable::State::kClosed && s.stream != StreamId::kIndex && live > 0 &&
         live + blocks / kLeastGain < blocks && s.unreadable_blocks == 0;
}

// Then they are no garbage: the next large writes would turn the freed segment into cells again.
bool Cleaner::AreEmptyCellsNeeded() const {
  const CellTable& cells = core_.segments.cells();
  return cells_asked_ > 0 && cells.free_count() + cells.emptied_count() <= cells_asked_;
}

// The highest (1 - u) age^0.7 / (1 + u), age in segments opened since; when room is short simply
// the emptiest.
Task Cleaner::ChooseVictims() {
  const SegmentTable& segments = core_.segments;
  const bool short_of_room = segments.free_count() <= core_.room().kept_segments();
  const bool spares_cells = AreEmptyCellsNeeded();
  const size_t count = 1 + segments.size() / kSegmentsPerVictim;
  std::vector<std::pair<float, uint32_t>> best;  // a heap, the worst of them on top
  for (uint32_t i = 0; i < segments.size(); ++i) {
    if (i % 256 == 255) co_await core_.Pace(64);
    if (!MayClean(i)) continue;
    uint32_t needed = segments.LiveBlocks(i);
    if (spares_cells && segments[i].has_cells)
      needed += segments.cells().CountEmpty(i) * kCellBlocks;
    const float u = static_cast<float>(needed) / static_cast<float>(segments.segment_blocks());
    const auto age = static_cast<float>(segments.last_sequence() - segments[i].sequence + 1);
    const float score = short_of_room ? 1 - u : (1 - u) * std::pow(age, 0.7F) / (1 + u);
    if ((best.size() == count && score <= best.front().first) || tried_[i]) continue;
    if (best.size() == count) {
      std::ranges::pop_heap(best, std::greater());
      best.pop_back();
    }
    best.emplace_back(score, i);
    std::ranges::push_heap(best, std::greater());
  }
  std::ranges::sort(best);
  for (const auto& [score, segment] : best) chosen_.push_back(segment);
  co_return core_.failure;
}

// After the survivors are durable: what is still indexed in a victim cannot be read.
void Cleaner::SetAside(uint32_t victim) {
  SegmentTable& segments = core_.segments;
  if (!segments.SetAside(victim)) return;
  ++core_.damage_found;
  core_.Log(env::LogLevel::kError,
            absl::StrCat(segments[victim].unreadable_blocks, " blocks in segment ", victim,
                         " cannot be moved, because they or their records are damaged; a scrub "
                         "repairs them from other copies"));
}

}  // namespace storpool::chunkstore
