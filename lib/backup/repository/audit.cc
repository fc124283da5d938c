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
      survey.sizes_[parsed->run][parsed->pack] = size_bytes;
    }
  };
  SP_RETURN_IF_ERROR(repository.store().List(kPacks + series.name + "/", add));
  return survey;
}

std::string PackSurvey::FaultOf(uint64_t span, const PackRun& run) const {
  const RunKey key = {run.number(), span};
  const auto sizes = sizes_.find(key);
  uint64_t stored_bytes = 0;
  for (uint32_t pack = 0; pack < run.packs(); ++pack) {
    if (sizes == sizes_.end() || !sizes->second.contains(pack)) {
      return absl::StrCat("object ", PackName(series_, key, pack), " is missing");
    }
    stored_bytes += sizes->second.at(pack);
  }
  if (stored_bytes == run.stored_bytes() && !damaged_.contains(key)) return "";
  return absl::StrCat("object ", PackName(series_, key, 0),
                      run.packs() > 1 ? " or a later pack of its run" : "",
                      damaged_.contains(key) ? " is damaged" : " has a wrong size");
}

absl::StatusOr<Audit> Audit::Run(Repository& repository, Series& series) {
  Audit audit;
  SP_ASSIGN_OR_RETURN(audit.survey_, PackSurvey::Take(repository, series));
  for (BackupInfo& info : *series.index.mutable_backups()) {
    SP_ASSIGN_OR_RETURN(const std::string fault, audit.Check(repository, info));
    info.set_damaged(!fault.empty());
    if (fault.empty()) continue;
    audit.problems_.push_back(
        absl::StrCat("backup ", info.id(), " of ", info.volume(), ": ", fault));
  }
  series.index.clear_damaged();
  for (const RunKey& key : audit.survey_.damaged_) {
    if (!audit.needed_.contains(key)) continue;
    Index::DamagedRun& run = *series.index.add_damaged();
    run.set_number(key.number);
    run.set_span(key.span);
  }
  return audit;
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
      if (fault.empty()) fault = survey_.FaultOf(span.index(), run);
    }
  }
  return fault;
}

absl::Status Audit::DeleteUnneededPacks(ObjectStore& store, uint64_t number) const {
  for (const auto& [run, packs] : survey_.sizes_) {
    if (run.number >= number || run.number <= unknown_up_to_ || needed_.contains(run)) continue;
    for (const auto& [pack, size] : packs) {
      SP_RETURN_IF_ERROR(store.Delete(PackName(survey_.series_, run, pack)));
    }
  }
  for (const auto& [name, written_by] : survey_.leftovers_) {
    if (written_by < number) SP_RETURN_IF_ERROR(store.Delete(name));
  }
  return absl::OkStatus();
}

absl::Status DeleteOldRecords(ObjectStore& store, const Series& series) {
  std::set<std::string> kept;
  for (const BackupInfo& info : series.index.backups()) {
    kept.insert(ObjectName(kManifests, series.name, info.number()));
  }
  std::vector<std::string> garbage;
  const auto consider = [&](const std::string& name, uint64_t) {
    const std::optional<ParsedName> parsed = ParseName(name);
    if (!parsed || parsed->series != series.name || kept.contains(name)) return;
    if (parsed->run.number < series.number) garbage.push_back(name);
  };
  // Manifests go before packs, so that an index that is rebuilt from them lists no deleted backup.
  for (const char* kind : {kIndexes, kManifests}) {
    SP_RETURN_IF_ERROR(store.List(kind + series.name + "/", consider));
  }
  for (const std::string& name : garbage) SP_RETURN_IF_ERROR(store.Delete(name));
  return absl::OkStatus();
}

}  // namespace storpool::backup
