// Routes the control connections of nodes and clients in a metadata daemon: to the local leader if
// this daemon leads, otherwise to a NotLeader reply with the address of the leader.
//
// Invariant: a change of leadership closes every connection, so that peers look for the new leader.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "lib/control/link.h"

namespace storpool::control {

class PeerRouter final : public PeerHandler {
 public:
  // At first nobody is known to lead.
  PeerRouter();
  PeerRouter(const PeerRouter&) = delete;
  PeerRouter& operator=(const PeerRouter&) = delete;
  ~PeerRouter() override;

  // This daemon leads: peers talk with `leader`, which lives until LeadElsewhere has returned.
  void LeadHere(PeerHandler& leader);
  // Another daemon leads, at `address` ("host:port"; empty: nobody knows). The leader that was here
  // hears that its peers are gone.
  void LeadElsewhere(const std::string& address);

  void OnPeer(Peer* link) override;
  void OnPeerMessage(Peer* link, const ToMetadata& message) override;
  void OnPeerGone(Peer* link, bool refused) override;

 private:
  class RoutedPeer;

  void CloseAll();

  PeerHandler* leader_ = nullptr;  // none: it is elsewhere
  std::string address_;            // there
  uint64_t arrivals_ = 0;
  std::map<Peer*, std::unique_ptr<RoutedPeer>> peers_;  // by their links
};

}  // namespace storpool::control
