#include "lib/chunkstore/hand_over.h"

#include <algorithm>
#include <vector>

namespace storpool::chunkstore {
namespace {

// A line may forget what was reported as handed over, and then an opening must do it again before
// it serves. So more work than this is reported only when a checkpoint has it.
constexpr uint64_t kUnsavedStepsMax = 16384;

}  // namespace

LineVersion HandOver::Appended(LineageId lineage) const {
  const auto it = lines_.find(lineage);
  return it == lines_.end() ? LineVersion() : it->second.appended;
}

void HandOver::OnAppended(LineageId lineage, LineVersion version, uint64_t position) {
  LineProgress& line = lines_[lineage];
  line.appended = version;
  line.position = position;
  under_way_.emplace_back(position, lineage);
}

void HandOver::OnDurable(uint64_t position) {
  while (!under_way_.empty() && under_way_.front().first <= position) {
    const LineageId lineage = under_way_.front().second;
    under_way_.pop_front();
    LineProgress& line = lines_[lineage];
    if (line.position > position) continue;  // a newer one follows
    line.kept.durable = line.appended;
    Begin(lineage);
    on_line_(lineage);
  }
}

KeptLine HandOver::LineOf(LineageId lineage) const {
  const auto it = lines_.find(lineage);
  return it == lines_.end() ? KeptLine() : it->second.kept;
}

bool HandOver::HasPassed(LineageId lineage) const {
  const LineProgress& line = lines_.at(lineage);
  return line.passed == line.kept.durable;
}

void HandOver::Begin(LineageId lineage) {
  if (core_.state.lines().NeedsHandOver(lineage)) {
    to_hand_over_.insert(lineage);
    core_.Wake();
    return;
  }
  lines_[lineage].passed = lines_[lineage].kept.durable;
  End(lineage);
}

void HandOver::End(LineageId lineage) {
  const LineVersion version = lines_[lineage].passed;
  to_hand_over_.erase(lineage);
  core_.state.lines().SetHandedOver(lineage, version);
  if (unsaved_steps_ > kUnsavedStepsMax && core_.is_current()) {
    unsaved_steps_ = 0;
    asked_ = checkpointer_.Ask();
  }
  reports_.push_back({asked_, lineage, version});
  Tell();
}

void HandOver::Tell() {
  while (!reports_.empty() && reports_.front().checkpoint <= checkpointer_.done()) {
    const Report report = reports_.front();
    reports_.pop_front();
    lines_[report.lineage].kept.handed_over = report.version;
    on_line_(report.lineage);
  }
}

// What is pending in a removed layer goes where it belongs when it is committed: until then the
// removal must not be forgotten.
Task HandOver::RunLines() {
  for (const auto& [lineage, line] : core_.state.lines().all()) {
    lines_[lineage].kept.durable = lines_[lineage].appended = line.version;
    Begin(lineage);
  }
  while (core_.ok()) {
    const auto passed = [this](LineageId lineage) { return HasPassed(lineage); };
    if (to_hand_over_.empty()) {
      co_await core_.Rest();
    } else if (core_.closing || std::ranges::all_of(to_hand_over_, passed)) {
      co_await core_.Progress();
    }
    Tell();
    for (const LineageId lineage : std::vector(to_hand_over_.begin(), to_hand_over_.end())) {
      if (!HasPassed(lineage) && !core_.closing) SP_RETURN_CO(co_await Pass(lineage));
      if (HasPassed(lineage) && !core_.state.HasPendingOfRemoved(lineage)) End(lineage);
    }
  }
  co_return core_.failure;
}

Task HandOver::Pass(LineageId lineage) {
  LineProgress& line = lines_[lineage];
  const LineVersion version = line.kept.durable;
  const ChunkTable& chunks = core_.index.chunks();
  line.kept.chunks_left = chunks.CountOfLineage(lineage);
  SP_RETURN_CO(co_await reader_.AwaitEarlierLookups());
  for (ChunkKey next{lineage, ChunkIndex(0)}; const Chunk* chunk = chunks.NextOfLineage(next);) {
    const ChunkKey key = chunk->name;
    SP_RETURN_CO(co_await SweepChunk(Index::Sweep::Of(key, chunk->serial), true));
    if (core_.closing) co_return absl::OkStatus();
    if (line.kept.chunks_left > 0) --line.kept.chunks_left;
    if (key.chunk.value() == UINT32_MAX) break;
    next.chunk = ChunkIndex(key.chunk.value() + 1);
  }
  line.kept.chunks_left = 0;
  line.passed = version;
  core_.Wake();
  co_return absl::OkStatus();
}

Task HandOver::RunDropped() {
  std::deque<uint64_t>& dropped = core_.index.chunks().dropped();
  while (core_.ok()) {
    while (const uint64_t steps = core_.closing ? 0 : core_.index.chunks().DropDoomed()) {
      co_await core_.Pace(steps);
    }
    if (dropped.empty() || core_.closing) {
      co_await core_.Rest();
      continue;
    }
    size_t count = dropped.size();
    SP_RETURN_CO(co_await reader_.AwaitEarlierLookups());
    for (; count > 0 && !core_.closing; --count) {
      SP_RETURN_CO(co_await SweepChunk(Index::Sweep::Of({}, dropped.front()), false));
      if (!core_.closing) dropped.pop_front();
    }
  }
  co_return core_.failure;
}

// It leaves the tree's room to clients. And it makes tables before it frees any: where segments are
// short it lets the cleaner go first.
Task HandOver::SweepChunk(Index::Sweep sweep, bool by_line) {
  ++sweeps_;
  Index::Hold hold(core_.cache);
  while (!sweep.at_end() && !core_.closing) {
    const model::LineView* line =
        by_line ? core_.state.lines().Find(sweep.chunk.lineage)->view.get() : nullptr;
    const bool yields =
        checkpointer_.HasEnough() ||
        (cleaner_.busy() && core_.segments.free_count() < core_.room().cleaning_segments());
    const uint64_t before = core_.steps();
    const bool went_on = !yields && core_.index.SweepSome(&sweep, line, hold);
    if (by_line) unsaved_steps_ += core_.steps() - before;
    if (!went_on) {
      SP_RETURN_CO(co_await core_.Await(hold));
      continue;
    }
    hold.Release();
    core_.Wake();
    // A write passes through several turns of each member, and would wait for a share of each.
    if (core_.clients_write && core_.ok()) co_await core_.Yield();
    co_await core_.Pace(16);
  }
  --sweeps_;
  if (core_.closing) core_.Wake();
  co_return core_.failure;
}

}  // namespace storpool::chunkstore
