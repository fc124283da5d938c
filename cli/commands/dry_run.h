// --dry-run and --if-effects, for commands whose change is made by metadata.
#pragma once

#include "absl/status/status.h"
#include "cli/commands/admin_client.h"
#include "cli/output/output.h"
#include "cli/words/command.h"
#include "cli/words/options.h"

namespace storpool::cli {

// Passes the two options on to `admin`. An error is wrong use of them.
absl::Status SetUpPreview(const Options& options, const Command& command, AdminClient& admin);
Output DryRunOutput(const DryRunAnswer& answer);

}  // namespace storpool::cli
