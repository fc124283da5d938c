// The metadata log of several daemons, in a store that they share (design 8). One of them leads and
// appends; the others follow, and one takes the lead when it no longer hears of the leader.
//
// Invariants: an append is carried out only under the term in which it was made, behind the tail
// that it expects, so two that believe to lead do no harm; nothing is given or answered before the
// store has said that it is there. Clocks decide only when somebody tries to lead. Reactor thread
// only; callbacks never run from within the call that asked for them.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/env/entropy.h"
#include "lib/env/reactor.h"
#include "lib/env/replicated_log.h"
#include "lib/env/shared_store.h"
#include "lib/metadata/shared_log/appends.h"
#include "lib/metadata/shared_log/candidacy.h"
#include "lib/metadata/shared_log/handover.h"
#include "lib/metadata/shared_log/log_keys.h"
#include "lib/metadata/shared_log/name_claim.h"
#include "lib/metadata/shared_log/patience.h"
#include "lib/metadata/shared_log/roster.h"
#include "lib/metadata/shared_log/store_progress.h"
#include "lib/metadata/shared_log/trimming.h"

namespace storpool::shared_log {

class SharedLog final : public env::ReplicatedLog {
 public:
  struct Leader {
    bool here = false;    // this daemon leads, and knows all that was answered before
    uint64_t term = 0;    // grows with every leader; 0: there was none yet
    std::string address;  // empty while nobody is known to lead
    bool operator==(const Leader&) const = default;
  };
  struct Options {
    std::string prefix = "/storpool/";  // of all its keys; ends in "/"
    std::string daemon;                 // no other one that shares the log has this name
    std::string address;                // where nodes, clients and tools find it
    // It has no record there yet. Later a missing one says that it was removed. Over when the first
    // leader is announced.
    bool joins = false;
    Duration beat = Duration::Millis(500);
    Duration silence = Duration::Millis(1500);  // of the leader, before another one takes over
    Duration answers = Duration::Millis(500);   // of the store, within that
    Duration look = Duration::Millis(500);      // without being rung
    Duration retry = Duration::Millis(20);      // after an error
    // For a daemon that comes back late: one that is further behind takes another one's state.
    uint64_t commands_kept = 10'000;
    uint64_t bytes_kept = 8 << 20;
  };
  struct Events {
    // Whenever it is another one than before.
    std::function<void(const Leader&)> on_leader;
    // Once: this daemon was removed or is a duplicate, its history is not that of the store, or
    // what is there cannot be read. From then on it neither leads nor follows. kAborted says that
    // its log has diverged, which it goes on telling the others, and kNotFound that the store has
    // a shorter log, which does not know it.
    std::function<void(const absl::Status& why)> on_halt;
    // Asked now and then, for the other daemons to know.
    std::function<Roster::Condition()> condition = [] { return Roster::Condition(); };
    // Asked now and then while it follows. The leader's host is empty if it is not known.
    std::function<env::LeadClaim(const std::string& leader_host)> claim = [](const std::string&) {
      return env::LeadClaim::kIfVacant;
    };
  };

  // All outlive the log. Nobody leads here before somebody has subscribed.
  SharedLog(env::Reactor& reactor, env::SharedStore& store, env::Entropy& entropy, Options options,
            Events events);
  ~SharedLog() override;

  // Makes the log in a store that has none, behind what its first daemon knows, and with leaders of
  // higher terms than `term`. Safe to repeat: kAlreadyExists if there is one, which may be the one
  // that an earlier call has made.
  static void Begin(env::SharedStore& store, const std::string& prefix, env::Entropy& entropy,
                    const Position& behind, uint64_t term,
                    absl::AnyInvocable<void(absl::Status)> done);

  void Append(std::vector<std::string> commands,
              absl::AnyInvocable<void(absl::Status)> done) override;
  // From the beginning only: whoever knows more says with which digest.
  void Subscribe(uint64_t from_index, absl::AnyInvocable<void(const LogEntry&)> on_entry) override;
  void Follow(Position known, absl::AnyInvocable<void(const LogEntry&)> on_entry,
              absl::AnyInvocable<void()> on_gap) override;
  // `index` is of the entry that was given last.
  absl::Status Trim(uint64_t index) override;
  void WhenCurrent(absl::AnyInvocable<void()> then) override;
  void WhenConfirmed(absl::AnyInvocable<void()> then) override;
  bool MayBeDeposed() const override { return reactor_.Now() - beaten_at_ >= options_.silence; }
  bool OfferLead(const std::vector<std::string>& hosts, const std::string& note) override;
  std::string NoteOfOffer() const override { return handover_.note(); }
  // Every program that reads a shared log stops at a command, and at a state, above its level.
  absl::Status RequireLevel(uint32_t) override { return absl::OkStatus(); }
  uint64_t last_index() const override { return position_.index; }

  const Leader& leader() const { return leader_; }
  const StoreProgress& progress() const { return progress_; }
  const std::string& diverged() const { return diverged_; }  // why; empty if it has not
  // As the one that leads sees them.
  std::vector<Roster::Daemon> daemons() const { return roster_.daemons(); }
  // One that is lost for good is no longer counted on, and can never lead; `name` as Removable
  // gives it. Only here, while this daemon leads. kUnavailable: nobody knows, and the same may be
  // asked again. `done` comes once, unless the log ends before.
  absl::StatusOr<std::string> Removable(const std::string& daemon, bool force) const;
  void Remove(const std::string& name, absl::AnyInvocable<void(absl::Status)> done);
  // Takes the log out of the store, while this daemon leads and nobody else shares it: nothing can
  // be appended any more. The errors and `done` are as those of Remove.
  void End(absl::AnyInvocable<void(absl::Status)> done);

 private:
  enum class Role { kFollows, kTakes, kCatchesUp, kLeads, kHalted };
  struct Seen {  // as the store had it at the last look; the records as they are
    std::string term, beat, tail;
  };

  // Calls the member with the store's answer, unless this log has gone.
  void Ask(const env::SharedStore::Transaction& transaction,
           void (SharedLog::*take)(absl::StatusOr<env::SharedStore::Result>));

  void Watch();
  void Look();
  void OnLook(absl::StatusOr<env::SharedStore::Result> result);
  absl::Status ReadLook(const env::SharedStore::Result& result);
  void LookAgainWhenDue();
  bool WantsLead(Instant now);
  std::optional<Handover::Offer> OfferHere() const;
  bool IsNobodys(const std::string& term_record) const;
  void Give(const LogEntry& entry);

  void Take();
  void OnTaken(absl::StatusOr<env::SharedStore::Result> result);
  void LeadIfCaughtUp();
  void Beat();
  void OnBeaten(absl::StatusOr<env::SharedStore::Result> result);
  void RunCurrent(Instant asked_until);
  void FollowUnlessOurs(const std::string& term);

  void SendAppend();
  void OnAppended(absl::StatusOr<env::SharedStore::Result> result);
  void FinishAppend(absl::Status status);

  void ClaimName();
  void OnClaim(absl::StatusOr<env::SharedStore::Result> result);
  void SendRecord();
  void OnRecorded(absl::StatusOr<env::SharedStore::Result> result);
  void OnTrimmed(absl::StatusOr<env::SharedStore::Result>) {
  }  // if it did not happen, the next one does
  void RenewPresence();
  void OnPresenceRenewed(absl::StatusOr<env::SharedStore::Result> result);
  // `deletion` reads, if it does not hold, what it was to delete.
  void TakeAway(const env::SharedStore::Transaction& deletion,
                absl::AnyInvocable<void(absl::Status)> done);
  void Announce(const std::string& term_record, bool here);
  void Halt(const absl::Status& why);

  env::Reactor& reactor_;
  env::SharedStore& store_;
  env::Entropy& entropy_;
  const Options options_;
  const Events events_;
  const LogKeys keys_;
  Role role_ = Role::kFollows;
  std::string diverged_;
  Leader leader_;
  Seen seen_;
  Patience patience_;
  Candidacy candidacy_;
  Handover handover_;
  Roster roster_;
  StoreProgress progress_;
  Retention retention_{options_.commands_kept, options_.bytes_kept};
  NameClaim claim_{keys_, options_.daemon, options_.address};
  // A daemon that joins has a new name, and a tool has no address.
  bool owns_name_ = options_.joins || options_.address.empty();

  bool subscribed_ = false;
  Position position_;     // what the subscriber has
  bool between_ = false;  // the next piece begins behind it; a state may have been kept within one
  absl::AnyInvocable<void(const LogEntry&)> on_entry_;
  absl::AnyInvocable<void()> on_gap_;

  // While it takes the lead and has it.
  Appends::Lead lead_;
  std::string goal_;  // the tail that it found: it leads once it knows all up to there
  std::string tail_;  // since then
  uint64_t beats_ = 0;
  Appends appends_;
  bool appending_ = false;  // the piece under way waits for an answer

  bool looking_ = false;
  bool look_again_ = false;  // somebody rang meanwhile
  bool joins_;
  Position durable_;
  std::optional<Position> recording_, recorded_;  // none: the store may say that it holds more
  // Nobody else can lead before `silence` has passed since the last beat that the store took.
  bool beating_ = false;
  Instant beat_sent_at_, beaten_at_;
  struct Current {
    Instant asked;
    absl::AnyInvocable<void()> then;
  };
  std::vector<Current> current_;  // in the order of their asking
  std::vector<absl::AnyInvocable<void()>> for_next_beat_, for_this_beat_;  // WhenConfirmed
  env::Timer look_;
  env::Timer beat_;
  env::Timer append_;
  env::Timer record_;
  env::Timer presence_;
  env::Timer claim_again_{reactor_, [this] { ClaimName(); }};
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace storpool::shared_log
