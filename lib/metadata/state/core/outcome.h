// What becomes of a command that is applied: whoever proposed it gets the result, and the leader
// tells others what has changed.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::metadata {

// What a command changed, for those who tell others.
struct Events {
  std::set<std::string> sections;  // names, as in control.proto
  std::set<uint64_t> lines;        // with a new version
  std::set<uint64_t> fills;        // lineages whose fill changed hands or went on
  std::vector<uint64_t> operations_over;
  std::set<uint32_t> named;             // chains with a new name
  std::set<uint32_t> opened;            // chains whose newest name was opened
  std::set<uint32_t> chains;            // got other wanted disks or former members, or went
  std::set<uint32_t> disks_with_drops;  // have something (more) to drop
  std::vector<uint64_t> fences;         // started
  std::vector<FenceRecord> fences_done;
};

struct Outcome {
  absl::Status status;
  CommandResult result;
  Events events;
  std::set<uint32_t> fenced_tables;  // by this command; their unopened chains are named at its end
};

}  // namespace storpool::metadata
