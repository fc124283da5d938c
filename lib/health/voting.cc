#include "lib/health/voting.h"

#include <algorithm>
#include <bit>

#include "absl/strings/str_cat.h"
#include "lib/health/metadata_health.h"

namespace storpool::health {
namespace {

constexpr size_t kPartsMax = 64;
constexpr int kSpareMax = 4;  // The search grows steeply, and no real etcd has more.

uint64_t OnlyPart(size_t index) { return uint64_t{1} << index; }

std::string IpOf(const std::string& address) { return address.substr(0, address.rfind(':')); }

bool IsUnreachedFrom(const Voting::Part& to, const Voting::Part& from) {
  if (to.member == nullptr) return false;
  if (from.member != nullptr && !to.member->reached_by().empty())
    return !std::ranges::contains(to.member->reached_by(), from.member->address());
  return (from.daemon != nullptr &&
          std::ranges::contains(to.member->unreached_from(), from.daemon->name())) ||
         (from.member != nullptr &&
          std::ranges::contains(from.member->unreached_members(), to.member->address()));
}

// One that this daemon does not reach, or that lacks a leader, counts only if a broken link
// explains that, and its own daemon or another member shows that it is alive.
bool WouldVote(const Voting::Part& part, const std::vector<Voting::Part>& parts) {
  if (part.member->learner()) return false;
  if (Votes(*part.member)) return true;
  if (part.daemon == nullptr && !part.member->answers()) return !part.member->reached_by().empty();
  if (part.daemon == nullptr) {
    return !part.member->links_are_unknown() &&
           std::ranges::any_of(
               parts, [&](const Voting::Part& other) { return IsUnreachedFrom(other, part); });
  }
  if (!part.daemon->runs() || IsUnreachedFrom(part, part)) return false;
  return std::ranges::any_of(parts, [&](const Voting::Part& other) {
    const bool leads = other.daemon != nullptr && other.daemon->leads();
    return (leads || part.member->answers()) && IsUnreachedFrom(other, part);
  });
}

std::vector<Voting::Part> PartsOf(const MetadataStatusAnswer& status) {
  std::vector<Voting::Part> parts;
  for (const MetadataStatusAnswer::Daemon& daemon : status.daemons()) {
    const bool is_eligible = !daemon.witness() || status.daemons_size() == 1;
    parts.push_back({.host = daemon.host(),
                     .ip = IpOf(daemon.address()),
                     .daemon = &daemon,
                     .may_lead = is_eligible && CanTakeOver(daemon) && daemon.diverged().empty(),
                     // Until the members are known, each daemon stands for its own.
                     .is_voter = status.etcd_is_own() && status.etcd().empty(),
                     .votes = status.etcd_is_own() && status.etcd().empty() && daemon.runs()});
  }
  for (const MetadataStatusAnswer::EtcdMember& member : status.etcd()) {
    const std::string ip = IpOf(member.address());
    auto part = std::ranges::find_if(parts, [&](const Voting::Part& one) {
      return status.etcd_is_own() && one.member == nullptr && one.daemon != nullptr &&
             (member.name().empty() ? one.ip == ip : one.daemon->name() == member.name());
    });
    if (part == parts.end()) {
      const auto beside = std::ranges::find(parts, ip, &Voting::Part::ip);
      part = parts.insert(part, {.host = beside == parts.end() ? "" : beside->host, .ip = ip});
    }
    part->member = &member;
    part->is_voter = !member.learner();
  }
  parts.resize(std::min(parts.size(), kPartsMax));
  return parts;
}

}  // namespace

Voting::Voting(const MetadataStatusAnswer& status) : parts_(PartsOf(status)) {
  for (size_t to = 0; to < parts_.size(); ++to) {
    Part& part = parts_[to];
    if (part.member == nullptr) continue;
    part.votes = WouldVote(part, parts_);
    for (size_t from = 0; from < parts_.size(); ++from) {
      if (from == to || !IsUnreachedFrom(part, parts_[from])) continue;
      part.unreached |= OnlyPart(from);
      parts_[from].unreached |= OnlyPart(to);
    }
  }
  if (status.stands_still()) Lose([](const Part&) { return true; });
}

Voting Voting::Intact(const MetadataStatusAnswer& status) {
  Voting voting(status);
  for (Part& part : voting.parts_) {
    part.may_lead = part.daemon != nullptr && !part.daemon->witness();
    part.votes = part.is_voter;
    part.unreached = 0;
  }
  return voting;
}

Voting& Voting::Lose(Which which) {
  for (Part& part : parts_) {
    if (which(part)) part.may_lead = part.votes = false;
  }
  return *this;
}

Voting& Voting::Remove(Which which) {
  for (Part& part : parts_) part.is_voter = part.is_voter && !which(part);
  return Lose(which);
}

Voting& Voting::Cut(Which ones, Which others) {
  for (size_t one = 0; one < parts_.size(); ++one) {
    for (size_t other = 0; other < parts_.size(); ++other) {
      if (one == other || !ones(parts_[one]) || !others(parts_[other])) continue;
      parts_[one].unreached |= OnlyPart(other);
      parts_[other].unreached |= OnlyPart(one);
    }
  }
  return *this;
}

uint64_t Voting::VotersOf(size_t part) const {
  uint64_t voters = 0;
  for (size_t i = 0; parts_[part].votes && i < parts_.size(); ++i) {
    if (parts_[i].votes) voters |= OnlyPart(i);
  }
  return voters & ~parts_[part].unreached;
}

int Voting::Votes() const {
  int most = 0;
  for (size_t i = 0; i < parts_.size(); ++i) most = std::max(most, std::popcount(VotersOf(i)));
  return most;
}

std::vector<const Voting::Part*> Voting::Leaders() const {
  const int64_t voters = std::ranges::count_if(parts_, &Part::is_voter);
  std::vector<uint64_t> majorities;
  for (size_t i = 0; i < parts_.size(); ++i) {
    if (std::popcount(VotersOf(i)) * int64_t{2} > voters) majorities.push_back(VotersOf(i));
  }
  std::vector<const Part*> leaders;
  for (const Part& part : parts_) {
    const auto is_reached = [&part](uint64_t members) { return (members & ~part.unreached) != 0; };
    const bool has_log =
        voters == 0 || (!majorities.empty() && std::ranges::all_of(majorities, is_reached));
    if (part.may_lead && has_log) leaders.push_back(&part);
  }
  return leaders;
}

bool Voting::SurvivesAny(int losses, size_t from) const {
  if (!Continues()) return false;
  for (size_t i = from; losses > 0 && i < parts_.size(); ++i) {
    Voting after = *this;
    after.parts_[i].may_lead = after.parts_[i].votes = false;
    if (!after.SurvivesAny(losses - 1, i + 1)) return false;
  }
  return true;
}

int Voting::Spare() const {
  int spare = -1;
  while (spare < kSpareMax && SurvivesAny(spare + 1, 0)) ++spare;
  return spare;
}

}  // namespace storpool::health
