// Empty objects by which the users of a repository see each other
// (docs/internals/backup-format.md).
//
// Invariant: each side writes first and lists then, so of two that overlap at least one sees the
// other. No marker expires, because that would depend on a clock.
#pragma once

#include <compare>
#include <cstdint>
#include <set>
#include <string>

#include "lib/backup/repository/layout.h"
#include "lib/backup/repository/object_store.h"

namespace storpool::backup {

// A claim says that a cluster has begun the change with this number.
std::string ClaimName(const std::string& cluster, uint64_t number);
absl::StatusOr<std::set<uint64_t>> ListClaims(ObjectStore& store, const std::string& cluster);

// Another cluster needs a backup.
struct Hold {
  std::string series;
  uint64_t number = 0;     // of its manifest
  bool is_origin = false;  // of a volume that has failed over; else it is being downloaded
  std::string cluster;
  auto operator<=>(const Hold&) const = default;
};
using Holds = std::set<Hold>;

std::string HoldName(const Hold& hold);
// Of one series, or of all if it is empty.
absl::StatusOr<Holds> ListHolds(ObjectStore& store, const std::string& series);
// One of those on this backup, or nullptr.
const Hold* FindHold(const Holds& holds, const std::string& series, uint64_t number);

// A `site sendBack` was given, so the changes before it are outdated. With kFailover, a failover
// has created the volume of this series, so the changes of earlier volumes are.
struct SendMark {
  static constexpr uint64_t kFailover = 1;  // as `order`: no upload has so low a one

  std::string series;
  uint64_t order = 0;       // of the backup that it makes
  bool is_running = false;  // or queued; else it has ended, in whatever way
  std::string origin = {};  // the series that its volume has failed over from; empty: unknown

  bool is_failover() const { return order == kFailover; }
  auto operator<=>(const SendMark&) const = default;
};
using SendMarks = std::set<SendMark>;

std::string SendMarkName(const SendMark& mark);
absl::StatusOr<SendMarks> ListSendMarks(ObjectStore& store);
// The newest of this series, or nullptr.
const SendMark* FindSendMark(const SendMarks& marks, const std::string& series);

// A report tells the writer of a series that another cluster has found a run damaged.
std::string ReportName(const std::string& series, RunKey run);
absl::StatusOr<std::set<RunKey>> ListReports(ObjectStore& store, const std::string& series);

}  // namespace storpool::backup
