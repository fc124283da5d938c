// What the chains would be without a node, and without those that are in maintenance (design 6.14).
//
// Always holds: no obstacle means that each chain with volumes in which the node serves keeps a
// mirror that can open it, and as many as its writes need.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

struct StopCheck {
  std::vector<std::string> obstacles;  // for people, each with what to wait for
  bool passes_by_itself = true;        // all of them do
  std::vector<std::string> notes;
};

StopCheck CheckNodeStop(const Records& r, uint32_t node, const MaintenanceMargins& margins);

// nullptr: it is not in maintenance.
const Maintenance* MaintenanceOf(const Records& r, uint32_t node);

// What its template asks for, as far as its chains should have them.
uint32_t MinCopiesOf(const Records& r, const Volume& volume);
// By table: the most that a volume on it needs. Without those of which none needs any.
std::map<uint32_t, uint32_t> MinCopiesOfTables(const Records& r);

absl::Status CheckNodeIsKnown(const Records& r, uint32_t node);

}  // namespace storpool::metadata
