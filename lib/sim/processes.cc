#include "lib/sim/processes.h"

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/crc32c.h"
#include "lib/chunkstore/chunk_store.h"
#include "lib/chunkstore/journal_changes.h"
#include "lib/client/reactor_group.h"
#include "lib/frontends/iscsi/controller/controller.h"
#include "lib/model/host_name.h"
#include "lib/sim/full_disk.h"
#include "lib/sim/wire_tap.h"

namespace storpool::sim {
namespace {

constexpr Duration kFormatTime = Duration::Seconds(20);
constexpr char kResyncLacksSpace[] = "is too full to be resynced";
constexpr char kCloneSuffix[] = "-clone";
constexpr size_t kBays = 64;
constexpr uint16_t kClonedDiskOffset = 2000;  // keeps the faults of the original away

// The link of a process; silent once the process is dead.
class SimLink final : public control::MetadataLink, private control::MetadataLink::Handler {
 public:
  SimLink(Site& site, std::string host, env::Reactor& reactor)
      : site_(site), host_(host), inner_(site.control.MakeLink(reactor, std::move(host))) {}
  void Start(control::MetadataLink::Handler* handler) override {
    handler_ = handler;
    inner_->Start(this);
  }
  void Send(const ToMetadata& message) override {
    const std::string& alarm = message.alarm().text();
    const bool is_expected = site_.rot || alarm.ends_with(kKeyServerIsDown) ||
                             (site_.disks_fill_up && alarm.ends_with(kResyncLacksSpace));
    if (message.has_alarm() && !is_expected) site_.ledger.Alarmed(alarm);
    for (const DiskRoom& room : message.heartbeat().disks()) {
      if (room.scrub().differences().empty()) continue;
      site_.ledger.Alarmed("mirrors differ: " + room.scrub().differences(0).ShortDebugString());
    }
    if (!site_.seams.to_metadata && !message.has_register_() && keyring_ == nullptr) {
      return inner_->Send(message);
    }
    ToMetadata changed = message;
    if (keyring_ != nullptr && message.has_heartbeat()) {
      *changed.mutable_heartbeat()->mutable_security() = keyring_->Report();
    }
    if (message.has_register_()) {
      changed.mutable_register_()->set_host_slot(Crc32c(host_.data(), host_.size()));
      changed.mutable_register_()->set_takes_security_orders(keyring_ != nullptr);
      if (site_.clients_have_own_hosts && message.register_().has_client()) {
        changed.mutable_register_()->set_host(host_);
      } else if (site_.pods && site_.layout == Layout::kNoSites) {
        const char* suffix = message.register_().has_client() ? model::kClientHostSuffix : "";
        changed.mutable_register_()->set_host(MachineOf(site_.layout, host_) + suffix);
      } else if (site_.direct_reads || site_.layout != Layout::kNoSites) {
        changed.mutable_register_()->set_host(site_.HostOf(host_));
      }
    }
    if (site_.seams.to_metadata) site_.seams.to_metadata(host_, changed);
    inner_->Send(changed);
  }

 private:
  void OnLinkUp() override { handler_->OnLinkUp(); }
  void OnLinkMessage(const FromMetadata& sent) override {
    std::optional<FromMetadata> changed;
    if (site_.seams.from_metadata) site_.seams.from_metadata(host_, changed.emplace(sent));
    const FromMetadata& message = changed ? *changed : sent;
    if (message.has_security()) return keyring_->Follow(message.security());
    handler_->OnLinkMessage(message);
  }
  void OnLinkDown(const absl::Status& reason) override { handler_->OnLinkDown(reason); }

  Site& site_;
  const std::string host_;
  SimKeyring* const keyring_ = site_.KeyringOf(host_);
  control::MetadataLink::Handler* handler_ = nullptr;
  const std::unique_ptr<control::MetadataLink> inner_;
};

}  // namespace

// ---- Node -------------------------------------------------------------------------------------

SimNode::SimNode(Site& site, NodeId id, std::vector<DiskId> disks, const env::DeviceInfo& disk_info,
                 DiskLatency latency)
    : site_(site), id_(id), host_(absl::StrCat("node", id.value())) {
  if (site.has_spare_bays) disks_.reserve(kBays);  // Open devices point into it.
  for (const DiskId disk : disks) {
    disks_.push_back({disk, env::MemoryDisk(disk_info)});
    disks_.back().disk.set_latency(
        [latency, disk](const env::DeviceIo& io) { return latency(disk, io); });
  }
}

SimNode::~SimNode() { Crash(false); }

std::unique_ptr<SimNode> SimNode::Clone(Random& random) const {
  auto clone =
      std::make_unique<SimNode>(site_, id_, std::vector<DiskId>(), env::DeviceInfo(), nullptr);
  clone->host_ += kCloneSuffix;
  clone->disks_ = disks_;
  for (DiskHere& disk : clone->disks_) {
    disk.id = DiskId(static_cast<uint16_t>(disk.id.value() + kClonedDiskOffset));
    disk.disk.PowerCut(random);
    if (disk.journal) disk.journal->PowerCut(random);
  }
  return clone;
}

void FormatDisk(Site& site, env::Reactor& reactor, SimNode::DiskHere& disk, StoreId store) {
  BufferPool pool;
  std::optional<absl::Status> status;
  const auto done = [&status](absl::Status s) { status = std::move(s); };
  const auto await = [&] {
    site.world.RunUntil(site.world.now() + kFormatTime, [&status] { return status.has_value(); });
    SP_CHECK(std::exchange(status, std::nullopt) == absl::OkStatus());
  };
  UnlockedDevice device(reactor, pool, disk.disk, disk.is_encrypted);
  if (disk.is_encrypted) {
    const chunkstore::KeyHeader header{site.cluster, disk.id.value(), store.value(),
                                       disk.disk.info().size_bytes};
    chunkstore::WriteKeyArea(device.raw(), pool, {}, header, done);
    await();
  }
  chunkstore::Format(device.get(), reactor, pool,
                     {.cluster = site.cluster, .disk = disk.id, .store = store}, done);
  await();
  if (!disk.journal) return;
  UnlockedDevice flash(reactor, pool, *disk.journal, disk.is_encrypted);
  chunkstore::AddJournal({device.get(), flash.get(), pool, done}, "flash", store.value());
  await();
}

void SimNode::Format() {
  const auto reactor = site_.world.MakeReactor();
  for (DiskHere& disk : disks_) {
    FormatDisk(site_, *reactor, disk, StoreId(site_.world.random().Next()));
  }
}

std::string SimNode::PathOf(DiskId disk) { return absl::StrCat("/disk", disk.value()); }

void SimNode::AddDisk(DiskHere disk) {
  SP_CHECK(disks_.size() < disks_.capacity());
  FormatDisk(site_, *site_.world.MakeReactor(), disk, StoreId(site_.world.random().Next()));
  disks_.push_back(std::move(disk));
}

node::NodeDisk SimNode::Plug(Thread& thread, DiskHere& disk) {
  thread.devices.push_back(
      std::make_unique<SimDevice>(site_, *thread.reactor, &disk.disk, disk.id));
  thread.journals.push_back(
      disk.journal
          ? std::make_unique<SimDevice>(site_, *thread.reactor, &*disk.journal, JournalOf(disk.id))
          : nullptr);
  // Names are in messages, whose bytes decide the runs of recorded seeds.
  const std::string name = PathOf(disk.id).substr(site_.has_spare_bays ? 0 : 1);
  node::NodeDisk plugged = {thread.devices.back().get(), name, "ssd"};
  plugged.journal = thread.journals.back().get();
  return plugged;
}

node::NodeOptions SimNode::OptionsOf(Thread& thread, const std::vector<DiskHere*>& disks) {
  node::NodeOptions options;
  options.id = id_;
  options.cluster = site_.cluster;
  options.secret = site_.secret;
  options.keyring = site_.KeyringOf(host_);
  options.version = "sim";
  options.listen_address = absl::StrCat(host_, ":3761");
  for (DiskHere* disk : disks) {
    if (site_.seams.before_start) site_.seams.before_start(disk->id, disk->disk);
    if (site_.disks_grow && disk->is_encrypted) UnderstateSize(disk->disk);
    options.disks.push_back(Plug(thread, *disk));
  }
  if (site_.has_spare_bays || std::ranges::any_of(disks_, &DiskHere::is_encrypted)) {
    const auto find = [this, &thread](const std::string& path) -> std::optional<node::NodeDisk> {
      for (DiskHere& disk : disks_) {
        if (site_.has_spare_bays && PathOf(disk.id) == path) return Plug(thread, disk);
      }
      return std::nullopt;
    };
    thread.bay = std::make_unique<KeyServerBay>(site_, *thread.reactor, find);
    options.bay = thread.bay.get();
  }
  if (!host_.ends_with(kCloneSuffix)) {
    options.open_store = OpenTapped(site_.ledger, site_.seams.wrap_store, site_.index_limits,
                                    site_.used_segments_max, site_.fragments, site_.cells);
    if (site_.disks_fill_up) options.open_store = OpenSometimesFull(site_, options.open_store);
  }
  options.clock_may_stand_still = site_.guests;
  options.scrub_every = site_.scrub_every;
  options.check_drives_every = site_.scrub_every / 2;
  if (site_.seams.node_options) site_.seams.node_options(options);
  return options;
}

// Each life draws its number of reactors, and the reactor of each disk.
void SimNode::Start() {
  SP_CHECK(life_ == nullptr);
  site_.log.Add(host_, "starts");
  life_ = std::make_unique<Life>();
  Life& life = *life_;
  Random& random = site_.world.random();
  const bool has_several = site_.node_reactors > 1 && !random.OneIn(1, 6);
  life.threads.resize(has_several ? 2 + random.Below(site_.node_reactors - 1) : 1);
  std::vector<env::Reactor*> own;
  for (Thread& thread : life.threads) {
    thread.reactor = site_.world.MakeReactor();
    thread.network = MakeTappedNetwork(site_, *thread.reactor, host_);
    own.push_back(thread.reactor.get());
  }
  life.entropy = std::make_unique<SeededEntropy>(random.Fork());
  life.log = std::make_unique<ProcessLog>(site_.log, host_);
  life.metadata = std::make_unique<SimLink>(site_, host_, *own.front());
  life.group = std::make_unique<node::ReactorGroup>(own, *life.metadata,
                                                    [](const std::string&) { return size_t{0}; });
  std::vector<std::vector<DiskHere*>> shares(own.size());
  size_t next = has_several ? random.Below(own.size()) : 0;
  for (DiskHere& disk : disks_) shares[next++ % own.size()].push_back(&disk);
  for (size_t i = 0; i < own.size(); ++i) {
    Thread& thread = life.threads[i];
    thread.node = life.group->MakeNode(i, OptionsOf(thread, shares[i]), *thread.network,
                                       *life.entropy, *life.log);
  }
  start_status_ = absl::OkStatus();
  life.group->Start([this, &life](absl::Status status) {
    life.started = status.ok();
    start_status_ = status;
    if (!status.ok()) site_.log.Add(host_, absl::StrCat("cannot start: ", status.ToString()));
  });
}

void SimNode::Stop() {
  site_.log.Add(host_, "is stopped");
  life_->stopping = true;
  life_->group->Stop([this](const absl::Status& status) {
    site_.log.Add(host_, absl::StrCat("has stopped: ", status.ToString()));
  });
}

void SimNode::StandStill(bool still) {
  if (life_ == nullptr) return;
  for (Thread& thread : life_->threads) site_.PauseMachine(host_, *thread.reactor, still);
}

void SimNode::Stall(size_t reactor, Duration time) {
  site_.log.Add(host_, absl::StrCat("reactor ", reactor, " stalls for ", time.millis(), " ms"));
  site_.world.Stall(*life_->threads[reactor].reactor, time);
}

void SimNode::EndStalls() {
  for (size_t i = 0; i < reactors(); ++i) site_.world.Stall(*life_->threads[i].reactor, Duration());
}

std::vector<node::ChainHere> SimNode::chains() const {
  std::vector<node::ChainHere> all;
  for (size_t i = 0; i < reactors(); ++i) {
    std::vector<node::ChainHere> some = life_->threads[i].node->chains();
    if (all.empty()) all.swap(some);
    all.insert(all.end(), some.begin(), some.end());
  }
  return all;
}

bool SimNode::has_failed_disk() const {
  if (life_ == nullptr || !life_->started) return false;
  std::set<DiskId> open;
  for (const node::ChainHere& here : chains()) {
    if (here.replica->state().store_failed) return true;
    open.insert(here.disk);
  }
  // An error while a disk is being opened leaves no replica that could show it.
  return std::ranges::any_of(disks_, [&](const DiskHere& disk) {
    return !open.contains(disk.id) &&
           (site_.disks[disk.id].has_failed || site_.disks[JournalOf(disk.id)].has_failed);
  });
}

void SimNode::Crash(bool power_lost) {
  if (life_ != nullptr) {
    site_.log.Add(host_, power_lost ? "loses power" : "is killed");
    life_->group->Close();
    for (Thread& thread : life_->threads) {
      // What opens a store holds on to itself until it has its answers. Meanwhile a timer that was
      // due may begin to open another.
      std::vector<bool> is_dead(thread.devices.size());
      for (bool ends = true; std::exchange(ends, false);) {
        for (size_t i = 0; i < thread.devices.size(); ++i) {
          if (is_dead[i] || (life_->started && !thread.node->hangs(i))) continue;
          thread.devices[i]->Die();
          if (thread.journals[i] != nullptr) thread.journals[i]->Die();
          is_dead[i] = ends = true;
        }
        if (ends) thread.reactor->RunUntilIdle();
      }
    }
    for (Thread& thread : life_->threads) thread.node.reset();
    life_.reset();
  }
  const auto end = [&](DiskId id, env::MemoryDisk& medium) {
    site_.disks[id].fail_next = 0;
    site_.disks[id].has_failed = false;
    site_.disks[id].written.clear();
    if (power_lost) medium.PowerCut(site_.world.random());
    medium.LandAbandoned();
  };
  for (DiskHere& disk : disks_) {
    end(disk.id, disk.disk);
    if (disk.journal) end(JournalOf(disk.id), *disk.journal);
  }
}

// ---- Client -----------------------------------------------------------------------------------

// One reactor of a client, and the users of its volumes.
struct SimClient::Part final : client::ClientEvents {
  Part(Site& site, const std::string& host, const UserOf& user_of)
      : user_of(user_of),
        reactor(site.world.MakeReactor()),
        entropy(site.world.random().Fork()),
        log(site.log, host),
        network(MakeTappedNetwork(site, *reactor, host)) {}

  void OnAttached(client::Volume& volume, block::BlockDevice&) override {
    if (ClientUser* user = user_of(volume.name())) {
      users[volume.session().volume] = user;
      user->OnVolume(volume, *reactor);
    }
  }
  void OnRenamed(client::Volume&) override {}
  std::string PlaceOf(const client::Volume&) override { return "sim"; }
  std::optional<absl::Status> OnDetach(client::Volume& volume) override {
    const auto user = users.find(volume.session().volume);
    if (user != users.end()) user->second->OnDetach();
    return absl::OkStatus();
  }
  void OnGone(client::Volume& volume, const absl::Status& reason) override {
    log.Log(env::LogLevel::kWarning, "client", absl::StrCat("volume gone: ", reason.ToString()));
    const auto user = users.find(volume.session().volume);
    if (user == users.end()) return;
    user->second->OnVolumeGone();
    users.erase(user);
  }
  void OnRefused(std::string_view reason, bool final) override {
    log.Log(env::LogLevel::kWarning, "client",
            absl::StrCat("refused: ", std::string(reason), final ? " (final)" : ""));
  }

  const UserOf& user_of;
  std::map<VolumeId, ClientUser*> users;  // of volumes that are here
  std::unique_ptr<env::ManualReactor> reactor;
  BufferPool pool;
  SeededEntropy entropy;
  ProcessLog log;
  std::unique_ptr<env::Network> network;
};

struct SimClient::Life {
  Life(Site& site, ClientId id, const std::string& host, const UserOf& user_of)
      : first(parts.emplace_back(site, host, user_of)),
        metadata(site, host, *first.reactor),
        portals(site.lan, *first.reactor, host),
        controller(
            {.id = id,
             .cluster_uuid = {site.cluster.begin(), site.cluster.end()},
             .reactor = *first.reactor,
             .pool = first.pool,
             .network = portals,
             .addresses = portals,
             .entropy = first.entropy,
             .log = first.log,
             .refusals = first.log,
             .send = [this](const FromController& message) { return clients[0].Send(message); }}) {
    std::vector<env::Reactor*> reactors = {first.reactor.get()};
    while (parts.size() < site.client_reactors) {
      reactors.push_back(parts.emplace_back(site, host, user_of).reactor.get());
    }
    if (parts.size() > 1) group.emplace(reactors, metadata, Incarnation(first.entropy.Next()));
    // An id above the configured ones only names the host: metadata leases the real one.
    client::ClientOptions options{.id = id.value() > kClientIdMax ? ClientId() : id,
                                  .name = host,
                                  .cluster = site.cluster,
                                  .secret = site.secret,
                                  .nbd_address = "",
                                  .version = "",
                                  .leased = id.value() > kClientIdMax,
                                  .keyring = site.KeyringOf(host),
                                  .clock_may_stand_still = site.guests || !site.direct_reads};
    if (SimKeyring* keyring = site.KeyringOf(host);
        keyring != nullptr && keyring->is_restricted()) {
      options.on_host_key = [keyring](const HostKey& key) { keyring->Follow(key); };
    }
    for (size_t i = 0; i < parts.size(); ++i) {
      Part& part = parts[i];
      clients.emplace_back(group ? group->OptionsOf(i, options) : options, *part.reactor,
                           *part.network, part.entropy, part.log, part.pool,
                           group ? group->LinkOf(i) : metadata, part);
    }
    clients[0].set_controller(&controller);
  }

  std::deque<Part> parts;
  Part& first;
  SimLink metadata;
  PortalLan::Machine portals;
  controller::Controller controller;
  std::optional<client::ReactorGroup> group;
  std::deque<client::Client> clients;  // one for each part
};

SimClient::SimClient(Site& site, ClientId id, UserOf user_of)
    : site_(site),
      id_(id),
      host_(absl::StrCat("client", id.value())),
      user_of_(std::move(user_of)) {}

SimClient::~SimClient() { Crash(); }

std::unique_ptr<SimClient> SimClient::Clone() const {
  auto clone = std::make_unique<SimClient>(site_, id_, [](const std::string&) { return nullptr; });
  clone->host_ += kCloneSuffix;
  return clone;
}

void SimClient::Start() {
  SP_CHECK(life_ == nullptr);
  site_.log.Add(host_, "starts");
  life_ = std::make_unique<Life>(site_, id_, host_, user_of_);
  for (size_t i = life_->clients.size(); i-- > 0;) life_->clients[i].Start();
}

void SimClient::StandStill(bool still) {
  if (life_ == nullptr) return;
  for (Part& part : life_->parts) site_.PauseMachine(host_, *part.reactor, still);
}

void SimClient::Stall(size_t reactor, Duration time) {
  if (life_ == nullptr) return;
  site_.log.Add(host_, absl::StrCat("reactor ", reactor, " stalls for ", time.millis(), " ms"));
  site_.world.Stall(*life_->parts[reactor].reactor, time);
}

void SimClient::EndStalls() {
  if (life_ == nullptr) return;
  for (Part& part : life_->parts) site_.world.Stall(*part.reactor, Duration());
}

std::optional<size_t> SimClient::ReactorOf(const std::string& volume) {
  for (size_t i = 0; life_ != nullptr && i < life_->clients.size(); ++i) {
    if (life_->clients[i].FindVolume(volume) != nullptr) return i;
  }
  return std::nullopt;
}

void SimClient::Crash() {
  if (life_ == nullptr) return;
  site_.log.Add(host_, "is killed");
  for (const Part& part : life_->parts) {
    for (const auto& [name, user] : part.users) user->OnVolumeGone();
  }
  life_.reset();
}

}  // namespace storpool::sim
