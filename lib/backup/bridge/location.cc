#include "lib/backup/bridge/location.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/backup/repository/audit.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

absl::Status ChangeRecord(Cluster& cluster, const std::string& key,
                          const std::function<absl::Status(BackupLocation&)>& change) {
  return cluster.Update([&](State& state) {
    const auto it = state.locations.find(key);
    if (it == state.locations.end()) return absl::CancelledError("the location was removed");
    return change(it->second);
  });
}

}  // namespace

const BackupLocation& Location::record() const {
  const auto it = cluster_.state().locations.find(key_);
  return it == cluster_.state().locations.end() ? BackupLocation::default_instance() : it->second;
}

absl::Status Location::Read(bool thorough) {
  Host& host = cluster_.host();
  SP_ASSIGN_OR_RETURN(const LocationSettings settings, host.ReadSettings(key_));
  if (repository_ == nullptr || settings != settings_) {
    SP_ASSIGN_OR_RETURN(std::shared_ptr<ObjectStore> store, host.OpenStore(settings));
    repository_ = std::make_shared<Repository>(std::move(store), settings.key, host.entropy());
    settings_ = settings;
    series_.clear();
    was_read_ = false;
  }
  SP_RETURN_IF_ERROR(repository_->Scan(thorough || !was_read_, series_));
  was_read_ = true;
  return absl::OkStatus();
}

void Location::Report(BackupLocation& record) const {
  record.set_url(settings_.url);
  record.set_encrypted(!settings_.key.empty());
  record.set_error(std::string(status_.message()));
  if (!status_.ok()) return;
  uint64_t highest = 0;
  for (const auto& [name, series] : series_) {
    if (ClusterOf(name) == cluster_.uuid()) highest = std::max(highest, series.number);
  }
  if (record.adopts_numbers()) record.set_last_number(std::max(record.last_number(), highest));
  record.clear_adopts_numbers();
  if (highest > record.last_number()) record.set_paused(true);
}

absl::Status Location::Refresh(bool thorough) {
  const absl::Status status = Read(thorough);
  if (absl::IsCancelled(status)) return status;
  if (status != status_) {
    cluster_.Log(status.ok() ? env::LogLevel::kInfo : env::LogLevel::kWarning,
                 absl::StrCat("location ", record().name(), ": ",
                              status.ok() ? "readable again" : status.message()));
  }
  status_ = status;
  next_refresh_ = cluster_.host().clock().Now() + Duration::Seconds(settings_.poll_seconds);
  BackupLocation reported = record();
  Report(reported);
  if (reported.SerializeAsString() == record().SerializeAsString()) return status;
  SP_RETURN_IF_ERROR(ChangeRecord(cluster_, key_, [this](BackupLocation& record) {
    Report(record);
    return absl::OkStatus();
  }));
  return status;
}

absl::Status Location::RefreshIfNeeded() {
  return is_readable() && !record().adopts_numbers() ? absl::OkStatus() : Refresh();
}

absl::Status Location::PausedError() const {
  return absl::AbortedError(
      absl::StrCat("location ", record().name(),
                   " is paused: it has newer backups of this cluster than "
                   "metadata knows; unless a copy of this cluster writes there, run 'location ",
                   record().name(), " resume'"));
}

absl::StatusOr<Location::Change> Location::BeginChange(const std::string& series) {
  uint64_t issued_before = 0;
  Change change;
  SP_RETURN_IF_ERROR(ChangeRecord(cluster_, key_, [&](BackupLocation& record) {
    if (record.paused()) return PausedError();
    if (record.adopts_numbers()) return absl::UnavailableError("the location must be read first");
    issued_before = record.last_number();
    // The clock only keeps metadata that was restored from issuing old numbers again.
    change.number =
        std::max(issued_before + 1, static_cast<uint64_t>(cluster_.now_seconds()) * 1000);
    record.set_last_number(change.number);
    return absl::OkStatus();
  }));
  SP_ASSIGN_OR_RETURN(change.series, repository_->ReadSeries(series));
  if (change.series.number <= issued_before) return change;
  SP_RETURN_IF_ERROR(ChangeRecord(cluster_, key_, [](BackupLocation& record) {
    record.set_paused(true);
    return absl::OkStatus();
  }));
  return PausedError();
}

absl::Status Location::Accept(Change& change, const BackupJob& job) {
  Series& series = change.series;
  std::sort(series.index.mutable_backups()->pointer_begin(),
            series.index.mutable_backups()->pointer_end(),
            [](const BackupInfo* a, const BackupInfo* b) { return a->order() < b->order(); });
  SP_RETURN_IF_ERROR(
      repository_->Write(ObjectName(kIndexes, series.name, change.number), series.index));
  series.number = change.number;
  series.rebuilt = false;
  SP_RETURN_IF_ERROR(cluster_.Save(job));
  Remember(series);
  return absl::OkStatus();
}

absl::Status Location::Checkpoint(Change& change, const BackupJob& job) {
  SP_RETURN_IF_ERROR(Accept(change, job));
  DeleteOldRecords(repository_->store(), change.series).IgnoreError();  // Commit reports it.
  return absl::OkStatus();
}

absl::Status Location::Commit(Change& change, BackupJob& job,
                              const std::function<void(Index&)>& prune) {
  Index& index = change.series.index;
  SP_ASSIGN_OR_RETURN(Audit audit, Audit::Run(*repository_, change.series));
  const int audited = index.backups_size();
  if (prune) prune(index);
  if (index.backups_size() != audited) {
    SP_ASSIGN_OR_RETURN(audit, Audit::Run(*repository_, change.series));
  }
  SP_RETURN_IF_ERROR(Accept(change, job));
  absl::Status collected = DeleteOldRecords(repository_->store(), change.series);
  if (collected.ok()) collected = audit.DeleteUnneededPacks(repository_->store(), change.number);
  if (!collected.ok() && !absl::IsCancelled(collected)) {
    // The change itself is complete, and the next one collects the same garbage.
    AddResult(job, absl::StrCat("unneeded objects were not deleted: ", collected.message()));
    return absl::OkStatus();
  }
  return collected;
}

void Location::Charge(uint64_t stored_bytes) {
  const Instant now = cluster_.host().clock().Now();
  if (bandwidth_.rate() != record().bandwidth_bytes()) {
    bandwidth_.SetRate(record().bandwidth_bytes(), now);
  }
  bandwidth_.Take(stored_bytes, now);
}

}  // namespace storpool::backup
