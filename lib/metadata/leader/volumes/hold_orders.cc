#include "lib/metadata/leader/volumes/hold_orders.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/metadata/leader/live/sections.h"

namespace storpool::metadata {
namespace {

// What is still to be done for it, to a client that has come back.
void Resend(const Context& context, uint64_t id, const Hold& hold, uint32_t client) {
  if (!hold.sent || hold.closing) return;
  SendHold(context, id, hold, client);
  const bool elsewhere = hold.All([&](const HeldSession& s) { return s.client != client; });
  if (elsewhere || !hold.released) return;
  FromMetadata message;
  message.mutable_snapshot_release()->set_id(id);
  context.peers.Send(PeerKind::kClient, client, message);
}

}  // namespace

void SendHold(const Context& context, uint64_t id, const Hold& hold, uint32_t only_client) {
  std::map<uint32_t, FromMetadata> messages;
  for (const HeldSession& session : hold.sessions) {
    if (only_client != 0 && session.client != only_client) continue;
    const Volume* known = context.state.FindVolume(session.volume);
    const LayerRecord* layer =
        known == nullptr ? nullptr : context.state.FindLayer(known->lineage(), session.layer);
    if (layer == nullptr) continue;  // it went, after its session; the hold ends with that
    SnapshotHold& order = *messages[session.client].mutable_snapshot_hold();
    order.set_id(id);
    order.set_alone(hold.All([&](const HeldSession& s) { return s.client == session.client; }));
    order.set_timeout_ms(static_cast<uint32_t>(context.options.hold_time.millis()));
    HeldVolume& held = *order.add_volumes();
    held.set_volume(session.volume);
    held.set_generation(session.generation);
    *held.mutable_line() = LineFor(context.state, known->lineage(), layer->changed() - 1);
  }
  for (const auto& [client, message] : messages) {
    context.peers.Send(PeerKind::kClient, client, message);
  }
}

void SendRelease(const Context& context, uint64_t id, const Hold& hold) {
  FromMetadata message;
  message.mutable_snapshot_release()->set_id(id);
  for (const HeldSession& session : hold.sessions) {
    context.peers.Send(PeerKind::kClient, session.client, message);
  }
}

void SendOver(const Context& context, uint64_t id, const Hold& hold) {
  FromMetadata message;
  message.mutable_snapshot_over()->set_id(id);
  for (const HeldSession& session : hold.sessions) {
    context.peers.Send(PeerKind::kClient, session.client, message);
  }
}

void ResendHolds(const Context& context, const Holds& holds, uint32_t client) {
  for (const auto& [id, hold] : holds) Resend(context, id, hold, client);
}

void AnswerOver(const Context& context, uint64_t id, uint32_t client) {
  FromMetadata over;
  over.mutable_snapshot_over()->set_id(id);
  context.peers.Send(PeerKind::kClient, client, over);
}

bool IsClientLost(const Context& context, uint32_t client, Instant since) {
  const PeerFacts facts = context.live.client(client);
  return !facts.up && !context.live.IsHeardByNode(client) &&
         context.Now() - std::max(since, facts.last_heard) >= context.options.ejection;
}

std::string WhyCutOff(const Context& context, uint32_t client) {
  const PeerFacts facts = context.live.client(client);
  const bool is_silent = !facts.up || context.Now() - facts.last_heard >= context.options.ejection;
  if (!is_silent || !context.live.IsHeardByNode(client)) return "";
  return absl::StrCat("client ", client,
                      " still uses the volume, but does not reach metadata; fix its network, or "
                      "detach the volume by force");
}

void RenewSessionOf(const Context& context, const Attachment& attachment) {
  Command command;
  RenewSession& renew = *command.mutable_renew_session();
  renew.set_volume(attachment.volume());
  renew.set_client(attachment.client());
  renew.set_generation(attachment.generation());
  context.propose(std::move(command), [](absl::StatusOr<CommandResult>) {});
}

HeldSession* FindHeld(Holds& holds, uint64_t id, uint64_t volume, uint32_t client,
                      uint32_t generation) {
  const auto hold = holds.find(id);
  if (hold == holds.end()) return nullptr;
  for (HeldSession& session : hold->second.sessions) {
    if (session.volume == volume && session.client == client && session.generation == generation) {
      return &session;
    }
  }
  return nullptr;
}

void TakeAnswer(const SnapshotReleased& message, HeldSession& session) {
  session.answered = true;
  session.in_time = session.in_time || message.held();
  session.held = session.held || message.held();
  session.drained = session.drained || message.drained() || message.held();
  session.pause = std::max(session.pause, Duration::Micros(message.pause_us()));
}

}  // namespace storpool::metadata
