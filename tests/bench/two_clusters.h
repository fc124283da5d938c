// Two clusters that live at the same time and take the same load by turns. A machine's pace changes
// from minute to minute, so runs one after the other cannot tell a tenth; and a virtual machine may
// stand still while it gives its host the memory that the run before has freed.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "tests/bench/bench_cluster.h"
#include "tests/bench/cases.h"
#include "tests/bench/measure.h"
#include "tests/bench/report.h"

namespace storpool::bench {

// Of a cluster for that case; `name` tells the two apart.
ClusterOptions ClusterFor(const BenchOptions& options, const Case& what, const std::string& name);

// One round on each, and their results in that order.
absl::StatusOr<std::pair<CaseResult, CaseResult>> RunOnBoth(Measurement& one, Measurement& other,
                                                            const Case& what, double seconds,
                                                            uint32_t round);

}  // namespace storpool::bench
