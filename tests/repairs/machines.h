// The hardware of a simulated cluster of installed hosts, its lasting faults, and the processes
// that run on it. Metadata daemons stand by, join and retire as metadata tells them.
//
// Invariant: a machine that is broken never runs again, and a drive that is dead is never read.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "lib/api/join_support.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

struct Machine {
  enum class Power { kOn, kOff, kBroken };

  std::string name, site;
  bool is_witness = false;
  int bays = 0;         // how many drives it came with
  std::string address;  // also the name of its metadata daemon
  uint32_t id = 0;      // of its node and its client; 0: it has not joined
  Power power = Power::kOn;
  bool is_activated = false;  // Its join has ended.
  std::unique_ptr<SimNode> node;
  std::unique_ptr<SimClient> client;

  bool is_on() const { return power == Power::kOn; }
};

struct MachineOptions {
  uint64_t drive_bytes = uint64_t{2} << 30;
  bool encrypts = false;
};

class Machines final : private api::JoinSupport {
 public:
  Machines(uint64_t seed, MachineOptions options, Seams seams, SimClient::UserOf user_of,
           bool verbose);

  Cluster& cluster() { return cluster_; }
  const MachineOptions& options() const { return options_; }
  std::deque<Machine>& all() { return machines_; }
  // The newest of that name; nullptr if there is none.
  Machine* Find(const std::string& name);
  void Pass(Duration time) {
    cluster_.Await(time, [] { return false; });
  }

  // A new machine, with an address of its own and without drives.
  Machine& Supply(const std::string& name, const std::string& site, int bays);
  // Runs the first metadata daemon there.
  absl::Status CreateCluster(Machine& first);
  // Gives it the processes and the secret of the host with this id. They do not run yet.
  void Install(Machine& machine, uint32_t id);
  void FormatDrive(Machine& machine, uint32_t disk);
  void MoveDrive(Machine& from, Machine& to, uint32_t disk);
  // It is gone at the node's next start.
  void DropDrive(uint32_t disk) { dropped_.insert(disk); }

  // `daemon` is as in RemedyStep. The machine is on.
  void Start(Machine& machine, const std::string& daemon);
  void Stop(Machine& machine, const std::string& daemon);
  void StartAll(Machine& machine);
  void SetPower(Machine& machine, Machine::Power power);

  void KillDrive(uint32_t disk);
  void SetKeyIsLost(Machine& machine, bool is_lost);
  bool IsLocked(uint32_t disk);
  // Those that are neither dead nor dropped.
  std::vector<uint32_t> IntactDrives(Machine& machine) const;

  // The cluster file with the newest secret, which the first call draws.
  const std::vector<ClusterKey>& NewSecrets();
  void ApplySecrets(Machine& machine);

 private:
  ClusterOptions OptionsFor(uint64_t seed, Seams seams, bool verbose);
  absl::StatusOr<Credentials> LoadCredentials() override { return Credentials{"", "", "key"}; }
  void Probe(std::vector<std::string>, Probed done) override { done({}); }
  void SetReachable(Machine& machine, bool is_reachable);
  void Tick();
  void FollowStandbyStatus(Machine& machine);

  const MachineOptions options_;
  const SimClient::UserOf user_of_;
  Cluster cluster_;
  std::deque<Machine> machines_;
  std::set<uint32_t> dead_, dropped_;
  std::vector<ClusterKey> secrets_;
  Instant next_tick_;
};

}  // namespace storpool::sim
