#include "lib/server/membership/metadata_log.h"

#include <algorithm>
#include <fstream>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/check.h"
#include "lib/env/etcd/host_checks.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/health/metadata_health.h"
#include "lib/metadata/shared_log/shared_log.h"
#include "lib/metadata/state/core/keys.h"
#include "lib/metadata/state/state.h"
#include "lib/remedy/remedy.h"
#include "lib/server/config/token_file.h"
#include "lib/server/listeners/host_keyring.h"
#include "lib/server/membership/etcd_place.h"
#include "lib/server/membership/metadata_group.h"
#include "lib/server/membership/own_member.h"
#include "lib/server/metadata_store/metadata_folder.h"
#include "lib/server/metadata_store/metadata_log_file.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::server {
namespace {

constexpr Duration kBeginAgain = Duration::Millis(500);
constexpr Duration kCheckKeysEvery = Duration::Seconds(1);
// All daemons see a new phase together. They restart their etcd members this far apart, and only
// while all members answer, or when that has not happened for long.
constexpr Duration kRestartsApart = Duration::Seconds(4);
constexpr Duration kRestartPatience = Duration::Seconds(30);
constexpr Duration kRestartTakes = Duration::Seconds(15);  // until every daemon has seen its end

bool IsLoopback(const std::string& address) {
  return absl::StartsWith(address, "127.") || absl::StartsWith(address, "localhost:") ||
         absl::StartsWith(address, "[::1]:");
}

// Others are told to come there.
absl::Status CheckReachable(const std::string& address, const EtcdPlace& etcd) {
  const std::string host = address.substr(0, address.rfind(':'));
  const bool any = host.empty() || host == "0.0.0.0" || host == "[::]";
  const bool all_here = etcd.own
                            ? IsLoopback(etcd.own->client_address)
                            : std::all_of(etcd.members.begin(), etcd.members.end(), IsLoopback);
  if (!any && !absl::EndsWith(address, ":0") && (all_here || !IsLoopback(address))) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      absl::StrCat("other daemons cannot reach this daemon at ", address,
                   ": for high availability it must listen on an address that they can reach "
                   "(--listen=HOST:PORT, or STORPOOL_METADATA_LISTEN)"));
}

// The other members know this one by its address. A copy of the directory on another machine looks
// the same as a move, so the operator decides.
absl::Status CheckNotMoved(const std::string& folder, const MetadataLogFile& file,
                           const OwnMember& own) {
  const absl::Status listens = env::CheckCanListen(own.peer_address);
  if (!absl::IsNotFound(listens)) return absl::OkStatus();
  const bool others_have_quorum = file.etcd.members.size() >= (file.enters ? 1u : 3u);
  const remedy::Steps rejoin = {{"storpoolctl metadata remove $0 force", file.daemon},
                                "storpoolctl metadata add",
                                {"mv -T --backup=numbered $0 $0.old", folder},
                                {"storpoolctl metadata join TICKET folder $0", folder},
                                {"chown -R --reference=$0.old $0", folder}};
  const remedy::Remedy renumber = remedy::Make(
      "If the address has changed permanently, run '{command}'", {"storpoolctl cluster renumber"});
  const remedy::Remedy by_hand =
      others_have_quorum
          ? remedy::Make("join again", rejoin)
          : remedy::Make("stop all metadata daemons and continue from this one alone",
                         health::RestoreSteps(folder));
  return absl::FailedPreconditionError(absl::StrCat(
      listens.message(), ". ", remedy::RenderedFor(remedy::RunnerOfProcess(), renumber).text(),
      "; on a host that was set up by hand, ", by_hand.text(), ": ",
      absl::StrJoin(by_hand.commands(), "; ")));
}

// The log of a cluster is found by its uuid.
absl::Status CheckCluster(const embed::MetadataStore& store, const embed::ClusterFile& cluster,
                          const std::string& folder) {
  const absl::StatusOr<std::string> record = store.state().Get(metadata::kClusterKey);
  if (absl::IsNotFound(record.status())) return absl::OkStatus();  // it has yet to take a state
  metadata::ClusterRecord known;
  if (!record.ok()) return record.status();
  if (known.ParseFromString(*record) &&
      known.uuid() == std::string(cluster.uuid.begin(), cluster.uuid.end())) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(
      absl::StrCat(embed::ClusterFilePath(folder),
                   " and the metadata in its directory belong to different clusters: copy the file "
                   "again from another machine"));
}

class EmbeddedLog final : public MetadataLog {
 public:
  EmbeddedLog(embed::MetadataStore& store, Events events)
      : store_(store), events_(std::move(events)) {}
  env::ReplicatedLog& log() override { return store_.log(); }
  void Start() override { events_.lead_here(store_.term()); }

 private:
  embed::MetadataStore& store_;
  const Events events_;
};

class SharedMetadataLog final : public MetadataLog {
 public:
  struct Place {
    std::string folder;
    MetadataLogFile file;
    embed::ClusterFile cluster;
    std::string address;
    std::shared_ptr<const Keyring> keyring;
    ClusterKeys keys;  // with which its etcd member starts
  };

  // `etcd` is as this daemon reaches it.
  SharedMetadataLog(Place place, embed::MetadataStore& store, const EtcdPlace& etcd,
                    std::unique_ptr<env::EtcdStore> shared, env::Reactor& reactor, Events events)
      : place_(std::move(place)),
        file_(place_.file),
        prefix_(LogPrefix(place_.cluster)),
        store_(store),
        etcd_(etcd),
        reactor_(reactor),
        shared_(std::move(shared)),
        events_(std::move(events)),
        log_(reactor, *shared_, entropy_, SharedLogOptions(place_.cluster, file_, place_.address),
             LogEvents()),
        group_(reactor, entropy_, log_, *place_.keyring, embed::AbsoluteFolder(place_.folder),
               [this] { return Welcome(); }),
        begin_(reactor, [this] { Begin(); }),
        check_keys_(reactor, [this] { CheckKeys(); }) {
    group_.set_keys(place_.keys);
    group_.set_is_witness(events_.is_witness);
    check_keys_.StartIn(kCheckKeysEvery);
  }

  absl::Status FollowHealth() {
    auto health = FollowEtcdHealth(etcd_, reactor_);
    if (!health.ok()) return health.status();
    group_.set_health(*std::move(health));
    return absl::OkStatus();
  }

  // Runs the member of etcd that belongs to this daemon.
  absl::Status Keep(const env::EtcdMemberConfig& kept, env::LogSink& sink) {
    env::EtcdSupervisor::Options options{kept, file_.etcd.members, file_.enters, &sink};
    std::erase(options.others, kept.client_address);
    auto supervisor = env::EtcdSupervisor::Start(
        reactor_, std::move(options),
        {[this] {
           file_.enters = false;
           SaveFile();
         },
         [this](const std::vector<std::string>& members) { UseMembers(members); },
         [this] {
           file_.enters = true;
           return SaveMetadataLogFile(place_.folder, file_);
         }});
    if (!supervisor.ok()) return supervisor.status();
    supervisor_ = *std::move(supervisor);
    sink_ = &sink;
    group_.set_supervisor(supervisor_.get());
    return absl::OkStatus();
  }

  env::ReplicatedLog& log() override { return log_; }
  api::MetadataGroup* group() override { return &group_; }
  void Identify(const std::string& host, uint64_t process) override {
    group_.Identify(host, process);
  }
  void Start() override {
    if (file_.begins) Begin();
  }

 private:
  shared_log::SharedLog::Events LogEvents() {
    return {[this](const shared_log::SharedLog::Leader& leader) {
              if (std::exchange(file_.joins, false)) SaveFile();
              leader.here ? events_.lead_here(leader.term) : events_.lead_elsewhere(leader.address);
            },
            events_.on_halt, [this] { return group_.OwnCondition(); }, events_.claim};
  }

  // This daemon brings the log along. Until the store has it nobody leads.
  void Begin() {
    metadata::State state(store_.state());
    if (const absl::Status loaded = state.Load(); !loaded.ok()) return events_.on_halt(loaded);
    shared_log::SharedLog::Begin(*shared_, prefix_, entropy_, {state.applied(), state.digest()},
                                 store_.term(), [this](const absl::Status& begun) {
                                   if (begun.ok() || absl::IsAlreadyExists(begun))
                                     return HasBegun();
                                   begin_.StartIn(kBeginAgain);
                                 });
  }
  void HasBegun() {
    file_.begins = false;
    SaveFile();
  }
  // If this fails, the next start repeats the finished step, which is harmless.
  void SaveFile() {
    const absl::Status saved = SaveMetadataLogFile(place_.folder, file_);
    if (!saved.ok() && sink_ != nullptr) {
      sink_->Log(env::LogLevel::kWarning, "metadata", std::string(saved.message()));
    }
  }

  void UseMembers(const std::vector<std::string>& members) {
    etcd_.members = members;
    shared_->UseMembers(members);
    // Its files could be used a moment ago.
    FollowHealth().IgnoreError();
    if (std::exchange(file_.etcd.members, members) != members) SaveFile();
  }

  void CheckKeys() {
    check_keys_.StartIn(kCheckKeysEvery);
    if (!file_.etcd.own) ReloadChangedCertificates();
    const ClusterKeys keys = place_.keyring->keys();
    if (keys.HasSecretsOf(group_.keys())) return keys_changed_at_.reset();
    if (supervisor_ == nullptr) return group_.set_keys(keys);
    if (!keys_changed_at_) keys_changed_at_ = reactor_.Now();
    group_.ExpectRestarts(reactor_.Now() + kRestartTakes +
                          kRestartsApart * static_cast<int>(etcd_.members.size()));
    if (!MayRestartMember(reactor_.Now() - *keys_changed_at_)) return;
    keys_changed_at_.reset();
    absl::Status status = PrepareOwnMember(place_.folder, file_, keys).status();
    if (status.ok()) status = supervisor_->Restart();
    if (!status.ok()) return sink_->Log(env::LogLevel::kError, "metadata", status.ToString());
    sink_->Log(env::LogLevel::kInfo, "metadata", "restarted its etcd member with new certificates");
    UseMembers(etcd_.members);
    group_.set_keys(keys);
  }

  // Those of an external etcd.
  void ReloadChangedCertificates() {
    std::string text;
    for (const std::string& path : {etcd_.ca, etcd_.certificate, etcd_.key}) {
      std::ifstream file(path);
      for (std::string line; std::getline(file, line);) text += line;
    }
    const std::optional<std::string> before = std::exchange(certificates_, text);
    if (before && *before != text) UseMembers(etcd_.members);
  }

  bool MayRestartMember(Duration waited) const {
    const auto rank = std::ranges::count_if(
        log_.daemons(), [this](const auto& daemon) { return daemon.name < file_.daemon; });
    const bool all_answer =
        std::ranges::all_of(group_.Status().etcd(), [](const auto& one) { return one.answers(); });
    return waited >= kRestartsApart * rank + (all_answer ? Duration() : kRestartPatience);
  }

  // For a further daemon.
  absl::StatusOr<metadata::MetadataWelcome> Welcome() {
    const auto cluster =
        LoadClusterFileToShare(embed::ClusterFilePath(place_.folder), *place_.keyring);
    if (!cluster.ok()) return cluster.status();
    const absl::StatusOr<std::string> token = TakeToken(place_.folder, entropy_);
    if (!token.ok()) return token.status();
    metadata::MetadataWelcome welcome;
    welcome.set_cluster_file(embed::FormatClusterFile(*cluster));
    welcome.set_token(*token);
    for (const std::string& member : etcd_.members) welcome.add_etcd(member);
    return welcome;
  }

  const Place place_;
  MetadataLogFile file_;
  const std::string prefix_;
  embed::MetadataStore& store_;
  EtcdPlace etcd_;
  env::Reactor& reactor_;
  env::PosixEntropy entropy_;
  std::unique_ptr<env::EtcdSupervisor> supervisor_;  // ends when nobody needs it any more
  const std::unique_ptr<env::EtcdStore> shared_;
  const Events events_;
  shared_log::SharedLog log_;
  EtcdMetadataGroup group_;
  env::Timer begin_;
  env::LogSink* sink_ = nullptr;  // if there is a supervisor
  std::optional<Instant> keys_changed_at_;
  std::optional<std::string> certificates_;  // as they were read last
  env::Timer check_keys_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<MetadataLog>> MetadataLog::Open(
    const std::string& folder, embed::MetadataStore& store, const std::string& address,
    env::Reactor& reactor, env::LogSink& sink, std::shared_ptr<const Keyring> keyring,
    Events events) {
  absl::StatusOr<std::optional<MetadataLogFile>> file = LoadMetadataLogFile(folder);
  if (!file.ok()) return file.status();
  if (!file->has_value()) return std::make_unique<EmbeddedLog>(store, std::move(events));
  if ((*file)->ends) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the log of ", folder,
        " is partly moved out of etcd: finish the move ('storpoolctl metadata unshare ", folder,
        "'), then start again"));
  }
  SP_RETURN_IF_ERROR(CheckReachable(address, (*file)->etcd));
  const absl::StatusOr<embed::ClusterFile> cluster =
      embed::LoadClusterFile(embed::ClusterFilePath(folder));
  if (!cluster.ok()) return cluster.status();
  SP_RETURN_IF_ERROR(CheckCluster(store, *cluster, folder));
  if (keyring == nullptr) return absl::AbortedError("the cluster file has just changed");
  const ClusterKeys keys = keyring->keys();
  EtcdPlace etcd = (*file)->etcd;
  env::EtcdMemberConfig kept;
  if (etcd.own) {
    SP_RETURN_IF_ERROR(CheckNotMoved(embed::AbsoluteFolder(folder), **file, *etcd.own));
    const absl::StatusOr<env::EtcdMemberConfig> prepared = PrepareOwnMember(folder, **file, keys);
    if (!prepared.ok()) return prepared.status();
    kept = *prepared;
    etcd = PlaceWithOwnMember(kept, etcd.members);
  }
  auto shared = ConnectEtcd(etcd, reactor);
  if (!shared.ok()) return shared.status();
  auto log = std::make_unique<SharedMetadataLog>(
      SharedMetadataLog::Place{folder, **std::move(file), *cluster, address, std::move(keyring),
                               keys},
      store, etcd, *std::move(shared), reactor, std::move(events));
  SP_RETURN_IF_ERROR(log->FollowHealth());
  if (etcd.own) SP_RETURN_IF_ERROR(log->Keep(kept, sink));
  return log;
}

}  // namespace storpool::server
