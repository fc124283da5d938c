#include "lib/metadata/leader/peers/reader_orders.h"

#include <utility>

#include "lib/metadata/state/access/security.h"

namespace storpool::metadata {

void ReaderOrders::OnJoined(const PeerState& peer) const {
  FromMetadata message;
  Readers& readers = *message.mutable_readers();
  readers.set_anybody(!context_.state.cluster().locked());
  const int64_t now_seconds = context_.reactor.clock().WallSeconds();
  for (const auto& [key, token] : context_.state.records().tokens.all()) {
    if (HasExpired(token.token(), now_seconds) || !token.token().project().empty()) continue;
    readers.add_token_digests(token.digest());
  }
  context_.peers.Send(peer.kind, peer.id, message);
}

void ReaderOrders::OnApplied(const Command& command) {
  if (command.has_lock() || command.has_create_token() || command.has_delete_token()) SendToAll();
}

void ReaderOrders::Tick() {
  const int64_t now_seconds = context_.reactor.clock().WallSeconds();
  int expired = 0;
  for (const auto& [key, token] : context_.state.records().tokens.all()) {
    expired += HasExpired(token.token(), now_seconds) ? 1 : 0;
  }
  if (std::exchange(expired_, expired) != expired) SendToAll();
}

void ReaderOrders::SendToAll() const {
  for (const auto& [arrival, peer] : context_.peers.all()) {
    if (peer->registered) OnJoined(*peer);
  }
}

}  // namespace storpool::metadata
