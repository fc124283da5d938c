#include "lib/metadata/shared_log/shared_log.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/shared_log/pieces.h"
#include "storpool/v1/metadata_log.pb.h"

namespace storpool::shared_log {
namespace {

using Operation = env::SharedStore::Operation;
using Result = env::SharedStore::Result;

constexpr size_t kIdBytes = 16;
constexpr uint32_t kPiecesInALook = 16;

std::string Draw(env::Entropy& entropy) {
  std::string bytes(kIdBytes, '\0');
  entropy.Fill({reinterpret_cast<uint8_t*>(bytes.data()), bytes.size()});
  return bytes;
}

// The value of a key that was read alone; empty if it is not there.
std::string ValueOf(const std::vector<env::SharedStore::KeyValue>& found) {
  return found.empty() ? std::string() : found.front().value;
}

env::SharedStore::Comparison Same(const std::string& key, const std::string& value) {
  return {key, value.empty() ? std::nullopt : std::optional<std::string>(value)};
}

absl::Status NotKnown() {
  return absl::UnknownError("the outcome of the change is unknown: check before you retry");
}

}  // namespace

SharedLog::SharedLog(env::Reactor& reactor, env::SharedStore& store, env::Entropy& entropy,
                     Options options, Events events)
    : reactor_(reactor),
      store_(store),
      entropy_(entropy),
      options_(std::move(options)),
      events_(std::move(events)),
      keys_(options_.prefix),
      patience_(options_.silence, options_.answers),
      roster_(keys_, options_.daemon),
      appends_(keys_),
      joins_(options_.joins),
      look_(reactor, [this] { Look(); }),
      beat_(reactor, [this] { Beat(); }),
      append_(reactor, [this] { SendAppend(); }),
      record_(reactor, [this] { SendRecord(); }),
      presence_(reactor, [this] { RenewPresence(); }) {
  Watch();
}

SharedLog::~SharedLog() { *alive_ = false; }

void SharedLog::Begin(env::SharedStore& store, const std::string& prefix, env::Entropy& entropy,
                      const Position& behind, uint64_t term,
                      absl::AnyInvocable<void(absl::Status)> done) {
  metadata::LogTail tail;
  tail.set_log(Draw(entropy));
  tail.set_index(behind.index);
  tail.set_digest(behind.digest);
  metadata::LogTerm former;
  former.set_number(term);
  former.set_draw(Draw(entropy));
  const LogKeys keys(prefix);
  const env::SharedStore::Transaction begin{
      {{keys.Tail(), std::nullopt}},
      {Operation::Put(keys.Tail(), tail.SerializeAsString()),
       Operation::Put(keys.Term(), former.SerializeAsString())},
      {}};
  store.Commit(begin, [done = std::move(done)](absl::StatusOr<Result> result) mutable {
    if (!result.ok()) return done(result.status());
    done(result->held ? absl::OkStatus()
                      : absl::AlreadyExistsError("the store has a metadata log already"));
  });
}

void SharedLog::Ask(const env::SharedStore::Transaction& transaction,
                    void (SharedLog::*take)(absl::StatusOr<Result>)) {
  const bool puts =
      std::ranges::count(transaction.then, Operation::Kind::kPut, &Operation::kind) > 0;
  store_.Commit(transaction, [this, alive = alive_, take, puts](absl::StatusOr<Result> result) {
    if (!*alive || role_ == Role::kHalted) return;
    progress_.OnAnswer(reactor_.Now(), puts, result.status());
    (this->*take)(std::move(result));
  });
}

void SharedLog::Subscribe(uint64_t from_index, absl::AnyInvocable<void(const LogEntry&)> on_entry) {
  SP_CHECK(from_index == 1);
  Follow({}, std::move(on_entry), nullptr);
}

void SharedLog::Follow(Position known, absl::AnyInvocable<void(const LogEntry&)> on_entry,
                       absl::AnyInvocable<void()> on_gap) {
  SP_CHECK(!subscribed_);
  subscribed_ = true;
  position_ = std::move(known);
  between_ = false;
  on_entry_ = std::move(on_entry);
  on_gap_ = std::move(on_gap);
  // Others may have trimmed what this daemon was known to hold. If it holds less now, for its disk
  // was replaced, they have to know before it is counted on again.
  durable_ = position_;
  recorded_ = std::nullopt;
  owns_name_ ? SendRecord() : ClaimName();
}

void SharedLog::ClaimName() { Ask(claim_.Query(), &SharedLog::OnClaim); }

void SharedLog::OnClaim(absl::StatusOr<Result> result) {
  if (!result.ok()) return claim_again_.StartIn(options_.retry);
  const absl::StatusOr<bool> granted = claim_.IsGranted(*result);
  if (!granted.ok()) {
    return store_.Commit(
        claim_.Report(entropy_.Next()),
        [this, alive = alive_, why = granted.status()](const absl::StatusOr<Result>&) {
          if (*alive) Halt(why);
        });
  }
  owns_name_ = *granted;
  owns_name_ ? SendRecord() : claim_again_.StartIn(NameClaim::kAskEvery);
}

// ---- Following -----------------------------------------------------------------------------

void SharedLog::Watch() {
  // Only the short records: what rings travels with the ring.
  store_.Watch(keys_.News(), [this, alive = alive_] {
    if (!*alive) return;
    Watch();
    Look();
  });
}

void SharedLog::Look() {
  if (!subscribed_ || !recorded_ || role_ == Role::kLeads || role_ == Role::kHalted) return;
  if (std::exchange(looking_, true)) {
    look_again_ = true;
    return;
  }
  env::SharedStore::Transaction look;
  look.then = {Operation::Read(keys_.Term()), Operation::Read(keys_.Beat()),
               Operation::Read(keys_.Tail())};
  metadata::LogTail tail;
  if (!seen_.tail.empty() && tail.ParseFromString(seen_.tail)) {
    const uint64_t next = position_.index + 1;
    look.then.push_back(Operation::ReadRange(
        keys_.Piece(tail.log(), between_ ? next : FirstPieceFor(position_.index)),
        keys_.PiecesEnd(tail.log()),
        kPiecesInALook + (between_ ? 0 : uint32_t{kPieceCommandsMax})));
  }
  Ask(look, &SharedLog::OnLook);
}

void SharedLog::OnLook(absl::StatusOr<Result> result) {
  looking_ = false;
  if (!subscribed_ || role_ == Role::kLeads) return;
  if (!result.ok()) {
    patience_.OnStoreSilent();
    return look_.StartIn(options_.retry);
  }
  if (const absl::Status read = ReadLook(*result); !read.ok()) return Halt(read);
  if (role_ == Role::kCatchesUp) LeadIfCaughtUp();
  if (role_ != Role::kLeads && subscribed_) LookAgainWhenDue();
}

absl::Status SharedLog::ReadLook(const Result& result) {
  SP_CHECK(result.found.size() >= 3);
  Seen now{ValueOf(result.found[0]), ValueOf(result.found[1]), ValueOf(result.found[2])};
  if (role_ == Role::kFollows) {
    if (now.term != seen_.term) patience_.Begin(reactor_.Now());
    patience_.OnBeat(reactor_.Now(), now.beat);
    Announce(now.term, false);
  }
  seen_ = std::move(now);
  metadata::LogTail tail;
  if (!tail.ParseFromString(seen_.tail)) {
    return absl::DataLossError(absl::StrCat("the metadata log cannot be read at ", keys_.Tail()));
  }
  if (result.found.size() == 3) {  // it did not know yet where to look
    look_again_ = look_again_ || tail.index() > position_.index;
    return absl::OkStatus();
  }
  absl::StatusOr<NewEntries> found = EntriesBehind(position_, result.found[3]);
  if (!found.ok()) return found.status();
  for (const LogEntry& entry : found->entries) Give(entry);
  between_ = between_ || !found->entries.empty() || tail.index() == position_.index;
  if (found->gap || (found->entries.empty() && tail.index() > position_.index)) {
    subscribed_ = false;
    // What is missing another one has, who has to lead to give it.
    if (role_ == Role::kCatchesUp) role_ = Role::kFollows;
    if (on_gap_) std::exchange(on_gap_, nullptr)();
  }
  look_again_ = look_again_ || tail.index() > position_.index;
  return absl::OkStatus();
}

void SharedLog::LookAgainWhenDue() {
  if (std::exchange(look_again_, false)) return look_.StartIn(Duration());
  if (role_ == Role::kCatchesUp) return look_.StartIn(options_.retry);  // that was an old state
  const Instant now = reactor_.Now();
  if (role_ == Role::kFollows && !seen_.tail.empty() && appends_.open() == nullptr &&
      WantsLead(now)) {
    return Take();
  }
  if (candidacy_.abstains()) return look_.StartIn(options_.look);
  look_.StartAt(std::min(now + options_.look, std::max(now, patience_.EndsAt())));
}

bool SharedLog::WantsLead(Instant now) {
  if (OfferHere()) return true;
  return candidacy_.Runs(
      now, IsNobodys(seen_.term) || patience_.EndsAt() <= now,
      [this] { return roster_.daemons().size(); },
      [this] { return events_.claim(roster_.HostOfLeader(seen_.term)); });
}

// Nobody has to be waited for: there was no leader yet, or it was this daemon, in a former life, or
// without hearing that it took the lead. (Two daemons of one name, where somebody has copied a
// folder, would otherwise take it from each other for ever.)
bool SharedLog::IsNobodys(const std::string& term_record) const {
  if (term_record.empty() || term_record == lead_.term) return true;
  metadata::LogTerm term;
  return lead_.term.empty() && term.ParseFromString(term_record) &&
         term.daemon() == options_.daemon;
}

void SharedLog::Give(const LogEntry& entry) {
  position_ = {entry.index, entry.digest};
  retention_.OnCommand(entry.command.size());
  on_entry_(entry);
}

// ---- Leading -------------------------------------------------------------------------------

void SharedLog::Take() {
  SP_CHECK(appends_.open() == nullptr);  // so no append of an earlier term can end in this one
  role_ = Role::kTakes;
  beat_sent_at_ = reactor_.Now();
  metadata::LogTerm term;
  if (!term.ParseFromString(seen_.term)) {  // empty: there was none
    return Halt(
        absl::DataLossError(absl::StrCat("the metadata log cannot be read at ", keys_.Term())));
  }
  term.set_number(term.number() + 1);
  term.set_draw(Draw(entropy_));
  term.set_daemon(options_.daemon);
  term.set_address(options_.address);
  lead_ = {term.SerializeAsString(), term.number()};
  if (!absl::SimpleAtoi(seen_.beat.substr(0, seen_.beat.find(' ')), &beats_)) beats_ = 0;
  handover_.Begin(OfferHere().value_or(Handover::Offer()), reactor_.Now());
  const std::string own = keys_.Daemon(options_.daemon);
  const env::SharedStore::Transaction take{
      {Same(keys_.Term(), seen_.term), Same(keys_.Beat(), seen_.beat),
       env::SharedStore::Comparison::There(own)},
      {Operation::Put(keys_.Term(), lead_.term),
       Operation::Put(keys_.Beat(), absl::StrCat(++beats_)), Operation::Read(keys_.Tail())},
      {Operation::Read(own), Operation::Read(keys_.Tail())}};
  Ask(take, &SharedLog::OnTaken);
}

void SharedLog::OnTaken(absl::StatusOr<Result> result) {
  if (!result.ok() || !result->held || !subscribed_) {  // or a gap was found meanwhile
    role_ = Role::kFollows;
    if (result.ok() && !result->held && result->found.at(0).empty()) {
      return Halt(WhyUnknown(result->found.at(1), position_.index));
    }
    return look_.StartIn(result.ok() ? Duration() : options_.retry);
  }
  // Only this answer says what was there when nobody else could append any more.
  goal_ = ValueOf(result->found.at(0));
  role_ = Role::kCatchesUp;
  candidacy_.OnTaken(reactor_.Now());
  beaten_at_ = beat_sent_at_;
  beat_.StartIn(options_.beat);
  LeadIfCaughtUp();
  if (role_ == Role::kCatchesUp) Look();
}

void SharedLog::LeadIfCaughtUp() {
  metadata::LogTail goal;
  if (!goal.ParseFromString(goal_)) {
    return Halt(
        absl::DataLossError(absl::StrCat("the metadata log cannot be read at ", keys_.Tail())));
  }
  if (position_.index < goal.index()) return;
  if (position_ != Position{goal.index(), goal.digest()}) {
    return Halt(absl::AbortedError(
        absl::StrCat("this daemon knows the metadata log up to entry ", position_.index,
                     ", and the store has another one, up to ", goal.index())));
  }
  role_ = Role::kLeads;
  tail_ = goal_;
  look_.Stop();
  Announce(lead_.term, true);
}

void SharedLog::Beat() {
  if (role_ != Role::kCatchesUp && role_ != Role::kLeads) return;
  beat_.StartIn(options_.beat);
  if (std::exchange(beating_, true)) return;
  beat_sent_at_ = reactor_.Now();
  env::SharedStore::Transaction beat{{{keys_.Term(), lead_.term}},
                                     {Operation::Put(keys_.Beat(), handover_.Beat(++beats_))},
                                     {Operation::Read(keys_.Term())}};
  roster_.AddReads(beat);
  for_this_beat_ = std::exchange(for_next_beat_, {});
  Ask(beat, &SharedLog::OnBeaten);
}

void SharedLog::OnBeaten(absl::StatusOr<Result> result) {
  beating_ = false;
  auto confirmed = std::exchange(for_this_beat_, {});
  if (!result.ok()) {
    // The followers count from the store's return, so the next beat must not wait for its turn.
    if (role_ == Role::kLeads) beat_.StartIn(options_.retry);
    // Without the store nobody else can lead either, unless this daemon alone is cut off from it.
    return RunCurrent(reactor_.Now() - options_.silence);
  }
  if (!result->held) return FollowUnlessOurs(ValueOf(result->found.at(0)));
  roster_.OnRecords(reactor_.Now(), position_.index, *result);
  beaten_at_ = beat_sent_at_;
  for (auto& then : confirmed) then();
  RunCurrent(beaten_at_);
  // A slow store always has a beat in flight, which fails the takeover of an impatient follower.
  if (!current_.empty() || reactor_.Now() - beat_sent_at_ > options_.beat) Beat();
}

// Another daemon leads. What is under way is sent on until it is answered: only that says whether
// an earlier copy has made it.
void SharedLog::FollowUnlessOurs(const std::string& term) {
  if (role_ == Role::kFollows || term == lead_.term) return;
  role_ = Role::kFollows;
  beat_.Stop();
  current_.clear();
  for_next_beat_.clear();
  for_this_beat_.clear();
  patience_.Begin(reactor_.Now());
  look_.StartIn(Duration());
  for (Appends::Done& done : appends_.TakeWaiting()) done(NotLeading());
  leader_ = {false, leader_.term, ""};
  events_.on_leader(leader_);
}

// ---- Appending -----------------------------------------------------------------------------

void SharedLog::Append(std::vector<std::string> commands,
                       absl::AnyInvocable<void(absl::Status)> done) {
  const absl::Status possible = role_ == Role::kLeads ? appends_.Add(commands, done) : NotLeading();
  if (!possible.ok()) {
    return reactor_.Post([done = std::move(done), possible]() mutable { done(possible); });
  }
  if (!append_.active()) append_.StartIn(Duration());
}

void SharedLog::SendAppend() {
  if (appending_ || role_ == Role::kHalted) return;
  if (appends_.open() == nullptr) {
    if (role_ != Role::kLeads || appends_.empty()) return;
    appends_.OpenNext(lead_, tail_, position_);
  }
  appending_ = true;
  Ask(appends_.open()->transaction, &SharedLog::OnAppended);
}

void SharedLog::OnAppended(absl::StatusOr<Result> result) {
  appending_ = false;
  if (!result.ok()) return append_.StartIn(options_.retry);
  const Appends::Outcome outcome = appends_.OutcomeOf(*result);
  const std::string term = result->held ? lead_.term : ValueOf(result->found.at(0));
  if (outcome == Appends::Outcome::kDone) {
    FinishAppend(absl::OkStatus());
  } else {
    FinishAppend(outcome == Appends::Outcome::kNotDone ? NotLeading() : NotKnown());
    if (term == lead_.term) {
      return Halt(
          absl::AbortedError("the store of the metadata log has gone back to an older state"));
    }
  }
  FollowUnlessOurs(term);
  SendAppend();
}

void SharedLog::FinishAppend(absl::Status status) {
  Appends::Open piece = appends_.Close();
  if (status.ok()) {
    if (role_ == Role::kLeads) tail_ = piece.tail;
    // As a follower it may have read them already.
    for (const LogEntry& entry : piece.entries) {
      if (subscribed_ && entry.index == position_.index + 1) Give(entry);
    }
  }
  for (Appends::Done& done : piece.done) done(status);
}

// ---- What is kept --------------------------------------------------------------------------

absl::Status SharedLog::Trim(uint64_t index) {
  SP_CHECK(index == position_.index);
  durable_ = position_;
  SendRecord();
  return absl::OkStatus();
}

void SharedLog::SendRecord() {
  if (!owns_name_ || recording_ || durable_ == recorded_ || role_ == Role::kHalted) return;
  recording_ = durable_;
  metadata::LogDaemon record;
  record.set_address(options_.address);
  record.set_index(durable_.index);
  record.set_digest(durable_.digest);
  const std::string own = keys_.Daemon(options_.daemon);
  env::SharedStore::Transaction put{{},
                                    {Operation::Put(own, record.SerializeAsString()),
                                     Operation::ReadRange(keys_.Daemons(), keys_.DaemonsEnd())},
                                    {Operation::Read(keys_.Tail())}};
  if (!joins_) put.compare = {env::SharedStore::Comparison::There(own)};
  Ask(put, &SharedLog::OnRecorded);
}

void SharedLog::OnRecorded(absl::StatusOr<Result> result) {
  const Position sent = std::exchange(recording_, std::nullopt).value_or(Position());
  if (!result.ok()) return record_.StartIn(options_.retry);
  if (!result->held) return Halt(WhyUnknown(result->found.at(0), position_.index));
  joins_ = false;
  if (!presence_.active()) RenewPresence();
  if (!std::exchange(recorded_, sent)) Look();
  SendRecord();
  metadata::LogTail tail;
  if (seen_.tail.empty() || !tail.ParseFromString(seen_.tail)) return;
  if (const auto trim = TrimBehind(result->found.at(0), keys_, tail.log(), retention_.commands())) {
    Ask(*trim, &SharedLog::OnTrimmed);
  }
}

void SharedLog::RenewPresence() {
  Roster::Condition condition = events_.condition();
  condition.diverged = diverged_;
  Ask(roster_.Renewal(position_.index, condition), &SharedLog::OnPresenceRenewed);
  presence_.StartIn(Roster::kRenewEvery);
}

void SharedLog::OnPresenceRenewed(absl::StatusOr<Result> result) {
  if (!result.ok()) return;  // it is quiet until the next time
  if (!result->held) return Halt(WhyUnknown(result->found.at(0), position_.index));
  roster_.OnRecords(reactor_.Now(), position_.index, *result);
}

void SharedLog::Announce(const std::string& term_record, bool here) {
  metadata::LogTerm term;
  term.ParseFromString(term_record);
  Leader now{here, term.number(), term.address()};
  if (!here && term.daemon() == options_.daemon) now.address.clear();
  if (now == leader_) return;
  leader_ = std::move(now);
  events_.on_leader(leader_);
}

void SharedLog::Halt(const absl::Status& why) {
  if (role_ == Role::kHalted) return;
  const bool led = role_ == Role::kLeads;
  role_ = Role::kHalted;
  look_.Stop();
  beat_.Stop();
  current_.clear();
  append_.Stop();
  record_.Stop();
  presence_.Stop();
  if (absl::IsAborted(why)) {
    diverged_ = std::string(why.message());
    RenewPresence();
  }
  if (led) {
    leader_ = {false, leader_.term, ""};
    events_.on_leader(leader_);
  }
  for (Appends::Done& done : appends_.TakeWaiting()) done(NotLeading());
  if (appends_.open() != nullptr) FinishAppend(NotKnown());
  events_.on_halt(why);
}

}  // namespace storpool::shared_log
