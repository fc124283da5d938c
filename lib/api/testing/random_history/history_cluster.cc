#include "lib/api/testing/random_history/history_cluster.h"

#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/join_support.h"
#include "lib/api/join_token.h"
#include "lib/api/metadata_group.h"
#include "lib/api/reconnects.h"
#include "lib/backup/admin/calls.h"
#include "lib/base/check.h"
#include "lib/metadata/state/volumes/lines.h"

namespace storpool::api {
namespace {

using google::protobuf::Message;
using metadata::FakeClient;
using metadata::FakeNode;
using metadata::FakePeer;
using Reply = std::function<void(HistoryCluster::Answer)>;

constexpr uint32_t kNodes = 4, kClients = 3;  // that are always restarted
constexpr uint32_t kSpare = 20;               // the ID of one more node, and of one more client
constexpr uint32_t kSpareDisk = kSpare * 10;
constexpr Duration kTick = Duration::Millis(50);
constexpr int kTicksForAnswer = 30;

// Objects and settings that drawn requests would take long to build. Most repeats are refused.
constexpr std::pair<const char*, const char*> kBasics[] = {
    {"RelocatorSet", "on: true"},
    {"SettingsUpdate", "settings { trash_retention_seconds: 3600 }"},
    {"VolumeCreate", "name: 'v1' template_name: 't' size_bytes: 1048576"},
    {"SnapshotCreate", "volumes { volume: 'v1' name: 'v2' }"},
    {"VolumeCreate", "name: 'v3' parent: 'v2'"},
    {"VolumeCreate", "name: 'trashed' template_name: 't' size_bytes: 1048576"},
    {"VolumeDelete", "name: 'trashed'"},
    {"PlacementGroupUpdate", "name: 'empty'"},
    {"AccessLock", ""},
    {"ProjectCreate", "name: 'p1'"},
    {"TokenCreate", "name: 'k1' project: 'p1' role: ACCESS_ROLE_OPERATE"},
    {"IscsiChange", "commands { create_initiator { initiator: 'iqn.2020-01.a:1' } }"},
    {"IscsiChange", "commands { create_portal_group: 'pg1' }"},
    {"IscsiChange", "commands { add_group_network { of: 'pg1' net: '10.0.0.9/24' } }"},
    {"IscsiChange",
     "commands { create_portal { portal_group: 'pg1' ip: '10.0.0.1' controller: 1 } }"},
    {"IscsiChange", "commands { create_target: 'v1' }"},
};

template <class Answer>
void CallAdmin(Admin& admin, const Message& request, const metadata::Caller& caller,
               const Reply& reply) {
  const std::shared_ptr<Message> answer = std::make_shared<Answer>();
  admin.Run(request, answer, caller,
            [answer, reply](const absl::Status& s) { s.ok() ? reply(answer) : reply(s); });
}

template <class Request, class Answer>
void CallBackups(Admin& admin, const Message& request, const metadata::Caller& caller,
                 const Reply& reply) {
  auto done = [reply](const absl::StatusOr<Answer>& answer) {
    if (!answer.ok()) return reply(answer.status());
    reply(std::shared_ptr<Message>(std::make_shared<Answer>(*answer)));
  };
  backup::Call(admin, static_cast<const Request&>(request),
               Done<Answer>(std::move(done), backup::CallerFor(request, caller)));
}

// Its answer is a stream, which becomes one piece.
void CallMetadataBackup(Admin& admin, const Message&, const metadata::Caller&, const Reply& reply) {
  admin.Backup([reply](const absl::StatusOr<Commands::BackupPieces>& pieces) {
    if (!pieces.ok()) return reply(pieces.status());
    const auto whole = std::make_shared<MetadataBackupPiece>();
    for (const MetadataBackupPiece& piece : *pieces) whole->mutable_data()->append(piece.data());
    reply(std::shared_ptr<Message>(whole));
  });
}

struct Handler {
  const Message* request;
  void (*call)(Admin&, const Message&, const metadata::Caller&, const Reply&);
};

const Handler& HandlerOf(std::string_view method) {
  static const auto* const all = new std::map<std::string_view, Handler>{
#define SP_ADMIN_METHOD(name, Request, Answer) \
  {#name, {&Request::default_instance(), CallAdmin<Answer>}},
#include "storpool/v1/admin_methods.inc"
#undef SP_ADMIN_METHOD
#define SP_ADMIN_METHOD(name, Request, Answer) \
  {#name, {&Request::default_instance(), CallBackups<Request, Answer>}},
#include "storpool/v1/backup_methods.inc"
#undef SP_ADMIN_METHOD
      {"MetadataBackup", {&MetadataBackupRequest::default_instance(), CallMetadataBackup}}};
  const auto found = all->find(method);
  SP_CHECK(found != all->end());
  return found->second;
}

std::string HostOfPeer(uint32_t id) { return absl::StrCat("host", id); }

}  // namespace

std::unique_ptr<Message> NewRequest(std::string_view method) {
  return std::unique_ptr<Message>(HandlerOf(method).request->New());
}

// What Admin needs from its process. It follows each phase of a rotation at once.
class HistoryCluster::Daemon final : public MetadataGroup, public JoinSupport, public env::Entropy {
 public:
  explicit Daemon(HistoryCluster& cluster) : cluster_(cluster) {}

  MetadataStatusAnswer Status() const override {
    MetadataStatusAnswer status;
    status.set_etcd_is_own(true);
    status.add_etcd()->set_answers(true);
    MetadataStatusAnswer::Daemon& daemon = *status.add_daemons();
    daemon.set_address("metadata:7480");
    daemon.set_host("metadata");
    daemon.set_process(1);
    daemon.set_leads(true);
    daemon.set_runs(true);
    const SecretRotation& rotation = cluster_.state().cluster().security().order().rotation();
    const bool is_added = rotation.phase() == SecretRotation::ADD;
    SecurityReport& report = *daemon.mutable_security();
    report.set_secret_number(std::max(rotation.number() - is_added, 1u));
    report.set_used(is_added ? 1 : rotation.fingerprint());
    if (is_added) report.set_also_accepted(rotation.fingerprint());
    return status;
  }
  void Remove(const MetadataRemoveRequest&, absl::AnyInvocable<void(absl::Status)> done) override {
    done(absl::OkStatus());
  }
  absl::StatusOr<std::string> MakeTicket() override { return "ticket"; }
  absl::StatusOr<std::string> TakeTicket(const std::string&) override { return "sealed"; }
  absl::StatusOr<Credentials> LoadCredentials() override {
    return Credentials{"cluster file", std::string(32, 'a'), std::string(32, 's')};
  }
  void Probe(std::vector<std::string>, Probed done) override { done({}); }
  void Fill(std::span<uint8_t> bytes) override {
    for (uint8_t& byte : bytes) byte = static_cast<uint8_t>(cluster_.random_.Next());
  }

 private:
  HistoryCluster& cluster_;
};

HistoryCluster::HistoryCluster(Random random)
    : random_(random), daemon_(std::make_unique<Daemon>(*this)) {
  fake_.StartLeader();
  fake_.Init();
  Administer();
  SP_CHECK(Call("ClusterLevelRaise", "").ok());
  for (uint32_t id = 1; id <= kNodes; ++id) AddNode(id, HostOfPeer(id));
  for (uint32_t id = 1; id <= kClients; ++id) AddClient(id, HostOfPeer(id));
  AddClient(kSpare, "spare-client");
  Repair();
}

HistoryCluster::~HistoryCluster() = default;

// After a rotation has begun, only TLS proves that a peer has the secret.
void HistoryCluster::AddNode(uint32_t id, const std::string& host) {
  FakeNode& node = *nodes_.emplace_back(&fake_.AddNode(id, {}, host));
  node.uses_tls = node.takes_drive_orders = true;
  node.scrub.emplace();
  node.Cut();  // It registers again with these.
}

void HistoryCluster::AddClient(uint32_t id, const std::string& host) {
  clients_.emplace_back(&fake_.AddClient(id, host))->uses_tls = true;
}

void HistoryCluster::Administer() {
  Admin::Self self;
  self.address = "metadata:7480";
  self.group = daemon_.get();
  self.entropy = daemon_.get();
  self.join_support = daemon_.get();
  admin_ = std::make_unique<Admin>(fake_.leader(), fake_.reactor.clock(), std::move(self));
}

HistoryCluster::Answer HistoryCluster::Call(const Message& request,
                                            const metadata::Caller& caller) {
  const auto answer = std::make_shared<std::optional<Answer>>();
  HandlerOf(MethodOf(request).name).call(*admin_, request, caller, [answer](Answer given) {
    *answer = std::move(given);
  });
  fake_.reactor.RunUntilIdle();
  for (int i = 0; i < kTicksForAnswer && !*answer; ++i) Run(kTick);
  return answer->value_or(absl::DeadlineExceededError("no answer yet"));
}

HistoryCluster::Answer HistoryCluster::Call(std::string_view method, const std::string& text) {
  const std::unique_ptr<Message> request = NewRequest(method);
  SP_CHECK(google::protobuf::TextFormat::ParseFromString(text, request.get()));
  return Call(*request);
}

void HistoryCluster::Run(Duration time) {
  fake_.Run(time);
  FollowOrders();
}

// What real daemons do, and the fakes leave to their test.
void HistoryCluster::FollowOrders() {
  const auto stop_if_told = [](FakePeer* peer) {
    if (!std::exchange(peer->stop_reason, "").empty()) peer->Kill(true);
  };
  std::ranges::for_each(clients_, stop_if_told);
  std::ranges::for_each(nodes_, stop_if_told);
  ToMetadata report;
  report.mutable_controller()->mutable_report()->set_version(state().version());
  for (FakeClient* client : clients_) {
    if (client->registered) client->Say(report);
  }
  for (FakeNode* node : nodes_) {
    if (node->registered) node->seen_version = state().version();
    const bool removes = std::ranges::any_of(node->drive_orders, &DriveOrder::has_remove);
    if (removes && !node->disks.empty()) {
      removed_disks_[node->id()] = std::exchange(node->disks, {});
      node->Cut();
    }
    for (const uint64_t lineage : std::exchange(node->dropped_lineages, {})) {
      node->lines.erase(lineage);
    }
    for (const uint32_t chain : std::exchange(node->former_chains, {})) {
      if (state().FindChain(chain) == nullptr) node->chains.erase(chain);
    }
  }
}

void HistoryCluster::CauseEvent() {
  FakeNode& node = *nodes_[random_.Below(nodes_.size())];
  FakeClient& client = *clients_[random_.Below(clients_.size())];
  FakePeer& peer = random_.OneIn(1, 2) ? static_cast<FakePeer&>(node) : client;
  switch (random_.Below(6)) {
    case 0:
      peer.Kill(true);
      break;
    case 1:
      peer.Kill(true);
      peer.Start();
      break;
    case 2:
      fake_.RestartLeader();
      Administer();
      break;
    case 3:
      StartEnrolledClient();
      break;
    default:
      Reserve();
  }
  Run(kTick);
}

void HistoryCluster::StartEnrolledClient() {
  for (const auto& [key, host] : state().records().hosts.all()) {
    const uint32_t id = host.enrollment().id();
    if (id == 0 || std::ranges::count(clients_, id, &FakeClient::id) > 0) continue;
    return AddClient(id, host.name());
  }
}

void HistoryCluster::Reserve() {
  for (const auto& [key, record] : state().attachments()) {
    const Attachment& attachment = record.attachment();
    if (attachment.rights() != READ_WRITE || !attachment.granted()) continue;
    ToMetadata message;
    KeepReservations& keep = *message.mutable_controller()->mutable_keep();
    keep.set_volume(attachment.volume());
    keep.set_generation(attachment.generation());
    keep.mutable_reservations()->add_registrations()->set_key(random_.Next());
    return fake_.client(attachment.client()).Say(message);
  }
}

void HistoryCluster::StartNode(FakeNode& node) {
  node.drive_orders.clear();
  if (auto removed = removed_disks_.extract(node.id())) {
    node.Kill(true);
    node.disks = std::move(removed.mapped());
  }
  if (!node.up()) node.Start();
}

// A spare or enrolled peer that the cluster has forgotten stays down.
void HistoryCluster::StartPeers() {
  for (FakeNode* node : nodes_) {
    if (node->id() <= kNodes || state().FindNode(node->id()) != nullptr) StartNode(*node);
  }
  for (FakeClient* client : clients_) {
    if (!client->up() && (client->id() <= kClients || state().FindClient(client->id()))) {
      client->Start();
    }
  }
  Run(Duration::Millis(200));
}

void HistoryCluster::AwaitPeers() {
  StartPeers();
  for (int i = 0; i < 10 && state().cluster().restoring(); ++i) StartPeers();
  // Otherwise the rest of the history would be refusals, and test nothing.
  EXPECT_FALSE(state().cluster().restoring()) << state().cluster().ShortDebugString();
  for (uint32_t id = 1; id <= kNodes; ++id) {
    EXPECT_TRUE(fake_.node(id).registered) << "node " << id << ": " << fake_.node(id).refusal;
  }
}

bool HistoryCluster::NeedsRepair() {
  return state().cluster().restoring() || fake_.leader().host_orders().is_shutting_down();
}

void HistoryCluster::Repair() {
  if (fake_.leader().host_orders().is_shutting_down()) {
    fake_.RestartLeader();
    Administer();
  }
  const auto ask = [this](std::string_view method, const auto&... text) {
    Call(method, absl::StrCat(text...)).IgnoreError();
  };
  for (const auto& [key, host] : std::map(state().records().hosts.all())) {
    if (!host.name().starts_with("host")) continue;
    const std::string name = absl::StrCat("name: '", host.name(), "'");
    if (host.state() == Host::REMOVING) ask("HostRemove", name, " cancel: true");
    if (!host.rack().empty() && random_.OneIn(1, 4)) ask("HostUpdate", name, " rack: ''");
    if (!host.site().empty() && random_.OneIn(1, 4)) ask("HostUpdate", name, " site: ''");
  }
  AwaitPeers();
  admin_->ContinueRemovals();
  for (uint32_t disk = 10; disk <= kNodes * 10; disk += 10) {
    ask("DiskEject", "bring_back: true disk: ", disk);
    ask("DiskUpdate", "soft_eject: SOFT_EJECT_OFF disk: ", disk);
    ask("PlacementGroupUpdate", "name: 'default' add_disks: ", disk);
  }
  ask("TemplateCreate", "name: 't' replication: 3");
  ask("Recover", "force: true");
  const bool is_first = state().volumes().empty();
  for (const auto& [method, text] : kBasics) {
    if (is_first || random_.OneIn(1, 8)) ask(method, text);
  }
  if (random_.OneIn(1, 4)) FinishRotation();
  Run(kTick);
}

void HistoryCluster::RestartNodes() {
  for (metadata::FakeNode* node : nodes_) {
    if (!node->up() || !node->registered) continue;
    node->Kill(true);
    node->Start();
  }
}

void HistoryCluster::RestoreFrom(const std::string& backup) {
  std::vector<FakePeer*> running(nodes_.begin(), nodes_.end());
  running.insert(running.end(), clients_.begin(), clients_.end());
  // One that was dismissed would join as a new one, as after any restart.
  std::erase_if(running, [](const FakePeer* peer) { return !peer->up() || !peer->registered; });
  fake_.RestoreFrom(backup);
  Administer();
  for (FakePeer* peer : running) peer->Start();
  Run(Duration::Millis(500));  // Until then the state may have peers that were forgotten since.
  AwaitPeers();
}

void HistoryCluster::FinishRotation() {
  for (const std::string phase : {"SWITCH", "RETIRE"}) {
    Call("SecretRotate", "force: true rotation { phase: " + phase + " }").IgnoreError();
  }
}

std::string HistoryCluster::StopSpareClient() {
  FakeClient& client = fake_.client(kSpare);
  if (!client.up()) client.Start();
  Run(kTick);
  client.Kill(true);
  Run(kReconnectTime);
  return absl::StrCat("client: ", kSpare);
}

void HistoryCluster::StartSpareNode() {
  if (nodes_.size() == kNodes) AddNode(kSpare, "spare-node");
  Call("HostForget", "name: 'spare-node'").IgnoreError();  // if it was removed
  StartNode(*nodes_.back());
  Run(Duration::Millis(200));
}

std::string HistoryCluster::StopSpareNode() {
  StartSpareNode();
  nodes_.back()->Kill(true);
  Run(Duration::Millis(500));
  return absl::StrCat("disk: ", kSpareDisk);
}

std::string HistoryCluster::LoseOnlyCopies() {
  StartSpareNode();
  Call("TemplateDelete", "name: 'single'").IgnoreError();
  Call("PlacementGroupUpdate", absl::StrCat("name: 'pair' add_disks: [10, ", kSpareDisk, "]"))
      .IgnoreError();
  Call("TemplateCreate", "name: 'single' replication: 1 place_all: 'pair'").IgnoreError();
  Call("DiskForget", StopSpareNode() + " force: true").IgnoreError();
  Run(Duration::Millis(500));
  return "";
}

std::string HistoryCluster::KeepCopiesAside() {
  LoseOnlyCopies();
  Call("Recover", "force: true").IgnoreError();
  return absl::StrCat("disk: ", kSpareDisk);
}

// Metadata's directory returns to an image, which lacks a table and a volume that the nodes have.
std::string HistoryCluster::RollBack() {
  Repair();
  const env::MemoryKeyValueStore store = fake_.store;
  const env::MemoryLogMedium log = fake_.medium;
  const std::string name = absl::StrCat("'undone", log.last_index, "'");
  Call("TemplateCreate", "replication: 2 name: " + name).IgnoreError();
  Call("VolumeCreate", "size_bytes: 4096 template_name: 't' name: " + name).IgnoreError();
  if (const auto made = state().FindVolume(absl::StrCat("undone", log.last_index)); made.ok()) {
    fake_.node(1).lines[made->lineage()] = metadata::WholeLine(state(), made->lineage());
  }
  Run(Duration::Seconds(2));
  fake_.StopLeader();
  fake_.store = store;
  fake_.medium = log;
  // As if the copy on the disks had not got these changes yet.
  if (random_.OneIn(1, 2)) {
    for (FakeNode* node : nodes_) node->copies.clear();
  }
  fake_.StartLeader();
  Administer();
  fake_.node(1).Start();
  Run(kTick);
  Call("PlacementGroupUpdate", "name: 'restoring'").IgnoreError();
  Repair();
  return "";
}

std::string HistoryCluster::NewClaim(const std::string& token_request) {
  FinishRotation();
  const Answer answer = Call("JoinTokenCreate", token_request);
  if (!answer.ok()) return "";
  const std::string& text = static_cast<const JoinTokenCreateAnswer&>(**answer).token();
  return ParseJoinToken(text).value().claim().ShortDebugString();
}

std::string HistoryCluster::ClaimToJoin() { return NewClaim(""); }

std::string HistoryCluster::ClaimToJoinRestricted() {
  Call("AccessLock", "").IgnoreError();
  const auto& projects = state().records().project_names;
  const std::string project =
      projects.empty() || random_.OneIn(1, 2) ? "" : projects.begin()->first;
  return "claim { " + NewClaim("restricted: true project: '" + project + "'") + " }";
}

}  // namespace storpool::api
