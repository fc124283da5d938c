// A daemon's --check: it loads its settings as for a start, says whether it would start, and exits.
//
// Invariant: a check opens no disk, store or port and writes no file, so the daemon may be running.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"

namespace storpool::server {

// For the daemon's usage text.
inline constexpr char kCheckUsage[] =
    "\nWith --check it only loads its settings, and exits with 0 if it would start with them.";

// The exit code of a check whose only fault is an address that this machine lacks at present.
inline constexpr int kAddressIsMissing = 2;

// Removes --check from the command line, before ParseFlags. Returns whether it was there.
bool TakeCheckFlag(int& argc, char** argv);

struct ListenAddress {
  std::string flag;     // "nbd"
  std::string address;  // empty: disabled
};

// Prints the verdict, a fault as StartFailed does, and returns the exit code.
int EndCheck(std::string_view program, const absl::Status& loaded,
             const std::vector<ListenAddress>& addresses = {});

}  // namespace storpool::server
