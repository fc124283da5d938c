#include "lib/metadata/leader/chains/recovery_plan.h"

#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/metadata/leader/live/mirror_state.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

class RecoveryPlanner {
 public:
  RecoveryPlanner(const State& state, const LiveView& live, const ChainRecord& record)
      : state_(state), live_(live), record_(record), opened_(LastOpened(record)) {}

  RecoveryPlan Plan() && {
    plan_.command.set_chain(opened_.chain());
    plan_.command.set_based_on(opened_.epoch());
    plan_.command.set_lost_below(state_.cluster().next_lineage());
    CheckCluster();
    if (const ChainMember* best = BestMember()) {
      ContinueFrom(*best);
    } else {
      StartEmpty();
    }
    for (const ChainMember& member : opened_.members()) CheckMember(member);
    return std::move(plan_);
  }

 private:
  // nullptr unless the disk is up and its node is connected.
  const Disk* Present(uint32_t id) const {
    const DiskRecord* record = state_.FindDisk(id);
    if (record == nullptr || record->disk().state() != Disk::UP) return nullptr;
    return live_.node(record->disk().node()).up ? &record->disk() : nullptr;
  }

  bool MayBeSource(uint32_t disk) const {
    return Present(disk) != nullptr && !state_.formers().contains({disk, opened_.chain()});
  }

  const ChainCopy* CopyOf(const ChainMember& member) const {
    if (!MayBeSource(member.disk())) return nullptr;
    const Disk& disk = *Present(member.disk());
    return disk.store() == member.store() ? ReportedCopy(live_, disk, opened_.chain()) : nullptr;
  }

  bool IsLossless(const ChainCopy& copy) const {
    return IsUnwritten(record_) && !copy.damaged() && !copy.proves_loss() &&
           copy.complete_up_to() >= opened_.opened_at();
  }

  const ChainMember* BestMember() const {
    const auto rank = [this](const ChainCopy& copy) {
      return std::tuple(IsLossless(copy), copy.complete_up_to(), !copy.partial(), !copy.damaged());
    };
    const ChainMember* best = nullptr;
    for (const ChainMember& member : opened_.members()) {
      const ChainCopy* copy = CopyOf(member);
      if (copy != nullptr && (best == nullptr || rank(*copy) > rank(*CopyOf(*best))))
        best = &member;
    }
    return best;
  }

  void SetSource(uint32_t disk) {
    plan_.command.mutable_source()->set_disk(disk);
    plan_.command.mutable_source()->set_incarnation(Present(disk)->incarnation());
    if (const ChainCopy* copy = ReportedCopy(live_, *Present(disk), opened_.chain())) {
      plan_.command.set_parent_epoch(copy->recovery().epoch());
    }
  }

  void ContinueFrom(const ChainMember& member) {
    const ChainCopy& copy = *CopyOf(member);
    const DiskRecord& disk = *state_.FindDisk(member.disk());
    const bool lossless = IsLossless(copy);
    SetSource(member.disk());
    // An unfinished rebuild keeps the blocks that it has received; the others are lost.
    if (!lossless && copy.partial() && copy.complete_up_to() == 0) return;
    plan_.command.set_lossless(lossless);
    plan_.command.set_kept_up_to(lossless ? opened_.opened_at() : copy.complete_up_to());
    plan_.command.set_lost_below(copy.recovery().lost_below());
    if (lossless) {
      plan_.loss = RecoverAnswer::NOTHING;
    } else if (member.role() == CHAIN_ROLE_SERVING && disk.damaged()) {
      plan_.loss = RecoverAnswer::LAST_WRITES;
      plan_.at_seconds = disk.damaged_seconds();
    } else {
      plan_.loss = RecoverAnswer::WRITES_SINCE;
      for (const ChainRecord::Departure& departure : record_.departures()) {
        const bool applies = departure.disk() == member.disk() && !copy.damaged();
        if (applies) plan_.at_seconds = departure.seconds();
      }
    }
  }

  void StartEmpty() {
    for (const uint32_t disk : record_.desired()) {
      if (MayBeSource(disk)) return SetSource(disk);
    }
    plan_.obstacles.insert(absl::StrCat(
        "no disk can take the chains of ",
        NameOfTable(state_, *state_.FindTable(opened_.chain() >> 16)),
        " that have no copy: bring their disks back, or forget them and add a disk to the "
        "placement group"));
  }

  void CheckCluster() {
    if (state_.cluster().restoring()) {
      plan_.obstacles.insert("metadata is being restored: 'explain' shows what it waits for");
    }
    if (state_.cluster_level() < model::kRecoveryLevel) {
      plan_.obstacles.insert(absl::StrCat(
          "recovery needs feature level ", model::kRecoveryLevel,
          ": upgrade all daemons, forget dead nodes ('disk ID forget force yes', then 'service "
          "node ID forget') and run 'metadata level raise'"));
    }
  }

  bool MayBeNewer(const ChainMember& member) const {
    return !plan_.command.lossless() &&
           (member.role() != CHAIN_ROLE_AWAY || member.excluded_at() == 0 ||
            member.excluded_at() > plan_.command.kept_up_to());
  }

  void CheckMember(const ChainMember& member) {
    const uint32_t id = member.disk();
    if (MayBeSource(id)) {
      const Disk* disk = Present(id);
      if (HasReportedCopies(live_, *disk)) return;
      plan_.obstacles.insert(absl::StrCat("node ", disk->node(),
                                          " has not reported its copies: try again, or upgrade it "
                                          "if it runs an older release"));
      return;
    }
    if (MayBeNewer(member)) {
      plan_.command.add_keep_aside(id);
    } else if (member.role() != CHAIN_ROLE_SERVING) {
      return;
    }
    const DiskRecord* record = state_.FindDisk(id);
    if (record == nullptr) return;  // by forgetting it the operator has confirmed that it is off
    const uint32_t node = record->disk().node();
    if (!live_.node(node).up) {
      plan_.silent_disks.insert(id);
      plan_.obstacles.insert(absl::StrCat(
          "node ", node, " does not answer, and its disk ", id,
          " may have newer data or still be serving: start the node, or make sure that it is "
          "powered off and run 'disk ",
          id, " forget force yes'"));
    } else if (live_.opened_percent(record->disk())) {
      plan_.obstacles.insert(absl::StrCat("disk ", id, " is still being opened: wait for it"));
    }
  }

  const State& state_;
  const LiveView& live_;
  const ChainRecord& record_;
  const ChainConfig& opened_;
  RecoveryPlan plan_;
};

}  // namespace

RecoveryPlan PlanRecovery(const State& state, const LiveView& live, const ChainRecord& record) {
  return RecoveryPlanner(state, live, record).Plan();
}

}  // namespace storpool::metadata
