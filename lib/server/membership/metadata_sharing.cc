#include "lib/server/membership/metadata_sharing.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/env/rocksdb/rocks_database.h"
#include "lib/metadata/state/core/keys.h"
#include "lib/metadata/state/replica.h"
#include "lib/metadata/state/restore/backup.h"
#include "lib/model/cluster_level.h"
#include "lib/server/metadata_store/metadata_folder.h"
#include "lib/server/metadata_store/metadata_store.h"

namespace storpool::server {
namespace {

constexpr Duration kPatience = Duration::Seconds(600);  // for a long log
constexpr size_t kDigestBytes = 16;

// Everything that the embedded log says is in the state, durably.
absl::Status CatchUp(embed::MetadataStore& store, env::PosixReactor& reactor) {
  const auto sink = env::FileLog::ToStderr(env::LogLevel::kWarning);
  metadata::Replica replica(store.state(), store.log(), *sink);
  bool gap = false;
  SP_RETURN_IF_ERROR(replica.Start([&gap] { gap = true; }));
  const auto done = [&] { return gap || replica.state().applied() >= store.log().last_index(); };
  if (!reactor.RunUntil(done, kPatience)) {
    return absl::DeadlineExceededError("reading the metadata log timed out; try again");
  }
  return gap ? absl::DataLossError("the state of metadata is older than its log: restore a backup")
             : absl::OkStatus();
}

// From here on the histories of this log and of another one that began with the same entries are
// told apart.
absl::Status BeginHistory(env::KeyValueStore& state, env::Entropy& entropy) {
  std::string digest(kDigestBytes, '\0');
  entropy.Fill({reinterpret_cast<uint8_t*>(digest.data()), digest.size()});
  env::KeyValueBatch batch;
  batch.Put(metadata::kDigestKey, std::move(digest));
  return state.Write(batch, true);
}

// Of a daemon that has not run yet.
MetadataLogFile NewLogFile(const EtcdPlace& etcd, env::Entropy& entropy) {
  MetadataLogFile file;
  file.daemon = DrawDaemonName(entropy);
  file.etcd = etcd;
  file.enters = etcd.own.has_value();
  file.joins = true;
  return file;
}

}  // namespace

absl::Status ShareMetadata(const std::string& folder, const EtcdPlace& etcd,
                           env::Entropy& entropy) {
  const auto there = LoadMetadataLogFile(folder);
  if (!there.ok()) return there.status();
  if (there->has_value()) {
    return absl::AlreadyExistsError(absl::StrCat("the log of ", folder, " is shared already"));
  }
  env::PosixReactor reactor;
  const auto store = embed::OpenMetadataStore(folder, reactor);
  if (!store.ok()) return store.status();
  SP_RETURN_IF_ERROR(CatchUp(**store, reactor));
  SP_RETURN_IF_ERROR(BeginHistory((*store)->state(), entropy));
  SP_RETURN_IF_ERROR((*store)->RequireLevel(embed::kFirstLevelWithSharedLogs));
  MetadataLogFile file = NewLogFile(etcd, entropy);
  file.begins = true;
  SP_RETURN_IF_ERROR(SaveMetadataLogFile(folder, file));
  return embed::SetWasShared(folder, false);
}

absl::Status JoinMetadata(const std::string& folder, const embed::ClusterFile& cluster,
                          const std::string& backup, const EtcdPlace& etcd, env::Entropy& entropy) {
  SP_RETURN_IF_ERROR(embed::CheckNoStore(folder));
  SP_RETURN_IF_ERROR(embed::MakeFolder(folder));
  const absl::StatusOr<std::string> path = embed::BeginStore(folder);
  if (!path.ok()) return path.status();
  {
    auto database = env::RocksDatabase::Open(*path, env::RocksDatabase::IfMissing::kCreate,
                                             model::kClusterLevelMax);
    if (!database.ok()) return database.status();
    const auto state = (*database)->Store("state");
    if (!state.ok()) return state.status();
    const std::string uuid(cluster.uuid.begin(), cluster.uuid.end());
    SP_RETURN_IF_ERROR(metadata::Install(backup, uuid, **state));
    metadata::State loaded(**state);
    SP_RETURN_IF_ERROR(loaded.Load());
    const uint32_t level = std::max(loaded.cluster_level(), embed::kFirstLevelWithSharedLogs);
    SP_RETURN_IF_ERROR((*database)->RequireLevel(level));
  }
  SP_RETURN_IF_ERROR(
      env::WriteFileDurably(embed::ClusterFilePath(folder), embed::FormatClusterFile(cluster)));
  // Before the store: with one and without this file the daemon would lead alone.
  SP_RETURN_IF_ERROR(SaveMetadataLogFile(folder, NewLogFile(etcd, entropy)));
  return embed::FinishStore(folder);
}

}  // namespace storpool::server
