#include "lib/backup/repository/repository.h"

#include <algorithm>
#include <set>
#include <vector>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "lib/backup/repository/envelope.h"
#include "lib/backup/repository/markers.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

constexpr char kMissingMark[] = "storpool.missing-object";

using Numbers = std::map<std::string, std::set<uint64_t>>;  // by series

absl::StatusOr<Numbers> ListNumbers(ObjectStore& store, const std::string& prefix) {
  Numbers numbers;
  SP_RETURN_IF_ERROR(store.List(prefix, [&](const std::string& name, uint64_t) {
    const std::optional<ParsedName> parsed = ParseName(name);
    if (!parsed.has_value()) return;
    std::set<uint64_t>& of_series = numbers[parsed->series];
    if (!parsed->leftover) of_series.insert(parsed->run.number);
  }));
  return numbers;
}

uint64_t Highest(const std::set<uint64_t>& numbers) {
  return numbers.empty() ? 0 : *numbers.rbegin();
}

// Stands for a backup of which only the number is known.
constexpr char kUnreadablePrefix[] = "unreadable-";

void AddUnreadable(uint64_t number, Series& series) {
  const auto& backups = series.index.backups();
  const std::string volume = backups.empty() ? "(unknown)" : backups.rbegin()->volume();
  BackupInfo& info = *series.index.add_backups();
  info.set_id(absl::StrCat(kUnreadablePrefix, number));
  info.set_series(series.name);
  info.set_number(number);
  info.set_volume(volume);
  info.set_damaged(true);
}

void MarkUnreadable(const std::string& name, const absl::Status& why, Series& series) {
  series.name = name;
  series.error = std::string(why.message());
  if (series.index.backups().empty()) AddUnreadable(0, series);
  for (BackupInfo& info : *series.index.mutable_backups()) info.set_damaged(true);
}

// As opposed to an error of the whole location, or of this program.
bool MayConcernOneSeries(const absl::Status& status) {
  return !status.ok() && !absl::IsCancelled(status) && !absl::IsUnimplemented(status) &&
         !IsWrongKey(status);
}

}  // namespace

const BackupInfo* Series::Find(const std::string& id) const {
  const BackupInfo* found = nullptr;
  for (const BackupInfo& info : index.backups()) {
    if (HasId(info, id) && (found == nullptr || found->unfinished())) found = &info;
  }
  return found;
}

void EraseBackups(Index& index, const std::function<bool(const BackupInfo&)>& unwanted) {
  auto& backups = *index.mutable_backups();
  backups.erase(std::remove_if(backups.begin(), backups.end(), unwanted), backups.end());
}

void SortBackups(Index& index) {
  std::stable_sort(
      index.mutable_backups()->pointer_begin(), index.mutable_backups()->pointer_end(),
      [](const BackupInfo* a, const BackupInfo* b) { return a->order() < b->order(); });
}

void MarkDamaged(RunKey run, Index& index) {
  for (const Index::DamagedRun& known : index.damaged()) {
    if (known.number() == run.number && known.span() == run.span) return;
  }
  Index::DamagedRun& mark = *index.add_damaged();
  mark.set_number(run.number);
  mark.set_span(run.span);
}

bool IsDamage(const absl::Status& status) { return absl::IsDataLoss(status); }

bool IsMissing(const absl::Status& status) { return status.GetPayload(kMissingMark).has_value(); }

absl::Status Repository::Scan(bool thorough, AllSeries& known) {
  SP_ASSIGN_OR_RETURN(Numbers indexes, ListNumbers(*store_, kIndexes));
  if (thorough) {
    SP_ASSIGN_OR_RETURN(const Numbers manifests, ListNumbers(*store_, kManifests));
    for (const auto& [name, numbers] : manifests) indexes.try_emplace(name);
  }
  for (const auto& [name, series] : known) indexes.try_emplace(name);
  for (const auto& [name, numbers] : indexes) {
    const auto it = known.find(name);
    const bool is_current = it != known.end() && !numbers.empty() &&
                            it->second.number == Highest(numbers) && it->second.error.empty();
    if (is_current && !thorough) continue;
    absl::StatusOr<Series> series = ReadSeries(name);
    if (MayConcernOneSeries(series.status())) {
      SP_RETURN_IF_ERROR(ListNumbers(*store_, kIndexes).status());
      series = ReadSeries(name);
    }
    if (MayConcernOneSeries(series.status())) {
      MarkUnreadable(name, series.status(), known[name]);
    } else if (!series.ok()) {
      return series.status();
    } else if (series->number == 0 && !series->rebuilt) {
      known.erase(name);
    } else {
      known[name] = *std::move(series);
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<Series> Repository::ReadSeries(const std::string& name) {
  if (!IsSeries(name)) return absl::InvalidArgumentError("the name of a series is malformed");
  Series series = {name};
  SP_ASSIGN_OR_RETURN(const bool has_index, ReadIndex(series));
  SP_RETURN_IF_ERROR(AddUnlisted(has_index, series));
  series.rebuilt = !has_index && (series.number != 0 || !series.index.backups().empty());
  const int listed = series.index.backups_size();
  EraseBackups(series.index,
               [&](const BackupInfo& info) { return is_deleted_(name, info.number()); });
  series.lists_deleted = series.index.backups_size() != listed;
  SortBackups(series.index);
  SP_ASSIGN_OR_RETURN(series.reports, ListReports(*store_, name));
  for (const RunKey& run : series.reports) MarkDamaged(run, series.index);
  return series;
}

// Returns false if there is none, or the highest is damaged.
absl::StatusOr<bool> Repository::ReadIndex(Series& series) {
  const std::string& name = series.name;
  // Its writer deletes an index as soon as there is a higher one, so a failure is only damage if
  // the next listing still has the same highest index.
  constexpr int kAttempts = 8;
  for (int attempt = 0; attempt < kAttempts; ++attempt) {
    SP_ASSIGN_OR_RETURN(Numbers indexes, ListNumbers(*store_, kIndexes + name + "/"));
    const uint64_t highest = Highest(indexes[name]);
    if (highest == series.number || highest == 0) return false;
    series.number = highest;
    const absl::StatusOr<std::string> plain = Read(ObjectName(kIndexes, name, highest));
    absl::StatusOr<Index> index = plain.ok() ? ParseIndex(name, *plain) : plain.status();
    if (IsDamage(index.status())) continue;
    SP_ASSIGN_OR_RETURN(series.index, std::move(index));
    return true;
  }
  return absl::UnavailableError(absl::StrCat("the index of ", name, " keeps changing"));
}

absl::Status Repository::AddUnlisted(bool has_index, Series& series) {
  SP_ASSIGN_OR_RETURN(Numbers found, ListNumbers(*store_, kManifests + series.name + "/"));
  std::set<uint64_t> unlisted = found[series.name], unreadable;
  for (const BackupInfo& info : series.index.backups()) {
    series.accounted.insert(info.number());
    const bool is_unreadable = info.id().starts_with(kUnreadablePrefix);
    if (is_unreadable && unlisted.contains(info.number())) unreadable.insert(info.number());
    if (!is_unreadable) unlisted.erase(info.number());
  }
  if (unlisted.empty()) return absl::OkStatus();
  EraseBackups(series.index,
               [&](const BackupInfo& info) { return unreadable.contains(info.number()); });
  SP_ASSIGN_OR_RETURN(const Holds holds, ListHolds(*store_, series.name));
  for (const uint64_t number : unlisted) {
    const bool was_dropped = has_index && !unreadable.contains(number) &&
                             number >= series.index.first_number() && number <= series.number;
    // A hold may have come while the writer dropped it.
    if (was_dropped && FindHold(holds, series.name, number) == nullptr) continue;
    series.accounted.insert(number);
    SP_RETURN_IF_ERROR(AddManifest(number, !has_index && number == Highest(unlisted), series));
  }
  return absl::OkStatus();
}

absl::Status Repository::AddManifest(uint64_t number, bool may_be_unfinished, Series& series) {
  const absl::StatusOr<Manifest> manifest = ReadManifest(series.name, number);
  if (IsMissing(manifest.status())) {
    series.accounted.erase(number);  // It may return.
    return absl::OkStatus();
  }
  if (IsDamage(manifest.status())) {
    AddUnreadable(number, series);
    return absl::OkStatus();
  }
  if (!manifest.ok()) return manifest.status();
  const BackupInfo& info = manifest->info();
  const BackupInfo* other = series.Find(info.id());
  const bool is_superseded =
      other != nullptr && !other->unfinished() && (info.unfinished() || other->number() > number);
  if (is_superseded || (info.unfinished() && !may_be_unfinished)) return absl::OkStatus();
  EraseBackups(series.index, [&](const BackupInfo& one) { return one.id() == info.id(); });
  *series.index.add_backups() = info;
  return absl::OkStatus();
}

absl::StatusOr<Manifest> Repository::ReadManifest(const std::string& series, uint64_t number) {
  SP_ASSIGN_OR_RETURN(const std::string plain, Read(ObjectName(kManifests, series, number)));
  return ParseManifest(series, number, plain);
}

bool Repository::CanReadOthers(const std::string& name) {
  constexpr size_t kOthersTried = 3;
  const std::string series = ParseName(name).value_or(ParsedName()).series;
  for (const std::string& prefix : {kManifests + series + "/", std::string(kIndexes)}) {
    std::vector<std::string> others;
    const auto add = [&](const std::string& other, uint64_t) {
      if (other != name && others.size() < kOthersTried) others.push_back(other);
    };
    const auto can_read = [this](const std::string& other) { return store_->Get(other).ok(); };
    if (store_->List(prefix, add).ok() && std::ranges::any_of(others, can_read)) return true;
  }
  return false;
}

absl::StatusOr<std::string> Repository::Get(const std::string& name) {
  constexpr int kAttempts = 3;
  for (int attempt = 1;; ++attempt) {
    absl::StatusOr<std::string> stored = store_->Get(name);
    const absl::Status status = stored.status();
    const bool is_clear =
        status.ok() || absl::IsNotFound(status) || IsDamage(status) || absl::IsCancelled(status);
    if (is_clear || !CanReadOthers(name)) return stored;
    if (attempt < kAttempts) continue;
    return absl::DataLossError(absl::StrCat(
        "object ", name, " is damaged: others can be read, but not this one: ", status.message()));
  }
}

absl::StatusOr<std::string> Repository::Read(const std::string& name, uint64_t* stored_bytes) {
  absl::StatusOr<std::string> stored = Get(name);
  if (absl::IsNotFound(stored.status())) {
    absl::Status missing = absl::DataLossError(absl::StrCat("object ", name, " is missing"));
    missing.SetPayload(kMissingMark, absl::Cord());
    return missing;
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
