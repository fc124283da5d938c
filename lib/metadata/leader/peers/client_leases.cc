#include "lib/metadata/leader/peers/client_leases.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/model/client_ids.h"

namespace storpool::metadata {

void ClientLeases::OnLeaving(const PeerState& peer) {
  const ClientRecord* client = state_.FindClient(peer.id);
  if (client != nullptr && client->lease() == peer.process) End(*client);
}

void ClientLeases::OnApplied(const Command& command, const Events& events) {
  for (const FenceRecord& fence : events.fences_done) FreeIfFenced(fence.raise().client());
  if (command.has_end_lease()) Dismiss(command.end_lease());
}

void ClientLeases::Tick(Instant now) {
  const auto is_heard = [&](const auto& node) {
    const PeerFacts facts = context_.live.node(node.second.id());
    return facts.up && now - facts.last_heard < context_.options.ejection;
  };
  if (state_.cluster().restoring() || std::ranges::none_of(state_.nodes(), is_heard)) return;
  const auto& clients = state_.clients();
  for (auto it = clients.lower_bound(model::kLeasedClientIdMin); it != clients.end(); ++it) {
    const ClientRecord& client = it->second;
    if (client.lease_ended()) {
      FreeIfFenced(client.id());
      continue;
    }
    const PeerFacts facts = context_.live.client(client.id());
    Watch& watch = watches_[client.id()];
    const bool was_heard = std::exchange(watch.last_heard, facts.last_heard) != facts.last_heard;
    watch.silence = was_heard ? Duration() : watch.silence + context_.options.tick;
    const bool has_closed = !facts.up && facts.down_since != Instant();
    if (watch.is_proposed || watch.silence < (has_closed ? kSilenceAfterClose : kSilence)) continue;
    context_.sink.Log(env::LogLevel::kInfo, "metadata",
                      absl::StrCat("the lease of client ", client.id(), " (", client.name(),
                                   ") has expired; detaching its volumes"));
    End(client);
  }
}

void ClientLeases::End(const ClientRecord& client) {
  if (std::exchange(watches_[client.id()].is_proposed, true)) return;
  Command command;
  command.mutable_end_lease()->set_client(client.id());
  command.mutable_end_lease()->set_lease(client.lease());
  context_.propose(
      std::move(command),
      [this, id = client.id()](const absl::StatusOr<CommandResult>&) { watches_.erase(id); });
}

void ClientLeases::FreeIfFenced(uint32_t client) {
  const ClientRecord* known = state_.FindClient(client);
  if (known != nullptr && known->lease_ended() && AttachedVolumes(state_, client).empty()) {
    End(*known);
  }
}

// Tells a holder that is still connected, once its id is free.
void ClientLeases::Dismiss(const EndLease& ended) {
  PeerState* peer = context_.peers.Find(PeerKind::kClient, ended.client());
  if (peer == nullptr || state_.FindClient(ended.client()) != nullptr) return;
  peer->registered = false;
  context_.live.SetUp(context_.live.FactsOfClient(peer->id), false);
  FromMetadata message;
  message.mutable_refused()->set_reason(
      std::string(CheckLease(state_, peer->id, ended.lease()).message()));
  message.mutable_refused()->set_final(true);
  peer->link->Send(message);
}

}  // namespace storpool::metadata
