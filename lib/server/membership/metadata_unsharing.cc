// UnshareMetadata: the log comes back into the store of the folder.
#include <filesystem>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/env/etcd/etcd_supervisor.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/metadata/state/replica.h"
#include "lib/server/membership/etcd_place.h"
#include "lib/server/membership/metadata_sharing.h"
#include "lib/server/membership/own_member.h"
#include "lib/server/metadata_store/metadata_folder.h"
#include "lib/server/metadata_store/metadata_store.h"

namespace storpool::server {
namespace {

constexpr Duration kStepLimit = Duration::Seconds(60);

// The daemon of the folder once more, which takes the lead and decides nothing.
class LastDaemon {
 public:
  LastDaemon(const std::string& folder, MetadataLogFile& file, env::Entropy& entropy,
             env::LogSink& sink)
      : folder_(folder), file_(file), entropy_(entropy), sink_(sink) {}

  // Reads all of the log, lets the store go on from there, and ends it.
  absl::Status TakeLog(embed::MetadataStore& store, const embed::ClusterFile& cluster) {
    SP_RETURN_IF_ERROR(Connect(cluster));
    std::optional<absl::Status> halted;
    shared_log::SharedLog log(reactor_, *etcd_, entropy_, SharedLogOptions(cluster, file_, ""),
                              {[](const shared_log::SharedLog::Leader&) {},
                               [&halted](const absl::Status& why) { halted = why; }});
    metadata::Replica replica(store.state(), log, sink_);
    SP_RETURN_IF_ERROR(replica.Start([&halted] {
      halted = absl::FailedPreconditionError(
          "this daemon's state is out of date: unshare the directory of a recent leader");
    }));
    const auto leads = [&log] { return log.leader().here && !log.daemons().empty(); };
    reactor_.RunUntil([&] { return halted.has_value() || leads(); }, kStepLimit);
    // An earlier attempt has ended it, when all of it was here.
    if (halted && file_.ends && absl::IsDataLoss(*halted)) return absl::OkStatus();
    if (halted) return *halted;
    if (!leads()) return WhyNotLeading(log);
    if (log.daemons().size() > 1) {
      return absl::FailedPreconditionError(
          absl::StrCat(log.daemons().size() - 1,
                       " more metadata daemons share this log: remove them first ('metadata "
                       "status', 'metadata remove')"));
    }
    SP_RETURN_IF_ERROR(store.TakeBackLog(replica.state().applied(), log.leader().term));
    file_.ends = true;
    SP_RETURN_IF_ERROR(SaveMetadataLogFile(folder_, file_));
    std::optional<absl::Status> ended;
    log.End([&ended](absl::Status status) { ended = std::move(status); });
    reactor_.RunUntil([&ended] { return ended.has_value(); }, kStepLimit);
    return ended.value_or(absl::UnavailableError("etcd does not answer: try again"));
  }

 private:
  absl::Status Connect(const embed::ClusterFile& cluster) {
    EtcdPlace place = file_.etcd;
    if (place.own) {
      const absl::StatusOr<env::EtcdMemberConfig> kept =
          PrepareOwnMember(folder_, file_, ClusterKeys{embed::KeysOf(cluster).back()});
      if (!kept.ok()) return kept.status();
      place = PlaceWithOwnMember(*kept, place.members);
      auto supervisor = env::EtcdSupervisor::Start(
          reactor_, {*kept, {}, false, &sink_},
          {[] {}, [](const std::vector<std::string>&) {},
           [] { return absl::AbortedError("its etcd member keeps exiting"); }});
      if (!supervisor.ok()) return supervisor.status();
      supervisor_ = *std::move(supervisor);
    }
    auto etcd = ConnectEtcd(place, reactor_);
    if (!etcd.ok()) return etcd.status();
    etcd_ = *std::move(etcd);
    return absl::OkStatus();
  }

  absl::Status WhyNotLeading(const shared_log::SharedLog& log) const {
    const shared_log::SharedLog::Leader& leader = log.leader();
    if (leader.address.empty()) {
      return absl::UnavailableError(absl::StrCat(
          "etcd commits nothing (", log.progress().error(),
          "): start its members; if most are permanently lost, run 'storpoolctl metadata restore ",
          folder_, " NEWFOLDER'"));
    }
    return absl::FailedPreconditionError(
        absl::StrCat("the metadata daemon at ", leader.address,
                     " leads: remove the others first ('metadata remove')"));
  }

  const std::string folder_;
  MetadataLogFile& file_;
  env::Entropy& entropy_;
  env::LogSink& sink_;
  env::PosixReactor reactor_;
  std::unique_ptr<env::EtcdSupervisor> supervisor_;
  std::unique_ptr<env::EtcdStore> etcd_;
};

// No daemon has run since the log was to move, so it is still in the folder's store, and whole.
absl::Status StayUnshared(const std::string& folder, const MetadataLogFile& file) {
  SP_RETURN_IF_ERROR(RemoveMetadataLogFile(folder));
  env::PosixReactor reactor;
  if (embed::OpenMetadataStore(folder, reactor).ok()) return absl::OkStatus();
  SP_RETURN_IF_ERROR(SaveMetadataLogFile(folder, file));
  return absl::FailedPreconditionError(
      "its log is being moved to etcd: start storpool_metadata, wait until it leads, and try "
      "again");
}

absl::Status TakeLogBack(const std::string& folder, MetadataLogFile& file, env::Entropy& entropy,
                         env::LogSink& sink) {
  const absl::StatusOr<embed::ClusterFile> cluster =
      embed::LoadClusterFile(embed::ClusterFilePath(folder));
  if (!cluster.ok()) return cluster.status();
  env::PosixReactor reactor;
  const auto store = embed::OpenMetadataStore(folder, reactor);
  if (!store.ok()) return store.status();
  if (!(*store)->damage().ok()) return (*store)->damage();
  SP_RETURN_IF_ERROR(LastDaemon(folder, file, entropy, sink).TakeLog(**store, *cluster));
  return RemoveMetadataLogFile(folder);
}

}  // namespace

absl::Status UnshareMetadata(const std::string& folder, env::Entropy& entropy, env::LogSink& sink) {
  absl::StatusOr<std::optional<MetadataLogFile>> file = LoadMetadataLogFile(folder);
  if (!file.ok()) return file.status();
  if (!file->has_value()) {
    return absl::FailedPreconditionError(
        absl::StrCat("the log of ", folder, " is already local: it is not shared"));
  }
  if ((*file)->joins && !(*file)->begins) {
    return absl::FailedPreconditionError(
        absl::StrCat("no daemon has run on ", folder,
                     " since it joined: remove it, and unshare the leader's directory"));
  }
  SP_RETURN_IF_ERROR((*file)->begins ? StayUnshared(folder, **file)
                                     : TakeLogBack(folder, **file, entropy, sink));
  std::error_code error;  // what is left there does no harm
  std::filesystem::remove_all(OwnMemberFolder(folder), error);
  return absl::OkStatus();
}

}  // namespace storpool::server
