#include "lib/sim/cluster.h"

#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/digest.h"

namespace storpool::sim {
namespace {

constexpr chunkstore::FragmentLimits kAnyTwoFragments = {.seek_min = Duration(),
                                                         .blocks_min = 2,
                                                         .fragments_max = 1,
                                                         .read_fragments_max = 1,
                                                         .small_writes_min = 1};

constexpr Duration kLook = Duration::Millis(5);
constexpr Duration kSetUpTime = Duration::Seconds(60);
constexpr ClientId kReader(2);
constexpr size_t kFirstOfMoreClients = 11;
constexpr char kSecret[] = "of the virtual world";

Duration MicrosBetween(Random& random, int64_t low_us, int64_t high_us) {
  return Duration::Micros(
      low_us + static_cast<int64_t>(random.Below(static_cast<uint64_t>(high_us - low_us))));
}

}  // namespace

env::LinkFault RandomLinkFault(Random& random) {
  using enum env::LinkFault;
  constexpr std::array kFaults = {kRefused, kNoRoute, kReset, kSmallPacketsOnly};
  return kFaults[random.Below(kFaults.size())];
}

Cluster::Cluster(ClusterOptions options)
    : options_(std::move(options)),
      world_(options_.seed),
      delays_(world_.random().Fork()),
      control_(world_, [this] { return MicrosBetween(delays_, 100, 2000); }),
      log_(world_, options_.verbose),
      site_{world_,
            network_,
            control_,
            log_,
            options_.seams,
            {},
            {},
            {},
            options_.load.may_lose_reads,
            {},
            kSecret,
            options_.guests},
      load_(world_, options_.load, events_),
      metadata_(site_, options_.metadata_daemons, options_.layout != Layout::kNoSites),
      client_(site_, ClientId(1), [this](const std::string& volume) -> ClientUser* {
        if (volume == "v") return &load_;
        if (volume == "w") return &*other_load_;
        if (added_loads_.contains(volume)) return &added_loads_.at(volume);
        return clones_ ? clones_->UserOf(volume) : nullptr;
      }) {
  site_.client_reactors = options_.client_reactors;
  site_.node_reactors = options_.node_reactors;
  site_.disks_fill_up = options_.disks_fill_up;
  site_.disks_grow = options_.disks_grow;
  site_.direct_reads = options_.direct_reads;
  site_.layout = options_.layout;
  site_.clients_have_own_hosts = options_.clients_have_own_hosts;
  site_.pods = options_.pods;
  site_.dashboards = options_.dashboards;
  site_.cells = options_.cells;
  if (options_.scrubs) site_.scrub_every = Duration::Seconds(10);
  if (options_.cleaning) site_.used_segments_max = 14;
  if (options_.defragments_eagerly) site_.fragments = kAnyTwoFragments;
  if (options_.small_indexes) {
    site_.index_limits = {.memory_table_bytes = 8192,
                          .backlog_rows = 1024,
                          .replay_rows = 4096,
                          .cache_bytes = 0,
                          .table_pages = 3};
  }
  for (uint8_t& byte : site_.cluster) byte = static_cast<uint8_t>(world_.random().Below(256));
  network_.set_delay([this](const std::string& from, const std::string& to, size_t size_bytes) {
    return LinkDelay(from, to, size_bytes);
  });
  network_.set_piece([this](size_t size_bytes) {
    return delays_.OneIn(1, 20) ? 1 + delays_.Below(size_bytes) : size_bytes;
  });
  const env::DeviceInfo disk{.size_bytes = options_.disk_bytes,
                             .volatile_cache = options_.volatile_cache,
                             .rotational = options_.hard_disks};
  for (int n = 1; n <= options_.nodes; ++n) {
    std::vector<DiskId> disks;
    for (int d = 1; d <= options_.disks_per_node; ++d) {
      disks.push_back(DiskId(static_cast<uint16_t>(100 * n + d)));
    }
    nodes_.push_back(std::make_unique<SimNode>(
        site_, NodeId(static_cast<uint16_t>(n)), disks, disk,
        [this](DiskId id, const env::DeviceIo& io) { return DiskLatency(id, io); }));
    for (SimNode::DiskHere& here : nodes_.back()->disks()) {
      here.is_encrypted = options_.encrypted && n > 1;
      if (options_.journal_bytes == 0 || n == options_.nodes) continue;
      const uint64_t key_bytes = here.is_encrypted ? env::kKeyAreaBytes : 0;
      here.journal.emplace(env::DeviceInfo{.size_bytes = options_.journal_bytes + key_bytes})
          .set_latency([this, id = JournalOf(here.id)](const env::DeviceIo& io) {
            return DiskLatency(id, io);
          });
    }
  }
  for (const SimClient::UserOf& user_of : options_.more_clients) {
    const ClientId id(static_cast<uint16_t>(kFirstOfMoreClients + more_clients_.size()));
    more_clients_.emplace_back(site_, id, user_of);
  }
  if (!options_.snapshots) return;
  std::vector<SnapshotLoad::Source> sources = {{"v", &load_}};
  if (options_.group) {
    sources.push_back({"w", &other_load_.emplace(world_, options_.load, events_)});
  }
  snapshots_.emplace(site_, metadata_, std::move(sources), kReader, events_);
  snapshots_->reader().set_reads_directly(options_.direct_reads);
  if (options_.clones) {
    clones_.emplace(site_, metadata_, *snapshots_, ClientId(1), options_.load,
                    std::vector<std::string>{"t", "u"}, events_);
  }
  reader_.emplace(site_, kReader, [this](const std::string& volume) -> ClientUser* {
    if (options_.apart && volume == "w") return &*other_load_;
    return volume == snapshots_->reader().name() ? &snapshots_->reader() : nullptr;
  });
}

Cluster::~Cluster() {
  more_clients_.clear();
  if (reader_) reader_->Crash();
  client_.Crash();
  for (auto& node : nodes_) node->Crash(false);
  metadata_.CrashAll(false);
}

Duration Cluster::LinkDelay(const std::string& from, const std::string& to, size_t size_bytes) {
  const auto slow = slowness_.find({from, to});
  const int factor = slow == slowness_.end() ? 1 : slow->second;
  // 20 to 200 us and a gigabyte a second; now and then much later.
  const int64_t high = delays_.OneIn(1, 50) ? 5000 : 200;
  const Duration delay =
      MicrosBetween(delays_, 20, high) + Duration::Nanos(static_cast<int64_t>(size_bytes));
  const auto late = lateness_.find({from, to});
  return delay * factor + (late == lateness_.end() ? Duration() : late->second);
}

Duration Cluster::DiskLatency(DiskId disk, const env::DeviceIo& io) {
  const int slowness = site_.disks[disk].slowness;
  if (io.op == env::DeviceIo::Op::kRead) return MicrosBetween(delays_, 20, 100) * slowness;
  return MicrosBetween(delays_, 50, delays_.OneIn(1, 100) ? 20000 : 500) * slowness;
}

void Cluster::MakeKeyrings() {
  const ClusterKey first{SecretKey(site_.secret)};
  for (const std::string& host : hosts()) site_.keyrings.emplace(host, first);
  const SimKeyring& own = site_.keyrings.emplace(ControlNetwork::kMetadata, first).first->second;
  control_.set_authenticator(
      [this, &own](const std::string& host) { return own.Accepts(*site_.KeyringOf(host)); });
  control_.set_host_tokens(
      [this](const std::string& host) { return site_.KeyringOf(host)->token_digest(); });
}

absl::Status Cluster::StartMetadata() {
  metadata_.Start();
  metadata::Command init;
  init.mutable_init()->set_uuid(std::string(site_.cluster.begin(), site_.cluster.end()));
  init.mutable_init()->set_name("sim.a");
  init.mutable_init()->set_secret(std::string(AsText(SecretKey(site_.secret))));
  SP_RETURN_IF_ERROR(metadata_.Do(init).status());
  metadata::Command raise;
  raise.mutable_raise_cluster_level()->set_to(options_.level);
  return options_.level == 0 ? absl::OkStatus() : metadata_.Do(raise).status();
}

absl::Status Cluster::SetUp() {
  if (options_.keyrings) MakeKeyrings();
  for (auto& node : nodes_) node->Format();
  SP_RETURN_IF_ERROR(StartMetadata());
  SP_RETURN_IF_ERROR(NameSites());
  metadata::Command lock;
  lock.mutable_lock();
  if (options_.keyrings) SP_RETURN_IF_ERROR(metadata_.Do(lock).status());
  for (auto& node : nodes_) node->Start();
  client_.Start();
  if (reader_) reader_->Start();
  for (SimClient& client : more_clients_) client.Start();
  if (!Await(kSetUpTime, [this] {
        const metadata::State& state = metadata_.leader().state();
        return state.disks().size() ==
                   nodes_.size() * static_cast<size_t>(options_.disks_per_node) &&
               state.clients().size() == (reader_ ? 2u : 1u) + more_clients_.size();
      })) {
    return absl::DeadlineExceededError("not all disks and clients have registered");
  }
  SP_RETURN_IF_ERROR(Configure());
  SP_RETURN_IF_ERROR(AwaitHealthy(kSetUpTime));
  const auto attached = [](Workload* load) { return load->attached(); };
  if (!Await(kSetUpTime, [&] { return std::ranges::all_of(loads(), attached); })) {
    return absl::DeadlineExceededError("the volume was not attached");
  }
  return absl::OkStatus();
}

absl::Status Cluster::NameSites() {
  const Layout layout = options_.layout;
  for (const auto& node : nodes_) {
    if (layout != Layout::kTwoSites && layout != Layout::kThreeSites) break;
    metadata::Command name;
    name.mutable_change_host()->set_name(node->host());
    name.mutable_change_host()->set_site(absl::StrCat("s", PlaceOf(layout, node->host())));
    SP_RETURN_IF_ERROR(metadata_.Do(name).status());
  }
  if (!HasWitness(layout)) return absl::OkStatus();
  metadata::Command enroll;
  enroll.mutable_enroll_host()->set_name(kWitnessHost);
  enroll.mutable_enroll_host()->set_address("metadata3");
  enroll.mutable_enroll_host()->set_witness(true);
  SP_RETURN_IF_ERROR(metadata_.Do(enroll).status());
  // Unlike a real one, it had its daemon before it was enrolled, and may lead.
  metadata_.CrashOne("metadata3");
  Await(kSetUpTime, [this] { return metadata_.running(); });
  metadata_.Start();
  return absl::OkStatus();
}

absl::Status Cluster::Configure() {
  if (nodes_.size() < options_.replication) {  // only the automatic policy lets copies share a node
    metadata::Command policy;
    policy.mutable_advance_policy();
    SP_RETURN_IF_ERROR(metadata_.Do(policy).status());
  }
  std::map<std::string, metadata::Command> groups;
  for (const auto& node : nodes_) {
    for (const auto& disk : node->disks()) {
      const bool is_second = options_.tiers && disk.id == node->disks()[1].id;
      groups[is_second ? "second" : "default"].mutable_update_group()->add_add_disks(
          disk.id.value());
    }
  }
  for (auto& [name, group] : groups) {
    group.mutable_update_group()->set_name(name);
    SP_RETURN_IF_ERROR(metadata_.Do(group).status());
  }
  for (const std::string& name : templates()) {
    metadata::Command tmpl;
    tmpl.set_table_chains(options_.chains);
    tmpl.mutable_create_template()->set_name(name);
    tmpl.mutable_create_template()->set_replication(options_.replication);
    tmpl.mutable_create_template()->set_place_all(options_.tiers && name == "u" ? "second"
                                                                                : "default");
    SP_RETURN_IF_ERROR(metadata_.Do(tmpl).status());
    if (options_.chains == 0) continue;
    metadata::Command fix;
    fix.mutable_update_template()->mutable_update()->set_name(name);
    fix.mutable_update_template()->mutable_update()->set_chains(options_.chains);
    SP_RETURN_IF_ERROR(metadata_.Do(fix).status());
  }
  for (const char* name : {"v", "w"}) {
    if (name == std::string("w") && !other_load_) break;
    metadata::Command volume;
    volume.mutable_create_volume()->mutable_create()->set_name(name);
    volume.mutable_create_volume()->mutable_create()->set_template_name("t");
    volume.mutable_create_volume()->mutable_create()->set_size_bytes(options_.load.volume_bytes);
    SP_RETURN_IF_ERROR(metadata_.Do(volume).status());
    SP_RETURN_IF_ERROR(metadata_.Do(AttachCommand(name)).status());
  }
  return absl::OkStatus();
}

std::vector<std::string> Cluster::templates() const {
  if (clones_ || options_.chains != 0) return {"t", "u"};
  return {"t"};
}

metadata::Command Cluster::AttachCommand(const std::string& volume) const {
  metadata::Command attach;
  attach.mutable_attach()->set_volume(volume);
  attach.mutable_attach()->set_client(options_.apart && volume == "w" ? kReader.value() : 1);
  attach.mutable_attach()->set_rights(READ_WRITE);
  attach.mutable_attach()->set_write_lock(options_.write_locks);
  return attach;
}

std::vector<Workload*> Cluster::loads() {
  std::vector<Workload*> loads = {&load_};
  if (other_load_) loads.push_back(&*other_load_);
  return loads;
}

Workload& Cluster::AddLoad(const std::string& volume) {
  return added_loads_.try_emplace(volume, world_, options_.load, events_).first->second;
}

std::vector<std::string> Cluster::hosts() const {
  std::vector<std::string> hosts;
  for (const auto& node : nodes_) hosts.push_back(node->host());
  hosts.push_back(client_.host());
  if (reader_) hosts.push_back(reader_->host());
  for (const SimClient& client : more_clients_) hosts.push_back(client.host());
  return hosts;
}

void Cluster::Silence(const std::string& host, bool silent) {
  control_.CutOff(host, silent);
  for (const std::string& other : hosts()) {
    if (other == host) continue;
    network_.Stall(host, other, silent);
    network_.Stall(other, host, silent);
  }
}

void Cluster::Isolate(const std::string& a, const std::string& b, bool isolated) {
  log_.Add("network", absl::StrCat(a, " and ", b, isolated ? " are cut off" : " are back"));
  Silence(a, isolated);
  Silence(b, isolated);
  network_.Stall(a, b, false);
  network_.Stall(b, a, false);
}

void Cluster::FailLink(const std::string& a, const std::string& b, env::LinkFault fault) {
  log_.Add("network", absl::StrCat("link fault ", static_cast<int>(fault), " of ", a, " and ", b));
  network_.SetFault(a, b, fault);
  network_.SetFault(b, a, fault);
  if (fault == env::LinkFault::kRefused) network_.DropConnections(a, b);
}

void Cluster::SetSlowness(const std::string& a, const std::string& b, int factor) {
  slowness_[{a, b}] = factor;
  slowness_[{b, a}] = factor;
}

void Cluster::SetLateness(const std::string& from, const std::string& to, Duration lateness) {
  log_.Add("network", absl::StrCat(from, " to ", to, " is late by ", lateness.millis(), " ms"));
  control_.SetLateness(from, to, lateness);
  lateness_[{from, to}] = lateness;
}

void Cluster::Heal() {
  client_.EndStalls();
  for (auto& node : nodes_) node->EndStalls();
  slowness_.clear();
  lateness_.clear();
  control_.EndLateness();
  control_.EndCuts();
  metadata_.EndCutsOfMembers();
  world_.SetWallClockError(0);
  for (auto& [id, disk] : site_.disks) disk.is_full = false;
  network_.ClearFaults();
  metadata_.StandStill(false);
  for (auto& node : nodes_) node->StandStill(false);
  client_.StandStill(false);
  for (const std::string& a : hosts()) {
    Silence(a, false);
    for (const std::string& b : hosts()) network_.Break(a, b, false);
  }
  metadata_.CutOff(false);
  site_.key_server_is_up = true;
  metadata_.SetStoreLatency(Duration());
  metadata_.Start();
  for (auto& node : nodes_) {
    if (node->running() && (node->has_failed_disk() || !node->started())) node->Crash(false);
    if (!node->running()) node->Start();
  }
  if (!client_.running()) client_.Start();
  if (reader_ && !reader_->running()) reader_->Start();
  for (SimClient& client : more_clients_) {
    client.StandStill(false);
    if (!client.running()) client.Start();
  }
}

absl::Status Cluster::CheckServing(uint32_t copies) {
  if (!metadata_.running()) return absl::UnavailableError("metadata is down");
  const metadata::State& state = metadata_.leader().state();
  if (state.chains().empty()) return absl::UnavailableError("there are no chains yet");
  for (const auto& [raw, record] : state.chains()) {
    const ChainConfig& named = record.config().named();
    uint32_t serving = 0;
    for (const ChainMember& m : named.members()) {
      // The last member of a chain is named as serving also while its disk is out, and a member
      // whose disk was replaced stays so until the next name.
      const metadata::DiskRecord* disk = state.FindDisk(m.disk());
      serving += m.role() == CHAIN_ROLE_SERVING && disk != nullptr &&
                 disk->disk().state() == Disk::UP && disk->disk().store() == m.store();
    }
    if (named.opened() && serving == copies) continue;
    std::string text =
        absl::StrCat("chain ", ToString(ChainId::FromRaw(raw)), ": epoch ", named.epoch(),
                     named.opened() ? " is open" : " is not open", " with ", serving, " serving");
    for (const ChainMember& m : named.members()) {
      absl::StrAppend(&text, " ", m.disk(), ":", m.role());
    }
    return absl::UnavailableError(text);
  }
  return absl::OkStatus();
}

absl::Status Cluster::AwaitHealthy(Duration limit) {
  absl::Status status;
  Await(limit, [this, &status] {
    status = CheckHealthy();
    return status.ok();
  });
  return status;
}

bool Cluster::Await(Duration limit, const std::function<bool()>& done) {
  const Instant end = world_.now() + limit;
  while (!done()) {
    if (world_.now() >= end) return false;
    world_.RunFor(kLook);
    Look();
  }
  return true;
}

void Cluster::Look() {
  if (snapshots_ && !commands_paused_) snapshots_->Act();
  if (clones_ && !commands_paused_) clones_->Act();
  if (look_) look_();
}

}  // namespace storpool::sim
