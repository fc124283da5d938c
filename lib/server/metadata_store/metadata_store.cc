#include "lib/server/metadata_store/metadata_store.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <optional>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/digest.h"
#include "lib/env/memory/memory_key_value.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/posix/posix_clock.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/env/rocksdb/rocks_database.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/core/keys.h"
#include "lib/metadata/state/restore/backup.h"
#include "lib/metadata/state/restore/metadata_copy.h"
#include "lib/model/cluster_level.h"
#include "lib/server/config/token_file.h"
#include "lib/server/metadata_store/metadata_folder.h"
#include "lib/server/metadata_store/metadata_log_file.h"

namespace storpool::embed {
namespace {

constexpr char kTermKey[] = "term";
constexpr char kLogName[] = "log";
constexpr Duration kPatience = Duration::Seconds(60);  // for the disk below the log

using IfMissing = env::RocksDatabase::IfMissing;
absl::StatusOr<std::unique_ptr<env::RocksDatabase>> OpenDatabase(const std::string& path,
                                                                 IfMissing if_missing) {
  return env::RocksDatabase::Open(path, if_missing, model::kClusterLevelMax);
}

absl::StatusOr<uint64_t> NextTerm(env::KeyValueStore& store) {
  const absl::StatusOr<std::string> last = store.Get(kTermKey);
  uint64_t term = 0;
  if (last.ok() && !absl::SimpleAtoi(*last, &term)) {
    return absl::DataLossError(absl::StrCat("the term \"", *last, "\" is not a number"));
  }
  if (!last.ok() && !absl::IsNotFound(last.status())) return last.status();
  env::KeyValueBatch batch;
  batch.Put(kTermKey, absl::StrCat(++term));
  if (absl::Status s = store.Write(batch, true); !s.ok()) return s;
  return term;
}

// A restored cluster is led in a term above any that its nodes and clients have seen, whom a lower
// one would tell nothing. How many there were is lost with the folder; there was none a second.
absl::Status BeginTermAnew(env::KeyValueStore& store) {
  env::KeyValueBatch batch;
  batch.Put(kTermKey, absl::StrCat(env::PosixClock().WallSeconds()));
  return store.Write(batch, true);
}

// The cluster file of the folder, made unless it is there.
absl::StatusOr<ClusterFile> TakeClusterFile(const std::string& folder, const std::string& name,
                                            env::Entropy& entropy, Doors doors) {
  const std::string path = ClusterFilePath(folder);
  absl::StatusOr<ClusterFile> there = LoadClusterFile(path);
  if (absl::IsNotFound(there.status())) return CreateClusterFile(path, name, entropy, doors);
  if (there.ok() && there->name != name) {
    return absl::AlreadyExistsError(absl::StrCat(path, " belongs to cluster ", there->name,
                                                 ", not ", name, "; specify another directory"));
  }
  return there;
}

std::vector<metadata::Command> FirstCommands(const ClusterFile& cluster, Doors doors) {
  std::vector<metadata::Command> commands;
  metadata::InitCluster& init = *commands.emplace_back().mutable_init();
  init.set_uuid(cluster.uuid.data(), cluster.uuid.size());
  init.set_name(cluster.name);
  init.set_secret(std::string(AsText(SecretKey(cluster.secret))));
  if (doors == Doors::kLocked) {
    commands.emplace_back().mutable_raise_cluster_level()->set_to(model::kClusterLevelMax);
    commands.emplace_back().mutable_lock();
  }
  return commands;
}

// The first entries of the log, applied and durable.
absl::Status ProposeInit(const std::string& path, const std::vector<metadata::Command>& commands) {
  env::PosixReactor reactor;
  auto database = OpenDatabase(path, IfMissing::kCreate);
  if (!database.ok()) return database.status();
  auto state = (*database)->Store("state");
  if (!state.ok()) return state.status();
  auto log = (*database)->Log(kLogName, reactor);
  if (!log.ok()) return log.status();
  const auto sink = env::FileLog::ToStderr(env::LogLevel::kWarning);
  metadata::Replica replica(**state, **log, *sink);
  SP_RETURN_IF_ERROR(replica.Start([] {}));  // there is no gap in a log without entries
  metadata::Leader leader(reactor, replica, **log, *sink);
  SP_RETURN_IF_ERROR(leader.Start());
  for (const metadata::Command& command : commands) {
    std::optional<absl::Status> done;
    leader.Propose(command, [&done](absl::StatusOr<metadata::CommandResult> result) {
      done = result.status();
    });
    if (!reactor.RunUntil([&done] { return done.has_value(); }, kPatience)) {
      return absl::DeadlineExceededError(
          absl::StrCat(path, " does not answer; check the system log"));
    }
    SP_RETURN_IF_ERROR(*done);
  }
  return absl::OkStatus();
}

// The state is made of the log, so it is never ahead of it.
absl::Status CheckLogReaches(const env::KeyValueStore& state, const env::ReplicatedLog& log) {
  const absl::StatusOr<std::string> value = state.Get(metadata::kAppliedKey);
  uint64_t applied = 0;
  if (!value.ok() || !metadata::DecodeKey(*value, applied)) return absl::OkStatus();  // Load tells
  if (applied <= log.last_index()) return absl::OkStatus();
  return absl::DataLossError(absl::StrCat("the log of metadata ends at entry ", log.last_index(),
                                          ", but its state is at entry ", applied,
                                          ": restore it from a backup"));
}

// `damage`, with the way out for whoever has no backup, or an old one.
absl::Status OrRemains(const absl::Status& damage, const std::string& folder) {
  return absl::DataLossError(
      absl::StrCat(damage.message(),
                   "; without a backup, recover the state from before the damage: storpoolctl ",
                   "metadata restore ", folder, " NEWFOLDER"));
}

// A file; or a folder of metadata that is damaged, as it was before that.
absl::StatusOr<std::string> ReadBackup(const std::string& path) {
  std::error_code error;
  if (std::filesystem::is_directory(path, error)) {
    auto remains = env::RocksDatabase::OpenRemains(StorePath(path), model::kClusterLevelMax);
    if (!remains.ok()) return remains.status();
    const auto state = (*remains)->Store("state");
    if (!state.ok()) return state.status();
    std::string backup;
    SP_RETURN_IF_ERROR(
        metadata::Backup(**state, [&backup](std::string_view piece) { backup += piece; }));
    return backup;
  }
  std::ifstream file(path, std::ios::binary);
  if (!file) return absl::NotFoundError(absl::StrCat("there is no backup ", path));
  return std::string{std::istreambuf_iterator<char>(file), std::istreambuf_iterator<char>()};
}

absl::Status CopyIfMissing(const std::string& from, const std::string& to) {
  std::ifstream file(from, std::ios::binary);
  if (!file || std::ifstream(to).good()) return absl::OkStatus();
  return env::WriteFileDurably(to, std::string(std::istreambuf_iterator<char>(file), {}));
}

// The database, if all of the state can be read.
absl::StatusOr<std::unique_ptr<env::RocksDatabase>> ReadWhole(
    std::unique_ptr<env::RocksDatabase> database) {
  const auto state = database->Store("state");
  if (!state.ok()) return state.status();
  SP_RETURN_IF_ERROR((*state)->Scan("", [](std::string_view, std::string_view) { return true; }));
  return database;
}

// An empty store in place of a damaged one, for a daemon that shares its log: it takes the state of
// another. What can be read of the damaged one stays beside it.
absl::StatusOr<std::unique_ptr<env::RocksDatabase>> BeginAnew(const std::string& folder) {
  std::error_code error;
  const std::string aside = folder + "/store.damaged";
  std::filesystem::remove_all(aside, error);
  if (!error) std::filesystem::rename(StorePath(folder), aside, error);
  if (error) return absl::ErrnoToStatus(error.value(), absl::StrCat("cannot write to ", folder));
  const absl::StatusOr<std::string> path = BeginStore(folder);
  if (!path.ok()) return path.status();
  {
    const auto made = OpenDatabase(*path, IfMissing::kCreate);
    if (!made.ok()) return made.status();
    SP_RETURN_IF_ERROR((*made)->RequireLevel(kFirstLevelWithSharedLogs));
  }
  SP_RETURN_IF_ERROR(FinishStore(folder));
  return OpenDatabase(StorePath(folder), IfMissing::kFail);
}

}  // namespace

MetadataStore::MetadataStore() = default;
MetadataStore::~MetadataStore() = default;

absl::Status MetadataStore::TakeBackLog(uint64_t index, uint64_t term) {
  env::KeyValueBatch batch;
  batch.Put(kTermKey, absl::StrCat(std::max(term, term_)));
  SP_RETURN_IF_ERROR(daemon_->Write(batch, true));
  return database_->BeginLog(kLogName, index);
}

absl::Status MetadataStore::RequireLevel(uint32_t level) { return database_->RequireLevel(level); }

absl::StatusOr<std::unique_ptr<MetadataStore>> OpenMetadataStore(
    const std::string& folder, env::Reactor& reactor,
    absl::AnyInvocable<void(const absl::Status&)> on_failure) {
  if (access(StorePath(folder).c_str(), R_OK | W_OK | X_OK) != 0) {
    const int error = errno;
    if (error == EACCES) {
      return absl::PermissionDeniedError(absl::StrCat(
          "this user may not use ", folder,
          ": give it to the user that runs storpool_metadata (chown -R storpool: ", folder, ")"));
    }
    if (error != ENOENT && error != ENOTDIR)
      return absl::ErrnoToStatus(error, "cannot use " + folder);
    return absl::NotFoundError(absl::StrCat("there is no metadata in ", folder,
                                            "; create it: storpoolctl metadata init ", folder));
  }
  const auto shared = server::LoadMetadataLogFile(folder);
  if (!shared.ok()) return shared.status();
  std::unique_ptr<MetadataStore> store(new MetadataStore);
  auto database = OpenDatabase(StorePath(folder), IfMissing::kFail);
  if (database.ok() && shared->has_value()) database = ReadWhole(*std::move(database));
  if (absl::IsDataLoss(database.status())) {
    if (!shared->has_value()) return OrRemains(database.status(), folder);
    store->damage_ = database.status();
    database = BeginAnew(folder);
  }
  if (!database.ok()) return database.status();
  store->database_ = *std::move(database);
  auto state = store->database_->Store("state");
  if (!state.ok()) return state.status();
  store->state_ = *std::move(state);
  auto daemon = store->database_->Store("daemon");
  if (!daemon.ok()) return daemon.status();
  store->daemon_ = *std::move(daemon);
  if (!shared->has_value()) {
    auto log = store->database_->Log(kLogName, reactor);
    if (absl::IsDataLoss(log.status())) return OrRemains(log.status(), folder);
    if (!log.ok()) return log.status();
    store->log_ = *std::move(log);
    if (absl::Status s = CheckLogReaches(*store->state_, *store->log_); !s.ok()) {
      return OrRemains(s, folder);
    }
  }
  const absl::StatusOr<uint64_t> term = NextTerm(*store->daemon_);
  if (!term.ok()) return term.status();
  store->term_ = *term;
  if (on_failure) store->database_->OnFailure(std::move(on_failure));
  return store;
}

absl::StatusOr<ClusterFile> InitMetadata(const std::string& folder, const std::string& cluster_name,
                                         env::Entropy& entropy, Doors doors) {
  SP_RETURN_IF_ERROR(CheckNoStore(folder));
  SP_RETURN_IF_ERROR(MakeFolder(folder));
  absl::StatusOr<ClusterFile> cluster = TakeClusterFile(folder, cluster_name, entropy, doors);
  if (!cluster.ok()) return cluster;
  SP_RETURN_IF_ERROR(InitMetadataStore(folder, *cluster, doors, {}));
  return cluster;
}

absl::Status InitMetadataStore(const std::string& folder, const ClusterFile& cluster, Doors doors,
                               const std::vector<metadata::Command>& more) {
  const absl::StatusOr<std::string> store = BeginStore(folder);
  if (!store.ok()) return store.status();
  std::vector<metadata::Command> commands = FirstCommands(cluster, doors);
  commands.insert(commands.end(), more.begin(), more.end());
  SP_RETURN_IF_ERROR(ProposeInit(*store, commands));
  return FinishStore(folder);
}

// `backup` names `content` in errors.
static absl::Status RestoreFrom(const std::string& content, const std::string& backup,
                                const std::string& folder,
                                metadata::ContinueFrom from = metadata::ContinueFrom::kNewest) {
  if (absl::Status s = MakeFolder(folder); !s.ok()) return s;
  const absl::StatusOr<ClusterFile> cluster = LoadClusterFile(ClusterFilePath(folder));
  if (!cluster.ok() && !absl::IsNotFound(cluster.status())) return cluster.status();
  const absl::StatusOr<std::string> store = BeginStore(folder);
  if (!store.ok()) return store.status();
  {
    auto database = OpenDatabase(*store, IfMissing::kCreate);
    if (!database.ok()) return database.status();
    auto state = (*database)->Store("state");
    if (!state.ok()) return state.status();
    const absl::Status restored = metadata::Restore(content, **state, from);
    if (!restored.ok()) {
      return absl::Status(restored.code(), absl::StrCat(backup, ": ", restored.message()));
    }
    metadata::State loaded(**state);
    if (absl::Status s = loaded.Load(); !s.ok()) return s;
    if (cluster.ok() &&
        loaded.cluster().uuid() != std::string(cluster->uuid.begin(), cluster->uuid.end())) {
      return absl::FailedPreconditionError(
          absl::StrCat(backup, " belongs to another cluster than ", ClusterFilePath(folder)));
    }
    if (loaded.cluster_level() > model::kClusterLevelMin) {
      const absl::Status closed = (*database)->RequireLevel(loaded.cluster_level());
      if (!closed.ok()) return closed;
    }
    auto daemon = (*database)->Store("daemon");
    if (!daemon.ok()) return daemon.status();
    if (absl::Status s = BeginTermAnew(**daemon); !s.ok()) return s;
  }
  SP_RETURN_IF_ERROR(SetWasShared(folder, metadata::WasShared(content)));
  return FinishStore(folder);
}

absl::Status RestoreMetadata(const std::string& backup, const std::string& folder,
                             metadata::ContinueFrom from) {
  SP_RETURN_IF_ERROR(CheckNoStore(folder));
  const absl::StatusOr<std::string> content = ReadBackup(backup);
  if (!content.ok()) return content.status();
  SP_RETURN_IF_ERROR(RestoreFrom(*content, backup, folder, from));
  // A directory also has the secrets that a backup file lacks.
  SP_RETURN_IF_ERROR(CopyIfMissing(ClusterFilePath(backup), ClusterFilePath(folder)));
  return CopyIfMissing(server::TokenFilePath(backup), server::TokenFilePath(folder));
}

absl::Status ReadMetadataRecords(const std::string& folder, metadata::Records& records) {
  auto remains = env::RocksDatabase::OpenRemains(StorePath(folder), model::kClusterLevelMax);
  if (!remains.ok()) return remains.status();
  const auto state = (*remains)->Store("state");
  return state.ok() ? records.Load(**state) : state.status();
}

absl::StatusOr<metadata::Rebuilt> RebuildMetadata(const metadata::DiskSummaries& disks,
                                                  const std::string& folder) {
  SP_RETURN_IF_ERROR(CheckNoStore(folder));
  const absl::StatusOr<ClusterFile> cluster = LoadClusterFile(ClusterFilePath(folder));
  if (absl::IsNotFound(cluster.status())) {
    return absl::NotFoundError(
        absl::StrCat("copy the cluster file of any node to ", ClusterFilePath(folder), " first"));
  }
  if (!cluster.ok()) return cluster.status();
  env::MemoryKeyValueStore store;
  const std::string uuid(cluster->uuid.begin(), cluster->uuid.end());
  // Backups hold this key, so after a rotation it must not be that of the secret in use.
  Digest seal_key = SecretKey(cluster->secret);
  if (cluster->secret_number > 1) seal_key = KeyedDigest(seal_key, "rebuilt metadata");
  absl::StatusOr<metadata::Rebuilt> rebuilt =
      metadata::Rebuild(disks, uuid, AsText(seal_key), store, KeysOf(*cluster));
  if (!rebuilt.ok()) return rebuilt;
  std::string content;
  SP_RETURN_IF_ERROR(
      metadata::Backup(store, [&content](std::string_view piece) { content += piece; }));
  SP_RETURN_IF_ERROR(RestoreFrom(content, "the metadata copy on the disks", folder));
  return rebuilt;
}

}  // namespace storpool::embed
