// A cluster of whole hosts, in any layout: each has a node and a client, and some a metadata daemon
// with its etcd member. A cut or a power loss hits all processes of a host together.
//
// Invariant: the daemons are where they will be once all hosts have joined.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "lib/sim/cluster.h"
#include "lib/sim/volume_probe.h"

namespace storpool::sim {

struct HostPlan {
  std::string site = {}, rack = {};
  bool has_daemon = false;
  bool is_witness = false;
  int disks = 1;
  uint64_t disk_bytes = uint64_t{2} << 30;
  bool has_hard_disks = false;
};

using HostLink = std::pair<size_t, size_t>;  // by index, the lower one first

class HostCluster {
 public:
  struct ProbedVolume {
    uint32_t chunks = 0;
    std::map<size_t, VolumeProbe> probes;  // by host
  };

  HostCluster(uint64_t seed, std::vector<HostPlan> hosts, Seams seams = {}, bool verbose = false);

  // Starts metadata, with the daemon of this host as the leader.
  absl::Status Start(size_t leader);
  // Its disks go into the group of their kind, "flash" or "hdd", and into `groups`.
  absl::Status Join(size_t host, const std::vector<std::string>& groups);
  // With `chains` chains for good.
  absl::Status AddTemplate(const std::string& name, const std::string& group, uint32_t copies,
                           uint32_t min_copies, uint32_t chains);
  absl::Status AddVolume(const std::string& name, const std::string& template_name, uint32_t chunks,
                         const std::set<size_t>& hosts);

  void SetPower(size_t host, bool on);
  void Cut(HostLink link, bool cut);
  void FailDisk(uint32_t disk);
  // Undoes all of those, on the hosts that have joined and were not retired.
  void Heal();
  void Retire(size_t host);
  void Pass(Duration time) {
    cluster_.Await(time, [] { return false; });
  }
  void AskAll();
  // Until every probe is answered; then checks what they wrote.
  absl::Status AwaitServed();

  Cluster& cluster() { return cluster_; }
  const std::vector<HostPlan>& plans() const { return plans_; }
  std::string NameOf(size_t host) const;
  bool has_joined(size_t host) const { return joined_.contains(host); }
  bool is_on(size_t host) const { return !off_.contains(host); }
  const std::set<HostLink>& cuts() const { return cuts_; }
  std::map<std::string, ProbedVolume>& volumes() { return volumes_; }
  // Of each chain of a volume: the disks that serve it in the newest epoch, as the nodes know it.
  std::vector<std::set<uint32_t>> MirrorsOf(const std::string& volume);
  static size_t HostOfDisk(uint32_t disk) { return disk / 100 - 1; }

 private:
  struct Processes {
    std::string daemon;  // empty: it has none
    std::unique_ptr<SimNode> node;
    std::unique_ptr<SimClient> client;
  };
  std::vector<std::string> DataProcessesOf(size_t host) const;
  void ApplyLink(HostLink link);

  const std::vector<HostPlan> plans_;
  Cluster cluster_;
  std::map<std::string, ProbedVolume> volumes_;
  std::vector<Processes> hosts_;
  std::set<size_t> joined_, off_, retired_, with_failed_disks_;
  std::set<HostLink> cuts_;
};

}  // namespace storpool::sim
