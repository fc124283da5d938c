#include "lib/sim/growth.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/metadata/leader/live/mirror_state.h"
#include "lib/metadata/state/volumes/move_source.h"

namespace storpool::sim {

void Growth::Look() {
  if (!features_.HasAny({Feature::kSplits, Feature::kMoves}) || !cluster_.metadata().ready())
    return;
  Count();
  const Instant now = cluster_.world().now();
  if (!runs_ || cluster_.commands_paused()) return;
  if (features_.Has(Feature::kCancelledMoves)) {
    const bool has_trouble = HasDownChain() || HasFullDisk();
    if (!std::exchange(had_trouble_, has_trouble) && has_trouble) return Move();
  }
  if (now < next_) return;
  next_ = now + Duration::Millis(static_cast<int64_t>(random_.Below(4000)));
  random_.OneIn(2, 5) && features_.Has(Feature::kSplits) ? Split() : Move();
}

void Growth::Count() {
  Work& work = cluster_.site().work;
  for (const auto& [id, table] : cluster_.metadata().leader().state().tables()) {
    uint32_t& chains = chains_.try_emplace(id, table.chains()).first->second;
    work[Feature::kSplits] += std::exchange(chains, table.chains()) < table.chains();
  }
  if (move_ == nullptr || !move_->came) return;
  work[is_cancel_ ? Feature::kCancelledMoves : Feature::kMoves] += move_->status.ok();
  if (features_.Has(Feature::kCancelledMoves) && !is_cancel_ && random_.OneIn(1, 2)) {
    next_ = cluster_.world().now() + Duration::Millis(static_cast<int64_t>(random_.Below(800)));
  }
  move_ = nullptr;
}

// Without the leader's caution: also while members are away, syncing or about to be ejected.
void Growth::Split() {
  constexpr uint32_t kChainsMax = 16;
  metadata::Leader& leader = cluster_.metadata().leader();
  const auto& tables = leader.state().tables();
  const Table& table =
      std::next(tables.begin(), static_cast<int>(random_.Below(tables.size())))->second;
  const uint32_t chains = table.chains() * (random_.OneIn(1, 4) ? 4 : 2);
  if (chains > kChainsMax) return Move();
  cluster_.site().log.Add("growth", absl::StrCat("splits table ", table.id(), " into ", chains));
  metadata::Command command;
  metadata::SplitTable& split = *command.mutable_change_members()->add_splits();
  split.set_table(table.id());
  split.set_chains(chains);
  leader.Propose(command, [](const auto&) {});
}

bool Growth::HasDownChain() {
  const metadata::Leader& leader = cluster_.metadata().leader();
  return std::ranges::any_of(leader.state().chains(), [&leader](const auto& chain) {
    return metadata::IsDown(leader.state(), leader.live(), chain.second);
  });
}

bool Growth::HasFullDisk() {
  return std::ranges::any_of(cluster_.site().disks,
                             [](const auto& disk) { return disk.second.is_full; });
}

void Growth::Move() {
  if (!features_.Has(Feature::kMoves)) return;
  if (move_ != nullptr && !move_->IsLost(cluster_.metadata())) return;
  const size_t index = random_.Below(cluster_.loads().size());
  const absl::StatusOr<Volume> volume =
      cluster_.metadata().leader().state().FindVolume(index == 0 ? "v" : "w");
  if (!volume.ok() || !cluster_.loads()[index]->attached()) return;
  VolumeUpdateRequest request;
  request.set_name(volume->name());
  is_cancel_ = features_.Has(Feature::kCancelledMoves) && random_.OneIn(3, 4) &&
               metadata::SourceOfMove(cluster_.metadata().leader().state().records(), *volume);
  request.set_cancel_move(is_cancel_);
  if (!is_cancel_) request.set_template_name(volume->template_name() == "t" ? "u" : "t");
  MoveCounts::Asked& asked = is_cancel_ ? counts_.cancels : counts_.starts;
  ++asked.all;
  asked.while_down += HasDownChain();
  asked.while_full += HasFullDisk();
  cluster_.site().log.Add("growth", is_cancel_ ? "cancels the move of " + request.name()
                                               : absl::StrCat("moves ", request.name(), " to ",
                                                              request.template_name()));
  move_ = AskApi(cluster_.metadata(), cluster_.events(), request);
}

}  // namespace storpool::sim
