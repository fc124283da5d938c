#include "lib/node/peers.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/base/reactor_address.h"
#include "lib/link/failure_streak.h"
#include "lib/node/chain_table.h"
#include "lib/node/leases.h"
#include "lib/node/notice_batcher.h"
#include "lib/node/peer_links.h"
#include "lib/node/reports.h"

namespace storpool::node {
namespace {

constexpr Duration kRetryFirst = Duration::Millis(10);
constexpr Duration kRetryMax = Duration::Millis(1000);

bool Names(const wire::Hello& hello, DiskId disk) {
  return std::ranges::any_of(hello.disks, [&](const auto& here) { return here.disk == disk; });
}

}  // namespace

// One other reactor.
class Peers::Peer : public link::Connection::Handler {
 public:
  Peer(Peers& peers, ReactorId id)
      : peers_(peers), id_(id), timer_(peers.services_.reactor, [this] { Connect(); }) {}
  ~Peer() override = default;

  ReactorId id() const { return id_; }

  void SetAddress(std::string address) {
    if (address == address_) return;
    address_ = std::move(address);
    retry_ = kRetryFirst;
    if (connection_ == nullptr && !address_.empty()) timer_.StartIn(Duration());
  }
  void Adopt(std::unique_ptr<link::Connection> connection) {
    Release(absl::UnavailableError("it has connected again"));
    timer_.Stop();
    connection_ = std::move(connection);
    connection_->set_handler(*this);
    OnReady(*connection_);
  }
  // Closes, tells the replicas, and tries again.
  void Drop(const absl::Status& reason) {
    if (connection_ == nullptr) return;
    Release(reason);
    Retry();
  }
  // As Drop, but counts against the link.
  void Fail(const absl::Status& reason) {
    if (failures_.OnFailure(reason, peers_.services_.reactor.Now())) {
      peers_.services_.Log(
          env::LogLevel::kWarning,
          absl::StrCat("cannot reach node ", id_.node.value(), ": ", reason.message()));
    } else if (failures_.is_bad()) {
      retry_ = std::max(retry_, kRetryMax / 2);  // even if handshakes succeed
    }
    Drop(reason);
    // A reactor that has left the map may have ended for good.
    const bool is_expected = id_.index == 0 || !address_.empty();
    if (failures_.is_bad() && is_expected) peers_.reports_.Suspect(id_.node, reason);
  }
  void Stop() {
    timer_.Stop();
    if (connection_ != nullptr) connection_->Close();
  }
  // Connects again if it turns out to have a disk that is not connected through it. Messages of
  // that disk were passed over meanwhile, and its members repeat them only on a new connection.
  void ReviewDisks() {
    if (connection_ == nullptr || !connection_->ready()) return;
    if (std::ranges::any_of(connection_->peer().disks, [&](const auto& d) { return Gains(d); })) {
      Drop(absl::UnavailableError("one of its disks had been taken for another node's"));
    }
  }

 private:
  // Whether it has this disk of its hello, as far as is known, and is not its connection yet.
  bool Gains(const wire::DiskHere& disk) {
    if (disk.disk.value() > kDiskIdMax || peers_.chains_.DiskHere(disk.disk) != nullptr)
      return false;
    const link::Connection* const now = peers_.links_.Find(disk.disk);
    return now != connection_.get() && peers_.owners_.Claims(id_, disk, now != nullptr);
  }

  void TakeDisks() {
    for (const wire::DiskHere& disk : connection_->peer().disks) {
      if (!Gains(disk)) continue;
      disks_.push_back(disk.disk);
      peers_.links_.Add(disk.disk, *connection_, *batcher_);
      peers_.chains_.StepAll([&](chain::Replica& r, Instant at, chain::Effects& out) {
        r.OnMemberConnected(disk, at, out);
      });
    }
  }

  bool connects() const { return peers_.services_.id() < id_; }

  void Connect() {
    if (connection_ != nullptr || !connects() || address_.empty() || peers_.stopped_) return;
    connection_ =
        std::make_unique<link::Connection>(peers_.local_, peers_.network_, address_, *this);
  }

  void OnReady(link::Connection& connection) override {
    const wire::Hello& hello = connection.peer();
    if (hello.is_client || ReactorId::Of(hello) != id_) {
      return Fail(absl::FailedPreconditionError(
          absl::StrCat("at ", address_, " there is ", connection.peer_name())));
    }
    retry_ = kRetryFirst;
    failures_.OnReady(peers_.services_.reactor.Now());
    peers_.services_.Log(env::LogLevel::kInfo,
                         absl::StrCat("connected with ", connection.peer_name()));
    batcher_ = std::make_unique<NoticeBatcher>(
        peers_.services_.reactor, peers_.services_.pool,
        [&connection](const wire::NoticeBatch& batch) { connection.Send(batch); });
    peers_.links_.Add(id_, connection);
    TakeDisks();
    peers_.leases_.OnPeerReady();
  }

  void OnMessage(link::Connection& connection, wire::Message&& message) override {
    const auto* batch = std::get_if<wire::NoticeBatch>(&message);
    if (batch == nullptr) return peers_.OnMessage(*this, connection, std::move(message));
    for (const wire::Notice& notice : batch->notices.span()) {
      std::visit([&](const auto& m) { peers_.OnMessage(*this, connection, m); }, notice);
      if (connection.closed()) return;
    }
    batcher_->OnReceived(*batch);
  }

  void OnClosed(link::Connection&, const absl::Status& reason) override { Fail(reason); }

  void Release(const absl::Status& reason) {
    if (connection_ == nullptr) return;
    Services& s = peers_.services_;
    const bool news = !disks_.empty() || reason.code() == absl::StatusCode::kPermissionDenied ||
                      reason.code() == absl::StatusCode::kDataLoss ||
                      reason.code() == absl::StatusCode::kFailedPrecondition;
    s.Log(news ? env::LogLevel::kWarning : env::LogLevel::kDebug,
          absl::StrCat("connection with node ", id_.node.value(),
                       " ended: ", std::string(reason.message())));
    const link::Connection& former = *connection_;
    connection_->Close();
    s.graveyard.Bury(std::move(connection_));
    connection_ = nullptr;
    peers_.links_.Remove(id_);
    const std::vector<DiskId> disks = std::move(disks_);
    disks_.clear();
    for (DiskId disk : disks) {
      peers_.leases_.OnDiskLeaving(disk);
      if (!peers_.links_.Remove(disk, former)) continue;  // it has moved to another node
      peers_.chains_.StepAll([&](chain::Replica& r, Instant now, chain::Effects& out) {
        r.OnMemberLost(disk, now, out);
      });
    }
    batcher_.reset();  // only now: no disk refers to it any more
    if (disks.empty()) return;
    // If this was a clone, the disks' real owner may have stayed connected all along.
    for (auto& [id, peer] : peers_.peers_) peer->ReviewDisks();
  }

  void Retry() {
    if (peers_.stopped_) return;
    timer_.StartIn(retry_);
    retry_ = std::min(retry_ * 2, kRetryMax);
  }

  Peers& peers_;
  const ReactorId id_;
  std::string address_;
  std::unique_ptr<link::Connection> connection_;  // connecting or ready
  std::unique_ptr<NoticeBatcher> batcher_;        // of a ready connection
  std::vector<DiskId> disks_;                     // that are connected through it
  Duration retry_ = kRetryFirst;
  link::FailureStreak failures_;
  env::Timer timer_;
};

Peers::Peers(Services& services, const link::Local& local, env::Network& network, PeerLinks& links,
             ChainTable& chains, Leases& leases, Reports& reports)
    : services_(services),
      local_(local),
      network_(network),
      links_(links),
      chains_(chains),
      leases_(leases),
      reports_(reports) {}

Peers::~Peers() = default;

void Peers::Stop() {
  stopped_ = true;
  for (auto& [id, peer] : peers_) peer->Stop();
}

uint64_t Peers::HeardNodes() const {
  uint64_t nodes = 0;
  for (const auto& [reactor, connection] : links_.all()) {
    if (connection->is_heard()) nodes |= uint64_t{1} << reactor.node.value();
  }
  return nodes;
}

void Peers::ConnectAnew() {
  for (auto& [id, peer] : peers_) peer->Drop(absl::UnavailableError("our disks have changed"));
}

Peers::Peer& Peers::FindOrMake(ReactorId reactor) {
  std::unique_ptr<Peer>& peer = peers_[reactor];
  if (peer == nullptr) peer = std::make_unique<Peer>(*this, reactor);
  return *peer;
}

// The map has the first reactor of every node, and the others only if they have a disk.
void Peers::OnDisks(const DisksSection& section) {
  std::map<ReactorId, std::string> addresses;
  for (const storpool::Disk& disk : section.disks()) {
    if (disk.id() > kDiskIdMax || disk.node() > kNodeIdMax) continue;
    const DiskId id(static_cast<uint16_t>(disk.id()));
    const ReactorId owner(NodeId(static_cast<uint16_t>(disk.node())), disk.reactor());
    links_.Learn(id, owner);
    owners_.Learn(owner, {id, StoreId(disk.store()), Incarnation(disk.incarnation())});
    if (owner.index != 0) addresses[owner] = ReactorAddress{disk.address(), owner.index}.ToString();
  }
  for (const storpool::Node& node : section.nodes()) {
    if (node.id() > kNodeIdMax) continue;
    addresses[NodeId(static_cast<uint16_t>(node.id()))] = node.address();
  }
  const bool is_listed = addresses.erase(services_.id()) > 0 || services_.reactor_index == 0;
  if (!is_listed) addresses.clear();
  for (auto& [id, peer] : peers_) {
    if (!is_listed || (id.index != 0 && !addresses.contains(id))) peer->SetAddress("");
  }
  for (const auto& [id, address] : addresses) FindOrMake(id).SetAddress(address);
  for (auto& [id, peer] : peers_) peer->ReviewDisks();
}

void Peers::Adopt(std::unique_ptr<link::Connection> connection) {
  const ReactorId reactor = ReactorId::Of(connection->peer());
  if (reactor == services_.id()) {
    services_.Log(env::LogLevel::kError,
                  absl::StrCat(connection->peer_name(), " has our own node id ",
                               reactor.node.value(), ": give every node an id of its own"));
    connection->Close();
    services_.graveyard.Bury(std::move(connection));
    return;
  }
  FindOrMake(reactor).Adopt(std::move(connection));
}

void Peers::OnMessage(Peer& peer, link::Connection& connection, wire::Message&& message) {
  if (const wire::Common* common = CommonOf(message)) {
    // A member speaks for its own disks only. What it says of one that another node has by now is
    // passed over: its other disks need this connection.
    if (links_.Find(common->from) == &connection) {
      chains_.Deliver(std::move(message));
    } else if (!Names(connection.peer(), common->from)) {
      peer.Fail(absl::DataLossError(absl::StrCat("it sent a message for disk ",
                                                 common->from.value(), ", which is not its own")));
    }
  } else if (const auto* request = std::get_if<wire::PromiseRequest>(&message)) {
    connection.Send(leases_.OnRequest(peer.id(), *request));
  } else if (const auto* answer = std::get_if<wire::PromiseAnswer>(&message)) {
    leases_.OnAnswer(peer.id(), *answer);
  } else {
    peer.Fail(absl::DataLossError(absl::StrCat("it sent a ", wire::TypeName(wire::TypeOf(message)),
                                               ", which only clients may send")));
  }
}

}  // namespace storpool::node
