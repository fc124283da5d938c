// Splits of chain tables (design 5.12).
//
// Invariant: all configs of a table carry its present size. Those from before its last split are
// marked as inherited.
#pragma once

#include <cstdint>
#include <vector>

#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// Empty if the table was never split.
TableSplit SplitOf(const Table& table);
// What the children inherit of a config; the config itself if it is of that size already.
std::vector<NamedConfig> InheritedConfigs(const NamedConfig& config, const TableSplit& to);
// Replaces the table's records in `chains`, which may be incomplete, by their children.
void SplitChainRecords(Collection<uint64_t, ChainRecord>& chains, uint32_t table,
                       const TableSplit& to);
// Enlarges the table, and gives the children their parents' records and former members. They serve
// nothing until they are named.
void EnlargeTable(Records& r, uint32_t table, const TableSplit& to);
void Apply(Records& r, const SplitTable& c, Outcome& out);

}  // namespace storpool::metadata
