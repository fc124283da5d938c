// What a node tells metadata that may be older than its disks (design 6.15, 6.16). Lines are
// reported by lines.h, after these.
#pragma once

#include <cstdint>

namespace storpool::node {

class ChainTable;
class Reports;

// Of the newest metadata copy on the disks; 0 if there is none.
uint64_t StoredMetadataVersion(const ChainTable& chains);
void ReportChainConfigs(const ChainTable& chains, Reports& reports);
void ReportMetadataCopy(const ChainTable& chains, uint64_t above_version, Reports& reports);

}  // namespace storpool::node
