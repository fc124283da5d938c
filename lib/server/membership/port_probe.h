// Finds the addresses that accept no TCP connection, for the firewall check of `cluster join`.
//
// Invariant: nothing is sent over the connections.
#pragma once

#include <string>
#include <vector>

namespace storpool::server {

// Tries all at once, and blocks for a few seconds at most. Host names are skipped.
std::vector<std::string> FindUnreachable(const std::vector<std::string>& addresses);

}  // namespace storpool::server
