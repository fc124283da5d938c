#include "lib/control/peer_router.h"

#include <utility>

namespace storpool::control {

// What the leader holds of a peer. So the router knows of those that the leader closes.
class PeerRouter::RoutedPeer final : public Peer {
 public:
  RoutedPeer(PeerRouter& router, Peer& link, uint64_t arrival)
      : router_(router), link_(link), arrival_(arrival) {}

  uint64_t arrival() const { return arrival_; }
  void Send(const FromMetadata& message) override { link_.Send(message); }
  std::string remote_host() const override { return link_.remote_host(); }
  bool is_authenticated() const override { return link_.is_authenticated(); }
  std::string host_token_digest() const override { return link_.host_token_digest(); }
  void Close() override {
    const auto self = router_.peers_.extract(&link_);  // ends with this function
    link_.Close();
  }

 private:
  PeerRouter& router_;
  Peer& link_;
  const uint64_t arrival_;
};

PeerRouter::PeerRouter() = default;
PeerRouter::~PeerRouter() = default;

void PeerRouter::LeadHere(PeerHandler& leader) {
  CloseAll();
  leader_ = &leader;
}

void PeerRouter::LeadElsewhere(const std::string& address) {
  if (leader_ != nullptr) CloseAll();
  leader_ = nullptr;
  address_ = address;
}

// By age, so that a run in the simulator is the same each time.
void PeerRouter::CloseAll() {
  std::map<uint64_t, Peer*> links;
  for (const auto& [link, guest] : peers_) links[guest->arrival()] = link;
  for (const auto& [arrival, link] : links) {
    const auto guest = peers_.extract(link);
    if (guest.empty()) continue;  // the leader has closed it meanwhile
    if (leader_ != nullptr) leader_->OnPeerGone(guest.mapped().get(), /*refused=*/false);
    link->Close();
  }
}

void PeerRouter::OnPeer(Peer* link) {
  std::unique_ptr<RoutedPeer>& guest = peers_[link];
  guest = std::make_unique<RoutedPeer>(*this, *link, arrivals_++);
  if (leader_ != nullptr) leader_->OnPeer(guest.get());
}

void PeerRouter::OnPeerMessage(Peer* link, const ToMetadata& message) {
  RoutedPeer& guest = *peers_.at(link);
  if (leader_ != nullptr) return leader_->OnPeerMessage(&guest, message);
  FromMetadata answer;
  answer.mutable_not_leader()->set_leader_address(address_);
  guest.Send(answer);
  guest.Close();
}

void PeerRouter::OnPeerGone(Peer* link, bool refused) {
  const auto guest = peers_.extract(link);
  if (leader_ != nullptr) leader_->OnPeerGone(guest.mapped().get(), refused);
}

}  // namespace storpool::control
