#include "lib/node/node.h"

#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/base/reasons.h"
#include "lib/node/node_impl.h"

namespace storpool::node {
namespace {

// How long Stop waits for writes that are under way, and how often it looks.
constexpr Duration kStopPatience = Duration::Millis(1000);
constexpr Duration kStopLook = Duration::Millis(5);
// Disks that open within this time begin to serve together. Each later one costs a registration,
// and new connections with all other nodes.
constexpr Duration kOpenTogether = Duration::Millis(1000);
// How soon metadata is told of disks that did not open, once it can be told.
constexpr Duration kTellAgain = Duration::Millis(200);

}  // namespace

Node::Impl::Impl(NodeOptions options, env::Reactor& reactor, env::Network& network,
                 env::Entropy& entropy, env::LogSink& log, control::MetadataLink& metadata)
    : options_(std::move(options)),
      reactor_(reactor),
      network_(network),
      pool_(options_.arenas),
      request_pool_(options_.arenas),
      graveyard_(reactor),
      services_{.reactor = reactor,
                .pool = pool_,
                .request_pool = request_pool_,
                .log = log,
                .self = options_.id,
                .reactor_index = options_.siblings ? options_.siblings->own_index() : 0,
                .started = reactor.Now(),
                .graveyard = graveyard_},
      local_{.reactor = reactor,
             .pool = pool_,
             .entropy = entropy,
             .secret_key = SecretKey(options_.secret),
             .self = {},
             .keyring = options_.keyring,
             .figures = &services_.link_figures},
      reports_(services_, metadata),
      chains_(services_, directory_, peer_links_),
      scans_(reactor, services_.throttle, [this] { return chains_.ScanBytesOut(); }),
      leases_(services_, chains_, peer_links_, options_.clock_may_stand_still),
      lines_(services_, chains_, reports_, directory_),
      space_(services_, chains_, lines_, reports_),
      changed_blocks_(services_, chains_, lines_, reports_),
      peers_(services_, local_, network, peer_links_, chains_, leases_, reports_),
      clients_(services_, client_links_, chains_, lines_, leases_, reports_, revocations_),
      doorstep_(services_, local_, clients_, peers_),
      metadata_(services_, MakeIdentity(), entropy, metadata, directory_, reports_, chains_, lines_,
                space_, changed_blocks_, peers_, drives_, changes_, revocations_, clients_),
      chain_context_{chains_, client_links_, reports_, leases_, *this},
      drives_(options_, services_,
              {.on_given_up = [this](size_t place,
                                     const absl::Status& why) { return OnGivenUp(place, why); },
               .on_calm = [this](size_t place) { OnCalm(place); }}),
      changes_(services_, reports_, drives_, options_.bay, *this),
      opening_timer_(reactor, [this] { OnOpeningLasts(); }),
      tell_timer_(reactor, [this] { TellAlarms(); }),
      stop_timer_(reactor, [this] { LookWhetherDone(); }) {
  local_.self.cluster = options_.cluster;
  local_.self.node = options_.id;
  local_.self.set_node_reactor(services_.reactor_index);
  local_.self.process = Incarnation(entropy.Next());
  metadata_.SetProcess(local_.self.process);
}

NodeIdentity Node::Impl::MakeIdentity() const {
  NodeIdentity identity;
  identity.cluster = options_.cluster;
  identity.secret_key = SecretKey(options_.secret);
  identity.name =
      options_.name.empty() ? absl::StrCat("node ", options_.id.value()) : options_.name;
  identity.fault_set = options_.fault_set;
  identity.version = options_.version;
  identity.on_refused = options_.on_refused;
  return identity;
}

void Node::Impl::Start(absl::AnyInvocable<void(absl::Status)> done) {
  done_ = std::move(done);
  services_.started = reactor_.Now();
  opening_ = options_.disks.size();
  starting_ = true;
  if (opening_ == 0) return OnAllOpened();
  opening_timer_.StartIn(kOpenTogether);
  for (size_t place = 0; place < options_.disks.size(); ++place) OpenFirst(place);
}

void Node::Impl::OpenFirst(size_t place) {
  const NodeDisk& disk = drives_.given(place);
  if (disk.device != nullptr) {
    drives_.Open(place, [this, place](Drives::Store s) { OnOpened(place, std::move(s)); });
  } else if (!disk.missing.ok()) {
    OnOpened(place, disk.missing);
  }
}

void Node::Impl::Provide(size_t place, NodeDisk disk) {
  SP_CHECK(drives_.given(place).device == nullptr);
  if (stopping_) return;
  const bool is_awaited = drives_.given(place).missing.ok();
  drives_.given(place) = std::move(disk);
  if (is_awaited) return OpenFirst(place);
  if (serving_ && drives_.given(place).device != nullptr) OnCalm(place);
}

void Node::Impl::OnOpened(size_t place, Drives::Store store) {
  const std::string name = absl::StrCat("disk ", drives_.given(place).name);
  const bool opened = store.ok();
  const absl::Status status =
      WithContext(name, opened ? AddDisk(place, *std::move(store)) : store.status());
  --opening_;
  if (stopping_) return;
  if (!opened) unopened_[place] = status;
  if (!opened) changes_.OnUnopened(place);
  if (serving_) return OnOpenedLate(place, status);
  if (opened) add_status_.Update(status);
  if (opening_ == 0) OnAllOpened();
}

// A start that is going to fail waits for all disks, so that nothing is under way then. Of two
// copies of a disk the faster one must not serve: it may be the stale one.
void Node::Impl::OnOpeningLasts() {
  if (!add_status_.ok() || drives_.has_twins()) return;
  add_status_ = Listen();
  if (add_status_.ok() && !chains_.disks().empty()) Finish(absl::OkStatus());
}

void Node::Impl::OnOpenedLate(size_t place, const absl::Status& status) {
  if (status.ok()) {
    DiskHost& disk = *disks_[place];
    services_.Log(env::LogLevel::kInfo, absl::StrCat("disk ", disk.name(), " is open: it serves"));
    if (!disk.damage().empty()) TellSoon(disk.damage());
    metadata_.LoadFrom(disk);
    Announce(disk);
  } else if (!starting_ || opening_ > 0) {
    GoOnWithout(status);
  } else if (options_.siblings != nullptr || drives_.has_waiting()) {
    if (!drives_.has_waiting()) options_.siblings->OnNoDisk(status);
    GoOnWithout(status);
    Finish(absl::OkStatus());
  } else {
    listener_.reset();
    doorstep_.Stop();
    tell_timer_.Stop();
    drives_.Stop();
    StopServing();
    Finish(unopened_.begin()->second);
  }
}

bool Node::Impl::OnGivenUp(size_t place, const absl::Status& why) {
  if (disks_[place] == nullptr) return false;
  const bool may_return = !disks_[place]->failed();
  disks_[place]->store().Fail(why);
  OnClosed(place, why);  // if it is being closed, that would never end
  return may_return;
}

// Its drive was given up and has answered everything since: opening it is its test, the last one if
// it was slow. Only then does it return, as after a restart of the node.
void Node::Impl::OnCalm(size_t place) {
  Drop(place);
  drives_.Open(place, [this, place](Drives::Store store) { OnReturned(place, std::move(store)); });
}

void Node::Impl::Drop(size_t place) {
  if (std::unique_ptr<DiskHost> former = std::move(disks_[place])) {
    chains_.Remove(*former);
    scans_.Forget(former->id());
    // It may return on another reactor at once: peers must not take our promises for its own.
    if (options_.siblings == nullptr) return;
    doorstep_.OnDisksChanged();
    peers_.ConnectAnew();
  }
}

void Node::Impl::OnReturned(size_t place, Drives::Store store) {
  const std::string name = absl::StrCat("disk ", drives_.given(place).name);
  if (!store.ok()) changes_.OnUnopened(place);
  const absl::Status status = store.ok() ? Join(place, *std::move(store)) : store.status();
  services_.Log(status.ok() ? env::LogLevel::kInfo : env::LogLevel::kError,
                status.ok() ? name + " answers again: it returns"
                            : absl::StrCat(name, ": ", status.message(),
                                           "; it stays out, see 'storpoolctl explain'"));
}

absl::Status Node::Impl::Join(size_t place, std::unique_ptr<chunkstore::ChunkStore> store) {
  SP_RETURN_IF_ERROR(AddDisk(place, std::move(store)));
  reports_.Returned(disks_[place]->id());
  if (serving_) Announce(*disks_[place]);
  return absl::OkStatus();
}

// It joins a node that serves already.
void Node::Impl::Announce(DiskHost& disk) {
  for (const auto& [chain, host] : disk.chains()) chains_.Introduce(*host);
  for (ChainHost* host : chains_.all()) {
    if (&host->disk() == &disk) continue;
    host->Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
      r.OnMemberConnected(disk.here(), now, out);
    });
  }
  // Others know its new life by our hello, metadata by our registration.
  doorstep_.OnDisksChanged();
  peers_.ConnectAnew();
  metadata_.Register();
  if (starting_) Finish(absl::OkStatus());
}

// A disk that is broken does not keep the others from their chains: its own have other mirrors.
void Node::Impl::OnAllOpened() {
  opening_timer_.Stop();
  if (!add_status_.ok()) return Finish(add_status_);
  if (chains_.disks().empty() && !unopened_.empty() && !drives_.has_waiting()) {
    if (options_.siblings == nullptr) return Finish(unopened_.begin()->second);
    options_.siblings->OnNoDisk(unopened_.begin()->second);
  }
  Finish(Listen());
}

void Node::Impl::GoOnWithout(const absl::Status& why) {
  services_.Log(env::LogLevel::kError,
                absl::StrCat(std::string(why.message()), "; the node continues without it"));
  TellSoon(absl::StrCat("node ", options_.id.value(), " is running without ",
                        std::string(why.message())));
}

void Node::Impl::TellSoon(const std::string& alarm) {
  alarms_.push_back(alarm);
  if (!tell_timer_.active()) tell_timer_.StartIn(kTellAgain);
}

void Node::Impl::TellAlarms() {
  if (!reports_.registered()) return tell_timer_.StartIn(kTellAgain);
  for (const std::string& text : alarms_) reports_.Alarm(text);
  alarms_.clear();
}

absl::Status Node::Impl::AddDisk(size_t place, std::unique_ptr<chunkstore::ChunkStore> store) {
  const DiskId id = store->identity().disk;
  if (const DiskHost* other = chains_.DiskHere(id)) {
    return absl::InvalidArgumentError(absl::StrCat("it is disk ", id.value(), ", and so is ",
                                                   other->name(), ": one of them is a copy"));
  }
  disks_[place] =
      std::make_unique<DiskHost>(services_, chain_context_, directory_, scans_, std::move(store),
                                 drives_.device(place), drives_.given(place));
  DiskHost& host = *disks_[place];
  chains_.Add(host);
  local_.self.disks.push_back(host.here());
  lines_.LoadFrom(host);
  if (revocations_.LoadFrom(host)) clients_.CloseRevoked();
  host.LoadChains();
  host.BeginScrubs(options_.scrub_every, options_.check_drives_every);
  return absl::OkStatus();
}

// It is offered to nobody any more: it may turn up at another node.
void Node::Impl::OnDiskFailed(DiskId disk) {
  std::erase_if(local_.self.disks, [&](const wire::DiskHere& here) { return here.disk == disk; });
}

absl::Status Node::Impl::Listen() {
  absl::StatusOr<std::unique_ptr<env::Listener>> listener = network_.Listen(
      options_.listen_address,
      [this](std::unique_ptr<env::Stream> stream) { return doorstep_.Accept(std::move(stream)); });
  if (!listener.ok()) return listener.status();
  listener_ = *std::move(listener);
  serving_ = true;
  for (const auto& [place, why] : unopened_) GoOnWithout(why);
  for (const DiskHost* disk : chains_.disks()) {
    if (!disk->damage().empty()) TellSoon(disk->damage());
  }
  metadata_.SetAddress(options_.advertised_address.empty() ? listener_->address()
                                                           : options_.advertised_address);
  LogListening();
  for (ChainHost* host : chains_.all()) chains_.Introduce(*host);
  // Only now: the last map leads to connections, and our hello must name every disk.
  for (DiskHost* disk : chains_.disks()) metadata_.LoadFrom(*disk);
  metadata_.Start();
  return absl::OkStatus();
}

void Node::Impl::LogListening() const {
  const uint32_t index = services_.reactor_index;
  if (index != 0 && options_.disks.empty()) return;
  services_.Log(
      env::LogLevel::kInfo,
      absl::StrCat("node ", options_.id.value(),
                   index == 0 ? " listens at " + listener_->address() + " with " : " has ",
                   chains_.disks().size(), " disks",
                   options_.siblings == nullptr ? "" : absl::StrCat(" on reactor ", index),
                   opening_ == 0 ? "" : absl::StrCat("; it is opening ", opening_, " more")));
}

void Node::Impl::Finish(const absl::Status& status) {
  starting_ = false;
  // In a turn of its own: never from within Start.
  reactor_.Post([status, done = std::move(done_), alive = std::weak_ptr<bool>(alive_)]() mutable {
    if (!alive.expired()) done(status);
  });
}

void Node::Impl::Stop(absl::AnyInvocable<void(absl::Status)> done) {
  done_ = std::move(done);
  starting_ = false;
  stopping_ = true;
  opening_timer_.Stop();
  listener_.reset();
  doorstep_.Stop();
  clients_.StopReading();
  tell_timer_.Stop();
  drives_.Stop();
  changes_.Stop();
  stop_until_ = reactor_.Now() + kStopPatience;
  stop_timer_.StartIn(kStopLook);
}

void Node::Impl::LookWhetherDone() {
  bool busy = false;
  for (const ChainHost* host : chains_.all()) {
    const chain::ReplicaStatus status = host->replica().status();
    busy |= status.opened && (status.pending > 0 || status.waiting > 0);
  }
  if (busy && reactor_.Now() < stop_until_) return stop_timer_.StartIn(kStopLook);
  // Before a disk that is being opened is waited for: the chains of the others go on elsewhere.
  if (serving_) StopServing();
  if (drives_.opening()) return stop_timer_.StartIn(kStopLook);
  CloseAll();
}

void Node::Impl::StopServing() {
  serving_ = false;
  clients_.Stop();
  peers_.Stop();
  metadata_.Stop();
  lines_.Stop();
  scans_.Stop();
  space_.Stop();
  changed_blocks_.Stop();
}

void Node::Impl::CloseAll() {
  for (const auto& [place, disk] : disks_) {
    const bool is_in_use = disk != nullptr && !changes_.is_leaving(place);
    if (is_in_use && !drives_.hangs(place)) closing_.insert(place);
  }
  if (closing_.empty()) return Finish(close_status_);
  for (const size_t place : std::set<size_t>(closing_)) {
    disks_[place]->scrubber().Stop();
    disks_[place]->defragmentation().Stop();
    disks_[place]->store().Close(
        [this, place, alive = std::weak_ptr<bool>(alive_)](const absl::Status& status) {
          if (!alive.expired()) OnClosed(place, status);
        });
  }
}

void Node::Impl::OnClosed(size_t place, const absl::Status& status) {
  if (closing_.erase(place) == 0) return;  // nobody waits for it
  close_status_.Update(WithContext("disk " + drives_.given(place).name, status));
  if (closing_.empty()) Finish(close_status_);
}

Node::Node(NodeOptions options, env::Reactor& reactor, env::Network& network, env::Entropy& entropy,
           env::LogSink& log, control::MetadataLink& metadata)
    : impl_(std::make_unique<Impl>(std::move(options), reactor, network, entropy, log, metadata)) {}

Node::~Node() = default;

void Node::Start(absl::AnyInvocable<void(absl::Status)> done) { impl_->Start(std::move(done)); }
void Node::Provide(size_t place, NodeDisk disk) { impl_->Provide(place, std::move(disk)); }
void Node::Stop(absl::AnyInvocable<void(absl::Status)> done) { impl_->Stop(std::move(done)); }
void Node::SendRegister() { impl_->metadata_.Register(); }
void Node::SendHeartbeat() { impl_->metadata_.BeatNow(); }
std::string Node::address() const { return impl_->address(); }
void Node::AddDisk(const std::string& path) { impl_->changes_.OnAppeared(path); }
void Node::RemoveDisk(const std::string& path) { impl_->changes_.OnGone(path); }
bool Node::hangs(size_t disk) const { return impl_->drives_.hangs(disk); }
bool Node::hangs(const env::Device& device) const {
  return hangs(impl_->drives_.PlaceOf(device).value_or(SIZE_MAX));
}
bool Node::registered() const { return impl_->reports_.registered(); }
NodeFigures Node::Figures() const { return impl_->metadata_.Figures(); }

const std::optional<Readers>& Node::readers() const { return impl_->metadata_.readers(); }

BufferPool& Node::pool() { return impl_->pool_; }

std::vector<ChainHere> Node::chains() const {
  std::vector<ChainHere> result;
  result.reserve(impl_->chains_.all().size());
  for (const DiskHost* disk : impl_->chains_.disks()) {
    for (const auto& [chain, host] : disk->chains()) {
      result.push_back({disk->id(), chain, host->replica().status(), &host->replica()});
    }
  }
  return result;
}

}  // namespace storpool::node
