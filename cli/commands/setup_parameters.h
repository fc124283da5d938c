// The parameters of the commands that set up and run this host.
#pragma once

#include <vector>

#include "cli/words/command.h"

namespace storpool::cli {

Parameter HostDirectoryParameter();
Parameter NoRestartParameter();
// Of `cluster create`, or else of `cluster join`.
std::vector<Parameter> SetupParameters(bool creates);
std::vector<Parameter> ContinueParameters();
std::vector<Parameter> RebuildParameters();

}  // namespace storpool::cli
