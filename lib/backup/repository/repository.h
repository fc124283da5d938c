// The backups in one directory or bucket (docs/internals/backup-format.md). Calls block.
//
// Invariants: the index with the highest number lists the backups of a series, and everything that
// it refers to was written before it. A finished manifest that it omits is a backup too, unless the
// index has dropped it.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "lib/backup/repository/layout.h"
#include "lib/backup/repository/object_store.h"
#include "lib/env/entropy.h"

namespace storpool::backup {

struct Series {
  std::string name;
  uint64_t number = 0;  // of its highest index; 0: it has none
  Index index = {};
  bool rebuilt = false;        // from its manifests, because that index is missing or damaged
  bool lists_deleted = false;  // the stored index has backups that were left out here
  std::set<uint64_t> accounted = {};  // the manifests that were listed, deleted or superseded
  std::set<RunKey> reports = {};      // of damage, by other clusters; `index` has them, too
  std::string error = "";             // why Scan could not read it; all its backups are marked

  // nullptr if there is none. The id may have either form (UniqueIdOf). While a backup is
  // uploaded again, this is the earlier one.
  const BackupInfo* Find(const std::string& id) const;
};
using AllSeries = std::map<std::string, Series>;

void EraseBackups(Index& index, const std::function<bool(const BackupInfo&)>& unwanted);
void SortBackups(Index& index);
void MarkDamaged(RunKey run, Index& index);

// An object is missing or damaged, as opposed to out of reach.
bool IsDamage(const absl::Status& status);
bool IsMissing(const absl::Status& status);

class Repository {
 public:
  // `key` is empty for a repository without encryption. `entropy` outlives this.
  Repository(std::shared_ptr<ObjectStore> store, std::string key, env::Entropy& entropy)
      : store_(std::move(store)), key_(std::move(key)), entropy_(entropy) {}

  ObjectStore& store() { return *store_; }
  // The same objects, such as with renewed credentials.
  void set_store(std::shared_ptr<ObjectStore> store) { store_ = std::move(store); }
  // Tells of backups that were deleted although no index says so.
  using IsDeleted = std::function<bool(const std::string& series, uint64_t number)>;
  void set_is_deleted(IsDeleted is_deleted) { is_deleted_ = std::move(is_deleted); }

  // Brings `known` up to date, reading only the indexes that have changed. `thorough` also looks
  // for series whose index is missing.
  absl::Status Scan(bool thorough, AllSeries& known);
  // An unknown series is empty.
  absl::StatusOr<Series> ReadSeries(const std::string& name);
  absl::StatusOr<Manifest> ReadManifest(const std::string& series, uint64_t number);
  // The plain content. kDataLoss: it is missing, damaged, or fails while others can be read.
  absl::StatusOr<std::string> Read(const std::string& name, uint64_t* stored_bytes = nullptr);

  absl::Status Write(const std::string& name, const google::protobuf::Message& message);
  // Returns its stored size. It is durable after store().Flush().
  absl::StatusOr<uint64_t> WriteLater(const std::string& name, std::string_view plain);

 private:
  absl::StatusOr<std::string> Get(const std::string& name);
  bool CanReadOthers(const std::string& name);
  absl::StatusOr<bool> ReadIndex(Series& series);
  absl::Status AddUnlisted(bool has_index, Series& series);
  absl::Status AddManifest(uint64_t number, bool may_be_unfinished, Series& series);

  std::shared_ptr<ObjectStore> store_;
  IsDeleted is_deleted_ = [](const std::string&, uint64_t) { return false; };
  const std::string key_;
  env::Entropy& entropy_;
};

// kNotFound, or kInvalidArgument if two clusters have a backup of this id.
absl::StatusOr<BackupInfo> FindBackup(const AllSeries& all, const std::string& id);

}  // namespace storpool::backup
