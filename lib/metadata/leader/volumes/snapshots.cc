#include "lib/metadata/leader/volumes/snapshots.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::metadata {

void Snapshots::Decide() {
  const Instant now = context_.Now();
  for (const auto& [id, operation] : state_.operations()) {
    if (!operation.has_move()) Step(operation, now);
  }
}

void Snapshots::OnApplied(const Events& events) {
  for (uint64_t id : events.operations_over) {
    if (const auto it = holds_.find(id); it != holds_.end()) {
      SendOver(context_, id, it->second);
      holds_.erase(it);
    }
  }
}

void Snapshots::Step(const OperationRecord& operation, Instant now) {
  const auto [it, is_new] = holds_.try_emplace(operation.id());
  Hold& hold = it->second;
  if (is_new) hold.since = now;
  if (hold.closing) return;
  const bool late = !hold.All([](const HeldSession& s) { return !s.answered || s.in_time; });
  if (late) hold.doomed = "a client resumed I/O before all volumes were paused";
  // A client that lives has said by then how its hold ended.
  const bool silent = hold.sent && now - *hold.sent >= context_.options.hold_time * 2 &&
                      !hold.All([](const HeldSession& s) { return s.answered; });
  if (silent || now - hold.since >= context_.options.snapshot_time) {
    hold.doomed = WhoIsLate(operation, hold);
  }
  for (const HeldSession& session : hold.sessions) {
    const auto a = state_.attachments().find({session.volume, session.client});
    const bool same = a != state_.attachments().end() &&
                      a->second.attachment().generation() == session.generation;
    if (!same) hold.doomed = "a session of the group has changed meanwhile";
  }
  if (!hold.doomed.empty()) return GiveUp(operation.id(), hold);
  if (!hold.sent) {
    if (!MayHold(operation, hold)) return;
    hold.sent = now;
    SendHold(context_, operation.id(), hold, 0);
  }
  if (!hold.released) {
    if (!hold.All([](const HeldSession& s) { return s.held; })) return;
    hold.released = now;
    SendRelease(context_, operation.id(), hold);
  }
  if (!hold.All([](const HeldSession& s) { return s.in_time; })) return;
  for (const auto& one : operation.snapshots()) {
    if (!lines_.IsDurable(state_, one.snapshot().lineage(), one.version())) return;
  }
  for (const auto& one : operation.snapshots()) {
    Duration pause;
    for (const HeldSession& session : hold.sessions) {
      if (session.volume == one.volume()) pause = std::max(pause, session.pause);
    }
    if (pause > Duration()) context_.live.AddPause(one.snapshot().id(), pause);
  }
  Seal(operation.id(), hold);
}

// No session writes but those that can be held, and every serving member has the new lines (S6).
bool Snapshots::MayHold(const OperationRecord& operation, Hold& hold) {
  bool ready = true;
  for (const auto& one : operation.snapshots()) {
    ready = ready && lines_.IsDurable(state_, one.snapshot().lineage(), one.version());
    for (const AttachmentRecord* writer : state_.WritersBelow(one.volume(), one.next_layer())) {
      const Attachment& a = writer->attachment();
      if (!a.granted()) {
        ready = false;  // its fence is under way
      } else if (!context_.live.client(a.client()).up) {
        ready = false;
        if (IsClientLost(context_, a.client(), hold.since) &&
            hold.renewed.insert({a.volume(), a.generation()}).second) {
          RenewSessionOf(context_, a);
        }
      } else {
        HeldSession& session = hold.sessions.emplace_back();
        session.volume = one.volume();
        session.client = a.client();
        session.generation = a.generation();
        session.layer = one.next_layer();
      }
    }
  }
  if (!ready) hold.sessions.clear();
  return ready;
}

void Snapshots::Seal(uint64_t operation, Hold& hold) {
  Command command;
  SealSnapshots& seal = *command.mutable_seal_snapshots();
  seal.set_operation(operation);
  for (const HeldSession& session : hold.sessions) {
    SessionMoved& held = *seal.add_held();
    held.set_volume(session.volume);
    held.set_client(session.client);
    held.set_generation(session.generation);
  }
  hold.closing = true;
  context_.propose(std::move(command), [this, operation](absl::StatusOr<CommandResult> result) {
    const auto it = holds_.find(operation);
    if (it == holds_.end() || result.ok()) return;
    it->second.closing = false;
    it->second.doomed = std::string(result.status().message());
    context_.changed();
  });
}

std::string Snapshots::WhoIsLate(const OperationRecord& operation, const Hold& hold) const {
  std::set<uint32_t> disks;
  for (const auto& one : operation.snapshots()) {
    disks.merge(lines_.Lacking(state_, one.snapshot().lineage(), one.version()));
    for (const AttachmentRecord* writer : state_.WritersBelow(one.volume(), one.next_layer())) {
      if (std::string why = WhyCutOff(context_, writer->attachment().client()); !why.empty())
        return why;
    }
  }
  if (!disks.empty()) {
    return absl::StrCat("disks ", absl::StrJoin(disks, ", "), " do not answer; see status");
  }
  for (const HeldSession& session : hold.sessions) {
    if (!session.answered) return absl::StrCat("client ", session.client, " does not answer");
  }
  return "the chains and clients concerned did not all answer in time; see status";
}

void Snapshots::GiveUp(uint64_t operation, Hold& hold) {
  context_.live.AddFailedOperation(operation, hold.doomed);
  Command command;
  command.mutable_abort_snapshots()->set_operation(operation);
  hold.closing = true;
  context_.propose(std::move(command), [this, operation](absl::StatusOr<CommandResult> result) {
    const auto it = holds_.find(operation);
    if (it != holds_.end() && !result.ok()) it->second.closing = false;
  });
}

// A forced move is not refused for a snapshot that is being made. That one fails now, and is over
// before the move is applied.
void Snapshots::MakeWay(const Reassign& move) {
  for (const ReassignRequest::One& entry : move.entries()) {
    const absl::StatusOr<Volume> volume = state_.FindVolume(entry.volume());
    if (!entry.force() || !volume.ok() || !state_.HasOperation(volume->lineage())) continue;
    const bool known = std::ranges::all_of(
        entry.rw(), [&](uint32_t client) { return state_.FindClient(client) != nullptr; });
    const bool new_writer = std::ranges::any_of(entry.rw(), [&](uint32_t client) {
      const auto a = state_.attachments().find({volume->id(), client});
      return a == state_.attachments().end() || a->second.attachment().rights() != READ_WRITE;
    });
    if (!known || !new_writer) continue;
    for (const auto& [id, operation] : state_.operations()) {
      const bool of_volume = std::ranges::any_of(
          operation.snapshots(), [&](const auto& one) { return one.volume() == volume->id(); });
      if ((!of_volume && operation.move().volume() != volume->id()) || holds_[id].closing) continue;
      Hold& hold = holds_[id];
      hold.doomed = absl::StrCat(Called(*volume), " was moved by force meanwhile");
      GiveUp(id, hold);
    }
  }
}

void Snapshots::OnHeld(uint32_t client, const SnapshotHeld& message) {
  HeldSession* session =
      FindHeld(holds_, message.id(), message.volume(), client, message.generation());
  if (session == nullptr) return;
  session->held = true;
  context_.changed();
}

void Snapshots::OnReleased(uint32_t client, const SnapshotReleased& message) {
  HeldSession* session =
      FindHeld(holds_, message.id(), message.volume(), client, message.generation());
  if (session != nullptr) {
    TakeAnswer(message, *session);
  } else if (!state_.operations().contains(message.id())) {
    return AnswerOver(context_, message.id(), client);
  } else {  // of a hold that the former leader began: what it says counts
    const auto [hold, is_new] = holds_.try_emplace(message.id());
    if (is_new) hold->second.since = context_.Now();
    if (!message.held())
      hold->second.doomed = "a client resumed I/O before all volumes were paused";
  }
  context_.changed();
}

}  // namespace storpool::metadata
