// Keeps projects from outgrowing the metadata copy on the disks (docs/internals/projects.md).
//
// Invariants: nothing is refused below feature level 6, and no command of an admin. What does not
// grow always fits. A command of a project that is not known here counts with its own size.
#pragma once

#include <cstdint>

#include "absl/status/status.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// The budgets in force; 0 below feature level 6.
uint64_t MetadataBudgetOf(const Records& r, const Project& project);
uint64_t SharedMetadataBudget(const Records& r);

// Before any command is applied: whether the most that it can add fits the budgets.
absl::Status CheckMetadataBudgets(const Records& r, const Command& command);
// Whether the command being applied may change the iSCSI settings to these. They have limits of
// their own, of which no project may take all.
absl::Status CheckIscsiBudget(const Records& r, const IscsiSettings& settings);
// Whether the texts of a client's report may be stored. The report itself cannot be refused.
bool HasRoomForTexts(const Records& r, const AttachmentChanged& report);
// Forgets remembered requests, of the project that has most, until those of all projects fit.
void TrimRequestsOfProjects(Records& r);

}  // namespace storpool::metadata
