// The log of metadata commands (design 8): embedded in the key-value store, shared by several
// daemons, or simulated. Nothing is told to anyone before it is in the log. Reactor thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"

namespace storpool::env {

// When a daemon that shares a log takes the lead.
enum class LeadClaim {
  kNever,     // unless it is the only daemon
  kIfVacant,  // once the leader is silent
  kAtOnce,    // also from a leader that runs
};

class ReplicatedLog {
 public:
  struct LogEntry {
    uint64_t index = 0;  // counts from 1 without gaps
    std::string command;
    std::string digest = {};  // of the history up to it, if the log keeps one (Position)
  };
  // How much of the log somebody knows. The digest is of all commands up to the index, so that two
  // who have other ones behind them notice; a log that one daemon alone writes keeps none.
  struct Position {
    uint64_t index = 0;  // of the last command
    std::string digest = {};
    bool operator==(const Position&) const = default;
  };

  virtual ~ReplicatedLog() = default;
  // Appends commands behind all earlier ones, together; `done` comes once, on the reactor, after
  // they are durable (and then they have also been given to the subscriber), or with the reason
  // why this daemon may not append (kFailedPrecondition: it does not lead, and they are not in the
  // log and never will be). kUnknown: nobody can say whether they are.
  virtual void Append(std::vector<std::string> commands,
                      absl::AnyInvocable<void(absl::Status)> done) = 0;
  // Gives every entry from `from_index` on, in order, now and as they come. One subscriber.
  virtual void Subscribe(uint64_t from_index,
                         absl::AnyInvocable<void(const LogEntry&)> on_entry) = 0;
  // The same, behind `known`, which is durable. `on_gap` is told once, instead of any further
  // entry, that the next one is no longer kept: the subscriber needs the state of another daemon,
  // and may follow again from there. A log that one daemon alone writes keeps what that needs.
  virtual void Follow(Position known, absl::AnyInvocable<void(const LogEntry&)> on_entry,
                      absl::AnyInvocable<void()> on_gap) {
    static_cast<void>(on_gap);
    Subscribe(known.index + 1, std::move(on_entry));
  }
  // Entries up to `index` are part of a durable state and need not be kept.
  virtual absl::Status Trim(uint64_t index) = 0;
  virtual uint64_t last_index() const = 0;
  // Of a daemon that leads: `then` runs when it is known that it still does, so what it answers is
  // current; maybe from within the call, and never if another one leads. While nothing can be
  // appended for a while, it runs without that.
  virtual void WhenCurrent(absl::AnyInvocable<void()> then) { then(); }
  // Stricter: `then` runs only when it is proved, without any clock, that no other daemon led at
  // the time of the call. It may take a second, or never run.
  virtual void WhenConfirmed(absl::AnyInvocable<void()> then) { then(); }
  // Of a daemon that leads: it has not reached the log for so long that another one may.
  virtual bool MayBeDeposed() const { return false; }
  // Of a daemon that leads: until the next call, a daemon on one of these hosts may take the lead
  // at once, and gets `note`, a word. False if the lead cannot change hands, or has done so too
  // often.
  virtual bool OfferLead(const std::vector<std::string>& /*hosts*/, const std::string& /*note*/) {
    return false;
  }
  // Of the offer by which this daemon has come to lead; empty if there was none.
  virtual std::string NoteOfOffer() const { return ""; }
  // From now on, durably, only programs that know this level of the cluster can open the log: it
  // may get commands that others would skip. Blocks, as Trim does. A log that cannot do it says so,
  // and its cluster stays at its level.
  virtual absl::Status RequireLevel(uint32_t level) {
    static_cast<void>(level);
    return absl::UnimplementedError(
        "this metadata log cannot keep older programs out, so the level of the cluster stays");
  }
};

}  // namespace storpool::env
