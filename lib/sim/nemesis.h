// What goes wrong, and when: chosen by the seed. Processes are killed, hosts lose power, virtual
// machines are paused, links break, stall or become slow, and each fault ends by itself after a
// while.
//
// Invariant: any faults may come together; nothing is spared, not even the last serving member.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "lib/base/random.h"
#include "lib/sim/cluster.h"
#include "lib/sim/disk_trouble.h"
#include "lib/sim/features.h"

namespace storpool::sim {

class Nemesis {
 public:
  // Reactors, virtual machines and further metadata daemons get their faults if the cluster has
  // them.
  explicit Nemesis(Cluster& cluster, Features features = kBasicFaults);

  // Runs the world for so long, with faults; `look` is called every few milliseconds.
  // `trouble`, if any, strikes meanwhile.
  void RunFor(Duration time, DiskTrouble* trouble, const std::function<void()>& look);
  // No more faults and no more ends of faults; the cluster is to be healed.
  void End() { plans_.clear(); }

 private:
  void Burst();
  void Strike();
  void StrikeBasic();
  void KillNode(bool power);
  void KillMetadata();
  void KillClient();
  void StallClientReactor();
  void StallNodeReactor();
  void SitePower();
  void Partition();
  void CutOffMetadata();
  void TroubleDaemon();
  void TroubleMoreClients();
  void IsolateMachine(const SimClient& client, size_t node);
  void Drop();
  void SlowLink();
  void DelayMessages();
  void FillDisk();
  void ShiftClocks();
  void SlowStore();
  void FailLinksOfHost();
  void PauseMachine();
  void TroubleSite();

  bool Draws(Feature feature, uint64_t one_in);
  void Count(Feature feature) { ++cluster_.site().work[feature]; }
  void NodeDown(size_t n, bool power, Duration downtime);
  template <class Process>
  void Pause(Process& process);
  void Later(Duration delay, std::function<void()> fn);
  Duration Span();  // of a fault
  Duration Between(int64_t low_ms, int64_t high_ms);
  std::pair<std::string, std::string> Pair();

  Cluster& cluster_;
  const Features features_;
  Random random_;
  int calm_ms_;  // between two faults, on average
  std::multimap<Instant, std::function<void()>> plans_;
};

}  // namespace storpool::sim
