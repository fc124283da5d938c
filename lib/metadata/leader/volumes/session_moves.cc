#include "lib/metadata/leader/volumes/session_moves.h"

#include <algorithm>
#include <utility>

namespace storpool::metadata {
namespace {

// Ids of holds that no operation of the log stands for.
constexpr uint64_t kMoveIds = uint64_t{1} << 63;

}  // namespace

bool SessionMoves::IsMove(uint64_t id) { return (id & kMoveIds) != 0; }

void SessionMoves::Decide() {
  const Instant now = context_.Now();
  std::erase_if(moves_, [&](const auto& move) {
    const bool is_over = IsOver(move.second, now);
    if (is_over) SendOver(context_, move.first, move.second);
    return is_over;
  });
  for (const auto& [volume, client] : state_.behind()) {
    Step(volume, static_cast<uint32_t>(client), now);
  }
}

// A session that is still behind then gets a new hold.
bool SessionMoves::IsOver(const Hold& hold, Instant now) const {
  const HeldSession& session = hold.sessions.front();
  const Records::Pair key(session.volume, session.client);
  if (!state_.behind().contains(key) ||
      state_.attachments().at(key).attachment().generation() != session.generation) {
    return true;
  }
  // One batch of the log can move the session and add the next layer.
  if (state_.NewestLayer(state_.FindVolume(session.volume)->lineage()) != session.layer)
    return true;
  // A client reports the drain to only one hold, and ignores a hold that it has answered.
  return hold.sent && session.answered && !session.drained &&
         now - *hold.sent >= context_.options.hold_time * 2;
}

void SessionMoves::Step(uint64_t volume, uint32_t client, Instant now) {
  const Volume& known = *state_.FindVolume(volume);
  if (state_.HasOperation(known.lineage())) return;
  const Attachment& a = state_.attachments().at({volume, client}).attachment();
  if (!a.granted()) return;  // It is granted in the newest layer.
  if (!context_.live.client(client).up) return;
  auto it = std::find_if(moves_.begin(), moves_.end(), [&](const auto& move) {
    const HeldSession& session = move.second.sessions.front();
    return session.volume == volume && session.client == client;
  });
  if (it == moves_.end()) {
    const uint64_t id = kMoveIds | (context_.options.term << 32 | next_move_++);
    it = moves_.try_emplace(id).first;
    HeldSession& session = it->second.sessions.emplace_back();
    session.volume = volume;
    session.client = client;
    session.generation = a.generation();
    session.layer = state_.NewestLayer(known.lineage());
  }
  Hold& hold = it->second;
  const HeldSession& session = hold.sessions.front();
  if (hold.closing) return;
  if (!hold.sent || (!session.answered && now - *hold.sent >= context_.options.hold_time * 2)) {
    hold.sent = now;
    SendHold(context_, it->first, hold, 0);
  }
  if (session.held && !hold.released) {
    hold.released = now;
    SendRelease(context_, it->first, hold);
  }
  if (!session.drained) return;
  Command command;
  SessionMoved& moved = *command.mutable_session_moved();
  moved.set_volume(volume);
  moved.set_client(client);
  moved.set_generation(session.generation);
  moved.set_layer(session.layer);
  hold.closing = true;
  context_.propose(std::move(command),
                   [this, id = it->first](absl::StatusOr<CommandResult> result) {
                     const auto move = moves_.find(id);
                     if (move != moves_.end() && !result.ok()) move->second.closing = false;
                   });
}

void SessionMoves::OnHeld(uint32_t client, const SnapshotHeld& message) {
  HeldSession* session =
      FindHeld(moves_, message.id(), message.volume(), client, message.generation());
  if (session == nullptr) return;
  session->held = true;
  context_.changed();
}

void SessionMoves::OnReleased(uint32_t client, const SnapshotReleased& message) {
  HeldSession* session =
      FindHeld(moves_, message.id(), message.volume(), client, message.generation());
  // A session that is still behind is held anew.
  if (session == nullptr) return AnswerOver(context_, message.id(), client);
  TakeAnswer(message, *session);
  context_.changed();
}

}  // namespace storpool::metadata
