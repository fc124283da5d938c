// What about a machine makes a cluster slow, or unsafe, and its remedy. It judges what it is given,
// and reads only through a Machine.
//
// Always holds: each piece of advice has a remedy.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "cli/machine/machine.h"
#include "cli/machine/path_probe.h"

namespace storpool::cli {

struct Advice {
  std::string topic;  // one of kTopics
  std::string text;
  std::string remedy;
};

inline constexpr std::array<const char*, 8> kTopics = {
    "clocks", "network", "C-states", "drive caches", "interrupts", "memory", "ports", "encryption"};

// What the cluster adds to what the machine says.
struct Surroundings {
  struct Daemon {
    std::string name;  // "node 3"
    std::string address;
    bool is_here = false;
    bool has_fixed_port = false;
    int64_t clock_ahead_seconds = 0;               // of metadata's
    std::optional<PathProbe> path = std::nullopt;  // none: it was not tried
    bool is_in_other_site = false;
    bool is_witness_link = false;  // it is the witness, or this machine is
  };
  struct Drive {
    uint32_t disk = 0;
    std::string folder;  // of its block device, "sys/dev/block/8:16"
  };
  std::vector<Daemon> daemons;
  std::vector<Drive> drives;           // here
  std::vector<std::string> bad_links;  // as `status` says them
  uint64_t memory_needed_bytes = 0;
  bool clock_is_kept = true;  // by NTP or its like
  std::pair<uint32_t, uint32_t> openssl_version = {3, 5};
  bool encrypts = false;  // on the wire
};

std::vector<Advice> Examine(const Machine& machine, const Surroundings& around);

}  // namespace storpool::cli
