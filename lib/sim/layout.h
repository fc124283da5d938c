// Which processes of a simulated cluster share a machine, and where the machines stand.
//
// Invariant: a cluster with sites has three places, numbered from 0, each with one metadata daemon.
// With a witness, place 2 holds nothing else.
#pragma once

#include <string>

namespace storpool::sim {

enum class Layout {
  kNoSites,
  kTwoHosts,  // and a witness
  kTwoSites,  // and a witness
  kThreeSites,
  kListed,  // in Site::machines, by host_cluster.h; the rest of this file does not apply
};

inline constexpr int kPlaceCount = 3;
inline constexpr char kWitnessHost[] = "witness";

inline bool HasWitness(Layout layout) {
  return layout == Layout::kTwoHosts || layout == Layout::kTwoSites;
}

// Clients 1 and 11 and metadata daemon 1 are on the machine of node 1, and so on.
inline std::string MachineOf(Layout layout, const std::string& process) {
  const char number = process.back();
  const bool is_daemon = process.starts_with("metadata") && number >= '1' && number <= '3';
  if (is_daemon && number == '3' && HasWitness(layout)) return kWitnessHost;
  const bool is_client = process.starts_with("client") && (number == '1' || number == '2');
  return is_daemon || is_client ? std::string("node") + number : process;
}

// Nodes take the sites in turn. What is on no node's machine, such as a clone, is in place 0.
inline int PlaceOf(Layout layout, const std::string& process) {
  const std::string machine = MachineOf(layout, process);
  if (machine == kWitnessHost) return 2;
  const int number = machine.back() - '1';
  if (!machine.starts_with("node") || number < 0 || number > 8) return 0;
  return number % (layout == Layout::kThreeSites ? 3 : 2);
}

}  // namespace storpool::sim
