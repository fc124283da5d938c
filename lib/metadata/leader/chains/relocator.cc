#include "lib/metadata/leader/chains/relocator.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/metadata/leader/live/relocation.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/chains/table_size.h"
#include "lib/metadata/state/cluster/automatic_policy.h"

namespace storpool::metadata {
namespace {

constexpr Duration kPlanAgain = Duration::Seconds(2), kLookAtSpaceEvery = Duration::Seconds(10);

}  // namespace

// Attaching, detaching and snapshots change the configuration, and no place of a chain; nor do keys
// and values, or a new volume on a table that is there.
void Relocator::OnApplied(const Command& command, uint64_t generation_before) {
  const size_t tables_before = std::exchange(tables_, state_.tables().size());
  if (state_.cluster().generation() == generation_before) return;
  if (command.has_create_volume() && tables_ == tables_before) return;
  switch (command.what_case()) {
    case Command::kAttach:
    case Command::kDetach:
    case Command::kReassign:
    case Command::kFenceDone:
    case Command::kCreateSnapshots:
    case Command::kAbortSnapshots:
    case Command::kKeyValue:
      return;
    default:
      places_generation_ = state_.cluster().generation();
  }
}

bool Relocator::MustPlan(const std::set<uint32_t>& gone) {
  PlannedFor now;
  now.generation = places_generation_;
  now.disks = state_.SectionVersion("disks");
  now.formers = state_.formers().size();
  now.gone = gone;
  now.rooms = context_.live.rooms();
  bool again = !context_.live.relocation_blocked().empty() || !missing_.empty();
  if (context_.Now() >= look_at_space_) {
    look_at_space_ = context_.Now() + kLookAtSpaceEvery;
    again = again || std::ranges::any_of(state_.disks(), [this](const auto& one) {
              const DiskRoom* room = context_.live.room(one.second.disk().id());
              return room != nullptr && NeedsRelief(*room);
            });
  }
  if (now == planned_for_ && !(again && context_.Now() - planned_at_ >= kPlanAgain)) return false;
  planned_for_ = std::move(now);
  planned_at_ = context_.Now();
  return true;
}

// One wanted row a chain; disks that are forgotten, or away for too long, are replaced.
void Relocator::Decide(const std::set<uint32_t>& gone, const ChainWatch& watch, LiveMembers& live,
                       ChangeMembers& change) {
  const bool must_plan = MustPlan(gone);
  if (must_plan) FindSmallTables();
  if (Split(watch, live, change)) {  // first, so that the children go to different disks
    planned_for_ = {};
  } else if (must_plan) {
    Plan(gone, live, change);
  }
  RelocationTurn turn =
      TakeTurns(state_, context_.live, live.present, watch.to_move(), watch.unopened().size());
  live.turns = std::move(turn.chains);
  const bool lacks = turn.blocked.empty() && !missing_.empty();
  context_.live.SetRelocationBlocked(lacks ? missing_.begin()->second : std::move(turn.blocked));
}

void Relocator::FindSmallTables() {
  to_split_.clear();
  for (const auto& [id, table] : state_.tables()) {
    const uint32_t chains = NextChainCount(state_.records(), table);
    if (chains > table.chains()) to_split_[table.id()] = chains;
  }
}

// One table at a time, and only while its chains are open and all their members answer: a name with
// a silent member would stall a chain (R21), and rebuilds come first.
bool Relocator::Split(const ChainWatch& watch, const LiveMembers& live, ChangeMembers& change) {
  const auto answers = [&](const ChainMember& m) {
    return live.present.contains(m.disk()) && !live.lost.contains(m.disk());
  };
  for (const auto& [table, chains] : to_split_) {
    const auto unopened = watch.unopened().lower_bound(table << 16);
    if (unopened != watch.unopened().end() && *unopened >> 16 == table) continue;
    const bool is_whole = std::ranges::all_of(state_.ChainsOfTable(table), [&](uint32_t chain) {
      return std::ranges::all_of(state_.FindChain(chain)->config().named().members(), answers);
    });
    if (!is_whole) continue;
    SplitTable& split = *change.add_splits();
    split.set_table(table);
    split.set_chains(chains);
    return true;
  }
  return false;
}

void Relocator::Plan(const std::set<uint32_t>& gone, const LiveMembers& live,
                     ChangeMembers& change) {
  RelocationPlan plan = PlanRelocation(state_, context_.live, gone, live.present);
  for (ChainDesired& desired : plan.desired) {
    if (change.desired_size() == context_.options.chains_per_command) {
      planned_for_ = {};  // the others come with the next command
      break;
    }
    *change.add_desired() = std::move(desired);
  }
  // The policy's step follows within a second, and the plan is then made again.
  if (!plan.missing.empty()) plan.missing.erase(TableAboutToLoseCopies(state_.records()));
  for (const auto& [table, text] : plan.missing) {
    if (missing_.contains(table)) continue;
    context_.AddAlarm("metadata",
                      absl::StrCat(NameOfTable(state_, *state_.FindTable(table)),
                                   ": some chains are not where they should be: ", text));
  }
  missing_ = std::move(plan.missing);
}

}  // namespace storpool::metadata
