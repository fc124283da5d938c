// What a leader is given besides its log: the times by which it decides, and its term.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "lib/base/cluster_keys.h"
#include "lib/base/limits.h"
#include "lib/base/types.h"
#include "lib/env/key_value.h"

namespace storpool::metadata {

struct DaemonHost {
  std::string host;  // empty if unknown
  bool leads = false;
};

struct Options {
  Duration heartbeat = Duration::Millis(kHeartbeatMs);
  Duration ejection = Duration::Millis(kEjectionMs);
  Duration rebuild_delay = Duration::Millis(kRebuildDelayMs);
  Duration tick = Duration::Millis(250);
  Duration alive = Duration::Millis(500);  // between signs of life, to peers that want them
  // A chain that was not opened is named again after this, then after twice as long, and so on.
  Duration name_retry = Duration::Millis(2000);
  Duration name_retry_max = Duration::Millis(30000);
  // How long a chain whose members all restarted waits for the last of them: the others may lack
  // what a drive lost that lied about its flushes.
  Duration settle = Duration::Millis(3000);
  // A fence that some chain has not answered names that chain again after this (S2).
  Duration fence_wait = Duration::Millis(1000);
  // How long a client holds its writes for a snapshot at most (9.3), and how long making one may
  // take, with the fences and lines that come before: whoever asks has an answer within 10 s.
  Duration hold_time = Duration::Millis(2000);
  Duration snapshot_time = Duration::Millis(9000);
  Duration space_time = Duration::Millis(9000);  // for nodes to count what layers hold
  // A restored cluster decides nothing for so long, and hears what clients have attached.
  Duration hear_clients = Duration::Seconds(5);
  // One command names, moves or opens so many chains at most: it stays well below what the log
  // takes at once, and others get their turn.
  int chains_per_command = 4096;
  uint64_t term = 1;  // of this leader; higher than that of any before
  // All metadata daemons, as far as they are known.
  std::function<std::vector<DaemonHost>()> daemons = [] { return std::vector<DaemonHost>(); };
  // What belongs to this daemon alone and outlives the leader; nullptr: nothing does.
  env::KeyValueStore* own_store = nullptr;
  // Draws the id of a history (6.20). Without it the id depends on the clock and the state alone.
  std::function<uint64_t()> random = nullptr;
  // A copy from the disks has replaced the state. What the leader remembers is of the former one,
  // so it does nothing more: its owner makes a new one, here if it likes.
  std::function<void()> on_state_replaced = nullptr;
  // For restricted hosts and the copy on the disks. Without `keys` the cluster's first secret
  // counts.
  std::function<ClusterKeys()> keys = nullptr;
  std::function<std::string(const ClusterKey&)> authority_key = nullptr;  // public, of its CA
};

}  // namespace storpool::metadata
