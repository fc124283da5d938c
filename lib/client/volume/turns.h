// Whose request goes out next when volumes of one client together want more than may be out (design
// 9.1): each in turn, so that a deep queue of one does not stand before the others.
//
// Invariants: no volume waits for another to get an answer while it is below its own share, so a
// volume whose chains do not answer stops no other. Beyond the shares, all volumes have
// kClientRequestsOutMax and kClientBytesOutMax together, and get that room round robin, by bytes.
// Large calls are paced while another volume makes small ones, which would queue behind them on
// the shared connections. The calls of one volume go out in order. Nothing is allocated.
#pragma once

#include <cstdint>

#include "lib/base/limits.h"
#include "lib/client/volume/request_list.h"
#include "lib/env/reactor.h"

namespace storpool::client {

struct Call;

// One volume, as Turns sees it.
class TurnTaker : public ListNode<TurnTaker> {
 public:
  bool waits() const { return !waiting_.empty(); }

 protected:
  virtual ~TurnTaker() = default;

 private:
  friend class Turns;
  // It is this call's turn. Completes nothing from within.
  virtual void OnTurn(Call* call) = 0;

  List<Call> waiting_;
  uint64_t requests_out_ = 0;
  uint64_t bytes_out_ = 0;
  uint64_t left_bytes_ = 0;  // of its present turn
  List<Call> paced_;         // large calls that are out and may still count, oldest first
  uint64_t paced_bytes_ = 0;
  uint64_t small_run_ = 0;  // Turns::small_run_ at its last small call
};

class Turns {
 public:
  static constexpr uint64_t kLargeBytes = 64u << 10;
  // A small call paces the other volumes for this long.
  static constexpr Duration kProtectedFor = Duration::Millis(50);
  // A paced volume sends no large call while it has this much of them out.
  static constexpr uint64_t kPacedBytes = 1u << 20;
  // An older call no longer counts. It probably waits for a slow disk or a stuck chain, not for the
  // connection, and holding back its successors would help nobody.
  static constexpr Duration kPacedFor = Duration::Millis(4);
  // Unless small calls are slow as well, as on a slow network or a busy host: then it counts for
  // this many times their latency, up to kProtectedFor, and pacing lasts longer in proportion.
  static constexpr int kPacedForSmallCalls = 16;

  explicit Turns(env::Reactor& reactor);

  // True: the call is out now, until Done. False: OnTurn comes later, unless it is taken back.
  bool Ask(TurnTaker& taker, Call* call);
  // A call that was out has ended.
  void Done(TurnTaker& taker, Call& call);
  // Some call is out.
  bool busy() const { return requests_out_ > 0; }
  // Takes the oldest call of the taker that waits; nullptr if none does.
  Call* TakeBack(TurnTaker& taker);

 private:
  bool HasRoom(const TurnTaker& taker) const;
  // If true, the timer is set for when that may have changed.
  bool WaitsForPace(TurnTaker& taker, const Call& call);
  void OnSmallCall(TurnTaker& taker);
  void GoOut(TurnTaker& taker, Call& call);
  static void EndPacing(TurnTaker& taker, Call& call);
  void NextTurns();

  env::Reactor& reactor_;
  env::Timer timer_;
  // A run is a series of small calls by one volume. Two runs suffice to tell every volume when
  // another one last made a small call.
  uint64_t small_run_ = 1;
  Instant run_protected_until_, previous_run_protected_until_;
  Duration paced_for_ = kPacedFor;
  List<TurnTaker> queue_;  // those with calls that wait; the front one has its turn
  uint64_t requests_out_ = 0;
  uint64_t bytes_out_ = 0;
  bool in_turn_ = false;
};

}  // namespace storpool::client
