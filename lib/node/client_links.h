// The connections of clients, as answers need them. Clients keeps it.
#pragma once

#include <map>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "lib/chain/effects.h"
#include "lib/link/connection.h"
#include "lib/wire/messages.h"

namespace storpool::node {

class ClientLinks {
 public:
  // Stays until it is removed. Those that it replaces are removed first.
  void Add(chain::ClientRef ref, link::Connection& connection) {
    by_ref_[ref] = &connection;
    by_reactor_[ReactorOf(connection.peer())] = ref;
  }
  void Remove(chain::ClientRef ref) {
    const auto it = by_ref_.find(ref);
    if (it == by_ref_.end()) return;
    by_reactor_.erase(ReactorOf(it->second->peer()));
    by_ref_.erase(it);
  }
  // The connections of the same reactor, and all of another process with that client id.
  std::vector<chain::ClientRef> ReplacedBy(const wire::Hello& peer) const {
    std::vector<chain::ClientRef> replaced;
    for (auto it = by_reactor_.lower_bound({peer.client, kOnlyReactor});
         it != by_reactor_.end() && it->first.first == peer.client; ++it) {
      const wire::Hello& older = by_ref_.at(it->second)->peer();
      if (older.node == peer.node || older.process != peer.process) replaced.push_back(it->second);
    }
    return replaced;
  }
  // Requests show which reactor of a client has a session.
  void OnRequest(chain::ClientRef ref, const wire::Hello& peer, const Session& session) {
    if (peer.node == kOnlyReactor) return;
    if (by_session_.size() >= kSessionsMax) by_session_.clear();
    by_session_[session] = ref;
  }

  // False if there is no such connection any more.
  template <class M>
  bool Send(chain::ClientRef to, const M& message) {
    const auto it = by_ref_.find(to);
    if (it == by_ref_.end()) return false;
    it->second->Send(message);
    return true;
  }
  // Over the connection of the session's reactor if that is known, else over `client`.
  bool AnswerWrite(chain::ClientRef client, const wire::WriteAnswer& answer) {
    const auto only = by_reactor_.find({answer.session.client, kOnlyReactor});
    if (only != by_reactor_.end()) return Send(only->second, answer);
    const auto known = by_session_.find(answer.session);
    return (known != by_session_.end() && Send(known->second, answer)) || Send(client, answer);
  }

 private:
  // A client with several reactors numbers them from 1 in Hello::node.
  using ClientReactor = std::pair<ClientId, NodeId>;
  static constexpr NodeId kOnlyReactor{0};
  static constexpr size_t kSessionsMax = 1 << 16;
  static ClientReactor ReactorOf(const wire::Hello& peer) { return {peer.client, peer.node}; }

  std::map<chain::ClientRef, link::Connection*> by_ref_;
  std::map<ClientReactor, chain::ClientRef> by_reactor_;
  // A cache: without a live entry the answer takes the way through the head (5.2.4).
  absl::flat_hash_map<Session, chain::ClientRef> by_session_;
};

}  // namespace storpool::node
