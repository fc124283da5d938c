// Chain tables: made, shared by those of one policy, erased with the last lineage on them. All
// functions that can fail do so before they change anything, and only if the policy cannot be kept.
#pragma once

#include <cstdint>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

absl::Status CheckPolicy(const Records& r, const Table& policy);
// A new table of this policy (replication, groups, template_id), with as many chains as the command
// says; its id.
absl::StatusOr<uint32_t> MakeTable(Records& r, const Table& policy, Outcome& out);
// One of this policy and template_id that is there already, or a new one. template_id 0: for
// volumes with values of their own (6.11).
absl::StatusOr<uint32_t> FindOrMakeTable(Records& r, const Table& policy, Outcome& out);
uint32_t FindTableFor(const Records& r, const Table& policy);  // the same; 0: there is none
// To be called whenever a lineage or a template has left it.
void EraseTableIfUnused(Records& r, uint32_t table, Outcome& out);

}  // namespace storpool::metadata
