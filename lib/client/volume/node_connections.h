// The client's connections to the reactors of nodes, one for each address, made when first wanted
// and made again while somebody wants them.
//
// Invariant: a connection is ready (messages can be sent), on its way, or idle; whoever wanted it
// hears OnConnectionReady or OnConnectionLost, never from within Want. Objects live as long as
// NodeConnections.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "absl/container/flat_hash_set.h"
#include "lib/client/volume/times.h"
#include "lib/directory/directory.h"
#include "lib/env/reactor.h"
#include "lib/env/stream.h"
#include "lib/link/connection.h"
#include "lib/link/failure_streak.h"
#include "lib/model/grant.h"

namespace storpool::client {

class NodeConnection;

class NodeEvents {
 public:
  virtual ~NodeEvents() = default;
  virtual void OnConnectionReady(NodeConnection& connection) = 0;
  // Nothing that was sent through it and not answered will be. `was_ready`: it did work before.
  virtual void OnConnectionLost(NodeConnection& connection, bool was_ready,
                                const absl::Status& reason) = 0;
  virtual void OnNodeMessage(NodeConnection& connection, wire::Message& message) = 0;
};

class NodeConnection final : public link::Connection::Handler {
 public:
  NodeConnection(std::string address, const link::Local& local, env::Network& network,
                 NodeEvents& events);

  const std::string& address() const { return address_; }
  bool ready() const { return state_ == State::kReady; }
  // As of the last failure.
  bool is_bad() const { return failures_.is_bad(); }
  bool has_just_gone_bad() const { return has_just_gone_bad_; }
  // Connects, now or, after failures, a little later.
  void Want();
  // Only when ready(). Payloads go by reference; all of a turn leaves with one system call.
  template <class M>
  void Send(const M& message) {
    link_->Send(message);
  }
  bool Takes(wire::FrameType type) const { return link_->Takes(type); }
  // By a restricted host, since it became ready.
  absl::flat_hash_set<model::GrantKey>& shown_grants() { return shown_grants_; }
  size_t unsent_bytes() const { return ready() ? link_->unsent_bytes() : 0; }
  // A request through it has been unanswered for long: if nothing at all has come for
  // kNodeSilenceMs the connection is given up (a host without power sends no reset).
  void Suspect();
  // Gives it up: OnConnectionLost follows, not from within the call, and nothing else.
  void Drop(const absl::Status& reason);

 private:
  enum class State { kIdle, kWaiting, kOpening, kReady, kDropping };

  void OnReady(link::Connection& link) override;
  void OnMessage(link::Connection& link, wire::Message&& message) override;
  void OnClosed(link::Connection& link, const absl::Status& reason) override;
  void Open();
  void OnTimer();
  void Lost(const absl::Status& reason);

  const std::string address_;
  const link::Local& local_;
  env::Network& network_;
  NodeEvents& events_;
  State state_ = State::kIdle;
  std::unique_ptr<link::Connection> link_;
  absl::flat_hash_set<model::GrantKey> shown_grants_;  // never iterated
  Instant not_before_;
  Instant last_message_;
  bool was_ready_ = false;
  link::FailureStreak failures_;
  bool has_just_gone_bad_ = false;
  Duration delay_ = kReconnectFirst;
  absl::Status drop_reason_;
  env::Timer timer_;  // kWaiting: until the next try; kOpening: until it is given up
};

class NodeConnections {
 public:
  // All outlive it; `local.self` is a client's.
  NodeConnections(const link::Local& local, env::Network& network, NodeEvents& events)
      : local_(local), network_(network), events_(events) {}

  NodeConnection& At(std::string_view address);
  // Tries bad links to the nodes of `directory` again. Requests avoid them, so nothing else would
  // tell whether they are still bad.
  void ProbeBadLinks(const directory::Directory& directory);

 private:
  const link::Local& local_;
  env::Network& network_;
  NodeEvents& events_;
  std::map<std::string, std::unique_ptr<NodeConnection>, std::less<>> connections_;
};

}  // namespace storpool::client
