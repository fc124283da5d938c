#include "lib/client/volume/turns.h"

#include <algorithm>

#include "lib/base/limits.h"
#include "lib/client/volume/request.h"

namespace storpool::client {
namespace {

// What a volume may send in one turn: the size of the largest part, so that every turn has one.
constexpr uint64_t kTurnBytes = kRequestBytesMax;

uint64_t BytesOf(const Call& call) {
  const block::BlockIo& io = *call.io;
  return io.op == block::BlockOp::kRead || io.op == block::BlockOp::kWrite ? io.size_bytes : 0;
}

}  // namespace

Turns::Turns(env::Reactor& reactor) : reactor_(reactor), timer_(reactor, [this] { NextTurns(); }) {}

bool Turns::HasRoom(const TurnTaker& taker) const {
  const bool own_share =
      taker.requests_out_ < kVolumeRequestsOut && taker.bytes_out_ < kVolumeBytesOut;
  return own_share || (requests_out_ < kClientRequestsOutMax && bytes_out_ < kClientBytesOutMax);
}

bool Turns::WaitsForPace(TurnTaker& taker, const Call& call) {
  if (BytesOf(call) < kLargeBytes) return false;
  const Instant now = reactor_.Now();
  const bool is_own_run = taker.small_run_ == small_run_;
  if (now >= (is_own_run ? previous_run_protected_until_ : run_protected_until_)) return false;
  while (taker.paced_bytes_ >= kPacedBytes) {
    Call& oldest = *taker.paced_.front();
    const Instant until = oldest.out_since + paced_for_;
    if (now < until) {
      if (!timer_.active() || until < timer_.at()) timer_.StartAt(until);
      return true;
    }
    EndPacing(taker, oldest);
  }
  return false;
}

void Turns::OnSmallCall(TurnTaker& taker) {
  if (taker.small_run_ != small_run_) {
    taker.small_run_ = ++small_run_;
    previous_run_protected_until_ = run_protected_until_;
  }
  // Longer on a slow path, where it would otherwise end before the call is answered.
  run_protected_until_ = reactor_.Now() + kProtectedFor * (paced_for_.nanos() / kPacedFor.nanos());
}

void Turns::EndPacing(TurnTaker& taker, Call& call) {
  taker.paced_.Remove(&call);
  taker.paced_bytes_ -= BytesOf(call);
}

void Turns::GoOut(TurnTaker& taker, Call& call) {
  call.out_since = reactor_.Now();
  if (BytesOf(call) >= kLargeBytes) {
    taker.paced_.PushBack(&call);
    taker.paced_bytes_ += BytesOf(call);
  } else if (BytesOf(call) > 0) {
    OnSmallCall(taker);
  }
  ++taker.requests_out_;
  ++requests_out_;
  taker.bytes_out_ += BytesOf(call);
  bytes_out_ += BytesOf(call);
}

bool Turns::Ask(TurnTaker& taker, Call* call) {
  // This overtakes nobody who waits for room: Done hands out room as soon as there is any.
  if (!taker.waits() && HasRoom(taker) && !WaitsForPace(taker, *call)) {
    GoOut(taker, *call);
    return true;
  }
  if (!taker.waits()) {
    taker.left_bytes_ = kTurnBytes;
    queue_.PushBack(&taker);
  }
  taker.waiting_.PushBack(call);
  return false;
}

void Turns::Done(TurnTaker& taker, Call& call) {
  if (call.listed()) EndPacing(taker, call);
  if (BytesOf(call) > 0 && BytesOf(call) < kLargeBytes) {
    const Duration latency = reactor_.Now() - call.out_since;
    paced_for_ = std::clamp(latency * kPacedForSmallCalls, kPacedFor, kProtectedFor);
  }
  --taker.requests_out_;
  --requests_out_;
  taker.bytes_out_ -= BytesOf(call);
  bytes_out_ -= BytesOf(call);
  NextTurns();
}

Call* Turns::TakeBack(TurnTaker& taker) {
  Call* call = taker.waiting_.PopFront();
  if (call != nullptr && !taker.waits()) queue_.Remove(&taker);
  return call;
}

void Turns::NextTurns() {
  if (in_turn_) return;
  in_turn_ = true;
  for (TurnTaker* taker = queue_.front(); taker != nullptr;) {
    TurnTaker* next = List<TurnTaker>::After(taker);
    if (!HasRoom(*taker) || WaitsForPace(*taker, *taker->waiting_.front())) {
      taker = next;
      continue;
    }
    Call* call = taker->waiting_.PopFront();
    const uint64_t cost = std::max<uint64_t>(BytesOf(*call), kBlockBytes);
    taker->left_bytes_ -= std::min(cost, taker->left_bytes_);
    if (!taker->waits()) {
      queue_.Remove(taker);
    } else if (taker->left_bytes_ == 0) {
      taker->left_bytes_ = kTurnBytes;
      queue_.Remove(taker);
      queue_.PushBack(taker);
    }
    GoOut(*taker, *call);
    taker->OnTurn(call);
    taker = queue_.front();
  }
  in_turn_ = false;
}

}  // namespace storpool::client
