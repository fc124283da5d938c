// Finds space for what a resync brings (design 4.11). Normally space is reserved in advance. On a
// full disk the store is asked which blocks of an entry are new: only those need free space, and
// the rest is stored on the chain's loan. Without space for new blocks the session ends, so it
// never delays commits.
#include <algorithm>
#include <string>
#include <utility>
#include <variant>

#include "lib/chain/steps.h"

namespace storpool::chain {
namespace {

// Between two sessions of a full target, and between two that begin without reserved space. Each
// session sends an unfinished chunk again.
constexpr Duration kFullRetry = Duration::Seconds(2);
constexpr Duration kBorrowRetry = Duration::Seconds(10);
constexpr Duration kBorrowRetryWhenFull = Duration::Seconds(60);
// Entries that are looked up at a time, so that a full target keeps up with the stream.
constexpr size_t kLookupsMax = 32;

const Entry* EntryIn(const SyncData& data) {
  if (const auto* scan = std::get_if<wire::SyncScan>(&data)) return &scan->entry;
  if (const auto* stream = std::get_if<wire::SyncStream>(&data)) return &stream->entry;
  return nullptr;
}

uint64_t PayloadBytes(const SyncData& data) {
  const Entry* entry = EntryIn(data);
  return entry == nullptr ? 0 : entry->payload.size();
}

void AskOnce(SyncTarget& sync, const Reserve& ask, Effects& out) {
  if (!std::exchange(sync.room_asked, true)) out.Add(ask);
}

void RepayLoans(ReplicaState& s) {
  SyncTarget& sync = s.sync_target;
  while (!sync.loans.empty() && sync.loans.front().record <= s.durable_record &&
         sync.loans.front().pending <= s.committed) {
    sync.borrowed_bytes -= sync.loans.front().size_bytes;
    sync.loans.pop_front();
  }
}

void LookUpNewBlocks(ReplicaState& s, Effects& out) {
  SyncTarget& sync = s.sync_target;
  for (size_t i = 0; i < std::min(sync.intake.size(), kLookupsMax); ++i) {
    SyncTarget::Received& received = sync.intake[i];
    if (received.query != 0 || PayloadBytes(received.data) == 0) continue;
    received.query = ++s.last_query;
    out.Add(StoreNewBlocks{received.query, EntryIn(received.data)->place});
  }
}

// False: it waits for the store, or until loans are repaid.
bool HasSpaceFor(SyncTarget& sync, const SyncTarget::Received& received, Effects& out) {
  const uint64_t size_bytes = PayloadBytes(received.data);
  if (size_bytes <= sync.room_bytes) return true;
  if (!received.new_bytes) return false;
  if (*received.new_bytes > sync.room_bytes) {
    // Loans count as stored, and could make the disk look fuller than it is.
    if (sync.loans.empty()) {
      AskOnce(sync, {RoomFor::kSyncEntry, *received.new_bytes - sync.room_bytes}, out);
    }
    return false;
  }
  // An entry cannot be split, so one is always let in.
  return sync.loans.empty() ||
         sync.borrowed_bytes + size_bytes - sync.room_bytes <= sync.loan_bytes_max;
}

void ApplyFirst(ReplicaState& s, Instant now, Effects& out) {
  SyncTarget& sync = s.sync_target;
  SyncData data = std::move(sync.intake.front().data);
  sync.intake.pop_front();
  const uint64_t size_bytes = PayloadBytes(data);
  const auto* stream = std::get_if<wire::SyncStream>(&data);
  const Version pending = stream == nullptr ? Version() : stream->entry.version;
  const uint64_t record = s.last_record + 1;
  ApplySyncData(s, std::move(data), now, out);
  const bool is_stored = sync.stage == SyncTarget::Stage::kRunning && s.last_record == record;
  if (size_bytes == 0 || !is_stored) return;
  if (size_bytes > sync.room_bytes) {
    sync.loans.push_back({record, pending, size_bytes - sync.room_bytes});
    sync.borrowed_bytes += sync.loans.back().size_bytes;
  }
  sync.room_bytes -= std::min(sync.room_bytes, size_bytes);
  if (sync.room_bytes < (sync.complete ? kCreditFirstBytes : kCreditLowBytes)) AskSyncRoom(s, out);
}

void EndForSpace(ReplicaState& s, bool held_by_resyncs, Instant now, Effects& out) {
  if (!held_by_resyncs) {
    out.Add(AlarmAbout(s.chain, s.self.disk, "is too full to be resynced"));
    s.sync_from = now + kFullRetry;
  }
  s.borrow_from = now + (held_by_resyncs ? kBorrowRetry : kBorrowRetryWhenFull);
  EndSync(s, "the target is full", now, out);
}

}  // namespace

void AskSyncRoom(ReplicaState& s, Effects& out) {
  SyncTarget& sync = s.sync_target;
  AskOnce(sync, {RoomFor::kSync, sync.complete ? kCreditPieceBytesMin : kCreditPieceBytesMax}, out);
}

void ReturnIdleSyncRoom(SyncTarget& sync, Effects& out) {
  if (sync.room_bytes <= kCreditFirstBytes) return;
  out.Add(ReturnRoom{std::exchange(sync.room_bytes, kCreditFirstBytes) - kCreditFirstBytes});
}

void OnSyncRoom(ReplicaState& s, const RoomAnswer& answer, Instant now, Effects& out) {
  SyncTarget& sync = s.sync_target;
  if (!std::exchange(sync.room_asked, false)) {  // of a session that is over
    if (answer.granted) out.Add(ReturnRoom{answer.asked.bytes});
    return;
  }
  if (answer.granted) {
    sync.room_bytes += answer.asked.bytes;
  } else {
    sync.loan_bytes_max = answer.loan_bytes;
  }
  if (sync.stage == SyncTarget::Stage::kRoom) {
    const bool may_begin = answer.granted || now >= s.borrow_from;
    if (may_begin && s.connected.contains(s.named().tail().disk)) return OpenSync(s, out);
    BreakSync(s, out);
    s.retry_at = std::min(s.retry_at, now + Duration::Millis(kMemberRetryMs));
  } else if (!answer.granted && answer.asked.purpose == RoomFor::kSyncEntry) {
    EndForSpace(s, answer.held_by_resyncs, now, out);
  } else {
    PumpIntake(s, now, out);
  }
}

void OnSyncData(ReplicaState& s, SyncData&& data, Instant now, Effects& out) {
  SyncTarget& sync = s.sync_target;
  if (s.role != Role::kSyncing || sync.stage != SyncTarget::Stage::kRunning) return;
  if (std::visit([](const auto& message) { return message.session; }, data) != sync.session) return;
  sync.intake.push_back({std::move(data)});
  PumpIntake(s, now, out);
}

void OnNewBlocks(ReplicaState& s, uint64_t query, uint32_t blocks, Instant now, Effects& out) {
  SyncTarget& sync = s.sync_target;
  for (size_t i = 0; i < std::min(sync.intake.size(), kLookupsMax); ++i) {
    if (sync.intake[i].query != query) continue;
    sync.intake[i].new_bytes = uint64_t{blocks} * kBlockBytes;
    return PumpIntake(s, now, out);
  }
}

void PumpIntake(ReplicaState& s, Instant now, Effects& out) {
  if (s.role != Role::kSyncing) return;
  SyncTarget& sync = s.sync_target;
  RepayLoans(s);
  while (!sync.intake.empty() && HasSpaceFor(sync, sync.intake.front(), out)) {
    ApplyFirst(s, now, out);
  }
  LookUpNewBlocks(s, out);
}

}  // namespace storpool::chain
