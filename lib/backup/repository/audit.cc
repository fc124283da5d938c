#include "lib/backup/repository/audit.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {

absl::StatusOr<PackSurvey> PackSurvey::Take(Repository& repository, const Series& series) {
  PackSurvey survey;
  survey.series_ = series.name;
  for (const auto& run : series.index.damaged()) survey.damaged_.insert({run.number(), run.span()});
  const auto add = [&](const std::string& name, uint64_t size_bytes) {
    const std::optional<ParsedName> parsed = ParseName(name);
    if (!parsed || parsed->series != series.name) return;
    if (parsed->leftover) {
      survey.leftovers_[name] = parsed->run.number;
    } else {
      const auto size = static_cast<uint32_t>(std::min<uint64_t>(size_bytes, UINT32_MAX));
      survey.runs_[parsed->run].push_back({parsed->pack, size});
    }
  };
  SP_RETURN_IF_ERROR(repository.store().List(kPacks + series.name + "/", add));
  for (auto& [run, packs] : survey.runs_) std::ranges::sort(packs, {}, &Pack::number);
  return survey;
}

uint32_t PackSurvey::FirstMissing(RunKey run) const {
  const auto packs = runs_.find(run);
  if (packs == runs_.end()) return 0;
  uint32_t next = 0;
  while (next < packs->second.size() && packs->second[next].number == next) ++next;
  return next;
}

std::string PackSurvey::FaultOf(uint64_t span, const PackRun& run) const {
  const RunKey key = {run.number(), span};
  if (const uint32_t missing = FirstMissing(key); missing < run.packs()) {
    return absl::StrCat("object ", PackName(series_, key, missing), " is missing");
  }
  uint64_t stored_bytes = 0;
  for (uint32_t pack = 0; pack < run.packs(); ++pack)
    stored_bytes += runs_.at(key)[pack].size_bytes;
  if (stored_bytes == run.stored_bytes() && !damaged_.contains(key)) return "";
  return absl::StrCat("object ", PackName(series_, key, 0),
                      run.packs() > 1 ? " or a later pack of its run" : "",
                      damaged_.contains(key) ? " is damaged" : " has a wrong size");
}

absl::StatusOr<std::string> FaultOfBackup(Repository& repository, const std::string& series,
                                          const std::string& id) {
  SP_ASSIGN_OR_RETURN(Series alone, repository.ReadSeries(series));
  EraseBackups(alone.index, [&](const BackupInfo& info) {
    return info.id() != id || info.unfinished() || !info.origin_id().empty();
  });
  if (alone.index.backups().empty()) return absl::StrCat("backup ", id, " is gone");
  SP_ASSIGN_OR_RETURN(const Audit audit, Audit::Run(repository, alone));
  return audit.problems().empty() ? "" : audit.problems().front();
}

absl::StatusOr<Audit> Audit::Run(Repository& repository, Series& series) {
  Audit audit;
  SP_ASSIGN_OR_RETURN(audit.survey_, PackSurvey::Take(repository, series));
  SP_RETURN_IF_ERROR(audit.Repeat(repository, series));
  return audit;
}

absl::Status Audit::Repeat(Repository& repository, Series& series) {
  needed_before_ = std::exchange(needed_, {});
  unknown_up_to_ = 0;
  problems_.clear();
  for (BackupInfo& info : *series.index.mutable_backups()) {
    SP_ASSIGN_OR_RETURN(const std::string fault, Check(repository, info));
    info.set_damaged(!fault.empty());
    if (fault.empty()) continue;
    problems_.push_back(absl::StrCat("backup ", info.id(), " of ", info.volume(), ": ", fault));
  }
  series.index.clear_damaged();
  for (const RunKey& key : survey_.damaged_) {
    if (needed_.contains(key) || key.number <= unknown_up_to_) MarkDamaged(key, series.index);
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> Audit::Check(Repository& repository, const BackupInfo& info) {
  const absl::StatusOr<Manifest> manifest = repository.ReadManifest(info.series(), info.number());
  if (IsDamage(manifest.status())) {
    unknown_up_to_ = std::max(unknown_up_to_, info.number());
    return std::string(manifest.status().message());
  }
  if (!manifest.ok()) return manifest.status();
  std::string fault;
  for (const Span& span : manifest->spans()) {
    for (const PackRun& run : span.runs()) {
      needed_[{run.number(), span.index()}] = run.packs();
      needed_before_.erase({run.number(), span.index()});
      if (fault.empty()) fault = survey_.FaultOf(span.index(), run);
    }
  }
  if (!fault.empty() || info.origin_id().empty()) return fault;
  SP_ASSIGN_OR_RETURN(fault, FaultOfBackup(repository, info.origin_series(), info.origin_id()));
  return fault.empty() ? "" : "it holds only the changes since another backup, and " + fault;
}

absl::Status Audit::DeleteUnneededPacks(ObjectStore& store, const Series& series) const {
  for (const auto& [run, packs] : survey_.runs_) {
    const bool is_known = needed_before_.contains(run) ||
                          (run.number >= series.index.first_number() && run.number < series.number);
    if (!is_known || run.number <= unknown_up_to_ || needed_.contains(run)) continue;
    for (const PackSurvey::Pack& pack : packs) {
      SP_RETURN_IF_ERROR(store.Delete(PackName(series.name, run, pack.number)));
    }
  }
  for (const auto& [name, written_by] : survey_.leftovers_) {
    if (written_by < series.number) SP_RETURN_IF_ERROR(store.Delete(name));
  }
  return absl::OkStatus();
}

absl::Status DeleteOldRecords(ObjectStore& store, const Series& series) {
  std::set<uint64_t> listed;
  for (const BackupInfo& info : series.index.backups()) listed.insert(info.number());
  std::vector<std::string> garbage;
  const auto consider = [&](const std::string& name, uint64_t) {
    const std::optional<ParsedName> parsed = ParseName(name);
    if (!parsed || parsed->series != series.name) return;
    const uint64_t number = parsed->run.number;
    bool is_garbage = number < series.number;
    if (name.starts_with(kManifests) && !parsed->leftover) {
      is_garbage =
          !listed.contains(number) && (series.accounted.contains(number) ||
                                       (is_garbage && number >= series.index.first_number()));
    }
    if (is_garbage) garbage.push_back(name);
  };
  // Manifests go before packs, so that an index that is rebuilt from them lists no deleted backup.
  for (const char* kind : {kIndexes, kManifests}) {
    SP_RETURN_IF_ERROR(store.List(kind + series.name + "/", consider));
  }
  for (const std::string& name : garbage) SP_RETURN_IF_ERROR(store.Delete(name));
  return absl::OkStatus();
}

}  // namespace storpool::backup
