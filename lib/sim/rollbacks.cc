#include "lib/sim/rollbacks.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/sim/admin_commands.h"

namespace storpool::sim {
namespace {

constexpr int kRollbacksPerRun = 2;
constexpr Duration kRollbackPatience = Duration::Seconds(150);
// Metadata has noticed every fault by then, and its copy has reached the disks.
constexpr Duration kWitnessTime = Duration::Seconds(7);
constexpr Duration kLastChangeTime = Duration::Seconds(2);  // for the copy alone

}  // namespace

Rollbacks::Rollbacks(Cluster& cluster, Watch& watch, ErasureChecker& erasures, uint64_t seed)
    : cluster_(cluster),
      watch_(watch),
      erasures_(erasures),
      random_(seed ^ 0x726f6c6c),
      node_(*cluster.nodes()[random_.Below(cluster.nodes().size())]) {}

void Rollbacks::UseBackups() {
  has_backups_ = true;
  may_restore_backup_only_ = random_.OneIn(1, 4);
}

absl::Status Rollbacks::RunFor(Duration time, const OtherFaults& faults) {
  end_rotations_ = faults.end_rotations;
  const Duration part = time / (kRollbacksPerRun + 1);
  backup_ = cluster_.metadata().Backup();
  SP_RETURN_IF_ERROR(ChangeTokens());
  for (int round = 0; round < kRollbacksPerRun; ++round) {
    const Duration before_image = part * static_cast<int>(random_.Below(100)) / 100;
    faults.run_for(before_image);
    // Else the same image is used twice.
    if (round == 0 || (!operator_ && random_.OneIn(1, 2))) TakeImages();
    faults.run_for(part - before_image);
    faults.heal();
    SP_RETURN_IF_ERROR(AwaitOperator());
    SP_RETURN_IF_ERROR(Strike());
  }
  faults.run_for(part);
  faults.heal();
  return AwaitOperator();
}

void Rollbacks::Look() {
  LookAtFormer();
  if (!operator_) return;
  const bool is_done = operator_->Act();
  if (operator_->has_all()) erasures_.TrustMetadata();
  if (!is_done) return;
  operator_.reset();
  cluster_.PauseCommands(false);
}

void Rollbacks::TakeImages() {
  cluster_.site().log.Add("rollbacks", "takes images");
  cluster_.metadata().TakeImage();
  // Only a running daemon makes backups: after a power loss its store is behind its log.
  if (cluster_.metadata().ready()) backup_ = cluster_.metadata().Backup();
  node_image_ = node_.disks();
  is_image_given_up_ = false;
}

absl::Status Rollbacks::Strike() {
  const uint64_t dice = random_.Below(10);
  ++cluster_.site().work[Feature::kRollbacks];
  if (has_backups_ && random_.OneIn(3, 5)) return RollBackMetadata(/*from_backup=*/true);
  // With bit rot the node may have the only good copy of a block.
  if (dice < 4 && !cluster_.site().rot && cluster_.options().replication > 1) return RollBackNode();
  if (dice != 4) return RollBackMetadata(/*from_backup=*/is_image_given_up_);
  RollBackClient();
  return absl::OkStatus();
}

absl::Status Rollbacks::RollBackMetadata(bool from_backup) {
  SimMetadata& metadata = cluster_.metadata();
  LogBook& log = cluster_.site().log;
  if (!from_backup && cluster_.options().metadata_daemons > 1 && random_.OneIn(1, 2)) {
    log.Add("rollbacks", "rolls one metadata daemon back");
    metadata.RollBackOne();
    metadata.Start();
    return absl::OkStatus();
  }
  cluster_.PauseCommands(true);
  ChangeSomething();  // So that the image is older even if nothing else has happened.
  SP_RETURN_IF_ERROR(ChangeTokens());
  SP_RETURN_IF_ERROR(AwaitWitnesses());
  const bool backup_only = from_backup && may_restore_backup_only_;
  if (!backup_only) SP_RETURN_IF_ERROR(ExpectNewestState());
  erasures_.RememberVolumes();
  operator_.emplace(metadata);
  if (from_backup) {
    log.Add("rollbacks", backup_only ? "restores only the backup" : "restores the backup");
    ++cluster_.site().work[Feature::kRestores];
    if (keeps_former_) {
      metadata.KeepAsFormer();
      former_ = Former::kOff;
    }
    metadata.Restore(backup_, backup_only);
    is_image_given_up_ = true;
  } else {
    log.Add("rollbacks", "rolls metadata back");
    metadata.RollBackAll();
  }
  ReturnInAnyOrder();
  const auto is_detected = [this] { return !operator_ || operator_->has_noticed(); };
  if (cluster_.Await(kRollbackPatience, is_detected)) return absl::OkStatus();
  return absl::DataLossError("6.15: the rollback of metadata was not detected");
}

void Rollbacks::ChangeSomething() {
  metadata::Command change;
  change.mutable_update_group()->set_name(absl::StrCat("after-image-", ++groups_made_));
  cluster_.Await(kRollbackPatience, [&] { return cluster_.metadata().Do(change).ok(); });
}

// Some nodes miss the last changes, unless the disks of the others may fail in restore mode.
absl::Status Rollbacks::ExpectNewestState() {
  auto& nodes = cluster_.nodes();
  const size_t missing = cluster_.site().rot ? 0 : random_.Below(nodes.size());
  const size_t first = random_.Below(nodes.size());
  for (size_t i = 0; i < missing; ++i) nodes[(first + i) % nodes.size()]->Crash(true);
  ChangeSomething();
  SP_RETURN_IF_ERROR(ChangeTokens());
  SP_ASSIGN_OR_RETURN(NewestState newest,
                      NewestState::AwaitOnDisks(cluster_, nodes.size() - missing));
  restores_.Expect(std::move(newest));
  return absl::OkStatus();
}

void Rollbacks::ReturnInAnyOrder() {
  // Half of the time only the disks remember.
  const bool all_restart = random_.OneIn(1, 2);
  if (all_restart) cluster_.client().Crash();
  for (const auto& node : cluster_.nodes()) {
    if (all_restart) node->Crash(/*power_lost=*/true);
  }
  cluster_.Heal();
  for (const auto& node : cluster_.nodes()) {
    cluster_.site().control.CutOff(node->host(), random_.OneIn(1, 3));
  }
  cluster_.Await(Duration::Millis(static_cast<int64_t>(random_.Below(3000))), [] { return false; });
  cluster_.Heal();
}

absl::Status Rollbacks::ChangeTokens() {
  if (!has_tokens_) return absl::OkStatus();
  metadata::Command remove, create;
  remove.mutable_delete_token()->set_name(absl::StrCat("token", tokens_made_));
  metadata::TokenRecord& record = *create.mutable_create_token();
  record.set_digest(absl::StrCat("token", ++tokens_made_));
  record.mutable_token()->set_name(record.digest());
  record.mutable_token()->set_role(ACCESS_ROLE_ADMIN);
  for (const metadata::Command& command : {remove, create}) {
    cluster_.Await(kRollbackPatience, [&] {
      const absl::Status done = cluster_.metadata().Do(command).status();
      return done.ok() || absl::IsNotFound(done) || absl::IsAlreadyExists(done);
    });
  }
  ++cluster_.site().work[Feature::kTokens];
  return CheckTokens();
}

absl::Status Rollbacks::CheckTokens() {
  if (!has_tokens_) return absl::OkStatus();
  std::string names;
  const std::string latest = absl::StrCat("token", tokens_made_);
  cluster_.Await(kRollbackPatience, [this] { return cluster_.metadata().ready(); });
  for (const auto& [key, record] : cluster_.metadata().leader().state().records().tokens.all()) {
    names += record.digest();
  }
  if (names == latest) return absl::OkStatus();
  return absl::DataLossError(
      absl::StrCat("6.16: metadata accepts '", names, "' instead of ", latest));
}

absl::Status Rollbacks::RollBackNode() {
  // Each rotation ends all connections, which would restart its long resync every few seconds.
  if (cluster_.options().keyrings) SP_RETURN_IF_ERROR(end_rotations_());
  SP_RETURN_IF_ERROR(AwaitWitnesses());
  cluster_.site().log.Add("rollbacks", "rolls " + node_.host() + " back");
  cluster_.Silence(node_.host(), true);
  node_.Crash(/*power_lost=*/true);
  cluster_.Await(Duration::Millis(static_cast<int64_t>(10 + random_.Below(5000))),
                 [] { return false; });
  for (size_t i = 0; i < node_image_.size(); ++i) {
    SimNode::DiskHere& disk = node_.disks()[i] = node_image_[i];
    disk.disk.PowerCut(random_);
    watch_.Replaced(disk.id);
    cluster_.site().ledger.RolledBack(disk.id);
  }
  cluster_.Heal();
  return AwaitWitnesses();
}

// A client stores nothing: it vanishes without closing a connection, and boots again.
void Rollbacks::RollBackClient() {
  cluster_.site().log.Add("rollbacks", "rolls the client back");
  cluster_.Silence(cluster_.client().host(), true);
  cluster_.client().Crash();
  cluster_.Heal();
}

void Rollbacks::LookAtFormer() {
  SimMetadata& metadata = cluster_.metadata();
  if (former_ == Former::kOff && (!operator_ || operator_->has_all())) {
    cluster_.site().log.Add("rollbacks", "starts the former metadata");
    ++cluster_.site().work[Feature::kFormerMetadata];
    metadata.StartFormer();
    former_ = Former::kRunning;
  }
  if (former_ != Former::kRunning || !metadata.former_leads()) return;
  for (const auto& node : cluster_.nodes()) {
    if (!metadata.former().live().node(node->id().value()).up) continue;
    verdict_.Update(absl::DataLossError("6.20: " + node->host() + " follows the former metadata"));
  }
}

absl::Status Rollbacks::RetireFormer() {
  if (former_ == Former::kNone) return absl::OkStatus();
  SimMetadata& metadata = cluster_.metadata();
  const auto both_report = [&] {
    return former_ == Former::kRunning && metadata.former_leads() && metadata.ready() &&
           metadata.former().history_guard().given_up_for() &&
           std::ranges::count(StatusOf(cluster_).findings(), "former-metadata", &Finding::kind) > 0;
  };
  if (!cluster_.Await(kRollbackPatience, both_report)) {
    return absl::DataLossError("6.20: the former metadata has come back unnoticed");
  }
  metadata.StopFormer();
  former_ = Former::kNone;
  metadata::Command keep;
  keep.mutable_update_history()->set_keep(0);
  cluster_.Await(kRollbackPatience, [&] { return metadata.Do(keep).ok(); });
  return verdict();
}

absl::Status Rollbacks::AwaitOperator() {
  cluster_.Await(kRollbackPatience,
                 [this] { return !operator_ || !erasures_.verdict().ok() || !verdict().ok(); });
  SP_RETURN_IF_ERROR(erasures_.verdict());
  SP_RETURN_IF_ERROR(verdict());
  if (operator_) {
    return absl::DeadlineExceededError("6.17: the operator waits for " + operator_->waits_for());
  }
  SP_RETURN_IF_ERROR(RetireFormer());
  return CheckTokens();
}

absl::Status Rollbacks::AwaitWitnesses() {
  // A snapshot that waits for a disk ends only when that is back.
  SimMetadata& metadata = cluster_.metadata();
  const Instant began = cluster_.world().now();
  Instant busy_at = began;
  cluster_.Await(kRollbackPatience, [&] {
    const Instant now = cluster_.world().now();
    if (metadata.ready() && !metadata.leader().state().operations().empty()) busy_at = now;
    return now - began >= kWitnessTime && now - busy_at >= kLastChangeTime;
  });
  const absl::Status healthy = cluster_.AwaitHealthy(kRollbackPatience);
  if (healthy.ok()) return healthy;
  return absl::UnavailableError("I8, healing: " + std::string(healthy.message()));
}

}  // namespace storpool::sim
