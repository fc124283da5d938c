#include "lib/backup/repository/repository.h"

#include <algorithm>
#include <set>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/backup/repository/envelope.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

using Numbers = std::map<std::string, std::set<uint64_t>>;  // by series

absl::StatusOr<Numbers> ListNumbers(ObjectStore& store, const std::string& prefix) {
  Numbers numbers;
  SP_RETURN_IF_ERROR(store.List(prefix, [&](const std::string& name, uint64_t) {
    const std::optional<ParsedName> parsed = ParseName(name);
    if (parsed && !parsed->leftover) numbers[parsed->series].insert(parsed->run.number);
  }));
  return numbers;
}

uint64_t Highest(const std::set<uint64_t>& numbers) {
  return numbers.empty() ? 0 : *numbers.rbegin();
}

}  // namespace

const BackupInfo* Series::Find(const std::string& id) const {
  for (const BackupInfo& info : index.backups()) {
    if (info.id() == id || UniqueIdOf(info) == id) return &info;
  }
  return nullptr;
}

void EraseBackups(Index& index, const std::function<bool(const BackupInfo&)>& unwanted) {
  auto& backups = *index.mutable_backups();
  backups.erase(std::remove_if(backups.begin(), backups.end(), unwanted), backups.end());
}

bool IsDamage(const absl::Status& status) { return absl::IsDataLoss(status); }

absl::Status Repository::Scan(bool thorough, AllSeries& known) {
  SP_ASSIGN_OR_RETURN(Numbers indexes, ListNumbers(*store_, kIndexes));
  if (thorough) {
    SP_ASSIGN_OR_RETURN(const Numbers manifests, ListNumbers(*store_, kManifests));
    for (const auto& [name, numbers] : manifests) indexes.try_emplace(name);
  }
  for (const auto& [name, series] : known) indexes.try_emplace(name);
  for (const auto& [name, numbers] : indexes) {
    const auto it = known.find(name);
    if (it != known.end() && it->second.number == Highest(numbers) && !thorough) continue;
    SP_ASSIGN_OR_RETURN(Series series, ReadSeries(name));
    if (series.number == 0 && !series.rebuilt) {
      known.erase(name);
    } else {
      known[name] = std::move(series);
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<Series> Repository::ReadSeries(const std::string& name) {
  if (!IsSeries(name)) return absl::InvalidArgumentError("the name of a series is malformed");
  Series series = {name};
  // Its writer deletes an index as soon as there is a higher one, so a failure is only damage if
  // the next listing still has the same highest index.
  constexpr int kAttempts = 8;
  for (int attempt = 0; attempt < kAttempts; ++attempt) {
    SP_ASSIGN_OR_RETURN(Numbers indexes, ListNumbers(*store_, kIndexes + name + "/"));
    const uint64_t highest = Highest(indexes[name]);
    if (highest == series.number) return Rebuild(series);
    series.number = highest;
    const absl::StatusOr<std::string> plain = Read(ObjectName(kIndexes, name, highest));
    absl::StatusOr<Index> index = plain.ok() ? ParseIndex(name, *plain) : plain.status();
    if (IsDamage(index.status())) continue;
    SP_ASSIGN_OR_RETURN(series.index, std::move(index));
    return series;
  }
  return absl::UnavailableError(absl::StrCat("the index of ", name, " keeps changing"));
}

absl::StatusOr<Series> Repository::Rebuild(Series series) {
  SP_ASSIGN_OR_RETURN(Numbers manifests, ListNumbers(*store_, kManifests + series.name + "/"));
  series.rebuilt = series.number != 0;
  std::map<uint64_t, BackupInfo> by_order;
  for (const uint64_t number : manifests[series.name]) {
    const absl::StatusOr<Manifest> manifest = ReadManifest(series.name, number);
    if (IsDamage(manifest.status())) continue;
    if (!manifest.ok()) return manifest.status();
    if (!manifest->info().unfinished()) by_order[manifest->info().order()] = manifest->info();
  }
  for (const auto& [order, info] : by_order) *series.index.add_backups() = info;
  series.rebuilt = series.rebuilt || !by_order.empty();
  return series;
}

absl::StatusOr<Manifest> Repository::ReadManifest(const std::string& series, uint64_t number) {
  SP_ASSIGN_OR_RETURN(const std::string plain, Read(ObjectName(kManifests, series, number)));
  return ParseManifest(series, number, plain);
}

absl::StatusOr<std::string> Repository::Read(const std::string& name, uint64_t* stored_bytes) {
  absl::StatusOr<std::string> stored = store_->Get(name);
  if (absl::IsNotFound(stored.status())) {
    return absl::DataLossError(absl::StrCat("object ", name, " is missing"));
  }
  if (!stored.ok()) return stored.status();
  if (stored_bytes != nullptr) *stored_bytes = stored->size();
  return Unseal(name, *std::move(stored), key_);
}

absl::Status Repository::Write(const std::string& name, const google::protobuf::Message& message) {
  SP_ASSIGN_OR_RETURN(const std::string stored,
                      Seal(name, message.SerializeAsString(), key_, entropy_));
  return store_->Put(name, stored);
}

absl::StatusOr<uint64_t> Repository::WriteLater(const std::string& name, std::string_view plain) {
  SP_ASSIGN_OR_RETURN(std::string stored, Seal(name, plain, key_, entropy_));
  const uint64_t size = stored.size();
  SP_RETURN_IF_ERROR(store_->PutLater(name, std::move(stored)));
  return size;
}

absl::StatusOr<BackupInfo> FindBackup(const AllSeries& all, const std::string& id) {
  std::vector<const BackupInfo*> found;
  for (const auto& [name, series] : all) {
    if (const BackupInfo* info = series.Find(id)) found.push_back(info);
  }
  if (found.empty()) {
    return absl::NotFoundError(absl::StrCat("backup '", id, "' does not exist at this location"));
  }
  // A snapshot that is exported again after its volume was deleted is in two series.
  for (const BackupInfo* other : found) {
    if (ClusterOf(other->series()) == ClusterOf(found[0]->series())) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        "two clusters have a backup ", id, "; name it ", UniqueIdOf(*found[0]), " (volume ",
        found[0]->volume(), ") or ", UniqueIdOf(*other), " (volume ", other->volume(), ")"));
  }
  const auto good = std::ranges::find_if(found, [](const auto* info) { return IsGood(*info); });
  return good == found.end() ? *found[0] : **good;
}

}  // namespace storpool::backup
