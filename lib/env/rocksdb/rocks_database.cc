#include "lib/env/rocksdb/rocks_database.h"

#include <fcntl.h>
#include <rocksdb/comparator.h>
#include <rocksdb/db.h>
#include <rocksdb/table.h>
#include <rocksdb/utilities/checkpoint.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/env/rocksdb/rocks_env.h"
#include "lib/env/rocksdb/rocks_log.h"
#include "lib/env/rocksdb/rocks_store.h"
#include "lib/env/rocksdb/rocks_writer.h"
#include "lib/env/rocksdb/wal_check.h"

namespace storpool::env {
namespace {

namespace fs = std::filesystem;

absl::Status Damaged(const std::string& path, absl::string_view why) {
  return absl::DataLossError(
      absl::StrCat("database ", path, " is damaged: restore it from a backup (", why, ")"));
}

absl::Status OpenError(const std::string& path, const rocksdb::Status& status) {
  const std::string text = status.ToString();
  if (text.find("lock ") != std::string::npos || text.find("LOCK") != std::string::npos) {
    return absl::FailedPreconditionError(absl::StrCat(
        "database ", path, " is in use by another process: stop it first (", text, ")"));
  }
  if (status.IsCorruption()) return Damaged(path, text);
  return RocksError(absl::StrCat("cannot open database ", path), status);
}

// A column family of this name, with the level behind it, says that a program must know the level.
constexpr absl::string_view kLevelPrefix = "level ";

// 0 for other families.
uint32_t LevelOfFamily(const std::string& name) {
  uint32_t level = 0;
  const bool is_level = absl::StartsWith(name, kLevelPrefix) &&
                        absl::SimpleAtoi(name.substr(kLevelPrefix.size()), &level);
  return is_level ? level : 0;
}

// Programs of the first release open every family with RocksDB's own order of keys. To one with
// another order RocksDB answers them "leveldb.BytewiseComparator: does not match existing
// comparator" and the name of that, which is all that their operator gets to read.
class OrderOfNewerRelease : public rocksdb::Comparator {
 public:
  const char* Name() const override {
    return "of a newer release. The level of this cluster was raised, and this program is too old "
           "for it. Install and start the newer release";
  }
  int Compare(const rocksdb::Slice& a, const rocksdb::Slice& b) const override {
    return a.compare(b);
  }
  void FindShortestSeparator(std::string*, const rocksdb::Slice&) const override {}
  void FindShortSuccessor(std::string*) const override {}
};

rocksdb::ColumnFamilyOptions OptionsOf(const std::string& family) {
  // Never destroyed: the host of an embedded server may exit while the database is open.
  static const auto& order = *new OrderOfNewerRelease;
  rocksdb::ColumnFamilyOptions options;
  if (LevelOfFamily(family) > 0) options.comparator = &order;
  // RocksDB 9 defaults to a format that 7.8 cannot read. Stores and backups must move between
  // programs built with either.
  rocksdb::BlockBasedTableOptions table;
  table.format_version = 5;
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  return options;
}

bool IsDatabase(const std::string& path) {
  std::error_code error;
  return fs::exists(fs::path(path) / "CURRENT", error);
}

absl::Status SyncPath(const fs::path& path) {
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  const bool synced = fd >= 0 && fsync(fd) == 0;
  const int error = errno;
  if (fd >= 0) close(fd);
  return synced ? absl::OkStatus() : absl::ErrnoToStatus(error, path.string() + ": fsync");
}

}  // namespace

absl::StatusOr<std::unique_ptr<RocksDatabase>> RocksDatabase::Open(const std::string& path,
                                                                   IfMissing if_missing,
                                                                   uint32_t level_max) {
  if (if_missing == IfMissing::kFail && !IsDatabase(path)) {
    return absl::NotFoundError(
        absl::StrCat("no database in ", path, ": initialise it first, or correct the path"));
  }
  // RocksDB would take damage for the end of the log, and throw away what lies behind it.
  if (const absl::Status log = CheckWal(path); !log.ok()) return Damaged(path, log.message());
  std::unique_ptr<RocksDatabase> database(
      new RocksDatabase(path, std::make_shared<RocksWriter>(path)));
  SP_RETURN_IF_ERROR(database->OpenFamilies(level_max, false));
  return database;
}

absl::StatusOr<std::unique_ptr<RocksDatabase>> RocksDatabase::OpenRemains(const std::string& path,
                                                                          uint32_t level_max) {
  if (!IsDatabase(path)) return absl::NotFoundError(absl::StrCat("no database in ", path));
  std::unique_ptr<RocksDatabase> database(
      new RocksDatabase(path, std::make_shared<RocksWriter>(path)));
  SP_RETURN_IF_ERROR(database->OpenFamilies(level_max, true));
  return database;
}

RocksDatabase::RocksDatabase(std::string path, std::shared_ptr<RocksWriter> writer)
    : path_(std::move(path)), writer_(std::move(writer)), env_(NewRocksEnv()) {}

absl::Status RocksDatabase::OpenFamilies(uint32_t level_max, bool read_only) {
  rocksdb::DBOptions options;
  options.env = env_.get();
  options.create_if_missing = !read_only;
  options.info_log_level = rocksdb::WARN_LEVEL;
  options.keep_log_file_num = 4;
  options.max_file_opening_threads = 1;
  options.max_open_files = 256;
  options.listeners = {writer_};
  options.max_bgerror_resume_count = 0;  // after a failure the database is opened anew
  // All families that are there must be opened; a new database has only the default one.
  std::vector<std::string> names;
  if (!IsDatabase(path_) || !rocksdb::DB::ListColumnFamilies(options, path_, &names).ok()) {
    names = {rocksdb::kDefaultColumnFamilyName};
  }
  std::vector<rocksdb::ColumnFamilyDescriptor> families;
  for (const std::string& name : names) {
    if (LevelOfFamily(name) > level_max) {
      return absl::FailedPreconditionError(
          absl::StrCat("database ", path_, " is of a cluster whose feature level was raised to ",
                       LevelOfFamily(name), ", and this program knows levels up to ", level_max,
                       ": install and start a newer release"));
    }
    families.emplace_back(name, OptionsOf(name));
  }
  rocksdb::DB* db = nullptr;
  const rocksdb::Status status =
      read_only ? rocksdb::DB::OpenForReadOnly(options, path_, families, &families_, &db)
                : rocksdb::DB::Open(options, path_, families, &families_, &db);
  if (!status.ok()) return OpenError(path_, status);
  db_.reset(db);
  return absl::OkStatus();
}

RocksDatabase::~RocksDatabase() {
  for (rocksdb::ColumnFamilyHandle* family : families_) {
    SP_CHECK(db_->DestroyColumnFamilyHandle(family).ok());
  }
}

absl::StatusOr<rocksdb::ColumnFamilyHandle*> RocksDatabase::Family(const std::string& name) {
  for (rocksdb::ColumnFamilyHandle* family : families_) {
    if (family->GetName() == name) return family;
  }
  rocksdb::ColumnFamilyHandle* family = nullptr;
  const rocksdb::Status status = db_->CreateColumnFamily(OptionsOf(name), name, &family);
  if (!status.ok()) return RocksError(absl::StrCat(path_, ": making ", name), status);
  families_.push_back(family);
  return family;
}

absl::StatusOr<std::unique_ptr<KeyValueStore>> RocksDatabase::Store(const std::string& name) {
  const auto family = Family(name);
  if (!family.ok()) return family.status();
  return std::make_unique<RocksStore>(db_.get(), *writer_, *family, absl::StrCat(path_, " ", name));
}

absl::StatusOr<std::unique_ptr<ReplicatedLog>> RocksDatabase::Log(const std::string& name,
                                                                  Reactor& reactor) {
  const auto family = Family(name);
  if (!family.ok()) return family.status();
  auto log =
      RocksLog::Open(*this, db_.get(), *writer_, *family, absl::StrCat(path_, " ", name), reactor);
  if (!log.ok()) return log.status();
  return std::unique_ptr<ReplicatedLog>(*std::move(log));
}

absl::Status RocksDatabase::BeginLog(const std::string& name, uint64_t index) {
  const auto family = Family(name);
  if (!family.ok()) return family.status();
  return RocksLog::Begin(*db_, *writer_, *family, absl::StrCat(path_, " ", name), index);
}

void RocksDatabase::OnFailure(absl::AnyInvocable<void(const absl::Status&)> tell) {
  writer_->OnFailure(std::move(tell));
}

// RocksDB syncs its list of families with every change of it.
absl::Status RocksDatabase::RequireLevel(uint32_t level) {
  return Family(absl::StrCat(kLevelPrefix, level)).status();
}

absl::Status RocksDatabase::Backup(const std::string& to_path) {
  std::error_code error;
  if (fs::exists(to_path, error)) {
    return absl::AlreadyExistsError(
        absl::StrCat("backup directory ", to_path, " exists: choose another name"));
  }
  const std::string what = absl::StrCat("backup of ", path_, " to ", to_path);
  const fs::path absolute = fs::absolute(to_path, error);
  rocksdb::Checkpoint* raw = nullptr;
  rocksdb::Status status = rocksdb::Checkpoint::Create(db_.get(), &raw);
  const std::unique_ptr<rocksdb::Checkpoint> checkpoint(raw);
  if (status.ok()) status = checkpoint->CreateCheckpoint(absolute.string());
  if (!status.ok()) return RocksError(what, status);
  RocksDatabase copy(absolute, std::make_shared<RocksWriter>(absolute));
  SP_RETURN_IF_ERROR(copy.OpenFamilies(UINT32_MAX, false));  // begins its log, which it has not yet
  return SyncPath(absolute.parent_path());
}

absl::Status RocksDatabase::Restore(const std::string& backup_path, const std::string& to_path) {
  std::error_code error;
  if (!IsDatabase(backup_path)) {
    return absl::NotFoundError(absl::StrCat("no backup in ", backup_path, ": correct the path"));
  }
  if (fs::exists(to_path, error)) {
    return absl::AlreadyExistsError(
        absl::StrCat(to_path, " exists: move it away before a restore"));
  }
  // Under another name until it is whole, so that half a restore is never opened.
  const fs::path partial = to_path + ".partial";
  fs::remove_all(partial, error);
  fs::copy(backup_path, partial, fs::copy_options::recursive, error);
  if (error) {
    return absl::InternalError(
        absl::StrCat("restore of ", backup_path, " to ", to_path, ": ", error.message()));
  }
  for (const fs::directory_entry& file : fs::directory_iterator(partial, error)) {
    SP_RETURN_IF_ERROR(SyncPath(file.path()));
  }
  SP_RETURN_IF_ERROR(SyncPath(partial));
  fs::rename(partial, to_path, error);
  if (error) return absl::InternalError(absl::StrCat(to_path, ": ", error.message()));
  const fs::path parent = fs::path(to_path).parent_path();
  return SyncPath(parent.empty() ? fs::path(".") : parent);
}

}  // namespace storpool::env
