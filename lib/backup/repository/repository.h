// The backups in one directory or bucket (docs/internals/backup-format.md). Calls block.
//
// Invariant: the index with the highest number lists the backups of a series, and everything that
// it refers to was written before it.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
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
  bool rebuilt = false;  // from its manifests, because that index is missing or damaged

  // nullptr if there is none. The id may have either form (UniqueIdOf).
  const BackupInfo* Find(const std::string& id) const;
};
using AllSeries = std::map<std::string, Series>;

void EraseBackups(Index& index, const std::function<bool(const BackupInfo&)>& unwanted);

// An object is missing or damaged, as opposed to out of reach.
bool IsDamage(const absl::Status& status);

class Repository {
 public:
  // `key` is empty for a repository without encryption. `entropy` outlives this.
  Repository(std::shared_ptr<ObjectStore> store, std::string key, env::Entropy& entropy)
      : store_(std::move(store)), key_(std::move(key)), entropy_(entropy) {}

  ObjectStore& store() { return *store_; }

  // Brings `known` up to date, reading only the indexes that have changed. `thorough` also looks
  // for series whose index is missing.
  absl::Status Scan(bool thorough, AllSeries& known);
  // An unknown series is empty.
  absl::StatusOr<Series> ReadSeries(const std::string& name);
  absl::StatusOr<Manifest> ReadManifest(const std::string& series, uint64_t number);
  // The plain content. A missing object is kDataLoss.
  absl::StatusOr<std::string> Read(const std::string& name, uint64_t* stored_bytes = nullptr);

  absl::Status Write(const std::string& name, const google::protobuf::Message& message);
  // Returns its stored size. It is durable after store().Flush().
  absl::StatusOr<uint64_t> WriteLater(const std::string& name, std::string_view plain);

 private:
  absl::StatusOr<Series> Rebuild(Series series);

  const std::shared_ptr<ObjectStore> store_;
  const std::string key_;
  env::Entropy& entropy_;
};

// kNotFound, or kInvalidArgument if two clusters have a backup of this id.
absl::StatusOr<BackupInfo> FindBackup(const AllSeries& all, const std::string& id);

}  // namespace storpool::backup
