#include "lib/metadata/leader/volumes/merge_planner.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "lib/metadata/leader/live/move_checks.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

constexpr int64_t kRunningMax = 4;
// Searches and measurements each take about a hundredth of the time at most.
constexpr int64_t kSearchPauseMicrosPerClone = 50;
constexpr int64_t kPausePerMeasurement = 100;
constexpr Duration kPauseMin = Duration::Seconds(3);
constexpr Duration kPauseMax = Duration::Seconds(600);

// Lineages that have just one parent too many, or a multiple of that number, since there may be no
// room to shorten the far part of a row. A move's last parent goes by itself.
std::vector<uint64_t> FindTooDeep(const Records& r) {
  std::map<uint64_t, uint32_t> depths;
  std::vector<uint64_t> found;
  for (const auto& [parent, layer, lineage] : r.clones) {  // Parents have the lower ids.
    const uint32_t depth = depths[lineage] = depths[parent] + 1;
    if (depth % (kForeignParentsAtRestMax + 1) != 0) continue;
    const FillRecord* fill = r.fills.Find(lineage);
    const auto clone = r.clones.lower_bound({lineage, 0, 0});
    const bool has_clones = clone != r.clones.end() && std::get<0>(*clone) == lineage;
    if (fill == nullptr || fill->done() || has_clones) found.push_back(lineage);
  }
  return found;
}

}  // namespace

void MergePlanner::Tick(Instant now) {
  if (state_.cluster_level() < model::kMergesLevel || state_.cluster().restoring()) return;
  if (gauge_.busy() || is_proposing_) return;
  if (searched_index_ != state_.records().log_index && now >= search_at_) FindCandidates(now);
  // Depth first, since commands may wait for it; then the later lineage, whose merge may include
  // that of its parent.
  std::vector<std::tuple<bool, Instant, int64_t>> waiting;
  for (const auto& [lineage, one] : candidates_) {
    if (!one.measure_at || *one.measure_at > now) continue;
    waiting.emplace_back(one.basis.reason != ParentMerge::DEPTH, *one.measure_at,
                         -static_cast<int64_t>(lineage));
  }
  std::ranges::sort(waiting);
  for (const auto& [is_for_space, at, negated] : waiting) {
    Candidate& next = candidates_.at(static_cast<uint64_t>(-negated));
    if (!MayBegin(next.merge.lineage())) continue;
    return gauge_.Measure(next.merge, [this, &next, now](const auto& amounts) {
      const Duration took = Duration::Nanos((context_.Now() - now).nanos() * kPausePerMeasurement);
      next.measure_at =
          context_.Now() + std::clamp(amounts.ok() ? took : kPauseMin, kPauseMin, kPauseMax);
      if (!amounts.ok()) return;
      OnMeasured(next, *amounts);
    });
  }
}

void MergePlanner::FindCandidates(Instant now) {
  const Records& r = state_.records();
  searched_index_ = r.log_index;
  search_at_ = now + Duration::Micros(kSearchPauseMicrosPerClone * std::ssize(r.clones));
  std::map<uint64_t, Candidate> before = std::exchange(candidates_, {});
  const auto add = [&](const BeginMerge& merge) {
    const uint64_t lineage = merge.lineage();
    if (lineage == 0 || r.merges.contains(lineage) || candidates_.contains(lineage)) return;
    if (UserOfLineage(r, lineage) == nullptr) return;
    Candidate candidate;
    candidate.basis = BasisOf(merge);
    candidate.measure_at = now;
    if (const auto known = before.find(lineage); known != before.end()) {
      const Candidate& old = known->second;
      if (old.basis == candidate.basis) candidate.measure_at = old.measure_at;
      candidate.short_disk = old.short_disk;
      candidate.lacks_mirrors = old.lacks_mirrors;
      candidate.amounts = old.amounts;
    }
    candidate.merge = merge;
    candidates_[lineage] = std::move(candidate);
  };
  for (const uint64_t lineage : FindTooDeep(r)) add(MergeForDepth(r, lineage));
  for (const auto& [parent, layer, lineage] : r.clones) add(MergeOfPrivateParents(r, lineage));
}

MergePlanner::Candidate::Basis MergePlanner::BasisOf(const BeginMerge& merge) const {
  const Records& r = state_.records();
  const uint64_t lineage = merge.lineage();
  Candidate::Basis basis{merge.merge().reason(), LayersToMerge(r, lineage, merge.merge()),
                         OldestLayer(r, lineage)};
  const Volume* volume = r.volumes.Find(r.lines.Find(lineage)->volume());
  if (volume == nullptr || r.layers.Find({lineage, basis.oldest_layer})->sealed()) return basis;
  const auto attached = r.attachments.all().lower_bound({volume->id(), 0});
  basis.next_generation = volume->next_generation();
  basis.is_written = attached != r.attachments.all().end() && attached->first.first == volume->id();
  return basis;
}

bool MergePlanner::MayBegin(uint64_t lineage) const {
  const Records& r = state_.records();
  if (!r.lines.contains(lineage) || r.merges.contains(lineage)) return false;
  const std::vector<uint64_t> ancestors = Ancestors(r, lineage);
  int64_t running = 0;
  for (const auto& [other, fill] : r.merges.all()) {
    // One that has failed or waits may never end, unless another one replaces it.
    const bool rests = fill.client() == 0 && fill.generation() != 0;
    const uint32_t table = r.lines.Find(other)->table();
    if (!IsAutomaticMerge(fill) || rests || LacksMirrors(state_, context_.live, table) ||
        (!CopiesNothing(fill.merge()) && DiskThatPausesMerges(state_, context_.live, table) != 0)) {
      continue;
    }
    ++running;
    if (std::ranges::contains(ancestors, other) ||
        std::ranges::contains(Ancestors(r, other), lineage)) {
      return false;
    }
  }
  return running < kRunningMax && !IsMergeHeldUp(r, lineage);
}

void MergePlanner::OnMeasured(Candidate& candidate, std::span<const MergeGauge::Amounts> amounts) {
  const Records& r = state_.records();
  const auto due_part_of = [&](std::span<const MergeGauge::Amounts> row) {
    return candidate.basis.reason == ParentMerge::SPACE ? RowWorthMerging(row) : row;
  };
  amounts = due_part_of(amounts);
  candidate.short_disk = 0;
  candidate.lacks_mirrors = false;
  if (amounts.empty()) {
    if (!candidate.basis.is_written) candidate.measure_at.reset();
    return;
  }
  candidate.amounts = SumOf(amounts);
  const auto disk_short_for = [&](std::span<const MergeGauge::Amounts> row) {
    return DiskShortForMerge(state_, context_.live, candidate.merge.lineage(),
                             SumOf(row).copied_bytes);
  };
  candidate.short_disk = disk_short_for(amounts);
  // A shorter row may fit, and still free space or reduce the depth.
  while (candidate.short_disk != 0) {
    amounts = due_part_of(amounts.first(amounts.size() - 1));
    if (amounts.empty()) break;
    if (disk_short_for(amounts) == 0) candidate.short_disk = 0;
  }
  candidate.lacks_mirrors =
      LacksMirrors(state_, context_.live, r.lines.Find(candidate.merge.lineage())->table());
  if (candidate.short_disk != 0 || candidate.lacks_mirrors) return;
  Command command;
  BeginMerge& begin = *command.mutable_begin_merge() = candidate.merge;
  SetBaseBeneath(r, LayersToMerge(r, begin.lineage(), begin.merge())[amounts.size() - 1],
                 *begin.mutable_merge());
  begin.mutable_merge()->set_copied_bytes(SumOf(amounts).copied_bytes);
  is_proposing_ = true;
  context_.propose(std::move(command),
                   [this](const absl::StatusOr<CommandResult>&) { is_proposing_ = false; });
}

}  // namespace storpool::metadata
