// Deletes a project, or says what still belongs to it.
//
// Invariants: the commands of a refusal work in the order in which they are printed. From
// kProjectRulesLevel, nothing that was made for a deleted project applies to a later one.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

absl::Status DeleteProject(Records& r, const std::string& name, Outcome& out);

}  // namespace storpool::metadata
