#include "lib/control/leader_search.h"

#include <algorithm>
#include <utility>

#include "lib/base/check.h"

namespace storpool::control {
namespace {

constexpr Duration kPauseMin = Duration::Millis(20);
constexpr Duration kPauseMax = Duration::Seconds(1);
constexpr Duration kConnectMin = Duration::Millis(300);
constexpr Duration kConnectMax = Duration::Seconds(5);

}  // namespace

std::vector<std::string> MergeAddresses(std::vector<std::string> learned,
                                        const std::vector<std::string>& configured) {
  for (const std::string& address : configured) {
    if (std::ranges::count(learned, address) == 0) learned.push_back(address);
  }
  return learned;
}

LeaderSearch::LeaderSearch(std::vector<std::string> addresses, Instant now)
    : addresses_(std::move(addresses)), since_(now) {
  SP_CHECK(!addresses_.empty());
}

LeaderSearch::Try LeaderSearch::Next(Instant now) {
  const Duration tenth = (now - since_) / 10;
  Try next;
  next.connect_limit = std::clamp(tenth, kConnectMin, kConnectMax);
  next.address = std::exchange(named_, {});
  if (next.address.empty() || Tried(next.address)) next.address = Untried();
  if (next.address.empty()) {
    tried_.clear();
    next.address = Untried();
    next.pause = std::clamp(tenth, kPauseMin, kPauseMax);
  }
  tried_.push_back(next.address);
  return next;
}

std::string LeaderSearch::Untried() {
  for (size_t i = 0; i < addresses_.size(); ++i) {
    const std::string& address = addresses_[next_++ % addresses_.size()];
    if (!Tried(address)) return address;
  }
  return "";
}

bool LeaderSearch::Tried(const std::string& address) const {
  return std::ranges::find(tried_, address) != tried_.end();
}

bool LeaderSearch::OnTerm(uint64_t term) {
  highest_term_ = std::max(highest_term_, term);
  return term == highest_term_;
}

void LeaderSearch::OnLost(Instant now) {
  since_ = now;
  tried_ = {tried_.back()};
}

bool LeaderSearch::HasOthers() const {
  return std::ranges::any_of(addresses_,
                             [this](const std::string& one) { return one != tried_.back(); });
}

}  // namespace storpool::control
