#include "lib/sim/control_network.h"

#include <algorithm>
#include <deque>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "google/protobuf/io/coded_stream.h"
#include "google/protobuf/io/zero_copy_stream_impl_lite.h"
#include "lib/base/check.h"
#include "lib/control/followed_history.h"

namespace storpool::sim {
namespace {

constexpr Duration kConnectAgain = Duration::Millis(50);
constexpr Duration kSilence = Duration::Seconds(2);  // then another daemon may lead
constexpr Duration kVisitEvery = Duration::Seconds(2);
constexpr Duration kVisitInDoubtEvery = Duration::Millis(750);
constexpr Duration kPauseAfterRefusal = Duration::Seconds(1);

// The bytes go into the trace, and by default the order of a map differs between processes.
std::string BytesOf(const google::protobuf::MessageLite& message) {
  std::string bytes;
  {
    google::protobuf::io::StringOutputStream stream(&bytes);
    google::protobuf::io::CodedOutputStream coded(&stream);
    coded.SetSerializationDeterministic(true);
    SP_CHECK(message.SerializeToCodedStream(&coded));
  }
  return bytes;
}

}  // namespace

// One direction of a connection: events that happen at the other end, in order, later. Lives no
// longer than the reactor of that end.
class ControlNetwork::Pipe {
 public:
  Pipe(env::Reactor& destination, const Delay& delay)
      : clock_(destination.clock()), delay_(delay), timer_(destination, [this] { Deliver(); }) {}

  void Push(absl::AnyInvocable<void()> event, Duration lateness = {}) {
    const Instant last = queue_.empty() ? clock_.Now() : queue_.back().at;
    queue_.push_back({std::max(last, clock_.Now() + delay_() + lateness), std::move(event)});
    Arm();
  }
  void Pause(bool paused) {
    paused_ = paused;
    Arm();
  }

 private:
  struct Event {
    Instant at;
    absl::AnyInvocable<void()> happen;
  };
  void Arm() {
    timer_.Stop();
    if (!paused_ && !queue_.empty()) timer_.StartAt(std::max(queue_.front().at, clock_.Now()));
  }
  void Deliver() {
    absl::AnyInvocable<void()> happen = std::move(queue_.front().happen);
    queue_.pop_front();
    Arm();
    happen();  // may be the end of this pipe
  }

  const env::Clock& clock_;  // of who receives
  const Delay& delay_;
  env::Timer timer_;
  std::deque<Event> queue_;
  bool paused_ = false;
};

// What metadata holds of one connection. Lives until metadata has been told that it is over.
class ControlNetwork::PeerEnd final : public control::Peer {
 public:
  PeerEnd(ControlNetwork& network, Link& link, std::string host, Place place);

  void Send(const FromMetadata& message) override;
  void Close() override;
  bool is_authenticated() const override;
  std::string host_token_digest() const override { return token_digest_; }

  void OnMessage(std::string bytes);
  void LinkGone();  // its process has ended
  void LinkLeft();  // it has gone elsewhere

  ControlNetwork& network_;
  const uint64_t id_;
  Link* link_;
  const std::string host_;  // where it is
  const Place place_;
  const std::string token_digest_;
  std::unique_ptr<Pipe> to_metadata_;

 private:
  void Gone(bool refused);
};

class ControlNetwork::Link final : public control::MetadataLink {
 public:
  Link(ControlNetwork& network, uint64_t id, env::Reactor& reactor, std::string host)
      : network_(network),
        id_(id),
        reactor_(reactor),
        host_(std::move(host)),
        to_link_(std::make_unique<Pipe>(reactor, network.delay_)),
        retry_(reactor, [this] { Connect(); }),
        silence_(reactor, [this] { Leave(); }),
        visit_(reactor, [this] { Visit(); }),
        history_(network.notes_[host_],
                 [this](const model::HistoryNote& note) { network_.notes_[host_] = note; }) {
    network_.links_[id_] = this;
  }
  ~Link() override {
    network_.links_.erase(id_);
    if (peer_ != nullptr) peer_->LinkGone();
  }

  void Start(Handler* handler) override {
    handler_ = handler;
    retry_.StartIn(Duration());
  }
  void Send(const ToMetadata& message) override {
    if (!up_ || peer_ == nullptr) return;
    if (!message.has_register_()) return peer_->OnMessage(BytesOf(message));
    ToMetadata hello = message;
    hello.mutable_register_()->set_knows_alive(has_others());
    if (network_.reports_hosts_) hello.mutable_register_()->set_host(host_);
    history_.Complete(*hello.mutable_register_());
    peer_->OnMessage(BytesOf(hello));
  }

  // The other end is gone: this one hears of it in its turn.
  void PeerGone() {
    peer_ = nullptr;
    to_link_->Push([this] { Down(); });
  }

 private:
  friend class ControlNetwork;
  friend class PeerEnd;

  bool has_others() const { return network_.metadata_hosts_.size() > 1; }

  // By a second link, which lives until the next visit.
  void Visit() {
    visit_.StartIn(is_in_doubt_ ? kVisitInDoubtEvery : kVisitEvery);
    std::vector<std::string> hosts = history_.AddressesToVisit(network_.metadata_hosts_);
    if (is_in_doubt_) {
      hosts = network_.metadata_hosts_;
      std::erase(hosts, at_);
    }
    visitor_.reset();
    if (hosts.empty() || !history_.has_leader()) return;
    const auto place = network_.metadata_.find(hosts[visits_++ % hosts.size()]);
    if (place == network_.metadata_.end() || network_.IsCut(host_, place->first)) return;
    visitor_ = std::make_unique<Link>(network_, network_.next_link_++, reactor_, host_);
    visitor_->owner_ = this;
    visitor_->at_ = place->first;
    visitor_->peer_ = new PeerEnd(network_, *visitor_, place->first, place->second);
    visitor_->peer_->OnMessage(BytesOf(history_.Visit()));
  }
  void OnVisited(const std::string& host, const FromMetadata& message) {
    if (!message.has_side()) return;
    if (const auto report = history_.OnVisited(host, message.side())) return Send(*report);
    if (is_in_doubt_ && host != at_) Leave();
  }

  void Connect() {
    const std::string& host = network_.metadata_hosts_[next_++ % network_.metadata_hosts_.size()];
    const auto place = network_.metadata_.find(host);
    if (place == network_.metadata_.end() || network_.IsCut(host_, host)) {
      return retry_.StartIn(kConnectAgain);
    }
    at_ = host;
    peer_ = new PeerEnd(network_, *this, host, place->second);
    to_link_->Push([this] {
      up_ = true;
      handler_->OnLinkUp();
    });
    if (has_others()) silence_.StartIn(kSilence);
  }
  void Receive(const std::string& bytes) {
    FromMetadata message;
    SP_CHECK(message.ParseFromString(bytes));
    network_.world_.trace().Add(bytes);
    ++network_.messages_;
    if (owner_ != nullptr) return owner_->OnVisited(at_, message);
    if (!up_) return;
    const uint64_t term =
        message.has_registered() ? message.registered().term() : message.alive().term();
    if (message.has_not_leader() || (term != 0 && term < highest_term_)) return Leave();
    was_refused_ = message.refused().has_side();
    if (!history_.OnMessage(at_, message)) return Leave();
    if (message.has_registered()) history_.OnAddresses({at_});
    if (!visit_.active() && (message.has_side() || message.registered().has_side())) {
      visit_.StartIn(kVisitEvery);
    }
    if (message.has_alive()) {
      if (message.alive().in_doubt() && !is_in_doubt_) visit_.StartIn(Duration());
      is_in_doubt_ = message.alive().in_doubt();
    }
    highest_term_ = std::max(highest_term_, term);
    if (has_others()) silence_.StartIn(kSilence);
    if (!message.has_alive()) handler_->OnLinkMessage(message);
  }
  // Who is there does not lead, or no more.
  void Leave() {
    if (peer_ != nullptr) std::exchange(peer_, nullptr)->LinkLeft();
    to_link_ = std::make_unique<Pipe>(reactor_, network_.delay_);  // nothing of it arrives any more
    Down();
  }
  void Down() {
    if (owner_ != nullptr) return;
    history_.OnLinkDown();
    is_in_doubt_ = false;
    silence_.Stop();
    const bool was_up = std::exchange(up_, false);
    retry_.StartIn(std::exchange(was_refused_, false) ? kPauseAfterRefusal : kConnectAgain);
    if (was_up) handler_->OnLinkDown(absl::UnavailableError("metadata is gone"));
  }

  ControlNetwork& network_;
  const uint64_t id_;
  env::Reactor& reactor_;
  const std::string host_;
  std::unique_ptr<Pipe> to_link_;
  env::Timer retry_;
  env::Timer silence_;
  env::Timer visit_;
  control::FollowedHistory history_;
  std::unique_ptr<Link> visitor_;
  Link* owner_ = nullptr;  // of a visitor
  size_t visits_ = 0;
  std::string at_;  // the metadata host of the last connection
  bool was_refused_ = false;
  bool is_in_doubt_ = false;  // as the leader says
  size_t next_ = 0;           // of metadata's hosts
  uint64_t highest_term_ = 0;
  Handler* handler_ = nullptr;
  PeerEnd* peer_ = nullptr;
  bool up_ = false;
};

ControlNetwork::PeerEnd::PeerEnd(ControlNetwork& network, Link& link, std::string host, Place place)
    : network_(network),
      id_(network.next_peer_++),
      link_(&link),
      host_(std::move(host)),
      place_(place),
      token_digest_(network.token_digest_of_ ? network.token_digest_of_(link.host_) : ""),
      to_metadata_(std::make_unique<Pipe>(*place_.reactor, network.delay_)) {
  network_.peers_[id_] = this;
  to_metadata_->Push([this] { place_.handler->OnPeer(this); });
}

void ControlNetwork::PeerEnd::Send(const FromMetadata& message) {
  if (link_ == nullptr) return;
  link_->to_link_->Push([link = link_, bytes = BytesOf(message)] { link->Receive(bytes); },
                        network_.LatenessOf(kMetadata, link_->host_));
}

bool ControlNetwork::PeerEnd::is_authenticated() const {
  return link_ != nullptr && token_digest_.empty() && network_.is_member_ &&
         network_.is_member_(link_->host_);
}

void ControlNetwork::PeerEnd::Close() {
  if (link_ != nullptr) link_->PeerGone();
  network_.peers_.erase(id_);
  delete this;
}

void ControlNetwork::PeerEnd::OnMessage(std::string bytes) {
  auto arrive = [this, bytes = std::move(bytes)] {
    ToMetadata message;
    SP_CHECK(message.ParseFromString(bytes));
    network_.world_.trace().Add(bytes);
    ++network_.messages_;
    place_.handler->OnPeerMessage(this, message);
  };
  to_metadata_->Push(std::move(arrive), network_.LatenessOf(link_->host_, kMetadata));
}

void ControlNetwork::PeerEnd::LinkGone() { Gone(/*refused=*/true); }
void ControlNetwork::PeerEnd::LinkLeft() { Gone(/*refused=*/false); }

void ControlNetwork::PeerEnd::Gone(bool refused) {
  link_ = nullptr;
  to_metadata_->Push([this, refused] {
    place_.handler->OnPeerGone(this, refused);
    network_.peers_.erase(id_);
    delete this;
  });
}

ControlNetwork::ControlNetwork(World& world, Delay delay)
    : world_(world), delay_(std::move(delay)) {}

ControlNetwork::~ControlNetwork() {
  SP_CHECK(links_.empty());
  while (!metadata_.empty()) MetadataDown(metadata_.begin()->first);
}

void ControlNetwork::MetadataUp(env::Reactor& reactor, control::PeerHandler& handler,
                                const std::string& host) {
  SP_CHECK(metadata_.emplace(host, Place{&reactor, &handler}).second);
}

void ControlNetwork::MetadataDown(const std::string& host) {
  metadata_.erase(host);
  for (auto it = peers_.begin(); it != peers_.end();) {
    PeerEnd* peer = it->second;
    if (peer->host_ != host) {
      ++it;
      continue;
    }
    if (peer->link_ != nullptr) peer->link_->PeerGone();
    delete peer;
    it = peers_.erase(it);
  }
}

std::unique_ptr<control::MetadataLink> ControlNetwork::MakeLink(env::Reactor& reactor,
                                                                std::string host) {
  return std::make_unique<Link>(*this, next_link_++, reactor, std::move(host));
}

Duration ControlNetwork::LatenessOf(const std::string& from, const std::string& to) {
  const auto it = lateness_.find({from, to});
  if (it == lateness_.end() || it->second == Duration()) return {};
  if (to == kMetadata) late_until_ = std::max(late_until_, world_.now() + it->second);
  return it->second;
}

void ControlNetwork::CutOff(const std::string& host, bool cut) {
  if (cut) {
    cut_.insert(host);
  } else {
    cut_.erase(host);
  }
  PauseCutLinks();
}

void ControlNetwork::Cut(const std::string& host, const std::string& metadata_host, bool cut) {
  if (cut) {
    cut_pairs_.emplace(host, metadata_host);
  } else {
    cut_pairs_.erase({host, metadata_host});
  }
  PauseCutLinks();
}

void ControlNetwork::EndCuts() {
  if (!std::exchange(cut_pairs_, {}).empty()) PauseCutLinks();
}

void ControlNetwork::PauseCutLinks() {
  for (auto& [id, link] : links_) {
    PeerEnd* peer = link->peer_;
    const bool paused = IsCut(link->host_, peer == nullptr ? link->host_ : peer->host_);
    link->to_link_->Pause(paused);
    if (peer != nullptr) peer->to_metadata_->Pause(paused);
  }
}

}  // namespace storpool::sim
