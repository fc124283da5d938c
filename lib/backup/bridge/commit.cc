// The protocol by which a location is changed, and by which a second writer is detected.
#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/backup/bridge/location.h"
#include "lib/backup/state/jobs.h"
#include "lib/backup/state/restores.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

// Numbers grow by a random step, so that a copy of the cluster does not issue the same ones.
constexpr uint64_t kNumberStepMax = uint64_t{1} << 28;
constexpr int kIssuedKept = 8;
constexpr int kDeletedKept = 1000;  // A backup that is forgotten here is listed as damaged.

// Each change checks all claims before it gets a number, so older numbers need no record.
bool IsForeign(const BackupLocation& record, uint64_t number) {
  const auto& issued = record.issued();
  return number > record.last_number() ||
         (!issued.empty() && number > issued[0] && std::ranges::count(issued, number) == 0);
}

void KeepLast(int count, google::protobuf::RepeatedField<uint64_t>& numbers) {
  numbers.erase(numbers.begin(), numbers.end() - std::min(count, numbers.size()));
}

uint64_t Issue(uint64_t random, BackupLocation& record) {
  if (record.issued().empty()) record.add_issued(record.last_number());
  record.set_last_number(record.last_number() + 1 + random % kNumberStepMax);
  record.add_issued(record.last_number());
  KeepLast(kIssuedKept, *record.mutable_issued());
  return record.last_number();
}

bool MustBeMarkedForeign(const BackupLocation& record, const BackupInfo& info) {
  return !info.foreign() && info.order() != 0 && info.number() >= record.first_foreign() &&
         info.number() <= record.last_foreign();
}

void PauseForOtherWriter(BackupLocation& record) {
  if (!record.paused()) record.set_branch(record.branch() + 1);
  record.set_paused(true);
}

}  // namespace

void Location::ReportWriters(BackupLocation& record) const {
  const bool is_new = record.adopts_numbers() && record.last_number() == 0;
  std::set<uint64_t> numbers = claims_, foreign;
  uint32_t branch = 0;
  for (const auto& [name, series] : series_) {
    if (!IsOwn(name)) continue;
    numbers.insert(series.number);
    for (const BackupInfo& info : series.index.backups()) {
      if (info.number() > series.number) numbers.insert(info.number());
      if (IsMetadata(info)) continue;
      // Snapshots from before a restore of metadata have lower numbers than all later ones.
      const bool may_collide =
          !is_new && IsForeign(record, info.number()) &&
          RestoresBefore(SnapshotNumberOf(info.order())) >= cluster_.restores();
      if (may_collide) foreign.insert(info.number());
      branch = std::max(branch, BranchOf(info.order()) + (may_collide ? 1 : 0));
    }
  }
  const auto is_foreign = [&](uint64_t number) { return IsForeign(record, number); };
  if (record.adopts_numbers()) {
    if (!numbers.empty()) record.set_last_number(std::max(record.last_number(), *numbers.rbegin()));
    record.clear_issued();
    record.clear_adopts_numbers();
  } else if (std::ranges::any_of(numbers, is_foreign)) {
    PauseForOtherWriter(record);
  }
  record.set_branch(std::max(record.branch(), branch));
  if (foreign.empty()) return;
  record.set_first_foreign(*foreign.begin());
  record.set_last_foreign(*foreign.rbegin());
}

bool Location::IsOutdated(const Series& series) const {
  return series.lists_deleted || std::ranges::any_of(series.index.backups(), [this](auto& info) {
           return MustBeMarkedForeign(record(), info);
         });
}

absl::Status Location::CheckWritable(const BackupLocation& record) const {
  if (record.adopts_numbers()) return absl::UnavailableError("the location must be read first");
  if (!record.paused()) return absl::OkStatus();
  return absl::AbortedError(absl::StrCat(
      "location ", record.name(), " is paused: ", WhyPaused(record),
      "; unless this is a copy of the cluster, ", "run 'location ", record.name(), " resume'"));
}

absl::Status Location::CheckIssued(const std::set<uint64_t>& numbers) {
  SP_RETURN_IF_ERROR(CheckWritable(record()));
  if (std::ranges::none_of(numbers, [this](uint64_t one) { return IsForeign(record(), one); })) {
    return absl::OkStatus();
  }
  SP_RETURN_IF_ERROR(ChangeRecord([](BackupLocation& record) {
    PauseForOtherWriter(record);
    return absl::OkStatus();
  }));
  return CheckWritable(record());
}

absl::Status Location::CheckClaims() {
  SP_ASSIGN_OR_RETURN(claims_, ListClaims(repository_->store(), cluster_.uuid()));
  return CheckIssued(claims_);
}

absl::StatusOr<Location::Change> Location::BeginChange(const std::string& series) {
  SP_RETURN_IF_ERROR(CheckClaims());
  Change change;
  SP_RETURN_IF_ERROR(ChangeRecord([&](BackupLocation& record) {
    change.number = Issue(cluster_.host().entropy().Next(), record);
    return CheckWritable(record);
  }));
  ObjectStore& store = repository_->store();
  change.claimed = store.Put(ClaimName(cluster_.uuid(), change.number), "");
  if (!absl::IsResourceExhausted(change.claimed)) SP_RETURN_IF_ERROR(change.claimed);
  SP_RETURN_IF_ERROR(CheckClaims());
  for (const uint64_t old : claims_) {
    if (old >= change.number || !change.claimed.ok()) break;
    if (!store.Delete(ClaimName(cluster_.uuid(), old)).ok()) break;
  }
  SP_ASSIGN_OR_RETURN(change.series, repository_->ReadSeries(series));
  SP_RETURN_IF_ERROR(CheckIssued({change.series.number}));  // Release 8d6c3c7 makes no claims.
  if (change.series.number == 0 || change.series.rebuilt) {
    change.series.index.set_first_number(change.number);
  }
  for (BackupInfo& info : *change.series.index.mutable_backups()) {
    if (MustBeMarkedForeign(record(), info)) info.set_foreign(true);
  }
  return change;
}

absl::StatusOr<Location::Change> Location::BeginUpload(const std::string& series,
                                                       const BackupJob& job) {
  SP_ASSIGN_OR_RETURN(Change change, BeginChange(series));
  // With an index before the first pack, the packs of a failed attempt are known to be garbage.
  if (change.series.index.first_number() == change.number) {
    SP_RETURN_IF_ERROR(Checkpoint(change, job));
    SP_ASSIGN_OR_RETURN(change, BeginChange(series));
  }
  SP_RETURN_IF_ERROR(change.claimed);
  return change;
}

absl::Status Location::Accept(Change& change, const BackupJob* job) {
  SP_RETURN_IF_ERROR(change.claimed);
  Series& series = change.series;
  SortBackups(series.index);
  SP_RETURN_IF_ERROR(
      repository_->Write(ObjectName(kIndexes, series.name, change.number), series.index));
  if (series.rebuilt) {
    cluster_.Log(env::LogLevel::kWarning, absl::StrCat("the index of ", series.name,
                                                       " was missing or damaged; it was rebuilt"));
  }
  series.number = change.number;
  series.rebuilt = series.lists_deleted = false;
  SP_RETURN_IF_ERROR(CheckClaims());  // A copy that was resumed meanwhile may not build on this.
  for (const RunKey& run : std::exchange(series.reports, {})) {
    repository_->store().Delete(ReportName(series.name, run)).IgnoreError();  // The index has it.
  }
  Remember(series);
  return cluster_.Update([&](State& state) {
    if (const auto it = state.locations.find(key_); it != state.locations.end()) {
      auto& deleted = *it->second.mutable_deleted();
      const auto is_omitted = [&](uint64_t number) { return series.accounted.contains(number); };
      deleted.erase(std::remove_if(deleted.begin(), deleted.end(), is_omitted), deleted.end());
      it->second.set_damaged(CountDamaged());
    }
    return job == nullptr ? absl::OkStatus() : PutJob(*job, state);
  });
}

absl::Status Location::AcceptWithoutIndex(Series& series, const BackupNumbers& dropped) {
  SP_RETURN_IF_ERROR(ChangeRecord([&](BackupLocation& record) {
    record.mutable_deleted()->Add(dropped.begin(), dropped.end());
    KeepLast(kDeletedKept, *record.mutable_deleted());
    return CheckWritable(record);
  }));
  series.lists_deleted = true;
  Remember(series);
  return absl::OkStatus();
}

absl::Status Location::Checkpoint(Change& change, const BackupJob& job) {
  SP_RETURN_IF_ERROR(Accept(change, &job));
  DeleteOldRecords(repository_->store(), change.series).IgnoreError();  // Commit reports it.
  return absl::OkStatus();
}

absl::Status Location::Collect(const Series& series, const Audit& audit,
                               const BackupNumbers& dropped) {
  if (!dropped.empty()) SP_RETURN_IF_ERROR(ReadHolds(series.name));
  for (const uint64_t number : dropped) {
    // It stays, and the next reading lists it again.
    if (FindHold(holds_, series.name, number) != nullptr) return absl::OkStatus();
  }
  SP_RETURN_IF_ERROR(DeleteOldRecords(repository_->store(), series));
  return audit.DeleteUnneededPacks(repository_->store(), series);
}

absl::Status Location::Commit(Change& change, BackupJob* job, const Prune& prune) {
  Series& series = change.series;
  const auto known = std::ranges::count_if(series.index.backups(), &BackupInfo::damaged);
  SortBackups(series.index);
  SP_ASSIGN_OR_RETURN(Audit audit, Audit::Run(*repository_, series));
  if (std::ssize(audit.problems()) > known) {
    cluster_.Log(env::LogLevel::kError, "damaged " + audit.problems().back());
  }
  BackupNumbers dropped;
  if (prune) {
    SP_RETURN_IF_ERROR(ReadHolds(series.name));
    SP_RETURN_IF_ERROR(cluster_.Reload());
    if (!cluster_.leads()) return absl::CancelledError("another bridge has taken over");
    SP_ASSIGN_OR_RETURN(dropped, prune(series));
  }
  if (!dropped.empty()) {
    EraseBackups(series.index, [&](const auto& info) { return dropped.contains(info.number()); });
    series.accounted.insert(dropped.begin(), dropped.end());
    SP_RETURN_IF_ERROR(audit.Repeat(*repository_, series));
  }
  const absl::Status accepted = Accept(change, job);
  const bool frees_space =
      absl::IsResourceExhausted(accepted) && (!dropped.empty() || series.lists_deleted);
  SP_RETURN_IF_ERROR(frees_space ? AcceptWithoutIndex(series, dropped) : accepted);
  const absl::Status collected = Collect(series, audit, dropped);
  if (collected.ok()) return accepted;
  if (absl::IsCancelled(collected) || frees_space) return collected;
  // The change itself is complete, and the next one collects the same garbage.
  const std::string text = absl::StrCat("unneeded objects were not deleted: ", collected.message());
  job == nullptr ? cluster_.Log(env::LogLevel::kWarning, text) : AddResult(*job, text);
  return absl::OkStatus();
}

}  // namespace storpool::backup
