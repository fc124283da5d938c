#include "lib/sim/metadata.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/guarded_commands.h"
#include "lib/base/check.h"
#include "lib/dashboard/dashboard.h"
#include "lib/env/memory/memory_key_value.h"
#include "lib/env/memory/memory_log.h"
#include "lib/metadata/shared_log/shared_log.h"
#include "lib/metadata/state/core/keys.h"
#include "lib/server/metadata_daemon/daemon.h"
#include "lib/sim/at_leader.h"
#include "lib/sim/metadata_backup.h"
#include "lib/sim/metadata_group.h"
#include "storpool/v1/metadata_log.pb.h"

namespace storpool::sim {
namespace {

constexpr Duration kCommandTime = Duration::Seconds(20);
constexpr char kPrefix[] = "/storpool/";

// That the store says.
uint64_t TermOf(const StoreService& store) {
  metadata::LogTerm term;
  const auto it = store.content().find(std::string(kPrefix) + "term");
  SP_CHECK(it != store.content().end() && term.ParseFromString(it->second));
  return term.number();
}

}  // namespace

// Its store is its own member, but the daemon writes through it.
class SimMetadata::Daemon final : private env::KeyValueStore {
 public:
  Daemon(SimMetadata& metadata, std::string host) : metadata_(metadata), host_(std::move(host)) {}
  Daemon(const Daemon& original, std::string host)
      : metadata_(original.metadata_),
        host_(std::move(host)),
        name_(original.name_),
        state_(original.state_) {}

  const std::string& host() const { return host_; }
  bool running() const { return life_ != nullptr; }
  bool leads() const { return running() && life_->daemon->leader() != nullptr; }
  server::Daemon& daemon() const { return *life_->daemon; }
  dashboard::Dashboard& dashboard() const { return *life_->dashboard; }
  MetadataStatusAnswer Status() const { return life_->group->Status(); }
  uint64_t term() const { return term_; }
  bool is_clone() const { return name_ != host_; }
  const absl::Status& clone_status() const { return clone_status_; }
  bool shares_log() const { return metadata_.store_ && host_ != kFormer; }
  bool is_member() const {
    return std::ranges::count(metadata_.store().votes().members(), host_) > 0;
  }
  bool has_all() const { return shares_log() || daemon().state().applied() >= own_log_.last_index; }

  void Start() {
    Site& site = metadata_.site_;
    life_ = std::make_unique<Life>(site, host_);
    server::Daemon::Settings settings;
    settings.self = {.address = host_, .version = "sim"};
    if (site.layout != Layout::kNoSites && host_ != kFormer) {
      settings.self.host = site.HostOf(host_);
    }
    if (const SimKeyring* keyring = site.KeyringOf(ControlNetwork::kMetadata)) {
      settings.leader.keys = settings.self.keys = [keyring] { return keyring->keys(); };
    }
    settings.self.join_support = site.seams.join_support;
    settings.leader.random = [&site] { return site.world.random().Next(); };
    settings.elsewhere = [this](const std::string&) {
      if (life_->daemon != nullptr && metadata_.Leading() == this) ++metadata_.other_lives_;
      return std::make_unique<AtLeader>(metadata_);
    };
    settings.cluster.assign(site.cluster.begin(), site.cluster.end());
    if (shares_log()) {
      ShareLog();
      settings.self.group = life_->group.get();
    } else {
      life_->log = std::make_unique<env::MemoryLog>(*life_->reactor, &own_log_);
    }
    env::KeyValueStore& store = *this;
    life_->daemon = std::make_unique<server::Daemon>(*life_->reactor, store, *life_->log,
                                                     life_->sink, std::move(settings));
    site.log.Add(host_, "starts");
    SP_CHECK(life_->daemon->Start().ok());
    if (!shares_log()) Lead(term_ + 1);
    if (site.dashboards) StartDashboard();
    site.control.MetadataUp(*life_->reactor, life_->daemon->peer_router(), host_);
  }

  void Crash(bool power_lost) {
    if (running()) {
      metadata_.site_.log.Add(host_, power_lost ? "loses power" : "is killed");
      metadata_.site_.control.MetadataDown(host_);
      life_.reset();
      if (metadata_.store_ && shares_log()) metadata_.store_->votes().SetRunning(host_, false);
    }
    if (power_lost) state_.PowerCut(metadata_.site_.world.random());
  }

  void TakeImage() { image_ = {state_, own_log_, term_}; }

  void RollBack() {
    Crash(/*power_lost=*/false);
    std::tie(state_, own_log_, term_) = image_;
    state_.PowerCut(metadata_.site_.world.random());
  }

  const env::MemoryKeyValueStore& state() const { return state_; }
  uint64_t applied() const {
    uint64_t index = 0;
    metadata::DecodeKey(state_.Get(metadata::kAppliedKey).value_or(""), index);
    return index;
  }

  void BeginAnew(const env::MemoryKeyValueStore& state) {
    Crash(/*power_lost=*/false);
    state_ = state;
    own_log_ = {};
    term_ = 0;
  }

  void CopyDirectory(const Daemon& from) {
    std::tie(state_, own_log_, term_) = std::tie(from.state_, from.own_log_, from.term_);
    if (from.shares_log()) own_log_.last_index = from.applied();
  }

  // Of all that its log has. It does not run.
  std::string BackUpDirectory() {
    Life life(metadata_.site_, host_);
    env::MemoryLog log(*life.reactor, &own_log_);
    metadata::Replica replica(state_, log, life.sink);
    SP_CHECK(replica.Start([] {}).ok());
    life.reactor->RunUntilIdle();
    replica.WriteApplied();
    return BackupOf(state_);
  }

  void StandStill(bool still) {
    if (!running()) return;
    metadata_.site_.PauseMachine(host_, *life_->reactor, still);
    life_->paused = still;
  }
  bool paused() const { return life_->paused; }

 private:
  struct Life {
    Life(Site& site, const std::string& host)
        : reactor(site.world.MakeReactor()), sink(site.log, host) {}
    std::unique_ptr<env::ManualReactor> reactor;
    ProcessLog sink;
    std::unique_ptr<SeededEntropy> entropy;   // of several
    std::unique_ptr<env::SharedStore> store;  // of several
    std::unique_ptr<env::ReplicatedLog> log;
    std::unique_ptr<SimMetadataGroup> group;        // of several, with a layout
    std::unique_ptr<api::GuardedCommands> guarded;  // These two outlive the daemon's last answer.
    std::unique_ptr<dashboard::Dashboard> dashboard;
    std::unique_ptr<server::Daemon> daemon;
    bool paused = false;
  };

  absl::StatusOr<std::string> Get(std::string_view key) const override { return state_.Get(key); }
  absl::Status Write(const env::KeyValueBatch& batch, bool sync) override {
    if (metadata_.on_write_) metadata_.on_write_(state_, batch);
    return state_.Write(batch, sync);
  }
  absl::Status Scan(
      std::string_view prefix,
      const std::function<bool(std::string_view key, std::string_view value)>& fn) const override {
    return state_.Scan(prefix, fn);
  }

  void StartDashboard() {
    server::Daemon& daemon = *life_->daemon;
    life_->guarded = std::make_unique<api::GuardedCommands>(
        daemon.commands(),
        [&daemon]() -> const metadata::Records& { return daemon.state().records(); },
        api::Audit(life_->reactor->clock(), [](std::string_view) {}), nullptr, life_->sink);
    life_->dashboard = std::make_unique<dashboard::Dashboard>(*life_->reactor, *life_->guarded,
                                                              daemon.commands(), nullptr);
  }

  void ShareLog() {
    SP_CHECK(metadata_.store_.has_value());
    World& world = metadata_.site_.world;
    life_->entropy = std::make_unique<SeededEntropy>(world.random().Fork());
    life_->store = metadata_.store_->MakeClient(*life_->reactor, host_);
    shared_log::SharedLog::Options options;
    options.prefix = kPrefix;
    options.daemon = name_;
    options.address = host_;
    options.joins = !is_clone();
    shared_log::SharedLog::Events events;
    events.on_leader = [this](const shared_log::SharedLog::Leader& leader) {
      if (is_clone()) return clone_status_.Update(absl::InternalError("it follows the log"));
      leader.here ? Lead(leader.term) : life_->daemon->LeadElsewhere(leader.address);
    };
    events.on_halt = [this](const absl::Status& why) {
      metadata_.site_.log.Add(host_, why.ToString());
      SP_CHECK(is_clone() || !is_member());
      clone_status_.Update(why);
    };
    if (const Site& site = metadata_.site_; site.layout != Layout::kNoSites) {
      events.condition = [this, host = site.HostOf(host_)] {
        return shared_log::Roster::Condition{
            .member_error = "", .host = host, .unreached = life_->group->Unreached()};
      };
      events.claim = [this, &site](const std::string& leader_host) {
        env::LeadClaim claim = life_->daemon->ClaimToLead(leader_host);
        if (site.seams.on_claim) site.seams.on_claim(claim);
        return claim;
      };
    }
    auto log = std::make_unique<shared_log::SharedLog>(*life_->reactor, *life_->store,
                                                       *life_->entropy, options, events);
    StoreVotes& votes = metadata_.store_->votes();
    votes.SetRunning(host_, true);
    if (!votes.members().empty())
      life_->group = std::make_unique<SimMetadataGroup>(*log, votes, host_, metadata_.site_);
    life_->log = std::move(log);
    BeginLog();
  }

  // One of them begins it.
  void BeginLog() {
    shared_log::SharedLog::Begin(*life_->store, kPrefix, *life_->entropy, {}, 0,
                                 [this](const absl::Status& begun) {
                                   if (life_->group != nullptr && absl::IsDeadlineExceeded(begun))
                                     BeginLog();
                                 });
  }

  void Lead(uint64_t term) {
    term_ = term;
    metadata_.site_.log.Add(host_, absl::StrCat("leads in term ", term));
    SP_CHECK(life_->daemon->LeadHere(term).ok());
  }

  SimMetadata& metadata_;
  const std::string host_;
  const std::string name_ = host_;
  absl::Status clone_status_;
  env::MemoryKeyValueStore state_;
  env::MemoryLogMedium own_log_;  // of the only one
  uint64_t term_ = 0;
  std::tuple<env::MemoryKeyValueStore, env::MemoryLogMedium, uint64_t> image_;
  std::unique_ptr<Life> life_;
};

SimMetadata::SimMetadata(Site& site, int daemons, bool counts_votes) : site_(site) {
  if (daemons == 1) {
    daemons_.push_back(std::make_unique<Daemon>(*this, ControlNetwork::kMetadata));
    return;
  }
  store_.emplace(site.world);
  store_->set_trouble({.unanswered = 5, .late = 5, .old_read = 50, .not_rung = 50});
  std::vector<std::string> hosts;
  for (int i = 1; i <= daemons; ++i) hosts.push_back(absl::StrCat("metadata", i));
  for (const std::string& host : hosts) daemons_.push_back(std::make_unique<Daemon>(*this, host));
  if (counts_votes) store_->votes().set_members(hosts);
  site.control.set_metadata_hosts(std::move(hosts));
}

SimMetadata::~SimMetadata() {
  StopFormer();
  StopClone();
  CrashAll(false);
}

void SimMetadata::StartClone(size_t original) {
  StopClone();
  clone_ = std::make_unique<Daemon>(*daemons_.at(original), "metadata-clone");
  clone_->Start();
}

void SimMetadata::StopClone() {
  if (clone_ != nullptr) clone_->Crash(false);
}

absl::Status SimMetadata::clone_status() const { return clone_->clone_status(); }

SimMetadata::Daemon* SimMetadata::Leading() const {
  for (const auto& daemon : daemons_) {
    // A former one may not know yet that it leads no more.
    if (daemon->leads() && (!store_ || daemon->term() == TermOf(*store_))) return daemon.get();
  }
  return nullptr;
}

SimMetadata::Daemon& SimMetadata::Choose() {
  if (daemons_.size() == 1) return *daemons_[0];
  Daemon* leading = Leading();
  if (leading != nullptr && site_.world.random().OneIn(2, 3)) return *leading;
  return *daemons_[site_.world.random().Below(daemons_.size())];
}

void SimMetadata::Start() {
  for (const auto& daemon : daemons_) {
    if (!daemon->running()) daemon->Start();
  }
}

void SimMetadata::StartOne(const std::string& host) {
  if (Daemon* daemon = Find(host); daemon != nullptr && !daemon->running()) daemon->Start();
}

void SimMetadata::Join(const std::string& host) {
  auto daemon = std::make_unique<Daemon>(*this, host);
  if (const Daemon* leading = Leading()) daemon->BeginAnew(leading->state());
  store().votes().AddMember(host);
  site_.control.AddMetadataHost(host);
  daemons_.emplace_back(std::move(daemon))->Start();
}

void SimMetadata::Tick() {
  std::erase_if(daemons_, [](const std::unique_ptr<Daemon>& daemon) {
    if (daemon->is_member() || (daemon->running() && daemon->clone_status().ok())) return false;
    daemon->Crash(/*power_lost=*/false);
    return true;
  });
  for (const auto& daemon : daemons_) {
    if (daemon->running()) daemon->daemon().Tick();
  }
}

void SimMetadata::ContinueAlone(const std::string& host) {
  Daemon& own = *Find(host);
  CrashAll(/*power_lost=*/false);
  other_lives_ += TermOf(store());
  own.BeginAnew(RestoredFrom(BackupOf(own.state())));
  std::erase_if(daemons_, [&own](const auto& daemon) { return daemon.get() != &own; });
  store().Restore({});
  store().votes().set_members({host});
  own.Start();
}

std::optional<MetadataStatusAnswer> SimMetadata::StatusWithoutLeader() const {
  const auto daemon = std::ranges::find_if(daemons_, &Daemon::running);
  return daemon == daemons_.end() ? std::nullopt : std::optional((*daemon)->Status());
}

SimMetadata::Daemon* SimMetadata::Find(const std::string& host) const {
  const auto found = std::ranges::find(daemons_, host, &Daemon::host);
  return found == daemons_.end() ? nullptr : found->get();
}

void SimMetadata::CutMembers(const std::string& one, const std::string& other, bool cut) {
  if (store_) store_->votes().Cut(one, other, cut);
}

void SimMetadata::EndCutsOfMembers() {
  if (store_) store_->votes().EndCuts();
}

void SimMetadata::Crash(bool power_lost) { Choose().Crash(power_lost); }

void SimMetadata::CrashAll(bool power_lost) {
  for (const auto& daemon : daemons_) daemon->Crash(power_lost);
}

void SimMetadata::CrashOne(const std::string& host) {
  if (Daemon* daemon = Find(host)) daemon->Crash(/*power_lost=*/true);
}

void SimMetadata::CutFromStore(const std::string& host, bool cut) {
  if (store_) store_->CutOff(host, cut);
}

std::string SimMetadata::leader_host() const {
  const Daemon* leading = Leading();
  return leading == nullptr ? "" : leading->host();
}

void SimMetadata::StandStill(bool still) {
  if (still) return Choose().StandStill(true);
  for (const auto& daemon : daemons_) daemon->StandStill(false);
}

void SimMetadata::CutOff(bool cut) {
  if (!store_) return;
  StoreService& store = *store_;
  const std::string host = cut ? Choose().host() : "";
  for (const auto& daemon : daemons_) {
    store.CutOff(daemon->host(), daemon->host() == host);
    site_.control.CutOff(daemon->host(), daemon->host() == host);
  }
}

void SimMetadata::SetStoreLatency(Duration latency) {
  if (store_) store_->set_latency(latency);
}

void SimMetadata::TakeImage() {
  for (const auto& daemon : daemons_) daemon->TakeImage();
  if (store_) store_image_ = store_->content();
}

void SimMetadata::RollBackAll() {
  for (const auto& daemon : daemons_) other_lives_ += daemon->term();
  for (const auto& daemon : daemons_) daemon->RollBack();
  if (store_) store_->Restore(store_image_);
}

void SimMetadata::KeepAsFormer() {
  Daemon& daemon = Newest();
  daemon.Crash(/*power_lost=*/!store_);  // With a shared log its directory is all that is copied.
  StopFormer();
  if (former_ == nullptr) {
    former_ = std::make_unique<Daemon>(*this, kFormer);
    site_.control.AddMetadataHost(kFormer);
  }
  former_->CopyDirectory(daemon);
}

void SimMetadata::GiveUp(const std::string& backup) {
  SP_CHECK(!store_.has_value());
  KeepAsFormer();
  Daemon& daemon = *daemons_.front();
  daemon.BeginAnew(RestoredFrom(backup.empty() ? daemon.BackUpDirectory() : backup));
}

void SimMetadata::StartFormer() {
  if (!former_->running()) former_->Start();
}

void SimMetadata::StopFormer() {
  if (former_ != nullptr) former_->Crash(/*power_lost=*/true);
}

void SimMetadata::RestoreFormer() {
  StopFormer();
  former_->BeginAnew(RestoredFrom(former_->BackUpDirectory()));
}

void SimMetadata::SwapWithFormer() { std::swap(former_, daemons_.front()); }

bool SimMetadata::former_leads() const {
  return former_->running() && former_->daemon().leader() != nullptr;
}

metadata::Leader& SimMetadata::former() { return *former_->daemon().leader(); }

void SimMetadata::RollBackOne() { Choose().RollBack(); }

SimMetadata::Daemon& SimMetadata::Newest() const {
  return **std::ranges::max_element(daemons_, {}, &Daemon::applied);
}

std::string SimMetadata::Backup() const { return BackupOf(Newest().state()); }

void SimMetadata::Restore(const std::string& backup, bool backup_only) {
  const env::MemoryKeyValueStore state = RestoredFrom(backup, backup_only);
  for (const auto& daemon : daemons_) {
    other_lives_ += daemon->term();
    daemon->BeginAnew(state);
  }
  if (store_) store_->Restore({});
}

bool SimMetadata::running() const { return Leading() != nullptr; }

bool SimMetadata::ready() const {
  const Daemon* leading = Leading();
  return leading != nullptr && leading->has_all();
}

bool SimMetadata::paused() const {
  const Daemon* leading = Leading();
  return leading != nullptr && leading->paused();
}

metadata::Leader& SimMetadata::leader() { return *Leading()->daemon().leader(); }

api::Admin& SimMetadata::admin() { return *Leading()->daemon().admin(); }

dashboard::Dashboard& SimMetadata::dashboard() { return Leading()->dashboard(); }

uint64_t SimMetadata::life() const {
  const Daemon* leading = Leading();
  return leading == nullptr ? 0 : other_lives_ + leading->term();
}

absl::StatusOr<metadata::CommandResult> SimMetadata::Do(metadata::Command command) {
  const Instant end = site_.world.now() + kCommandTime;
  SP_CHECK(site_.world.RunUntil(end, [this] { return running(); }));
  // Shared: the answer may come after the wait is over.
  auto answer = std::make_shared<std::optional<absl::StatusOr<metadata::CommandResult>>>();
  leader().Propose(std::move(command),
                   [answer](absl::StatusOr<metadata::CommandResult> r) { *answer = std::move(r); });
  site_.world.RunUntil(end, [&answer] { return answer->has_value(); });
  return answer->value_or(absl::DeadlineExceededError("the command was not applied"));
}

}  // namespace storpool::sim
