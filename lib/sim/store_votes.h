// The members of the simulated etcd, and the links between their hosts.
//
// Invariant: as in Raft with pre-votes, a leader stays while it reaches a quorum, and otherwise any
// member that does is elected after a timeout. A request counts only through a member that reaches
// the leader.
#pragma once

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/env/reactor.h"
#include "lib/sim/world.h"

namespace storpool::sim {

class StoreVotes {
 public:
  // Without members, every request counts.
  StoreVotes(World& world, env::Reactor& reactor)
      : world_(world), election_(reactor, [this] { Elect(); }) {}

  // Each is named as the daemon that runs it, and is down at first.
  void set_members(std::vector<std::string> members) { members_ = std::move(members); }
  void AddMember(const std::string& member) { members_.push_back(member); }
  void RemoveMember(const std::string& member) {
    std::erase(members_, member);
    SetRunning(member, false);
  }
  void SetRunning(const std::string& member, bool runs);
  void Cut(const std::string& one, const std::string& other, bool cut);
  void EndCuts() {
    cuts_.clear();
    OnChange();
  }

  const std::vector<std::string>& members() const { return members_; }
  bool Reaches(const std::string& from, const std::string& member) const;
  bool HasLeader(const std::string& member) const;
  // By the member that the host tries after so many failures, beginning with its own.
  bool Passes(const std::string& from, size_t failures) const;

 private:
  bool HasQuorum(const std::string& member) const;
  void OnChange();
  void Elect();

  World& world_;
  std::vector<std::string> members_;
  std::set<std::string> running_;
  std::set<std::pair<std::string, std::string>> cuts_;
  std::string leader_;  // empty: there is none
  env::Timer election_;
};

}  // namespace storpool::sim
