// Attachments and their sessions (design 5.8).
#include <algorithm>
#include <iterator>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/metadata/state/access/metadata_budget.h"
#include "lib/metadata/state/access/restricted_hosts.h"
#include "lib/metadata/state/attachments/attachments.h"
#include "lib/metadata/state/attachments/fences.h"
#include "lib/metadata/state/attachments/sessions.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/volumes/collecting.h"
#include "lib/metadata/state/volumes/moves.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/metadata/state/volumes/volumes.h"

namespace storpool::metadata {
namespace {

// READ_ONLY for a snapshot, READ_WRITE for a volume, unless told otherwise.
absl::StatusOr<Rights> RightsFor(const Volume& volume, Rights wanted) {
  if (wanted != RIGHTS_UNSPECIFIED && wanted != READ_ONLY && wanted != READ_WRITE) {
    return InvalidParam(absl::StrCat("attach ", Called(volume), ": rights must be ro or rw"));
  }
  if (!volume.snapshot()) return wanted == RIGHTS_UNSPECIFIED ? READ_WRITE : wanted;
  if (volume.transient()) {
    return InvalidParam(absl::StrCat(Called(volume), " is transient and cannot be attached"));
  }
  if (wanted == READ_WRITE) {
    return InvalidParam(absl::StrCat(Called(volume), " is read only; clone it to write"));
  }
  return READ_ONLY;
}

// An operation holds the writers that it knows.
absl::Status CheckWriter(const Records& r, const Volume& volume, Rights rights) {
  if (rights != READ_WRITE || !r.operations_of.contains(volume.lineage())) return absl::OkStatus();
  return BusyWithOperation(r, volume);
}

absl::Status CheckAttach(const Records& r, const Volume& volume, uint32_t client, Rights rights) {
  SP_RETURN_IF_ERROR(CheckNotRevoked(r, client));
  if (!r.clients.contains(client)) {
    return Because(reasons::kNoSuchClient, InvalidParam("No such client registered"));
  }
  SP_RETURN_IF_ERROR(CheckLease(r, client, 0));
  SP_RETURN_IF_ERROR(CheckNotServed(r, volume, client));
  if (const AttachmentRecord* known = r.attachments.Find({volume.id(), client})) {
    if (known->attachment().detaching()) {
      return BusyForNow(absl::StrCat(Called(volume), " is being detached from client ", client));
    }
    if (known->attachment().rights() == rights) return absl::OkStatus();
    return ObjectExists(absl::StrCat(Called(volume), " is attached to client ", client,
                                     " with other rights; detach it first"));
  }
  SP_RETURN_IF_ERROR(CheckWriter(r, volume, rights));
  const auto used = std::distance(r.attachments_by_client.lower_bound({client, 0}),
                                  r.attachments_by_client.lower_bound({client + 1, 0}));
  if (used < static_cast<int64_t>(kAttachmentsPerClientMax)) return absl::OkStatus();
  return Because(reasons::kTooManyAttachments,
                 InvalidParam(absl::StrCat("client ", client, " has ", kAttachmentsPerClientMax,
                                           " attachments, no more are possible")));
}

// One that is being detached counts until its fence is over: it may still write.
absl::Status CheckNoOtherWriter(const Records& r, const Volume& volume, uint32_t client) {
  std::vector<uint32_t> others = WritingClients(r, volume.id());
  std::erase(others, client);
  if (others.empty()) return absl::OkStatus();
  return Because(reasons::kWrittenElsewhere,
                 Busy(absl::StrCat(Called(volume), " is attached read-write to client ",
                                   absl::StrJoin(others, ", "), "; detach it there first")));
}

absl::Status CheckLocks(const Records& r, const Volume& volume, const Attach& c, Rights rights) {
  if (c.write_lock() && rights != READ_WRITE) {
    return InvalidParam(absl::StrCat("attach ", Called(volume), ": a write lock needs mode rw"));
  }
  if (c.reported() && r.cluster.restoring()) return absl::OkStatus();
  if (c.exclusive()) SP_RETURN_IF_ERROR(CheckNoOtherWriter(r, volume, c.client()));
  if (rights == READ_WRITE) SP_RETURN_IF_ERROR(CheckUnlocked(r, volume, {c.client()}));
  if (!c.write_lock()) return absl::OkStatus();
  SP_RETURN_IF_ERROR(CheckNoTarget(r, volume));  // its controller must be able to attach it
  return CheckNoOtherWriter(r, volume, c.client());
}

// With `next` it is attached again afterwards, with these rights. By value: what it is of changes
// here.
void BeginDetach(Records& r, Attachment a, bool force, Rights next, Outcome& out) {
  AttachmentRecord record = *r.attachments.Find({a.volume(), a.client()});
  if (record.waits()) {  // it has no session
    RemoveAttachment(r, a.volume(), a.client(), out);
    if (next == RIGHTS_UNSPECIFIED) return;
    const bool waits = next == READ_WRITE && IsBeingDetached(r, a.volume());
    return AddAttachment(r, a.volume(), a.client(), next, waits, out);
  }
  record.clear_detach_error();  // of an earlier try
  record.set_next_rights(next);
  if (!force) record.mutable_attachment()->set_detaching(true);
  PutAttachment(r, record);
  if (force) return StartFence(r, a.volume(), a.client(), FenceRecord::FORCE_DETACH, out);
  TouchAttachment(r, a.volume(), a.client(), out);
}

// After the fence of a session with other rights. A reader is in nobody's way; a writer waits for
// those that are to let go, and reads on if one of them does not.
void AttachNext(Records& r, uint64_t volume, uint32_t client, Rights next, Outcome& out) {
  if (next == RIGHTS_UNSPECIFIED) return;
  const bool waits = next == READ_WRITE && IsBeingDetached(r, volume);
  AddAttachment(r, volume, client, next, waits, out);
  if (!waits) return;
  AttachmentRecord record = *r.attachments.Find({volume, client});
  record.set_former_rights(READ_ONLY);
  PutAttachment(r, record);
}

struct Move {
  uint64_t volume = 0;
  bool force = false;
  std::vector<uint32_t> detach;
  std::map<uint32_t, Rights> attach;  // by client
  std::map<uint32_t, Rights> change;  // those that have it with other rights
};

// What an entry asks for, against what is there.
absl::StatusOr<Move> PlanMove(const Records& r, const ReassignRequest::One& entry) {
  const absl::StatusOr<Volume> volume = FindAttachable(r, entry.volume(), entry.snapshot());
  if (!volume.ok()) return volume.status();
  Move move;
  move.volume = volume->id();
  move.force = entry.force();
  for (uint32_t client : entry.ro()) move.attach[client] = READ_ONLY;
  for (uint32_t client : entry.rw()) {
    if (!move.attach.try_emplace(client, READ_WRITE).second) {
      return InvalidParam(absl::StrCat(Called(*volume), ": client ", client, " is named twice"));
    }
  }
  auto it = r.attachments.all().lower_bound({volume->id(), 0});
  const std::set<uint32_t> detach(entry.detach().begin(), entry.detach().end());
  for (; it != r.attachments.all().end() && it->first.first == volume->id(); ++it) {
    const uint32_t client = static_cast<uint32_t>(it->first.second);
    const bool stays = move.attach.contains(client);
    if (detach.contains(client) && stays) {
      return InvalidParam(absl::StrCat(Called(*volume), " is to be attached to and detached from ",
                                       "client ", client));
    }
    if (detach.contains(client) || (entry.detach_all() && !stays)) move.detach.push_back(client);
  }
  for (uint32_t client : detach) {
    if (r.attachments.contains({volume->id(), client})) continue;
    return ObjectDoesNotExist(absl::StrCat(Called(*volume), " is not attached to client ", client));
  }
  for (auto& [client, rights] : move.attach) {
    const absl::StatusOr<Rights> possible = RightsFor(*volume, rights);
    if (!possible.ok()) return possible.status();
    const AttachmentRecord* known = r.attachments.Find({volume->id(), client});
    const bool other = known != nullptr && !known->attachment().detaching() &&
                       known->attachment().rights() != *possible;
    SP_RETURN_IF_ERROR(other ? CheckWriter(r, *volume, *possible)
                             : CheckAttach(r, *volume, client, *possible));
    if (other) move.change[client] = *possible;
  }
  std::erase_if(move.attach, [&](const auto& wanted) {
    return r.attachments.contains({volume->id(), wanted.first});  // it is so already
  });
  return move;
}

// A move may take a volume from the holder of its lock: the new writer waits for that fence.
absl::Status CheckLocks(const Records& r, const Move& move) {
  const auto writes = [](const auto& wanted) { return wanted.second == READ_WRITE; };
  if (std::ranges::none_of(move.attach, writes) && std::ranges::none_of(move.change, writes)) {
    return absl::OkStatus();
  }
  std::vector<uint32_t> leaving = move.detach;
  for (const auto& [client, rights] : move.change) leaving.push_back(client);
  return CheckUnlocked(r, *r.volumes.Find(move.volume), leaving);
}

absl::Status CheckSparesTargets(const Records& r, const Move& move) {
  const uint32_t controller = ControllerOf(r, move.volume);
  if (std::ranges::count(move.detach, controller) == 0 && !move.change.contains(controller)) {
    return absl::OkStatus();
  }
  return CheckNotServed(r, *r.volumes.Find(move.volume), controller);
}

void MarkForIscsi(Records& r, uint64_t volume, uint32_t client) {
  AttachmentRecord record = *r.attachments.Find({volume, client});
  record.mutable_attachment()->set_for_iscsi(true);
  PutAttachment(r, record);
}

// Whoever has let go of the volume, or still does, in order to write it reads it again; one that
// had nothing gets nothing.
void ForgetWaiting(Records& r, uint64_t volume, Outcome& out) {
  std::vector<AttachmentRecord> chosen;
  auto it = r.attachments.all().lower_bound({volume, 0});
  for (; it != r.attachments.all().end() && it->first.first == volume; ++it) {
    if (it->second.waits() || it->second.next_rights() == READ_WRITE) chosen.push_back(it->second);
  }
  for (AttachmentRecord& record : chosen) {
    const Attachment& a = record.attachment();
    if (!record.waits()) {
      record.set_next_rights(a.rights());
      PutAttachment(r, record);
      continue;
    }
    RemoveAttachment(r, volume, a.client(), out);
    if (record.former_rights() == RIGHTS_UNSPECIFIED) continue;  // it had nothing
    AddAttachment(r, volume, a.client(), record.former_rights(), false, out);
  }
}

void GrantWaiting(Records& r, uint64_t volume, Outcome& out) {
  if (IsBeingDetached(r, volume)) return;
  std::vector<AttachmentRecord> waiting;
  auto it = r.attachments.all().lower_bound({volume, 0});
  for (; it != r.attachments.all().end() && it->first.first == volume; ++it) {
    if (it->second.waits()) waiting.push_back(it->second);
  }
  for (const AttachmentRecord& record : waiting) {
    BeginSession(r, record, out);
    TouchAttachment(r, volume, record.attachment().client(), out);
  }
}

void FinishFence(Records& r, const FenceRecord& fence, uint64_t volume, Outcome& out) {
  const uint32_t client = fence.raise().client();
  AttachmentRecord record = *r.attachments.Find({volume, client});
  if (IsDetach(fence)) {
    RemoveAttachment(r, volume, client, out);
    AttachNext(r, volume, client, record.next_rights(), out);
    return GrantWaiting(r, volume, out);
  }
  const uint32_t before = record.attachment().layer();
  GrantOrHoldBack(r, record);
  if (!IsClientFence(fence)) *record.mutable_attachment()->mutable_floors() = fence.floors();
  PutAttachment(r, record);
  TouchAttachment(r, volume, client, out);
  if (before != 0) Collect(r, r.volumes.Find(volume)->lineage(), before, Why::kOther, out);
}

}  // namespace

absl::Status Apply(Records& r, const Attach& c, Outcome& out) {
  SP_RETURN_IF_ERROR(CheckLease(r, c.client(), c.lease()));
  const absl::StatusOr<Volume> found = FindAttachable(r, c.volume(), c.snapshot());
  if (!found.ok()) return found.status();
  const absl::StatusOr<Rights> rights = RightsFor(*found, c.rights());
  if (!rights.ok()) return rights.status();
  SP_RETURN_IF_ERROR(CheckAttach(r, *found, c.client(), *rights));
  SP_RETURN_IF_ERROR(CheckLocks(r, *found, c, *rights));
  const AttachmentRecord* known = r.attachments.Find({found->id(), c.client()});
  if (known == nullptr) {
    AddAttachment(r, found->id(), c.client(), *rights, false, out);
  } else if (!c.write_lock() || known->attachment().write_lock()) {
    return absl::OkStatus();
  }
  if (c.write_lock()) SetWriteLock(r, found->id(), c.client(), out);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const Detach& c, Outcome& out) {
  if (c.lease() != 0) SP_RETURN_IF_ERROR(CheckLease(r, c.client(), c.lease()));
  const absl::StatusOr<Volume> volume = FindAttachable(r, c.volume(), c.snapshot());
  if (!volume.ok()) return volume.status();
  std::vector<Attachment> chosen;
  auto it = r.attachments.all().lower_bound({volume->id(), 0});
  for (; it != r.attachments.all().end() && it->first.first == volume->id(); ++it) {
    if (c.all() || it->first.second == c.client()) chosen.push_back(it->second.attachment());
  }
  if (chosen.empty()) {
    if (c.all()) return absl::OkStatus();
    return ObjectDoesNotExist(
        absl::StrCat(Called(*volume), " is not attached to client ", c.client()));
  }
  for (const Attachment& a : chosen) SP_RETURN_IF_ERROR(CheckNotServed(r, *volume, a.client()));
  for (const Attachment& a : chosen) BeginDetach(r, a, c.force(), RIGHTS_UNSPECIFIED, out);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const Reassign& c, Outcome& out) {
  std::vector<Move> moves;
  std::map<uint32_t, int64_t> more;  // by client
  for (const ReassignRequest::One& entry : c.entries()) {
    absl::StatusOr<Move> move = PlanMove(r, entry);
    if (!move.ok()) return move.status();
    if (!c.for_iscsi()) SP_RETURN_IF_ERROR(CheckSparesTargets(r, *move));
    SP_RETURN_IF_ERROR(CheckLocks(r, *move));
    for (const Move& other : moves) {
      if (other.volume == move->volume) {
        return InvalidParam(absl::StrCat(entry.volume(), " has two entries; put them in one"));
      }
    }
    for (const auto& [client, rights] : move->attach) {
      const auto used = std::distance(r.attachments_by_client.lower_bound({client, 0}),
                                      r.attachments_by_client.lower_bound({client + 1, 0}));
      if (used + ++more[client] > static_cast<int64_t>(kAttachmentsPerClientMax)) {
        return Because(reasons::kTooManyAttachments,
                       InvalidParam(absl::StrCat("client ", client, " would have more than ",
                                                 kAttachmentsPerClientMax, " attachments")));
      }
    }
    moves.push_back(*std::move(move));
  }
  bool changed = false;
  for (const Move& move : moves) {
    for (uint32_t client : move.detach) {
      BeginDetach(r, r.attachments.Find({move.volume, client})->attachment(), move.force,
                  RIGHTS_UNSPECIFIED, out);
    }
    for (const auto& [client, rights] : move.change) {
      BeginDetach(r, r.attachments.Find({move.volume, client})->attachment(), move.force, rights,
                  out);
    }
    const bool waits = IsBeingDetached(r, move.volume);
    for (const auto& [client, rights] : move.attach) {
      AddAttachment(r, move.volume, client, rights, waits, out);
      if (c.for_iscsi()) MarkForIscsi(r, move.volume, client);
    }
    changed = changed || !move.detach.empty() || !move.attach.empty() || !move.change.empty();
  }
  if (changed) BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const AttachmentChanged& c, Outcome& out) {
  const AttachmentRecord* known = r.attachments.Find({c.volume(), c.client()});
  if (known == nullptr || known->attachment().generation() != c.generation()) {
    return absl::OkStatus();  // of an earlier session
  }
  if (IsDetachFenced(r, c.volume(), c.client())) return absl::OkStatus();  // said already
  AttachmentRecord record = *known;
  Attachment& a = *record.mutable_attachment();
  if (a.detaching() && !c.attached() && c.error().empty()) {
    // Closed: but copies of its requests may still lie in a socket, so the fence comes first.
    StartFence(r, c.volume(), c.client(), FenceRecord::DETACH, out);
    return absl::OkStatus();
  }
  const bool refused = a.detaching() && !c.error().empty();
  const bool keeps_texts = HasRoomForTexts(r, c);
  if (refused) {
    a.set_detaching(false);
    record.set_detach_error(keeps_texts ? c.error() : "see the log of the client");
    record.clear_next_rights();
  }
  a.set_device(c.attached() && keeps_texts ? c.device() : "");
  PutAttachment(r, record);
  TouchAttachment(r, c.volume(), c.client(), out);
  if (refused) ForgetWaiting(r, c.volume(), out);  // the whole move is off
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const RenewSession& c, Outcome& out) {
  const AttachmentRecord* known = r.attachments.Find({c.volume(), c.client()});
  if (known == nullptr || known->attachment().generation() != c.generation()) {
    return absl::OkStatus();
  }
  if (!known->attachment().granted() || known->attachment().detaching()) return absl::OkStatus();
  StartFence(r, c.volume(), c.client(), FenceRecord::RENEW, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const AdmitWriter& c, Outcome& out) {
  const AttachmentRecord* known = r.attachments.Find({c.volume(), c.client()});
  if (known == nullptr || known->attachment().first_generation() != c.first_generation()) {
    return absl::OkStatus();
  }
  AttachmentRecord record = *known;
  const uint32_t layer = record.attachment().layer();
  record.clear_second_writer();
  if (record.held_back()) GrantOrHoldBack(r, record);  // Otherwise its fence does it.
  PutAttachment(r, record);
  TouchAttachment(r, c.volume(), c.client(), out);
  Collect(r, r.volumes.Find(c.volume())->lineage(), layer, Why::kOther, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const FenceDone& c, Outcome& out) {
  const FenceRecord* known = r.fences.Find(c.fence());
  if (known == nullptr) return absl::OkStatus();
  if (r.cluster.restoring()) {
    return absl::FailedPreconditionError("the cluster is being restored: no session is granted");
  }
  const FenceRecord fence = *known;
  r.fences.Erase(fence.id());
  out.events.fences_done.push_back(fence);
  const std::vector<uint64_t> volumes = FencedVolumes(r, fence);
  for (uint64_t volume : volumes) FinishFence(r, fence, volume, out);
  if (IsDetach(fence)) {
    BumpGeneration(r, out);
  } else if (IsClientFence(fence) && !volumes.empty()) {
    KeepClientFloors(r, fence);
  }
  return absl::OkStatus();
}

}  // namespace storpool::metadata
