// What all processes of one simulated cluster share, and the seams at which a test may look at or
// spoil what passes between them (canaries plant their bugs here, from outside).
#pragma once

#include <array>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "lib/env/device.h"
#include "lib/env/log_sink.h"
#include "lib/env/memory/memory_device.h"
#include "lib/env/memory/memory_network.h"
#include "lib/env/replicated_log.h"
#include "lib/sim/control_network.h"
#include "lib/sim/features.h"
#include "lib/sim/keyring.h"
#include "lib/sim/layout.h"
#include "lib/sim/ledger.h"
#include "lib/sim/portal_lan.h"
#include "lib/sim/seeded_entropy.h"
#include "lib/sim/store_tap.h"
#include "lib/sim/world.h"
#include "lib/wire/messages.h"

namespace storpool {
class MetadataStatusAnswer;
class StatusAnswer;
class WhatIfAnswer;
class WhatIfRequest;
}  // namespace storpool
namespace storpool::api {
class JoinSupport;
}
namespace storpool::node {
struct NodeOptions;
}

namespace storpool::sim {

// The log lines of all processes, with virtual time: printed at once, or the last ones kept.
class LogBook {
 public:
  LogBook(World& world, bool verbose) : world_(world), verbose_(verbose) {}
  void Add(std::string_view process, std::string_view text);
  bool verbose() const { return verbose_; }
  const std::deque<std::string>& last() const { return last_; }

 private:
  static constexpr size_t kKept = 400;
  World& world_;
  const bool verbose_;
  std::deque<std::string> last_;
};

class ProcessLog final : public env::LogSink {
 public:
  ProcessLog(LogBook& book, std::string process) : book_(book), process_(std::move(process)) {}
  bool Enabled(env::LogLevel level) const override {
    return level != env::LogLevel::kDebug || book_.verbose();
  }
  void Log(env::LogLevel level, std::string_view component, std::string_view text) override;

 private:
  LogBook& book_;
  const std::string process_;
};

// All optional. `host` names who sends, writes or opens.
struct Seams {
  // May change the message.
  std::function<void(const std::string& host, wire::Message& message)> on_send;
  std::function<void(const std::string& host, ToMetadata& message)> to_metadata;
  // As it arrives there.
  std::function<void(const std::string& host, FromMetadata& message)> from_metadata;
  // True: the request is to end well without being done.
  std::function<bool(DiskId disk, env::DeviceIo& io)> on_device;
  // What stands between a member and the store of its disk.
  WrapStore wrap_store;
  // A node is about to start with these.
  std::function<void(node::NodeOptions& options)> node_options;
  // A node is about to start, and this is what one of its disks holds.
  std::function<void(DiskId disk, env::MemoryDisk& medium)> before_start;
  // May change what `status` says.
  std::function<void(StatusAnswer& status)> on_status = nullptr;
  // May change what `whatIf` is asked, and what it says.
  std::function<void(WhatIfRequest& request)> before_what_if = nullptr;
  std::function<void(WhatIfAnswer& answer)> after_what_if = nullptr;
  // May change whether a metadata daemon takes the lead.
  std::function<void(env::LeadClaim& claim)> on_claim = nullptr;
  // May change an admin command of a pod.
  std::function<void(google::protobuf::Message& request)> from_pod = nullptr;
  // May change the id with which the dashboard's page sends a change.
  std::function<void(std::string& request_id)> from_page = nullptr;
  // Adds the outlook and the warnings to the state of the metadata daemons. Without it they only
  // get the outlook.
  std::function<void(MetadataStatusAnswer& status)> judge_metadata = nullptr;
  api::JoinSupport* join_support = nullptr;
};

// What passed, by what was seen of it from outside.
struct Traffic {
  uint64_t frames = 0;
  uint64_t frame_bytes = 0;
  uint64_t device_writes = 0;
  uint64_t device_bytes = 0;
  uint64_t resync_entries = 0;  // streamed and scanned
  uint64_t resync_bytes = 0;
  uint64_t confirmations = 0;  // reads that a lease did not cover
  uint64_t repairs = 0;        // damaged blocks that another mirror has brought
  uint64_t media_errors = 0;   // reads that met a bad sector
  uint64_t device_reads = 0;
  uint64_t direct_reads = 0;
};

// A batch of a store's log, as it was written.
struct BatchWritten {
  uint64_t number = 0;
  uint64_t mark = 0;  // that number was known to be durable
  uint64_t payload_at_bytes = 0;
  uint32_t payload_blocks = 0;
  std::vector<std::pair<ChainId, Version>> pending;  // its entries that arrived so
};

// Under this id the simulator keeps the state and the faults of a disk's journal device.
constexpr DiskId JournalOf(DiskId disk) {
  return DiskId(static_cast<uint16_t>(disk.value() + 1000));
}
constexpr bool IsJournal(DiskId id) { return id.value() / 1000 % 2 == 1; }

struct DiskState {
  uint64_t fail_next = 0;            // so many requests end with an error
  bool has_failed = false;           // one has, in this life of its node
  int slowness = 1;                  // requests take so many times as long
  bool silent = false;               // requests are taken, and answered when this is over
  bool is_full = false;              // full_disk.h
  bool key_is_lost = false;          // An encrypted disk does not open.
  std::deque<BatchWritten> written;  // of this life, the newest last
  // Offsets in bytes. A read that covers one fails after seconds of retries; a write repairs it.
  std::set<uint64_t> bad_sectors;
};

struct Site {
  World& world;
  env::MemoryNetwork& network;
  ControlNetwork& control;
  LogBook& log;
  Seams seams;
  Traffic traffic;
  Ledger ledger;
  std::map<DiskId, DiskState> disks;
  // Damage may be more than mirrors can heal: then a member says so, and reads fail.
  bool rot = false;
  std::array<uint8_t, 16> cluster = {};
  std::string secret;
  bool guests = false;  // ClusterOptions::guests
  PortalLan lan{network};
  std::optional<chunkstore::IndexLimits> index_limits = std::nullopt;  // none: by the budget
  uint32_t used_segments_max = 0;                                      // as in ChunkStore::Options
  bool cells = false;
  chunkstore::FragmentLimits fragments = {.seek_min = Duration()};     // seeks take no time here
  Duration scrub_every = {};
  size_t client_reactors = 1;  // of clients that start from now on
  size_t node_reactors = 1;    // at most, in nodes that start from now on
  bool key_server_is_up = true;
  // By host; all metadata daemons share one. Empty: the secret never changes.
  std::map<std::string, SimKeyring> keyrings = {};
  bool disks_fill_up = false;  // ClusterOptions::disks_fill_up
  bool disks_grow = false;     // An encrypted one is larger than its key headers say at each start.
  bool direct_reads = false;   // ClusterOptions::direct_reads
  Layout layout = Layout::kNoSites;
  Work work = {};
  bool clients_have_own_hosts = false, pods = false, dashboards = false;  // as in ClusterOptions

  bool has_spare_bays = false;  // A running node can open a disk that was added to SimNode::disks.
  std::map<std::string, std::string> machines = {};  // by process, with Layout::kListed
  bool has_external_etcd = false;  // Its members still run on the hosts of the metadata daemons.

  std::string HostOf(const std::string& process) const {
    return layout == Layout::kListed ? machines.at(process) : MachineOf(layout, process);
  }
  // nullptr if there are none. A cloned machine has that of its original.
  SimKeyring* KeyringOf(const std::string& host);

  // The machine of a process stands still, and its clock with it; or it goes on.
  void PauseMachine(std::string_view host, env::ManualReactor& reactor, bool still);
};

}  // namespace storpool::sim
