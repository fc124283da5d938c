// The delays of the last seconds, as heartbeats report them, and which of them explain a wait
// (design 6.7). Pure.
//
// Rules: a reactor that did not run explains the delays of its drives and links. If all links of a
// daemon to other hosts were late, the daemon's host is the cause. Missing heartbeats alone count
// only if nothing else does, and never while the leader itself stood still.
#pragma once

#include <compare>
#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "lib/base/types.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

// What may hold up a request.
struct Part {
  enum Kind : uint8_t { kNode, kDisk, kJournal, kNodeLink, kClient, kClientLink, kMetadata };

  // `from` is a node or a client.
  static Part Link(Part from, uint32_t node);
  auto operator<=>(const Part&) const = default;

  Kind kind = kMetadata;
  uint32_t id = 0;    // of a link: its client, or its lower node
  uint32_t node = 0;  // of a disk or journal; of a link: its other end
};

// Also bounds what a peer claims.
Duration ReportedTime(uint64_t ms);

class DelayLog {
 public:
  struct Span {
    Instant from, to;
  };

  // `daemon` is a node or a client. `delays` has only disks that are its own.
  void Heard(Part daemon, const std::string& host, const Delays& delays, Instant now);
  void Tick(Instant now);

  // Why a request of this client waited; empty if that is not known.
  std::set<Part> CausesOf(uint32_t client, Span span) const;
  // Whether a delay of this drive was its own: its node ran, and other nodes' drives answered.
  bool StalledAlone(Part drive, Duration length, Span span) const;
  // Whether this node or client has reported that it did not run.
  bool DidNotRun(Part daemon, Span span) const {
    return Longest(delays_, daemon, span) > Duration();
  }

 private:
  struct Delay {
    Instant at;  // it had ended by then, or was still going on
    Duration length;
  };
  using Log = std::map<Part, std::deque<Delay>>;
  using Lengths = std::map<Part, Duration>;
  struct Daemon {
    std::string host;
    Instant heard_at;
  };

  static void Add(Log& log, Part part, Duration length, Instant now);
  static Duration Longest(const Log& log, Part part, Span span);
  void NoteSilence(Part part, const Daemon& daemon, Instant now);
  void ExcuseOwnStall(Instant now);
  std::string HostOf(Part daemon) const;
  // The delays that can have held up this client, less those that another explains.
  Lengths Unexplained(uint32_t client, Span span) const;
  // Zero unless all links of the daemon were late.
  Duration CutOffFor(Part daemon, uint32_t client, const Lengths& late, Span span) const;
  void BlameHosts(uint32_t client, Span span, Lengths& late) const;
  std::set<Part> Silent(uint32_t client, Span span) const;
  std::vector<uint32_t> Nodes() const;

  Log delays_;
  Log silences_;  // overdue heartbeats
  std::map<Part, Daemon> daemons_;
  std::map<Part, Instant> measured_at_;  // of links
  Instant ran_at_;                       // the leader
};

}  // namespace storpool::metadata
