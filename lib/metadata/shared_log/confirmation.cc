// SharedLog: what travels with the beats. Work that waits until one has shown that this daemon
// still leads, and offers of the lead.
#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "lib/metadata/shared_log/shared_log.h"

namespace storpool::shared_log {

void SharedLog::WhenCurrent(absl::AnyInvocable<void()> then) {
  if (role_ != Role::kLeads) return;
  const Instant now = reactor_.Now();
  if (now - beaten_at_ < options_.silence - options_.answers) return then();
  current_.push_back({now, std::move(then)});
  Beat();
}

void SharedLog::WhenConfirmed(absl::AnyInvocable<void()> then) {
  if (role_ == Role::kLeads) for_next_beat_.push_back(std::move(then));
}

void SharedLog::RunCurrent(Instant asked_until) {
  const auto last = std::find_if(current_.begin(), current_.end(),
                                 [&](const Current& one) { return one.asked > asked_until; });
  std::vector<Current> ready(std::make_move_iterator(current_.begin()),
                             std::make_move_iterator(last));
  current_.erase(current_.begin(), last);
  for (Current& one : ready) one.then();
}

bool SharedLog::OfferLead(const std::vector<std::string>& hosts, const std::string& note) {
  if (handover_.Make(hosts, note, reactor_.Now())) Beat();
  return handover_.may_offer();
}

std::optional<Handover::Offer> SharedLog::OfferHere() const {
  if (!Handover::IsOffer(seen_.beat)) return std::nullopt;
  return Handover::OfferedTo(events_.condition().host, seen_.beat);
}

}  // namespace storpool::shared_log
