#include "lib/metadata/leader/reader_orders.h"

namespace storpool::metadata {

void SendReaders(const Context& context, const PeerState& peer) {
  FromMetadata message;
  Readers& readers = *message.mutable_readers();
  readers.set_anybody(!context.state.cluster().locked());
  for (const auto& [key, token] : context.state.records().tokens.all()) {
    readers.add_token_digests(token.digest());
  }
  context.peers.Send(peer.kind, peer.id, message);
}

void SendReadersIfChanged(const Context& context, const Command& command) {
  if (!command.has_lock() && !command.has_create_token() && !command.has_delete_token()) return;
  for (const auto& [arrival, peer] : context.peers.all()) {
    if (peer->registered) SendReaders(context, *peer);
  }
}

}  // namespace storpool::metadata
