#include "lib/sim/run.h"

#include "absl/strings/str_cat.h"
#include "lib/model/cluster_level.h"
#include "lib/sim/admin_commands.h"
#include "lib/sim/aging.h"
#include "lib/sim/incident.h"
#include "lib/sim/loss_run.h"
#include "lib/sim/one_run.h"
#include "lib/sim/pods.h"
#include "lib/sim/projects.h"
#include "lib/sim/recurring_stalls.h"
#include "lib/sim/site_faults.h"

namespace storpool::sim {
namespace {

using enum Feature;

constexpr uint64_t kCopyBytesPerSecond = 1 << 20;  // so that a move lasts
constexpr uint32_t kTrashSeconds = 3600;  // longer than a run, and no longer than a jump of a clock

}  // namespace

OneRun::OneRun(const RunOptions& options, RunReport& report)
    : options_(options),
      report_(report),
      cluster_(OptionsOf(options, shared_)),
      nemesis_(cluster_, options.features),
      watch_(cluster_) {
  cluster_.set_look([this] {
    cloned_.Look();
    watch_.Look();
    if (disk_death_) disk_death_->Look();
    erasures_.Look();
    rollbacks_.Look();
    health_.Look();
    growth_.Look();
    keys_.Look();
    restrictions_.Look();
    admin_.Look();
    page_.Look();
    shared_.Look(Has(kMoves));
    LookAtWaits();
    if (first_leader_ != 0) led_.Update(CheckLeader(cluster_));
  });
}

void OneRun::Run() {
  report_.status = Steps();
  Count();
  if (!report_.status.ok()) Describe();
}

absl::Status OneRun::Steps() {
  SP_RETURN_IF_ERROR(Named("set up", Has(kAged) ? SetUpAged(cluster_) : cluster_.SetUp()));
  cluster_.site().traffic = {};  // The counts are of the faults that follow.
  cluster_.site().work = {};
  first_leader_ = cluster_.metadata().life();
  if (Has(kProjects)) SP_RETURN_IF_ERROR(CreateProjects(cluster_));
  if (Has(kTrash)) {
    SP_RETURN_IF_ERROR(SetTrashRetention(kTrashSeconds));
    cluster_.clones()->UseTrash();
  }
  for (Workload* load : cluster_.loads()) load->Run(true);
  if (SnapshotLoad* snapshots = cluster_.snapshots()) snapshots->Run(true);
  if (Has(kMerges)) cluster_.clones()->GrowRows();
  if (CloneLoad* clones = cluster_.clones()) clones->Run(true);
  if (Has(kRestrictedHosts)) SP_RETURN_IF_ERROR(restrictions_.Start());
  if (Has(kRecurringStalls)) {
    Random random = cluster_.world().random().Fork();
    const StallCause cause = DrawStallCause(cluster_, random);
    SP_RETURN_IF_ERROR(Named("recurring stalls", RunRecurringStalls(cluster_, cause, random)));
  }
  if (Has(kWitness) || Has(kSites)) SP_RETURN_IF_ERROR(Named("site incident", SiteIncident()));
  if (Has(kIncident)) {
    const uint64_t kind = cluster_.world().random().Below(static_cast<uint64_t>(Incident::kCount));
    SP_RETURN_IF_ERROR(Named("incident", RunIncident(cluster_, static_cast<Incident>(kind))));
    SP_RETURN_IF_ERROR(Named("after the incident", AwaitHealthyStatus(cluster_)));
  }
  if (Has(kPods)) SP_RETURN_IF_ERROR(Named("pods", RestartPods(cluster_, options_.seed)));
  if (Has(kSecondWriters)) SP_RETURN_IF_ERROR(shared_.Start(cluster_));
  if (Has(kDashboard)) SP_RETURN_IF_ERROR(page_.Start());
  if (Has(kCancelledMoves)) SP_RETURN_IF_ERROR(SetBackgroundLimit(kCopyBytesPerSecond));
  growth_.Run(true);
  if (Has(kRotation)) keys_.StartRotations();
  if (Has(kKeyServerOutages)) keys_.RunOutages(true);
  if (Has(kClonedMachine)) SP_RETURN_IF_ERROR(cloned_.Start(options_.load_time));
  if (options_.features.HasAny(kDiskTrouble)) {
    trouble_.emplace(cluster_, options_.features, options_.seed);
  }
  if (Has(kDiskDeath)) SP_RETURN_IF_ERROR(PlanDiskDeath());
  admin_.Start();
  if (Has(kLongOutage)) RunLongOutage(cluster_);
  const absl::Status ended = RunFaults();
  SP_RETURN_IF_ERROR(Verdicts());
  SP_RETURN_IF_ERROR(ended);
  return Recover();
}

absl::Status OneRun::SiteIncident() {
  ++cluster_.site().work[Has(kSites) ? kSites : kWitness];
  Random random = cluster_.world().random().Fork();
  const uint64_t leaders = HasWitness(cluster_.options().layout) ? kPlaceCount - 1 : kPlaceCount;
  SP_RETURN_IF_ERROR(MoveLeaderTo(cluster_, static_cast<int>(random.Below(leaders))));
  SP_RETURN_IF_ERROR(RunSiteIncident(cluster_, SiteFault::Draw(random)));
  return AwaitHealthyStatus(cluster_);
}

absl::Status OneRun::SetTrashRetention(uint32_t seconds) {
  SettingsUpdateRequest request;
  request.mutable_settings()->set_trash_retention_seconds(seconds);
  return RunCommand(cluster_, request);
}

absl::Status OneRun::SetBackgroundLimit(uint64_t bytes_per_second) {
  SettingsUpdateRequest request;
  request.mutable_settings()->set_background_limit_bytes_per_second(bytes_per_second);
  return RunCommand(cluster_, request);
}

absl::Status OneRun::PlanDiskDeath() {
  disk_death_.emplace(cluster_, watch_, options_.seed);
  metadata::Command raise;
  raise.mutable_raise_cluster_level()->set_to(model::kRecoveryLevel);
  return cluster_.metadata().Do(raise).status();
}

absl::Status OneRun::RunFaults() {
  const auto run_for = [this](Duration time) {
    keys_.RunOutages(Has(kKeyServerOutages));
    restrictions_.Run();
    nemesis_.RunFor(time, trouble_ ? &*trouble_ : nullptr, [this] { cluster_.Look(); });
  };
  const auto heal = [this] {
    nemesis_.End();
    keys_.RunOutages(false);
    disk_death_.reset();
    if (trouble_) trouble_->End();
    cluster_.Heal();
    rekeyed_.Update(restrictions_.Finish());
  };
  if (!Has(kRollbacks)) {
    run_for(options_.load_time);
    heal();
    return absl::OkStatus();
  }
  if (Has(kRestores)) rollbacks_.UseBackups();
  if (Has(kFormerMetadata)) rollbacks_.KeepFormerMetadata();
  // A backup from within a rotation needs an operator who does more than repeat it.
  if (Has(kRotation) && rollbacks_.may_restore_backup_only()) {
    run_for(options_.load_time / 4);
    heal();
    SP_RETURN_IF_ERROR(keys_.FinishRotations());
  }
  if (Has(kTokens)) rollbacks_.UseTokens();
  return rollbacks_.RunFor(options_.load_time,
                           {run_for, heal, [this] { return keys_.FinishRotations(); }});
}

absl::Status OneRun::Named(const std::string& step, const absl::Status& status) {
  if (status.ok()) return status;
  return absl::Status(status.code(), absl::StrCat(step, ": ", std::string(status.message())));
}

RunReport Run(const RunOptions& options) {
  RunReport report;
  absl::StatusOr<LossCounts> losses = LossCounts();
  if (options.features.Has(kLosses))
    losses = RunLosses(options.seed, options.seams, options.verbose);
  report.status = losses.status();
  if (!losses.ok()) return report;
  OneRun(options, report).Run();
  report.counts.work[kLosses] = losses->losses;
  return report;
}

}  // namespace storpool::sim
