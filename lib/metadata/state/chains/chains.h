// Questions about chains, by their disks and their tables.
#pragma once

#include <cstdint>
#include <set>
#include <vector>

#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// nullptr if the disk is none.
const ChainMember* FindMember(const ChainConfig& config, uint32_t disk);
std::vector<uint32_t> ChainsOfDisk(const Records& r, uint32_t disk);  // member of the newest name
std::vector<uint32_t> ChainsOfTable(const Records& r, uint32_t table);
std::set<uint32_t> DisksOfTable(const Records& r, uint32_t table);  // also members that are away
bool AllOpen(const Records& r, uint32_t table);  // the newest name of each chain is open

}  // namespace storpool::metadata
