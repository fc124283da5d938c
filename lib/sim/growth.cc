#include "lib/sim/growth.h"

#include <iterator>

#include "absl/strings/str_cat.h"

namespace storpool::sim {

void Growth::Look() {
  if (!features_.HasAny({Feature::kSplits, Feature::kMoves}) || !cluster_.metadata().ready())
    return;
  Count();
  const Instant now = cluster_.world().now();
  if (!runs_ || cluster_.commands_paused() || now < next_) return;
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
  work[Feature::kMoves] += move_->status.ok();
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

void Growth::Move() {
  if (!features_.Has(Feature::kMoves)) return;
  if (move_ != nullptr && !move_->IsLost(cluster_.metadata())) return;
  const size_t index = random_.Below(cluster_.loads().size());
  const absl::StatusOr<Volume> volume =
      cluster_.metadata().leader().state().FindVolume(index == 0 ? "v" : "w");
  if (!volume.ok() || !cluster_.loads()[index]->attached()) return;
  VolumeUpdateRequest request;
  request.set_name(volume->name());
  request.set_template_name(volume->template_name() == "t" ? "u" : "t");
  cluster_.site().log.Add("growth",
                          absl::StrCat("moves ", request.name(), " to ", request.template_name()));
  move_ = AskApi(cluster_.metadata(), cluster_.events(), request);
}

}  // namespace storpool::sim
