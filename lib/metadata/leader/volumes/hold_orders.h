// What clients are told of holds (hold.h), and what they answer: the same for the snapshots of a
// group and for a session that moves alone.
//
// Invariant: every message may come late and twice; a client that registers is told again.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/volumes/hold.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

using Holds = std::map<uint64_t, Hold>;  // by id

// To all its clients, or to one that has come back.
void SendHold(const Context& context, uint64_t id, const Hold& hold, uint32_t only_client);
void SendRelease(const Context& context, uint64_t id, const Hold& hold);
void SendOver(const Context& context, uint64_t id, const Hold& hold);
// What a client that has registered may have missed.
void ResendHolds(const Context& context, const Holds& holds, uint32_t client);
// Of a hold that is not known: it is over.
void AnswerOver(const Context& context, uint64_t id, uint32_t client);

// Whether the client is down, and has been silent for too long after `since`. Its fence fails its
// requests, so a link that is down for a moment must not count, as all are under a new leader. Nor
// does a client that nodes still hear.
bool IsClientLost(const Context& context, uint32_t client, Instant since);
// Why such a client holds up an operation; empty if it is not one.
std::string WhyCutOff(const Context& context, uint32_t client);
// Fences a session that cannot be held. The next one writes the newest layer.
void RenewSessionOf(const Context& context, const Attachment& attachment);

// nullptr if it is not held, or is another session by now.
HeldSession* FindHeld(Holds& holds, uint64_t id, uint64_t volume, uint32_t client,
                      uint32_t generation);
// How the hold of a session ended.
void TakeAnswer(const SnapshotReleased& message, HeldSession& session);

}  // namespace storpool::metadata
