#include "lib/server/metadata_daemon/daemon.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/metadata_group.h"
#include "lib/base/check.h"
#include "lib/health/metadata_health.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/restore/backup.h"

namespace storpool::server {
namespace {

constexpr char kComponent[] = "metadata";
constexpr Duration kAskAgain = Duration::Seconds(1);

constexpr Duration kNoteOnsets = Duration::Seconds(10);
constexpr Duration kLogStallEvery = Duration::Seconds(15);
constexpr Duration kLogDivergenceEvery = Duration::Seconds(300);

metadata::Options ForTerm(metadata::Options options, uint64_t term, const api::Admin::Self& self,
                          std::function<void()> again) {
  options.term = term;
  options.daemons = [&self] {
    if (self.group == nullptr) return std::vector<metadata::DaemonHost>{{self.host, true}};
    std::vector<metadata::DaemonHost> hosts;
    const MetadataStatusAnswer status = self.group->Status();
    for (const auto& daemon : status.daemons()) hosts.push_back({daemon.host(), daemon.leads()});
    return hosts;
  };
  options.on_state_replaced = std::move(again);
  return options;
}

}  // namespace

Daemon::Led::Led(Daemon& daemon, uint64_t term)
    : leader(daemon.reactor_, *daemon.replica_, daemon.log_, daemon.sink_,
             ForTerm(daemon.settings_.leader, term, daemon.self_,
                     [&daemon, term] { daemon.LeadAgain(term); })),
      admin(leader, daemon.reactor_.clock(), daemon.self_),
      commands(admin, daemon.log_),
      onsets(daemon.reactor_, [this] {
        admin.NoteOnsets();
        onsets.StartIn(kNoteOnsets);
      }) {
  onsets.StartIn(kNoteOnsets);
}

Daemon::Daemon(env::Reactor& reactor, env::KeyValueStore& state, env::ReplicatedLog& log,
               env::LogSink& sink, Settings settings)
    : reactor_(reactor),
      store_(state),
      log_(log),
      sink_(sink),
      settings_(std::move(settings)),
      self_(settings_.self),
      elsewhere_(settings_.elsewhere("")),
      commands_(*elsewhere_),
      guard_(reactor, commands_, self_.address, [this] { return Status(); }),
      ask_(reactor, [this] { AskForState(); }),
      log_stall_(reactor, [this] { LogStall(); }) {}

// The objects that answer commands are destroyed before the one that forwards to them.
Daemon::~Daemon() {
  led_.reset();
  elsewhere_.reset();
}

absl::Status Daemon::Start() {
  if (self_.group != nullptr) log_stall_.StartIn(kLogStallEvery);
  replica_ = std::make_unique<metadata::Replica>(store_, log_, sink_);
  return replica_->Start([this] { OnGap(); });
}

MetadataStatusAnswer Daemon::Status() const {
  if (led_ != nullptr) return led_->admin.StatusOfMetadata();
  MetadataStatusAnswer status =
      self_.group == nullptr ? MetadataStatusAnswer() : self_.group->Status();
  *status.mutable_runner() = self_.runner;
  return status;
}

void Daemon::OnDiverged(const std::string& why) {
  Withdraw(health::ExplainDivergence(self_.address, why, Status()));
}

void Daemon::Withdraw(absl::Status why) {
  LeadElsewhere("");
  guard_.RefuseAll(std::move(why));
  LogStall();
}

void Daemon::LogStall() {
  log_stall_.StartIn(guard_.refusal().ok() ? kLogStallEvery : kLogDivergenceEvery);
  if (!guard_.refusal().ok()) {
    return sink_.Log(env::LogLevel::kError, kComponent, std::string(guard_.refusal().message()));
  }
  MetadataStatusAnswer status = Status();
  if (!health::IsStalled(status)) return;
  health::NoteStall(status);
  sink_.Log(
      env::LogLevel::kError, kComponent,
      absl::StrCat(status.outlook(), " (", status.log_error(), "); see 'storpoolctl explain'"));
}

// Nobody leads here: a leader has applied all of the log.
void Daemon::OnGap() {
  SP_CHECK(led_ == nullptr);
  sink_.Log(env::LogLevel::kInfo, kComponent,
            absl::StrCat("the log no longer has what follows entry ", state().applied(),
                         ": fetching the leader's state"));
  AskForState();
}

void Daemon::AskForState() {
  commands_.Backup([this](absl::StatusOr<BackupPieces> pieces) {
    const absl::Status taken = pieces.ok() ? TakeState(*pieces) : pieces.status();
    if (taken.ok()) return;
    sink_.Log(env::LogLevel::kWarning, kComponent,
              absl::StrCat("cannot fetch the state of another daemon yet: ",
                           std::string(taken.message())));
    ask_.StartIn(kAskAgain);
  });
}

absl::Status Daemon::TakeState(const BackupPieces& pieces) {
  std::string backup;
  for (const MetadataBackupPiece& piece : pieces) backup += piece.data();
  SP_RETURN_IF_ERROR(metadata::Install(backup, settings_.cluster, store_));
  SP_RETURN_IF_ERROR(Start());
  sink_.Log(env::LogLevel::kInfo, kComponent,
            absl::StrCat("has the leader's state, up to entry ", state().applied()));
  return absl::OkStatus();
}

absl::Status Daemon::LeadHere(uint64_t term) {
  SP_CHECK(led_ == nullptr);
  led_ = std::make_unique<Led>(*this, term);
  SP_RETURN_IF_ERROR(led_->leader.Start());
  commands_.Switch(led_->commands);
  elsewhere_.reset();
  router_.LeadHere(led_->leader);
  return absl::OkStatus();
}

void Daemon::LeadAgain(uint64_t term) {
  sink_.Log(env::LogLevel::kInfo, kComponent, "continues from a newer state that the disks have");
  LeadElsewhere("");
  const absl::Status started = LeadHere(term);
  if (!started.ok()) CheckFailed(started.ToString().c_str(), __FILE__, __LINE__);
}

void Daemon::LeadElsewhere(const std::string& address) {
  router_.LeadElsewhere(address);
  auto next = settings_.elsewhere(address);
  commands_.Switch(*next);
  elsewhere_ = std::move(next);
  led_.reset();
}

void Daemon::Tick() {
  if (self_.group != nullptr) {
    const MetadataStatusAnswer status = self_.group->Status();
    if (status.daemons().empty()) return;  // not known yet
    addresses_.clear();
    for (const auto& daemon : status.daemons()) addresses_.push_back(daemon.address());
  }
  if (led_ == nullptr) return;
  led_->leader.host_orders().SetAddresses(addresses_);
  led_->admin.ContinueRemovals();
}

bool Daemon::IsOrderedToStop() const {
  return self_.process != 0 &&
         std::ranges::count(state().cluster().stopped_daemons().processes(), self_.process) > 0;
}

bool Daemon::IsHostLeaving() const {
  return metadata::StateOfHost(state(), self_.host) != Host::ACTIVE;
}

bool Daemon::IsWitness(const std::string& host) const {
  return replica_ != nullptr && metadata::IsWitness(state().records(), host);
}

env::LeadClaim Daemon::ClaimToLead(const std::string& leader_host) const {
  return metadata::ClaimToLead(state().records(), self_.host, leader_host);
}

void Daemon::set_address(const std::string& address) {
  self_.address = address;
  if (led_ != nullptr) led_->admin.set_address(address);
}

}  // namespace storpool::server
