// The end of a run: the cluster heals, comes to rest, and is checked.
#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/model/cluster_level.h"
#include "lib/sim/admin_commands.h"
#include "lib/sim/incident.h"
#include "lib/sim/merge_check.h"
#include "lib/sim/one_run.h"
#include "lib/sim/projects.h"

namespace storpool::sim {
namespace {

using enum Feature;

// After the last fault (I8): names back off to half a minute, then come scan and promotion.
constexpr Duration kHealTime = Duration::Seconds(150);
constexpr Duration kDrainTime = Duration::Seconds(30);
// Of one request, once every chain is open and whole: who lost its answer asks again after 2 s.
constexpr Duration kRequestTime = Duration::Seconds(4);
// Metadata may have stood still, too: so long after its first "healthy" it may still learn that
// something is missing, and health begins anew.
constexpr Duration kNewsTime = Duration::Seconds(10);
// A client may hold its writes for a snapshot for so long besides (9.3).
constexpr Duration kHoldTime = Duration::Seconds(2);
// Then the load goes on for a while, longer where faults have left little time for it.
constexpr Duration kCalmTime = Duration::Seconds(3);
constexpr Duration kCalmTimeMax = Duration::Seconds(120);
constexpr int kAttachTries = 60;
constexpr uint64_t kOperationsMin = 2000;

}  // namespace

absl::Status OneRun::Recover() {
  growth_.Run(false);
  if (Has(kRotation)) SP_RETURN_IF_ERROR(keys_.FinishRotations());
  SP_RETURN_IF_ERROR(Verdicts());
  SP_RETURN_IF_ERROR(Named("I8, the operator's commands", admin_.Finish()));
  absl::Status healed = cluster_.AwaitHealthy(kHealTime);
  // The load can hold a resync to its floor of 2 MiB/s, at which this much takes that long.
  if (cluster_.site().traffic.resync_bytes > 256 << 20) healed = cluster_.AwaitHealthy(kHealTime);
  SP_RETURN_IF_ERROR(Named("I8, healing", healed));
  if (Has(kCancelledMoves)) {  // A leader that was paused until now may still be deposed.
    SP_RETURN_IF_ERROR(
        AwaitThat(cluster_, "the limit is lifted", [this] { return SetBackgroundLimit(0).ok(); }));
  }
  if (Has(kSecondWriters)) SP_RETURN_IF_ERROR(shared_.Finish());
  if (Has(kDashboard)) SP_RETURN_IF_ERROR(page_.Finish());
  healthy_since_ = cluster_.world().now();
  news_until_ = *healthy_since_ + kNewsTime;
  if (trouble_) AttachAgain();
  cluster_.load().SetPauseFactor(1);
  const Instant calm = cluster_.world().now() + kCalmTime;
  cluster_.Await(kCalmTimeMax, [this, calm] {
    return cluster_.world().now() >= calm && cluster_.load().counts().ended >= kOperationsMin;
  });
  return AtRest();
}

void OneRun::LookAtWaits() {
  if (!healthy_since_ || !waited_.ok()) return;
  const Instant now = cluster_.world().now();
  if (now < news_until_ && !cluster_.CheckHealthy().ok()) healthy_since_ = now;
  const Duration limit = cluster_.snapshots() == nullptr ? kRequestTime : kRequestTime + kHoldTime;
  for (const Workload* load : cluster_.loads()) {
    if (load->Waits(*healthy_since_) <= limit) continue;
    waited_ = absl::DeadlineExceededError(
        absl::StrCat("I8: a request stands still in a healthy cluster:\n", load->Describe()));
  }
}

// A detach may still be under way, and refuse it for a while.
void OneRun::AttachAgain() {
  for (int tries = 0; tries < kAttachTries; ++tries) {
    const bool taken = cluster_.metadata().Do(cluster_.AttachCommand()).ok();
    const auto attached = [this, taken] { return taken && cluster_.load().attached(); };
    if (cluster_.Await(Duration::Seconds(1), attached)) return;
  }
}

// A clone that is left is read whole.
absl::Status OneRun::ReadClone() {
  CloneLoad* clones = cluster_.clones();
  if (clones == nullptr) return absl::OkStatus();
  clones->Run(false);
  if (!cluster_.Await(kHealTime, [clones] { return clones->idle(); })) {
    return absl::DeadlineExceededError(
        absl::StrCat("work on a clone does not end:\n", clones->Describe()));
  }
  return clones->verdict();
}

// Every snapshot that is left is read once more.
absl::Status OneRun::ReadSnapshots() {
  SnapshotLoad* snapshots = cluster_.snapshots();
  if (snapshots == nullptr) return absl::OkStatus();
  snapshots->Run(false);
  snapshots->CheckAll();
  if (!cluster_.Await(kHealTime, [snapshots] { return snapshots->idle(); })) {
    return absl::DeadlineExceededError(
        absl::StrCat("snapshots do not end:\n", snapshots->Describe()));
  }
  return snapshots->verdict();
}

absl::Status OneRun::ReadAfterMerges() {
  SP_RETURN_IF_ERROR(AwaitThat(cluster_, "metadata has a leader", [] { return true; }));
  if (cluster_.metadata().leader().state().cluster_level() < model::kMergesLevel) return {};
  SP_RETURN_IF_ERROR(AwaitMerges(cluster_, kHealTime));
  if (cluster_.clones() == nullptr) return {};
  cluster_.clones()->ReadAgain();
  SP_RETURN_IF_ERROR(ReadClone());
  return ReadSnapshots();
}

// One that was interrupted is finished or aborted; until then its volume is busy. Then its copy
// ends, too.
absl::Status OneRun::AwaitMoves() {
  const auto are_over = [this] {
    return cluster_.metadata().ready() &&
           std::ranges::none_of(cluster_.metadata().leader().state().operations(),
                                [](const auto& one) { return one.second.has_move(); });
  };
  const auto are_copied = [this] {
    if (!cluster_.metadata().ready()) return false;
    const metadata::State& state = cluster_.metadata().leader().state();
    return state.cluster().former_parents().empty() &&
           std::ranges::all_of(state.fills(), [](const auto& one) { return one.second.done(); });
  };
  if (!Has(kMoves)) return {};
  if (cluster_.Await(Duration::Seconds(10), are_over) && cluster_.Await(kHealTime, are_copied)) {
    return {};
  }
  std::string text = "9.14: a move does not end";
  if (!cluster_.metadata().ready()) return absl::DeadlineExceededError(text);
  const metadata::State& state = cluster_.metadata().leader().state();
  for (const auto& [id, one] : state.operations()) text += "; " + one.ShortDebugString();
  for (const auto& [lineage, one] : state.fills()) text += "; fill " + one.ShortDebugString();
  for (const auto& one : state.cluster().former_parents()) text += "; " + one.ShortDebugString();
  return absl::DeadlineExceededError(text);
}

// Without load, `governor status` must come to show no such work, and no disk that waits for
// clients. Older images and new drives bring their own budgets, so only the others are held to
// theirs.
absl::Status OneRun::AwaitDefragmentation() {
  if (!Has(kDefragmentation)) return {};
  GovernorStatusAnswer governor;
  const auto has_ended = [this](const DiskDefragmentation& disk) {
    // With this feature a store has only a few segments, and its data may need them all.
    if (disk.state() == DiskDefragmentation::DISK_FULL) return Has(kCleaning);
    return disk.state() == DiskDefragmentation::BUDGET_SPENT ||
           (disk.state() == DiskDefragmentation::DONE && disk.left_bytes() == 0);
  };
  if (!cluster_.Await(kHealTime, [&] {
        if (!cluster_.metadata().ready()) return false;
        governor = GovernorOf(cluster_);
        return governor.defragmentation_size() > 0 &&
               std::ranges::all_of(governor.defragmentation(), has_ended);
      })) {
    return absl::DeadlineExceededError("defragmentation does not end: " +
                                       governor.ShortDebugString());
  }
  if (Has(kRollbacks) || Has(kDiskDeath) || Has(kIncident)) return {};
  const auto& done = cluster_.site().ledger.defragmented_at_rest();
  for (const DiskDefragmentation& disk : governor.defragmentation()) {
    const auto known = done.find(DiskId(static_cast<uint16_t>(disk.disk())));
    const uint64_t written_bytes = known == done.end() ? 0 : known->second.written_bytes;
    // The last step may cost more than was left, and each crash may forget such an excess.
    const uint64_t allowed_bytes = disk.budget_max_bytes() + disk.budget_max_bytes() / 4;
    if (written_bytes + disk.budget_bytes() <= allowed_bytes) continue;
    return absl::InternalError(absl::StrCat("defragmentation has written ", written_bytes,
                                            " bytes, and reports ", disk.ShortDebugString()));
  }
  return {};
}

absl::Status OneRun::AtRest() {
  SP_RETURN_IF_ERROR(AwaitMoves());
  SP_RETURN_IF_ERROR(ReadClone());
  SP_RETURN_IF_ERROR(ReadSnapshots());
  SP_RETURN_IF_ERROR(ReadAfterMerges());
  if (Has(kTrash)) SP_RETURN_IF_ERROR(SetTrashRetention(0));
  if (Has(kProjects)) SP_RETURN_IF_ERROR(CheckProjectRules(cluster_));
  if (Has(kAged)) {
    SP_RETURN_IF_ERROR(Verdicts());
    SP_RETURN_IF_ERROR(Named("I8, admin commands", CheckAdminCommands(cluster_)));
  }
  for (Workload* load : cluster_.loads()) load->Run(false);
  const auto drained = [this] {
    return std::ranges::all_of(cluster_.loads(),
                               [](Workload* load) { return load->attached() && load->idle(); });
  };
  if (!cluster_.Await(kDrainTime, drained)) {
    SP_RETURN_IF_ERROR(waited_);
    return absl::DeadlineExceededError("requests do not end, or the volume is not attached");
  }
  SP_RETURN_IF_ERROR(AwaitDefragmentation());
  for (Workload* load : cluster_.loads()) load->ReadEverything();
  if (!cluster_.Await(kDrainTime, drained)) {
    return absl::DeadlineExceededError("the last reads do not end");
  }
  SP_RETURN_IF_ERROR(Verdicts());
  absl::Status settled;
  // A healthy chain may still be moving to a disk that is readmitted only after a minute (6.8).
  cluster_.Await(kHealTime, [this, &settled] {
    settled = CheckSettled(cluster_);
    return settled.ok();
  });
  SP_RETURN_IF_ERROR(Named("at rest", settled));
  std::optional<NewestState> newest;
  SP_RETURN_IF_ERROR(AwaitThat(cluster_, "metadata has a leader", [] { return true; }));
  if (cluster_.metadata().leader().state().cluster_level() >= model::kWholeCopyLevel) {
    SP_ASSIGN_OR_RETURN(newest, NewestState::AwaitOnDisks(cluster_, cluster_.nodes().size()));
  }
  cluster_.client().Crash();
  if (cluster_.snapshots() != nullptr) cluster_.reader().Crash();
  if (trouble_) trouble_->Unrot();
  for (auto& node : cluster_.nodes()) node->Crash(cluster_.world().random().OneIn(1, 2));
  SP_RETURN_IF_ERROR(CheckMirrorsEqual(cluster_));
  return newest ? CheckMetadataCopies(cluster_, *newest) : absl::OkStatus();
}

absl::Status OneRun::Verdicts() {
  // First what is nearest to the cause.
  SP_RETURN_IF_ERROR(led_);
  SP_RETURN_IF_ERROR(keys_.verdict());
  SP_RETURN_IF_ERROR(rekeyed_);
  if (Has(kProjects)) SP_RETURN_IF_ERROR(CheckProjects(cluster_));
  SP_RETURN_IF_ERROR(cloned_.verdict());
  SP_RETURN_IF_ERROR(cluster_.site().ledger.verdict());
  SP_RETURN_IF_ERROR(erasures_.verdict());
  SP_RETURN_IF_ERROR(rollbacks_.verdict());
  SP_RETURN_IF_ERROR(watch_.verdict());
  SP_RETURN_IF_ERROR(waited_);
  SP_RETURN_IF_ERROR(shared_.verdict());
  SP_RETURN_IF_ERROR(page_.verdict());
  for (Workload* load : cluster_.loads()) SP_RETURN_IF_ERROR(load->verdict());
  if (const SnapshotLoad* s = cluster_.snapshots()) SP_RETURN_IF_ERROR(s->verdict());
  if (const CloneLoad* c = cluster_.clones()) SP_RETURN_IF_ERROR(c->verdict());
  for (auto& node : cluster_.nodes()) {
    SP_RETURN_IF_ERROR(Named(node->host(), node->start_status()));
  }
  return health_.verdict();
}

}  // namespace storpool::sim
