#include "lib/client/volume/node_connections.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace storpool::client {

NodeConnection::NodeConnection(std::string address, const link::Local& local, env::Network& network,
                               NodeEvents& events)
    : address_(std::move(address)),
      local_(local),
      network_(network),
      events_(events),
      timer_(local.reactor, [this] { OnTimer(); }) {}

void NodeConnection::Want() {
  if (state_ != State::kIdle) return;
  if (local_.reactor.Now() < not_before_) {
    state_ = State::kWaiting;
    timer_.StartAt(not_before_);
  } else {
    Open();
  }
}

void NodeConnection::Open() {
  state_ = State::kOpening;
  timer_.StartIn(kConnectTime);
  link_ = std::make_unique<link::Connection>(local_, network_, address_, *this);
}

void NodeConnection::OnTimer() {
  switch (state_) {
    case State::kWaiting:
      return Open();
    case State::kOpening:
      return Drop(absl::DeadlineExceededError(
          absl::StrCat("node at ", address_, " did not complete the connection in time")));
    case State::kDropping: {
      link_.reset();
      return Lost(drop_reason_);
    }
    case State::kIdle:
    case State::kReady:
      return;
  }
}

void NodeConnection::OnReady(link::Connection&) {
  if (state_ != State::kOpening) return;
  state_ = State::kReady;
  was_ready_ = true;
  shown_grants_.clear();
  timer_.Stop();
  last_message_ = local_.reactor.Now();
  failures_.OnReady(last_message_);
  events_.OnConnectionReady(*this);
}

void NodeConnection::OnMessage(link::Connection&, wire::Message&& message) {
  if (state_ != State::kReady) return;
  last_message_ = local_.reactor.Now();
  delay_ = kReconnectFirst;
  events_.OnNodeMessage(*this, message);
}

void NodeConnection::OnClosed(link::Connection&, const absl::Status& reason) {
  if (state_ == State::kOpening || state_ == State::kReady) Lost(reason);
}

void NodeConnection::Lost(const absl::Status& reason) {
  const bool was_ready = was_ready_;
  was_ready_ = false;
  state_ = State::kIdle;
  timer_.Stop();
  // Never opened again in this turn: the old link may be what is calling.
  not_before_ = local_.reactor.Now() + delay_;
  delay_ = std::min(delay_ * 2, kReconnectMax);
  has_just_gone_bad_ = failures_.OnFailure(reason, local_.reactor.Now());
  events_.OnConnectionLost(*this, was_ready, reason);
}

void NodeConnection::Suspect() {
  if (ready() && local_.reactor.Now() - last_message_ > kNodeSilence) {
    // Not a timeout of the link, which still brings keep-alives: the node may be waiting for
    // another mirror. If the link is at fault, the next attempt to connect shows it.
    Drop(absl::UnavailableError(absl::StrCat("node at ", address_, " does not answer")));
  }
}

void NodeConnection::Drop(const absl::Status& reason) {
  if (state_ != State::kOpening && state_ != State::kReady) return;
  state_ = State::kDropping;
  drop_reason_ = reason;
  timer_.StartIn(Duration());
}

NodeConnection& NodeConnections::At(std::string_view address) {
  auto it = connections_.find(address);
  if (it == connections_.end()) {
    it = connections_
             .emplace(std::string(address), std::make_unique<NodeConnection>(
                                                std::string(address), local_, network_, events_))
             .first;
  }
  return *it->second;
}

void NodeConnections::ProbeBadLinks(const directory::Directory& directory) {
  for (const auto& [address, connection] : connections_) {
    if (connection->is_bad() && !connection->ready() && directory.HasDiskAt(address))
      connection->Want();
  }
}

}  // namespace storpool::client
