// Chooses the mirror for a direct read (design 5.13): by site, placement group, distance, load and
// latency. All volumes of a reactor share it.
//
// Invariant: it decides only how fast a read is answered. Any choice is safe.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "lib/client/volume/node_connections.h"
#include "lib/client/volume/request.h"
#include "lib/directory/directory.h"
#include "lib/env/reactor.h"
#include "storpool/v1/control.pb.h"

namespace storpool::client {

// A disk as this reactor sees it. Loads and latencies are in units of a read of up to 128 KiB.
struct Mirror {
  DiskId disk;
  NodeConnection* connection = nullptr;  // nullptr: not looked up since the map changed
  std::vector<uint32_t> groups;          // indexes of ReadMap.groups
  bool is_in_own_site = false;
  uint32_t distance = 0;          // added to the load when mirrors are compared
  uint32_t load = 0;              // in flight
  uint32_t* node_load = nullptr;  // of all mirrors of its node
  Duration latency;               // smoothed
  bool has_refused = false;

  // A mirror that is avoided gets copies of reads, whose answers are only timed.
  Instant probed_at;
  uint32_t probe_units = 1;
  Instant next_probe;
  Duration probe_pause;
};

class Mirrors {
 public:
  // The read id of a probe. ReadIds never gives it.
  static constexpr uint64_t kProbeId = 0;

  struct Choice {
    Mirror* mirror = nullptr;  // nullptr: none can be used now
    Mirror* probe = nullptr;   // the caller sends it a copy
  };

  // All outlive it. `on_late` is called for a read that has exceeded its patience, and again every
  // few milliseconds while it stays in flight.
  Mirrors(env::Reactor& reactor, const directory::Directory& directory,
          NodeConnections& connections, const ReadIds& read_ids,
          absl::AnyInvocable<void(Request*)> on_late);

  void Apply(const ReadMap& map);
  void OnAddresses();
  const std::string& own_site() const { return own_site_; }
  // Whether the tail is in another site, and a serving mirror in the client's.
  bool HasNearerThanTail(const model::ChainConfig& config);

  // Sets `mirror` and `patience` of the read, and counts it as in flight until Release.
  Choice Choose(const model::ChainConfig& config, Request& read);
  void Release(Request& read);
  void OnAnswer(const Request& read, wire::Result result);
  void OnProbeAnswer(const wire::ReadAnswer& answer);
  // Whether a late read may be repeated on another mirror; if so, that is counted.
  bool TakeRepeat();

 private:
  bool IsReachable(Mirror& mirror);
  void FindLateReads();

  env::Reactor& reactor_;
  const directory::Directory& directory_;
  NodeConnections& connections_;
  const ReadIds& read_ids_;
  absl::AnyInvocable<void(Request*)> on_late_;
  std::map<DiskId, Mirror> mirrors_;               // never erased: requests point to them
  absl::flat_hash_map<TableId, uint32_t> groups_;  // of the tables' tails
  std::map<uint32_t, uint32_t> node_loads_;        // likewise never erased
  std::string own_site_;
  uint32_t repeat_credit_;
  env::Timer watch_;
};

}  // namespace storpool::client
