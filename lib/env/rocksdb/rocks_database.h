// A RocksDB folder: what metadata keeps its state and its embedded log in (design 6.1, 8).
//
// Invariants: one process holds it at a time. A synced write also makes every earlier write of any
// part of the same database durable: they share one write-ahead log. After a write that failed
// every later one fails, so that what is there is always a moment of the past, without holes. Calls
// block, so only the reactor of metadata uses it, never one with a data path.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "lib/env/key_value.h"
#include "lib/env/reactor.h"
#include "lib/env/replicated_log.h"

namespace rocksdb {
class ColumnFamilyHandle;
class DB;
class Env;
}  // namespace rocksdb

namespace storpool::env {

class RocksWriter;

class RocksDatabase {
 public:
  enum class IfMissing { kCreate, kFail };

  // `path` is a folder, `level_max` the highest level of the cluster that this program knows
  // (RequireLevel). Errors name the folder and the way out: held by another process, none there,
  // damaged, of a newer release.
  static absl::StatusOr<std::unique_ptr<RocksDatabase>> Open(const std::string& path,
                                                             IfMissing if_missing,
                                                             uint32_t level_max = 1);
  // What can still be read of one that Open calls damaged, as it was at some moment before the
  // damage. Nothing in it changes; it must not be open elsewhere.
  static absl::StatusOr<std::unique_ptr<RocksDatabase>> OpenRemains(const std::string& path,
                                                                    uint32_t level_max = 1);
  // Everything that it gave out must be gone.
  ~RocksDatabase();

  // The keys of column family `name`; made if there is none.
  absl::StatusOr<std::unique_ptr<KeyValueStore>> Store(const std::string& name);
  // The log in column family `name`. Appends of one turn become one synced write.
  absl::StatusOr<std::unique_ptr<ReplicatedLog>> Log(const std::string& name, Reactor& reactor);
  // Empties that log, which must not be open: its first entry will be the one behind `index`.
  // Durable.
  absl::Status BeginLog(const std::string& name, uint64_t index);
  // `tell` gets the first write that failed, also one that RocksDB made by itself: once, on any
  // thread. The way out is to close the database, and to open it again when its disk is well.
  void OnFailure(absl::AnyInvocable<void(const absl::Status&)> tell);
  // From now on, durably, programs that do not know this level of the cluster, which is above 1,
  // cannot open the folder.
  absl::Status RequireLevel(uint32_t level);

  // A copy of everything written so far, as a folder that must not exist: itself a database.
  absl::Status Backup(const std::string& to_path);
  // Makes `to_path`, which must not exist, from a backup.
  static absl::Status Restore(const std::string& backup_path, const std::string& to_path);

 private:
  RocksDatabase(std::string path, std::shared_ptr<RocksWriter> writer);
  absl::Status OpenFamilies(uint32_t level_max, bool read_only);
  absl::StatusOr<rocksdb::ColumnFamilyHandle*> Family(const std::string& name);

  const std::string path_;
  const std::shared_ptr<RocksWriter> writer_;  // RocksDB holds it too
  const std::unique_ptr<rocksdb::Env> env_;
  std::unique_ptr<rocksdb::DB> db_;
  std::vector<rocksdb::ColumnFamilyHandle*> families_;
};

}  // namespace storpool::env
