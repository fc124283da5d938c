#include "lib/embed/metadata_server.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/api/unanswered.h"
#include "lib/base/assign_or_return.h"
#include "lib/embed/metadata_listeners.h"
#include "lib/embed/metadata_store.h"
#include "lib/embed/option_checks.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/tls/identity.h"
#include "lib/remedy/remedy.h"
#include "lib/rpc/leader_commands.h"
#include "lib/server/config/token_file.h"
#include "lib/server/listeners/host_link.h"
#include "lib/server/listeners/leader_address.h"
#include "lib/server/membership/join_support.h"
#include "lib/server/membership/metadata_log.h"
#include "lib/server/metadata_daemon/daemon.h"
#include "lib/server/metadata_daemon/successor_search.h"
#include "lib/server/process/headroom.h"
#include "lib/server/process/program.h"
#include "lib/server/process/reactor_thread.h"

namespace storpool::embed {
namespace {

constexpr Duration kTickEvery = Duration::Seconds(1);
// etcd must keep its quorum until the other daemons have read the order to stop, too.
constexpr int kTicksBeforeStop = 3;

absl::StatusOr<std::optional<env::InterfaceAddress>> FloatingAddressOf(
    const MetadataServerOptions& options) {
  if (options.floating_address.empty()) return std::nullopt;
  SP_ASSIGN_OR_RETURN(const env::InterfaceAddress address,
                      env::InterfaceAddress::Parse(options.floating_address));
  return address;
}

}  // namespace

absl::Status CheckOptions(const MetadataServerOptions& options) {
  SP_ASSIGN_OR_RETURN(const auto floating, FloatingAddressOf(options));
  SP_RETURN_IF_ERROR(server::NameOfHost(options.host).status());
  return MetadataListeners::CheckTls(options, floating);
}

class MetadataServer::Impl {
 public:
  explicit Impl(const MetadataServerOptions& options) : options_(options) {}

  ~Impl() {
    if (listeners_ != nullptr) listeners_->Shut();  // their last posts run before what follows
    thread_.Run([this] { DestroyParts(); });
  }

  absl::Status Start() {
    SP_ASSIGN_OR_RETURN(floating_address_, FloatingAddressOf(options_));
    // All parts are made in one turn of the reactor, so no timer or callback meets a missing one.
    absl::Status made;
    thread_.Run([&] {
      made = MakeParts();
      if (!made.ok()) DestroyParts();
    });
    SP_RETURN_IF_ERROR(made);
    thread_.Run([this] { log_->Start(); });
    return listeners_->Open(floating_address_);
  }
  const std::string& address() const { return listeners_->address(); }
  std::string http_address() const { return listeners_->http_address(); }

  absl::Status WaitForServices(const Services& wanted) {
    absl::Status status = WaitAtLeader(wanted);
    while (absl::IsAborted(status)) status = WaitAtLeader(wanted);
    return status;
  }

  // kAborted: the leader was replaced, as it is in a restore, and has dropped its waits.
  absl::Status WaitAtLeader(const Services& wanted) {
    return thread_.Await<absl::Status>([&](absl::AnyInvocable<void(absl::Status)> done) {
      const auto all_there = [wanted](const metadata::State& state,
                                      const metadata::LiveView& live) {
        size_t nodes = 0, clients = 0;
        for (const auto& [id, node] : state.nodes()) nodes += live.node(node.id()).up;
        for (const auto& [id, client] : state.clients()) clients += live.client(client.id()).up;
        return nodes >= wanted.nodes && clients >= wanted.clients;
      };
      if (daemon_->leader() == nullptr) return done(api::NoLeader());
      const std::shared_ptr<absl::Status> result(new absl::Status(absl::AbortedError("")),
                                                 [done = std::move(done)](auto* status) mutable {
                                                   done(*std::unique_ptr<absl::Status>(status));
                                                 });
      daemon_->leader()->WaitUntil(all_there, Duration::Seconds(wanted.seconds),
                                   [result](const absl::Status& status) { *result = status; });
    });
  }

  void RunAdmin(absl::AnyInvocable<void(api::Commands&, absl::AnyInvocable<void()>)> fn) {
    thread_.Await<bool>([this, &fn](absl::AnyInvocable<void(bool)> done) {
      fn(daemon_->commands(), [done = std::move(done)]() mutable { done(true); });
    });
  }

 private:
  void OnFailure(const absl::Status& why) {
    if (options_.on_failure) return options_.on_failure(why);
    options_.log->Log(env::LogLevel::kError, "metadata", why.ToString());
  }

  void Say(const std::string& text) { options_.log->Log(env::LogLevel::kInfo, "metadata", text); }

  // The log ends for a removed daemon. That is no failure if its whole host is leaving.
  void OnHalt(const absl::Status& why) {
    if (absl::IsAborted(why) && daemon_) return daemon_->OnDiverged(std::string(why.message()));
    const bool is_out = absl::IsFailedPrecondition(why) || absl::IsNotFound(why);
    const bool leaves = is_out && daemon_ && daemon_->IsHostLeaving();
    if (!leaves && absl::IsNotFound(why) && daemon_) {
      return daemon_->Withdraw(absl::UnavailableError(why.message()));
    }
    if (!leaves || !options_.on_stop) return OnFailure(why);
    options_.on_stop(std::string(why.message()));
  }

  void Tick() {
    if (daemon_->IsOrderedToStop() && ++ticks_since_order_ == kTicksBeforeStop)
      return options_.on_stop("the cluster is shutting down");
    const absl::Status current = keys_->CheckNotRetired(daemon_->state().cluster());
    if (!current.ok()) return OnFailure(current);
    if (keys_->Follow(daemon_->state().records())) listeners_->CloseConnections();
    const metadata::Leader* leader = daemon_->leader();
    const bool is_given_up = leader != nullptr && leader->history_guard().given_up_for();
    if (std::exchange(is_given_up_, is_given_up) != is_given_up && floating_ != nullptr) {
      is_given_up || leader == nullptr ? floating_->GiveUp() : floating_->Take();
    }
    daemon_->Tick();
    SearchSuccessor();
    tick_->StartIn(kTickEvery);
  }

  void SearchSuccessor() {
    if (!daemon_->MayBeDeposed()) return search_.reset();
    if (!search_) search_.emplace(connect_, log_->group()->Status().term());
    if (!search_->successor().empty()) return FollowLeader(search_->successor());
    std::vector<std::string> others = daemon_->addresses();
    std::erase(others, options_.listen);  // The listeners may be shut already.
    search_->Ask(others);
  }

  void FollowLeader(const std::string& address) {
    Say(address.empty() ? "no leader is known" : absl::StrCat(address, " leads"));
    if (floating_ != nullptr) floating_->GiveUp();
    daemon_->LeadElsewhere(address);
    search_.reset();
  }

  absl::Status Identify(api::Admin::Self& self) {
    const absl::StatusOr<std::string> host = server::NameOfHost(options_.host);
    if (!host.ok()) return host.status();
    self.host = *host;
    if (options_.on_stop) self.process = entropy_.Next() | 1;
    log_->Identify(self.host, self.process);
    return absl::OkStatus();
  }

  absl::Status MakeDaemon() {
    env::PosixReactor& reactor = thread_.reactor();
    server::Daemon::Settings settings;
    // How long snapshots live is remembered by who leads all the time.
    if (log_->group() == nullptr) settings.leader.own_store = &store_->daemon();
    settings.self.version = server::kVersion;
    settings.self.runner = remedy::RunnerOfProcess();
    SP_RETURN_IF_ERROR(Identify(settings.self));
    settings.self.group = log_->group();
    settings.self.entropy = &entropy_;
    settings.leader.random = [this] { return entropy_.Next(); };
    join_support_ = server::MakeJoinSupport(options_.folder, keys_->keyring(), reactor);
    settings.self.join_support = join_support_.get();
    settings.self.keys = [this] { return keys_->keyring()->keys(); };
    settings.leader.keys = settings.self.keys;
    settings.leader.authority_key = [](const ClusterKey& key) {
      return env::ListenerAuthorityKey(key.key);
    };
    settings.self.initial_token_seconds = [this] {
      return server::TokenFileSeconds(options_.folder);
    };
    settings.self.folder_to_share = [this] {
      return WasShared(options_.folder) ? std::optional(AbsoluteFolder(options_.folder))
                                        : std::nullopt;
    };
    settings.self.listener_warnings = [this] { return listeners_->Warnings(); };
    settings.self.measure_space = [this](MetadataStatusAnswer::Daemon& daemon) {
      const FolderSpace space = SpaceOf(options_.folder);
      daemon.set_file_system_bytes(space.file_system_bytes);
      daemon.set_free_bytes(space.free_bytes);
    };
    rpc::Key key;
    if (log_->group() != nullptr) {
      settings.cluster = keys_->uuid();
      key = rpc::Key::OfMember(keys_->keyring());
      key.says = "storpool_metadata";
    }
    settings.elsewhere = connect_ = [&reactor, key](const std::string& address) {
      return std::make_unique<rpc::LeaderCommands>(reactor, address, key);
    };
    daemon_ = std::make_unique<server::Daemon>(reactor, store_->state(), log_->log(), *options_.log,
                                               std::move(settings));
    SP_RETURN_IF_ERROR(daemon_->Start());
    SP_RETURN_IF_ERROR(keys_->Start(daemon_->state().records()));
    listeners_ = std::make_unique<MetadataListeners>(options_, *keys_, thread_, *daemon_);
    return listeners_->MakeCertificate(floating_address_);
  }

  absl::Status MakeParts() {
    env::PosixReactor& reactor = thread_.reactor();
    const auto on_failure = [this](const absl::Status& why) { OnFailure(why); };
    auto store = OpenMetadataStore(options_.folder, reactor, on_failure);
    if (!store.ok()) return store.status();
    store_ = *std::move(store);
    if (!store_->damage().ok()) {
      options_.log->Log(env::LogLevel::kWarning, "metadata",
                        absl::StrCat("reloading the state from another daemon: ",
                                     std::string(store_->damage().message())));
    }
    const server::MetadataLog::Events events{
        [this](uint64_t term) {
          Say(absl::StrCat("leads in term ", term));
          if (const absl::Status s = daemon_->LeadHere(term); !s.ok()) return OnFailure(s);
          if (floating_ != nullptr) floating_->Take();
        },
        [this](const std::string& address) { FollowLeader(address); },
        [this](const absl::Status& why) { OnHalt(why); },
        [this](const std::string& leader_host) { return daemon_->ClaimToLead(leader_host); },
        [this](const std::string& host) { return daemon_ != nullptr && daemon_->IsWitness(host); }};
    keys_.emplace(options_.folder, options_.state_folder, *options_.log);
    auto log = server::MetadataLog::Open(options_.folder, *store_, options_.listen, reactor,
                                         *options_.log, keys_->keyring(), events);
    if (!log.ok()) return log.status();
    log_ = *std::move(log);
    SP_RETURN_IF_ERROR(MakeDaemon());
    tick_.emplace(reactor, [this] { Tick(); }).StartIn(kTickEvery);
    if (floating_address_.has_value()) {
      floating_ = server::MakeLeaderAddress(*floating_address_, reactor, log_->log(), *daemon_,
                                            *options_.log);
    }
    return absl::OkStatus();
  }

  void DestroyParts() {
    tick_.reset();
    search_.reset();
    floating_.reset();
    join_support_.reset();
    daemon_.reset();
    log_.reset();
    store_.reset();
  }

  const MetadataServerOptions options_;
  std::optional<env::InterfaceAddress> floating_address_;
  env::PosixEntropy entropy_;
  std::optional<MetadataKeys> keys_;
  server::ReactorThread thread_;
  // On the reactor.
  std::unique_ptr<MetadataStore> store_;
  std::unique_ptr<server::MetadataLog> log_;
  std::unique_ptr<api::JoinSupport> join_support_;
  std::unique_ptr<server::Daemon> daemon_;
  std::unique_ptr<env::FloatingAddress> floating_;
  std::unique_ptr<MetadataListeners> listeners_;
  server::SuccessorSearch::Connect connect_;
  std::optional<server::SuccessorSearch> search_;
  std::optional<env::Timer> tick_;
  int ticks_since_order_ = 0;
  bool is_given_up_ = false;  // then the floating address belongs to its successor
};

MetadataServer::MetadataServer(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
MetadataServer::~MetadataServer() = default;

absl::StatusOr<std::unique_ptr<MetadataServer>> MetadataServer::Start(
    const MetadataServerOptions& options) {
  SP_RETURN_IF_ERROR(server::CheckHeadroom(1));
  auto impl = std::make_unique<Impl>(options);
  SP_RETURN_IF_ERROR(impl->Start());
  return std::unique_ptr<MetadataServer>(new MetadataServer(std::move(impl)));
}

const std::string& MetadataServer::address() const { return impl_->address(); }
std::string MetadataServer::http_address() const { return impl_->http_address(); }

absl::Status MetadataServer::WaitForServices(const Services& wanted) {
  return impl_->WaitForServices(wanted);
}

void MetadataServer::RunAdmin(
    absl::AnyInvocable<void(api::Commands& admin, absl::AnyInvocable<void()> done)> fn) {
  impl_->RunAdmin(std::move(fn));
}

}  // namespace storpool::embed
