#include "lib/node/scrubber.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/reasons.h"
#include "lib/node/chain_table.h"
#include "lib/node/disk_host.h"

namespace storpool::node {
namespace {

constexpr char kScrubKey[] = "scrub";
constexpr Duration kSaveEvery = Duration::Seconds(10);
constexpr Duration kLookAtSchedule = Duration::Seconds(60);
// Chains that lack a mirror go first (6.10).
constexpr Duration kLookAtCopies = Duration::Millis(100);
constexpr Duration kWatchLost = Duration::Seconds(1);
// It doubles, so mirrors have some five seconds in all.
constexpr Duration kHealPatienceFirst = Duration::Millis(20);
constexpr Duration kHealPatienceMax = Duration::Seconds(3);
// Times as long as a step took. A drive that seeks is let work more, or it would never be through.
constexpr int64_t kRestBesideClients = 15;
constexpr int64_t kRestOfFastDrive = 47;
// A step that took less has waited for no seek: then a MiB would hold a request up many times as
// long as that takes.
constexpr Duration kFastStep = Duration::Millis(3);
// A longer step has met a bad sector, whose repair must not wait for minutes.
constexpr Duration kStepCountedMax = Duration::Seconds(1);
// A step that has verified nothing may be waiting for the store.
constexpr Duration kRestWithoutProgress = Duration::Millis(5);
constexpr size_t kLostMax = 64;

bool HasBlock(const std::vector<chunkstore::InspectOp::Flaw>& flaws,
              const chunkstore::InspectOp::Flaw& flaw) {
  return std::ranges::any_of(flaws, [&flaw](const auto& one) {
    return one.chunk == flaw.chunk && one.block == flaw.block && one.version == flaw.version;
  });
}

}  // namespace

Scrubber::Scrubber(Services& services, const ChainContext& context, DiskHost& disk, Duration every,
                   Duration check_every)
    : services_(services),
      context_(context),
      disk_(disk),
      every_(every),
      check_every_(check_every),
      comparer_(services.reactor, context.chains, disk),
      voter_(services, context, disk),
      timer_(services.reactor, [this] { OnTime(); }) {
  Load();
  // So that the disk's chains have opened when it finds something.
  if (every_ > Duration() || check_every_ > Duration() || kept_.has_scrub())
    timer_.StartIn(kWatchLost);
}

void Scrubber::Load() {
  if (!kept_.ParseFromString(disk_.store().Note(kScrubKey).value_or(""))) {
    services_.Log(env::LogLevel::kWarning,
                  absl::StrCat("disk ", disk_.id().value(),
                               ": its scrub progress cannot be read; scrubbing starts over"));
    kept_.Clear();
  }
  for (const KeptScrub::Flaw& f : kept_.lost()) {
    if (f.block() >= kBlocksPerChunk || lost_.size() == kLostMax) continue;
    lost_.push_back({ChainId::FromRaw(f.chain()),
                     {LineageId(f.lineage()), ChunkIndex(f.chunk())},
                     LayerId(f.layer()),
                     f.block(),
                     Version::FromRaw(f.version()),
                     f.location()});
  }
  kept_.clear_lost();
}

void Scrubber::Save() {
  saved_at_ = services_.reactor.Now();
  KeptScrub note = kept_;
  for (const Flaw& flaw : lost_) {
    KeptScrub::Flaw& f = *note.add_lost();
    f.set_chain(flaw.chain.raw());
    f.set_lineage(flaw.chunk.lineage.value());
    f.set_chunk(flaw.chunk.chunk.value());
    f.set_layer(flaw.layer.value());
    f.set_block(flaw.block);
    f.set_version(flaw.version.marked_raw());
    f.set_location(flaw.location);
  }
  disk_.store().AppendNote(kScrubKey, note.SerializeAsString());
}

void Scrubber::Stop() {
  if (!std::exchange(stopped_, true) && !disk_.failed() && kept_.scrub().began_seconds() != 0)
    Save();
  comparer_.Stop();
  voter_.Stop();
  timer_.Stop();
}

void Scrubber::OnOrder(const ScrubOrder& order) {
  order_ = order.id();
  if (order.action() == SCRUB_ACTION_REPAIR) return Repair(order);
  DiskScrub& scrub = *kept_.mutable_scrub();
  if (order.action() != SCRUB_ACTION_PAUSE) {
    scrub.clear_paused_seconds();
  } else if (scrub.paused_seconds() == 0) {
    scrub.set_paused_seconds(WallSeconds());
  }
  if (order.action() == SCRUB_ACTION_START && scrub.began_seconds() == 0) Begin();
  Save();
  if (job_ == Job::kNone) timer_.StartIn(Duration());
}

// One that is under way may have passed the place already, so the next one waits for its end.
void Scrubber::OnJournalLoss(uint64_t unreadable_bytes) {
  if (unreadable_bytes == journal_loss_bytes_ || kept_.scrub().began_seconds() != 0) return;
  journal_loss_bytes_ = unreadable_bytes;
  StartUnasked();
}

// Blocks that are known to be lost are found again each time; another scrub would not repair them.
void Scrubber::OnDamageFound(uint64_t count) {
  const DiskScrub& scrub = kept_.scrub();
  if (count == damage_found_ || scrub.began_seconds() != 0) return;
  if (scrub.paused_seconds() != 0) {
    if (std::exchange(damage_told_, count) == count) return;
    return context_.reports.Alarm(
        absl::StrCat("garbage collection has found damage on disk ", disk_.id().value(),
                     ", whose scrubs are paused: continue them to repair it"));
  }
  damage_found_ = count;
  if (lost_.empty()) StartUnasked();
}

void Scrubber::OnLostBlock(const Flaw& flaw) {
  if (HasBlock(lost_, flaw) || HasBlock(met_lost_, flaw)) return;
  if (met_lost_.size() + lost_.size() >= kLostMax) return NoteMoreLost();
  met_lost_.push_back(flaw);
  if (job_ == Job::kNone) timer_.StartIn(Duration());
}

void Scrubber::NoteMoreLost() {
  has_overflowed_ = true;
  if (kept_.scrub().more_lost()) return;
  kept_.mutable_scrub()->set_more_lost(true);
  Save();
}

uint64_t Scrubber::found_ever() const {
  return kept_.scrub().found_ever() + disk_.store().usage().damage_met - damage_met_;
}

void Scrubber::CountDamageMet() {
  const uint64_t total = found_ever();
  if (total == kept_.scrub().found_ever()) return;
  damage_met_ = disk_.store().usage().damage_met;
  kept_.mutable_scrub()->set_found_ever(total);
  Save();
  context_.reports.Alarm(absl::StrCat("disk ", disk_.id().value(),
                                      " has returned damaged data (errors so far: ", total,
                                      "): scrub it, and if errors recur, replace the drive"),
                         {{kinds::kDisk, disk_.id().value()}});
}

void Scrubber::StartUnasked() {
  ScrubOrder order;
  order.set_id(order_);
  order.set_action(SCRUB_ACTION_START);
  OnOrder(order);
}

void Scrubber::Report(DiskRoom& room) const {
  room.set_scrub_order(order_);
  DiskScrub& scrub = *room.mutable_scrub() = kept_.scrub();
  scrub.set_now_seconds(WallSeconds());
  if (kept_.worked_us() > 0) {
    scrub.set_bytes_per_second(static_cast<uint64_t>(static_cast<double>(scrub.done_bytes()) * 1e6 /
                                                     static_cast<double>(kept_.worked_us())));
  }
  if (scrub.began_seconds() != 0 && room.stored_bytes() > scrub.done_bytes()) {
    scrub.set_left_bytes(room.stored_bytes() - scrub.done_bytes());
  }
  const std::vector<chunkstore::UncertainRange> uncertain = disk_.store().Uncertain(kLostMax);
  for (const chunkstore::UncertainRange& range : uncertain) {
    const ChainHost* host = disk_.Find(range.chain);
    // Nobody reads from a mirror that is being resynced.
    if (host == nullptr || !host->replica().config().named.IsServing(disk_.id())) continue;
    LostBlock& block = *scrub.add_lost();
    block.set_lineage(range.chunk.lineage.value());
    block.set_offset_bytes(range.offset_bytes());
    block.set_uncertain_bytes(range.size_bytes());
    if (uncertain.size() == kLostMax) scrub.set_more_lost(true);
  }
  for (const Flaw& flaw : lost_) {
    LostBlock& block = *scrub.add_lost();
    block.set_lineage(flaw.chunk.lineage.value());
    block.set_layer(flaw.layer.value());
    block.set_offset_bytes(uint64_t{flaw.chunk.chunk.value()} * kChunkBytes +
                           uint64_t{flaw.block} * kBlockBytes);
  }
}

// Also if the clock was far ahead when the last one began.
bool Scrubber::IsDue() const {
  const int64_t every_seconds = every_.nanos() / Duration::Seconds(1).nanos();
  const int64_t from = kept_.due_from_seconds();
  return every_ > Duration() && kept_.scrub().began_seconds() == 0 &&
         (WallSeconds() - every_seconds >= from || WallSeconds() + every_seconds < from);
}

void Scrubber::Begin() {
  has_overflowed_ = false;
  DiskScrub fresh;
  fresh.set_began_seconds(WallSeconds());
  fresh.set_completed_seconds(kept_.scrub().completed_seconds());
  fresh.set_found_ever(kept_.scrub().found_ever());
  // What could not be healed holds until a whole scrub says otherwise.
  fresh.set_damaged_pages(kept_.scrub().damaged_pages());
  fresh.set_more_lost(kept_.scrub().more_lost());
  *fresh.mutable_differences() = kept_.scrub().differences();
  kept_.Clear();
  kept_.set_due_from_seconds(fresh.began_seconds());
  *kept_.mutable_scrub() = fresh;
}

void Scrubber::End() {
  DiskScrub& scrub = *kept_.mutable_scrub();
  scrub.clear_began_seconds();
  scrub.set_completed_seconds(WallSeconds());
  if (kept_.compares()) {
    *scrub.mutable_differences() = kept_.differences();
    scrub.clear_damaged_pages();
  }
  // With room left in the list, it has all that this scrub could not heal.
  if (scrub.found() == scrub.healed() || (kept_.compares() && !has_overflowed_))
    scrub.clear_more_lost();
  Save();
  const std::string text = absl::StrCat("the scrub of disk ", disk_.id().value(), " has found ",
                                        scrub.found(), " errors, and repaired ", scrub.healed());
  services_.Log(scrub.found() == 0 ? env::LogLevel::kInfo : env::LogLevel::kWarning, text);
  if (scrub.found() > 0) context_.reports.Alarm(text + ": if errors recur, replace the drive");
}

void Scrubber::OnTime() {
  if (disk_.failed()) return;
  if (job_ == Job::kAwaitHeals) return disk_.store().InspectAgain(this);
  if (!to_resolve_.empty()) return ResolveNext();
  const Instant now = services_.reactor.Now();
  if (!met_lost_.empty() || (!lost_.empty() && now - lost_watched_at_ >= kWatchLost)) {
    lost_watched_at_ = now;
    job_ = Job::kWatchLost;
    flaws = lost_;
    for (const Flaw& flaw : std::exchange(met_lost_, {})) {
      if (HasBlock(lost_, flaw)) continue;
      flaws.size() < kLostMax ? flaws.push_back(flaw) : NoteMoreLost();
    }
    return disk_.store().InspectAgain(this);
  }
  if (kept_.due_from_seconds() == 0) {
    kept_.set_due_from_seconds(WallSeconds());
    Save();
  }
  const bool is_paused = kept_.scrub().paused_seconds() != 0;
  if (!is_paused && IsDue()) Begin();
  if (is_paused || kept_.scrub().began_seconds() == 0) return AwaitWork(now);
  const Duration wait = disk_.is_copying() ? kLookAtCopies : services_.throttle.WaitOf(disk_.id());
  if (wait > Duration()) {
    kept_.set_worked_us(kept_.worked_us() + static_cast<uint64_t>(wait.nanos() / 1000));
    return timer_.StartIn(wait);
  }
  step_began_ = services_.reactor.clock().Now();
  if (kept_.compares()) return CompareNext();
  job_ = Job::kInspect;
  place = kept_.place();
  last_sequence = kept_.last_sequence();
  disk_.store().Inspect(this);
}

void Scrubber::AwaitWork(Instant now) {
  if (check_every_ > Duration() && now - checked_at_ >= check_every_) {
    checked_at_ = now;
    job_ = Job::kCheckDrives;
    only_drives = true;
    return disk_.store().Inspect(this);
  }
  Duration look = lost_.empty() ? kLookAtSchedule : kWatchLost;
  for (const Duration period : {every_, check_every_}) {
    if (period > Duration()) look = std::min(look, period);
  }
  timer_.StartIn(look);
}

void Scrubber::Count(uint64_t found, uint64_t known) {
  DiskScrub& scrub = *kept_.mutable_scrub();
  scrub.set_found(scrub.found() + found);
  scrub.set_found_ever(scrub.found_ever() + found - known);
}

void Scrubber::OnDone(const absl::Status& status) {
  if (!status.ok() || stopped_) return;
  if (job_ == Job::kInspect) return OnInspected();
  if (job_ == Job::kAwaitHeals) return OnHealsAwaited();
  only_drives = false;
  if (job_ == Job::kWatchLost) OnLostWatched();
  job_ = Job::kNone;
  timer_.StartIn(Duration());
}

void Scrubber::OnLostWatched() {
  const bool has_changed = flaws.size() != lost_.size();
  lost_ = flaws;
  if (has_changed) Save();
  AskForHeals();  // A mirror that has them may have returned.
  // Only a scrub finds those that the list had no room for.
  const DiskScrub& scrub = kept_.scrub();
  if (has_changed && lost_.empty() && scrub.more_lost() && scrub.paused_seconds() == 0)
    StartUnasked();
}

void Scrubber::OnInspected() {
  step_took_ = services_.reactor.clock().Now() - step_began_;
  // What is known to be lost has been counted.
  std::erase_if(flaws, [this](const Flaw& flaw) {
    return std::ranges::count(lost_, flaw.location, &Flaw::location) > 0;
  });
  DiskScrub& scrub = *kept_.mutable_scrub();
  const auto met = static_cast<uint64_t>(std::ranges::count(flaws, true, &Flaw::was_met));
  Count(flaws.size() + mended + mended_pages.size() + lost_pages.size(), met + mended_pages.size());
  scrub.set_done_bytes(scrub.done_bytes() + live_bytes);
  scrub.set_healed(scrub.healed() + mended + mended_pages.size());
  if (!lost_pages.empty()) scrub.set_damaged_pages(static_cast<uint32_t>(lost_pages.size()));
  if (flaws.empty()) return GoOn();
  job_ = Job::kAwaitHeals;
  unhealed_ = flaws.size();
  AskForHeals();
  timer_.StartIn(heal_patience_ = kHealPatienceFirst);
}

void Scrubber::AskForHeals() {
  for (const Flaw& flaw : flaws) {
    ChainHost* const host = disk_.Find(flaw.chain);
    if (host == nullptr) continue;
    host->Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
      r.OnFlaw(flaw.chunk, {flaw.layer, flaw.block, flaw.version}, now, out);
    });
  }
}

void Scrubber::OnHealsAwaited() {
  DiskScrub& scrub = *kept_.mutable_scrub();
  scrub.set_healed(scrub.healed() + std::exchange(unhealed_, flaws.size()) - flaws.size());
  heal_patience_ = heal_patience_ * 2;
  if (!flaws.empty() && heal_patience_ <= kHealPatienceMax) {
    AskForHeals();
    return timer_.StartIn(heal_patience_);
  }
  for (const Flaw& flaw : flaws) AddLost(flaw);
  Save();
  GoOn();
}

void Scrubber::AddLost(const Flaw& flaw) {
  if (flaw.is_readable) return;
  if (lost_.size() == kLostMax) return NoteMoreLost();
  lost_.push_back(flaw);
}

void Scrubber::GoOn() {
  job_ = Job::kNone;
  services_.throttle.Charge(disk_.id(), {.began = step_began_,
                                         .size_bytes = live_bytes,
                                         .cleaned_bytes = disk_.store().usage().cleaned_bytes});
  const Duration rest = Rest();
  const Duration took = services_.reactor.clock().Now() - step_began_;
  kept_.set_worked_us(kept_.worked_us() + static_cast<uint64_t>((took + rest).nanos() / 1000));
  if (!kept_.compares()) {
    kept_.set_place(place);
    kept_.set_last_sequence(last_sequence);
    kept_.set_compares(at_end && lost_pages.empty());
  }
  if (at_end && !kept_.compares()) {
    End();
  } else if (services_.reactor.Now() - saved_at_ >= kSaveEvery) {
    Save();
  }
  timer_.StartIn(rest);
}

// Other disks count, too: they share the thread.
Duration Scrubber::Rest() {
  uint64_t requests = 0;
  for (DiskHost* disk : context_.chains.disks()) {
    requests += disk->counters().reads + disk->counters().writes;
  }
  const bool beside_clients = std::exchange(client_requests_, requests) != requests;
  is_short = beside_clients && step_took_ < kFastStep;
  return std::max(std::min(step_took_, kStepCountedMax) * (is_short         ? kRestOfFastDrive
                                                           : beside_clients ? kRestBesideClients
                                                                            : 1),
                  live_bytes == 0 ? kRestWithoutProgress : Duration());
}

}  // namespace storpool::node
