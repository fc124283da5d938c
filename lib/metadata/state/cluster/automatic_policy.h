// The policy of a cluster made by `cluster create`: its default template follows the disks.
//
// Invariants: replication and minCopies only grow, and minCopies only once every chain serves three
// copies. The exceptions let a cluster outlive a host or site: two hosts with a witness keep two
// copies, and in two sites there is no minCopies. The policy leaves the template alone once the
// operator has changed its placement.
#pragma once

#include <cstdint>
#include <optional>

#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// The leader decides and the log only records the result, so these two may change between releases.
std::optional<AdvancePolicy> NextPolicyStep(const Records& r);
uint32_t ChainsOfDefaultTable(const Records& r, const AdvancePolicy& step);

// The default template's table, if the next step lowers its replication; else 0.
uint32_t TableAboutToLoseCopies(const Records& r);

// After a successful update of template `id`.
void NoteOverride(Records& r, uint32_t id, const TemplateUpdateRequest& update);

}  // namespace storpool::metadata
