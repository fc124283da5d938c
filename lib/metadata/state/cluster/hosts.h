// Hosts: the machines that nodes and clients report, and what the operator has set for them.
//
// Invariants: a node of a host with a rack has that rack as its fault set. A removed host has no
// node, disk or client.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// nullptr if nothing was ever set for it.
const Host* FindHost(const Records& r, std::string_view name);
Host::State StateOfHost(const Records& r, std::string_view name);
absl::Status CheckHostName(std::string_view name);
absl::Status CheckHostAddress(std::string_view address);
absl::Status CheckHostNotRemoved(const Records& r, const std::string& name);

std::set<uint32_t> DisksOfHost(const Records& r, std::string_view name);
// The chains that have a copy on one of these disks, or are to get one.
std::vector<const ChainRecord*> ChainsOnDisks(const Records& r, const std::set<uint32_t>& disks);
// Why the host's clients are still needed, each with its remedy.
std::vector<std::string> UsesOfClients(const Records& r, std::string_view name);

void PutHost(Records& r, const Host& host, Outcome& out);
// `node` has its configured fault set. An empty `host` stores it unchanged.
void PutNodeOnHost(Records& r, Node node, const std::string& host, Outcome& out);

}  // namespace storpool::metadata
