#include "lib/metadata/leader/live/stalls.h"

#include <algorithm>

#include "lib/base/limits.h"
#include "lib/control/delays.h"

namespace storpool::metadata {
namespace {

constexpr Duration kReportedWithin = Duration::Millis(kHeartbeatMs);
// By then all that saw the same stall have reported it.
constexpr Duration kJudgedAfter = Duration::Millis(1500);
// A timer is late by less than its reactor stood still.
constexpr Duration kLongStallOfDaemon = Duration::Millis(750);
constexpr Duration kShortStallsMax = Duration::Seconds(10);
constexpr Duration kInUseFor = Duration::Seconds(10);
constexpr int64_t kTimesMoreThanOthers = 4;

void CountPeriod(Instant end, Duration length, Stalls::Tally& tally) {
  ++tally.times;
  tally.sum = tally.sum + length;
  tally.longest = std::max(tally.longest, length);
  tally.last = end;
}

bool HasJournal(const Heartbeat& beat, uint32_t disk) {
  return std::ranges::any_of(beat.disks(), [disk](const DiskRoom& room) {
    return room.disk() == disk && room.has_journal();
  });
}

bool ServesGuests(const Activity& activity) {
  return !activity.volumes().empty() ||
         std::ranges::any_of(activity.disks(), [](const Activity::OfDisk& disk) {
           return disk.rates().ByteSizeLong() > 0;
         });
}

}  // namespace

DelayLog::Span Stalls::Period::span() const { return {end - length - kReportedWithin, end}; }

void Stalls::Add(Periods& periods, Period period) {
  if (period.length < control::kDelayMin) return;
  if (!periods.empty()) {
    Period& last = periods.back();
    if (period.end - period.length < last.end - kReportedWithin ||
        period.end - last.end < control::kDelayMin) {
      last.length = std::max(last.length, period.length);
      return;
    }
  }
  periods.push_back(std::move(period));
}

void Stalls::Heard(const Reporter& reporter, const Heartbeat& beat, const Delays& delays,
                   Instant now) {
  const Part daemon = reporter.daemon;
  log_.Heard(daemon, reporter.host, delays, now);
  Facts& facts = daemons_[daemon];
  if (ServesGuests(beat.activity())) facts.used_at = now;
  for (const uint32_t ms : delays.stalls_ms()) Add(stalls_[daemon], {now, ReportedTime(ms)});
  for (const Delays::OfDisk& disk : delays.disks()) {
    // A journal hides the slow writes of its disk.
    if (!disk.of_journal() && disk.write() && HasJournal(beat, disk.disk())) continue;
    Add(stalls_[{disk.of_journal() ? Part::kJournal : Part::kDisk, disk.disk(), daemon.id}],
        {now, ReportedTime(disk.longest_ms())});
  }
  if (daemon.kind != Part::kClient) return;
  if (!waits_.contains(daemon.id)) AddEarlierWaits(daemon.id, delays, now);
  const auto add_wait = [&](const OpenRequest& request) {
    const Duration length = ReportedTime(request.age_ms());
    if (length < control::kLongWait) return;
    const bool was_seen = now - facts.waiting_at <= length + kReportedWithin;
    Add(waits_[daemon.id],
        {now, length, !reporter.is_restricted, was_seen ? facts.waiting : request});
  };
  for (const OpenRequest& request : delays.waits()) add_wait(request);
  if (ReportedTime(beat.oldest_request().age_ms()) < control::kDelayMin) return;
  facts.waiting = beat.oldest_request();
  facts.waiting_at = now;
  if (!beat.has_delays()) add_wait(facts.waiting);  // An older release tells no more.
}

// The fault may itself have moved the lead. Their causes were known only to the former leader.
void Stalls::AddEarlierWaits(uint32_t client, const Delays& delays, Instant now) {
  std::multimap<Instant, const OpenRequest*> in_order;
  for (const Delays::EarlierWait& wait : delays.earlier_waits()) {
    const Duration ago = Duration::Millis(wait.ago_ms());
    if (ago < kWindow) in_order.emplace(now - ago, &wait.request());
  }
  for (const auto& [end, request] : in_order) {
    Add(waits_[client], {.end = end,
                         .length = ReportedTime(request->age_ms()),
                         .request = *request,
                         .is_judged = true});
  }
}

void Stalls::JudgeWait(uint32_t client, Period& wait) const {
  std::set<Part> causes = log_.CausesOf(client, wait.span());
  const OpenRequest::Wait what = wait.request.waits_for();
  if (causes.empty() && (what == OpenRequest::MAP || what == OpenRequest::SNAPSHOT)) {
    causes = {{Part::kMetadata}};
  }
  for (const Part part : causes) wait.causes[part] = log_.DidNotRun(part, wait.span());
}

void Stalls::JudgeStall(Part part, Period& stall) const {
  const bool is_drive = part.kind == Part::kDisk || part.kind == Part::kJournal;
  const auto facts = daemons_.find(is_drive ? Part{Part::kNode, part.node} : part);
  if (facts == daemons_.end() || facts->second.used_at == Instant() ||
      stall.end - facts->second.used_at > kInUseFor) {
    return;
  }
  if (!is_drive || log_.StalledAlone(part, stall.length, stall.span())) stall.causes[part] = true;
}

void Stalls::CountWaits(uint32_t client, const Periods& waits) {
  Waits all;
  std::map<Part, Recurring> by_cause;
  std::map<Part, uint32_t> trusted;
  for (const Period& wait : waits) {
    if (!wait.is_judged) break;
    CountPeriod(wait.end, wait.length, all);
    all.request = wait.request;
    for (const auto& [part, did_not_run] : wait.causes) {
      Recurring& one = by_cause[part];
      CountPeriod(wait.end, wait.length, one);
      one.is_felt = true;
      one.did_not_run |= did_not_run;
      trusted[part] += wait.is_trusted;
      all.causes.insert(part);
    }
  }
  bool is_explained = false;
  for (const auto& [part, one] : by_cause) {
    is_explained |= one.times >= kRecurs || recurring_.contains(part);
    if (one.times < kRecurs) continue;
    Recurring& worst = recurring_[part];
    const bool should_leave = worst.should_leave || trusted[part] >= kRecurs;
    // Only trusted reports say that it is still going on.
    const Instant last = trusted[part] >= kRecurs ? std::max(worst.last, one.last) : worst.last;
    if (!worst.is_felt || one.sum > worst.sum) worst = one;
    worst.should_leave = should_leave;
    worst.last = last;
  }
  if (all.times < kRecurs) return;
  if (!is_explained) other_waits_[client] = all;
  for (const Period& wait : waits) delayed_volumes_.insert(wait.request.volume());
}

void Stalls::CountStalls(Part part, const Periods& stalls) {
  const bool is_daemon = part.kind == Part::kNode || part.kind == Part::kClient;
  Recurring own;
  uint32_t long_ones = 0;
  for (const Period& stall : stalls) {
    if (stall.causes.empty()) continue;
    CountPeriod(stall.end, stall.length, own);
    long_ones += stall.length >= (is_daemon ? kLongStallOfDaemon : control::kLongWait);
  }
  own.did_not_run = true;
  own.should_leave = long_ones >= kRecurs;
  if (own.should_leave || (own.times >= kRecurs && own.sum >= kShortStallsMax)) {
    recurring_[part] = own;
  }
}

// Where all drives or nodes are overloaded, one of them is merely the first to stall three times.
bool Stalls::StandsOut(Part part, Duration sum) const {
  const auto node_of = [](Part one) { return one.kind == Part::kNode ? one.id : one.node; };
  return std::ranges::none_of(stalls_, [&](const auto& other) {
    if (other.first.kind != part.kind || node_of(other.first) == node_of(part)) return false;
    Duration its_sum;
    for (const Period& stall : other.second) its_sum = its_sum + stall.length;
    return its_sum * kTimesMoreThanOthers > sum;
  });
}

void Stalls::Tick(Instant now) {
  log_.Tick(now);
  const auto update = [now](auto& all, const auto& judge) {
    for (auto& [key, periods] : all) {
      while (!periods.empty() && now - periods.front().end > kWindow) periods.pop_front();
      for (Period& period : periods) {
        if (period.is_judged || now - period.end < kJudgedAfter) continue;
        period.is_judged = true;
        judge(key, period);
      }
    }
    std::erase_if(all, [](const auto& one) { return one.second.empty(); });
  };
  update(stalls_, [this](Part part, Period& stall) { JudgeStall(part, stall); });
  update(waits_, [this](uint32_t client, Period& wait) { JudgeWait(client, wait); });
  std::erase_if(daemons_, [now](const auto& one) {
    return now - std::max(one.second.used_at, one.second.waiting_at) > kWindow;
  });
  recurring_.clear();
  other_waits_.clear();
  delayed_volumes_.clear();
  for (const auto& [part, stalls] : stalls_) CountStalls(part, stalls);
  for (const auto& [client, waits] : waits_) CountWaits(client, waits);
  for (auto& [part, one] : recurring_) {
    one.should_leave = one.should_leave && part.kind <= Part::kJournal && StandsOut(part, one.sum);
  }
}

}  // namespace storpool::metadata
