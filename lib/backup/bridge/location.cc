// What the bridge knows of a location, and reports of it.
#include "lib/backup/bridge/location.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/backup/bridge/copies.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {

const BackupLocation& Location::record() const {
  const auto it = cluster_.state().locations.find(key_);
  return it == cluster_.state().locations.end() ? BackupLocation::default_instance() : it->second;
}

absl::Status Location::ChangeRecord(const std::function<absl::Status(BackupLocation&)>& change) {
  return cluster_.Update([&](State& state) {
    const auto it = state.locations.find(key_);
    if (it == state.locations.end()) return absl::CancelledError("the location was removed");
    return change(it->second);
  });
}

absl::Status Location::Open(const LocationSettings& settings) {
  Host& host = cluster_.host();
  SP_ASSIGN_OR_RETURN(std::shared_ptr<ObjectStore> store, host.OpenStore(settings));
  const bool is_same = settings.url == settings_.url && settings.key == settings_.key;
  settings_ = settings;
  if (repository_ != nullptr && is_same) {
    repository_->set_store(std::move(store));  // So that running jobs get renewed credentials.
    return absl::OkStatus();
  }
  repository_ = std::make_shared<Repository>(std::move(store), settings.key, host.entropy());
  repository_->set_is_deleted([this](const std::string& series, uint64_t number) {
    return IsOwn(series) && std::ranges::count(record().deleted(), number) > 0;
  });
  series_.clear();
  was_read_ = false;
  return absl::OkStatus();
}

absl::Status Location::Read(bool thorough) {
  SP_ASSIGN_OR_RETURN(const LocationSettings settings, cluster_.host().ReadSettings(key_));
  if (repository_ == nullptr || settings != settings_) SP_RETURN_IF_ERROR(Open(settings));
  // First, because a mark is deleted after its upload has been committed.
  SP_ASSIGN_OR_RETURN(send_marks_, ListSendMarks(repository_->store()));
  SP_RETURN_IF_ERROR(repository_->Scan(thorough || !was_read_, series_));
  SP_ASSIGN_OR_RETURN(claims_, ListClaims(repository_->store(), cluster_.uuid()));
  SP_RETURN_IF_ERROR(ReadHolds(""));
  senders_.clear();
  for (const auto& [name, series] : series_) {
    for (const BackupInfo& info : series.index.backups()) {
      if (info.origin_id().empty()) continue;
      senders_[{info.origin_series(), info.origin_id()}] = ClusterOf(name);
    }
  }
  was_read_ = true;
  return absl::OkStatus();
}

absl::Status Location::ReadHolds(const std::string& series) {
  SP_ASSIGN_OR_RETURN(Holds holds, ListHolds(repository_->store(), series));
  std::erase_if(holds_, [&](const Hold& hold) { return series.empty() || hold.series == series; });
  holds_.merge(holds);
  return absl::OkStatus();
}

void Location::WatchUploads() {
  const std::map<std::string, LastCommit> before = std::exchange(last_commits_, {});
  if (!status_.ok()) return;  // The uploader may be cut off as well.
  const auto add_sent_back = [this](const std::string& series, uint64_t number) {
    BackupInfo any;
    any.set_series(series);
    last_commits_[Groups::KeyOf(any)].number += number;
  };
  for (const auto& [name, series] : series_) {
    for (const BackupInfo& info : series.index.backups()) {
      uint64_t& number = last_commits_[Groups::KeyOf(info)].number;
      number = std::max(number, info.number());
      if (IsSentBack(info)) add_sent_back(name, info.number());
    }
  }
  for (const SendMark& mark : send_marks_) add_sent_back(mark.series, mark.order);
  for (auto& [group, commit] : last_commits_) {
    const auto known = before.find(group);
    const bool is_same = known != before.end() && known->second.number == commit.number;
    commit.seen_at = is_same ? known->second.seen_at : cluster_.host().clock().Now();
  }
}

bool Location::HasStalled(const BackupInfo& info) const {
  const auto commit = last_commits_.find(Groups::KeyOf(info));
  return commit != last_commits_.end() && cluster_.host().clock().Now() - commit->second.seen_at >=
                                              Duration::Seconds(kUploadStalledSeconds);
}

uint32_t Location::CountDamaged() const {
  uint32_t damaged = 0;
  for (const auto& [name, series] : series_) {
    if (!IsOwn(name) && !record().follow()) continue;
    damaged += std::ranges::count_if(series.index.backups(), &BackupInfo::damaged);
  }
  return damaged;
}

void Location::Report(BackupLocation& record) const {
  record.set_url(settings_.url);
  record.set_encrypted(!settings_.key.empty());
  record.set_error(std::string(status_.message()));
  if (!status_.ok()) return;
  record.set_damaged(CountDamaged());
  ReportWriters(record);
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
  WatchUploads();
  next_refresh_ = cluster_.host().clock().Now() + Duration::Seconds(settings_.poll_seconds);
  BackupLocation reported = record();
  Report(reported);
  if (reported.SerializeAsString() == record().SerializeAsString()) return status;
  SP_RETURN_IF_ERROR(ChangeRecord([this](BackupLocation& record) {
    Report(record);
    return absl::OkStatus();
  }));
  return status;
}

absl::Status Location::RefreshIfNeeded() {
  return is_readable() && !record().adopts_numbers() ? absl::OkStatus() : Refresh();
}

bool Location::is_due() const {
  return cluster_.host().clock().Now() >= next_refresh_ ||
         (is_readable() && record().adopts_numbers());
}

const BackupInfo* Location::Find(const std::string& series, const std::string& id) const {
  const auto it = series_.find(series);
  return it == series_.end() ? nullptr : it->second.Find(id);
}

std::string Location::NeedOf(const BackupInfo& info) const {
  if (const Hold* hold = FindHold(holds_, info.series(), info.number())) {
    return absl::StrCat(hold->is_origin ? "a volume that has failed over to" : "a download by",
                        " cluster ", hold->cluster.substr(0, 8));
  }
  const auto sender = senders_.find({info.series(), info.id()});
  return sender == senders_.end() ? ""
                                  : "changes sent back by cluster " + sender->second.substr(0, 8);
}

bool Location::IsOrigin(const BackupInfo& info) const {
  const auto hold = holds_.lower_bound({info.series(), info.number(), /*is_origin=*/true, ""});
  return senders_.contains({info.series(), info.id()}) ||
         (hold != holds_.end() && hold->series == info.series() && hold->number == info.number());
}

Hold Location::HoldOn(const BackupInfo& info, bool is_origin) const {
  return {info.series(), info.number(), is_origin, cluster_.uuid()};
}

absl::Status Location::AddHold(const Hold& hold) {
  if (holds_.contains(hold)) return absl::OkStatus();
  SP_RETURN_IF_ERROR(repository_->store().Put(HoldName(hold), ""));
  holds_.insert(hold);
  return absl::OkStatus();
}

absl::Status Location::DeleteHold(const Hold& hold) {
  SP_RETURN_IF_ERROR(repository_->store().Delete(HoldName(hold)));
  holds_.erase(hold);
  return absl::OkStatus();
}

absl::Status Location::AddSendMark(const SendMark& mark) {
  if (send_marks_.contains(mark)) return absl::OkStatus();
  SP_RETURN_IF_ERROR(repository_->store().Put(SendMarkName(mark), ""));
  send_marks_.insert(mark);
  return absl::OkStatus();
}

uint64_t Location::OrderOfUpload(const std::string& id) const {
  return NumberOfGlobalId(BackupIdOf(id, record().branch()));
}

absl::Status Location::MarkNewSends() {
  if (record().unmarked().empty() || !is_readable()) return absl::OkStatus();
  std::set<std::string> marked;
  for (const BackupLocation::Send& send : record().unmarked()) {
    const auto job = cluster_.state().jobs.find(send.job());
    const bool is_running =
        !record().paused() && job != cluster_.state().jobs.end() && IsActive(job->second);
    const absl::Status status =
        AddSendMark({SeriesOf(cluster_.uuid(), send.volume_id(), /*changes_only=*/true),
                     OrderOfUpload(send.backup()), is_running, send.origin_series()});
    if (!status.ok()) {
      return {status.code(),
              absl::StrCat("location ", record().name(),
                           ": a 'site sendBack' cannot be marked: ", status.message())};
    }
    marked.insert(send.backup());
  }
  return ChangeRecord([&](BackupLocation& record) {
    auto& sends = *record.mutable_unmarked();
    const auto is_marked = [&](const auto& send) { return marked.contains(send.backup()); };
    sends.erase(std::remove_if(sends.begin(), sends.end(), is_marked), sends.end());
    return absl::OkStatus();
  });
}

absl::Status Location::SetSendMarks(const SendMarks& wanted) {
  for (const SendMark& mark : wanted) SP_RETURN_IF_ERROR(AddSendMark(mark));
  for (const SendMark& mark : SendMarks(send_marks_)) {
    if (!IsOwn(mark.series) || wanted.contains(mark)) continue;
    SP_RETURN_IF_ERROR(repository_->store().Delete(SendMarkName(mark)));
    send_marks_.erase(mark);
  }
  return absl::OkStatus();
}

absl::Status Location::ReportDamage(const Series& series) {
  Remember(series);
  std::set<RunKey> healed = series.reports;
  for (const Index::DamagedRun& mark : series.index.damaged()) {
    const RunKey run = {mark.number(), mark.span()};
    if (healed.erase(run) > 0) continue;
    SP_RETURN_IF_ERROR(repository_->store().Put(ReportName(series.name, run), ""));
  }
  for (const RunKey& run : healed) {
    SP_RETURN_IF_ERROR(repository_->store().Delete(ReportName(series.name, run)));
  }
  return absl::OkStatus();
}

void Location::Charge(uint64_t stored_bytes) {
  const Instant now = cluster_.host().clock().Now();
  if (bandwidth_.rate() != record().bandwidth_bytes()) {
    bandwidth_.SetRate(record().bandwidth_bytes(), now);
  }
  bandwidth_.Take(stored_bytes, now);
}

}  // namespace storpool::backup
