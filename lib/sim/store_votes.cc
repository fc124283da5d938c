#include "lib/sim/store_votes.h"

#include <algorithm>

namespace storpool::sim {
namespace {

constexpr int64_t kElectionMs = 500;  // up to twice as long

}  // namespace

void StoreVotes::SetRunning(const std::string& member, bool runs) {
  runs ? static_cast<void>(running_.insert(member)) : static_cast<void>(running_.erase(member));
  OnChange();
}

void StoreVotes::Cut(const std::string& one, const std::string& other, bool cut) {
  const std::pair<std::string, std::string> link = std::minmax(one, other);
  cut ? static_cast<void>(cuts_.insert(link)) : static_cast<void>(cuts_.erase(link));
  OnChange();
}

bool StoreVotes::Reaches(const std::string& from, const std::string& member) const {
  return running_.contains(member) && !cuts_.contains(std::minmax(from, member));
}

bool StoreVotes::HasLeader(const std::string& member) const {
  return !leader_.empty() && Reaches(leader_, member);
}

bool StoreVotes::Passes(const std::string& from, size_t failures) const {
  if (members_.empty()) return true;
  const auto own = static_cast<size_t>(std::ranges::find(members_, from) - members_.begin());
  const std::string& member = members_[(own + failures) % members_.size()];
  return Reaches(from, member) && HasLeader(member);
}

bool StoreVotes::HasQuorum(const std::string& member) const {
  const auto votes = std::ranges::count_if(
      members_, [&](const std::string& other) { return Reaches(member, other); });
  return running_.contains(member) && votes * 2 > std::ssize(members_);
}

void StoreVotes::OnChange() {
  if (members_.empty() || (!leader_.empty() && HasQuorum(leader_))) return;
  leader_.clear();
  if (election_.active()) return;
  election_.StartIn(
      Duration::Millis(kElectionMs + static_cast<int64_t>(world_.random().Below(kElectionMs))));
}

void StoreVotes::Elect() {
  std::vector<std::string> candidates = members_;
  std::erase_if(candidates, [this](const std::string& member) { return !HasQuorum(member); });
  if (!candidates.empty()) leader_ = candidates[world_.random().Below(candidates.size())];
}

}  // namespace storpool::sim
