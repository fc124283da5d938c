// A run in a process of its own, so that a broken invariant that stops the process (SP_CHECK) is a
// result like any other.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>

#include "lib/sim/run.h"

namespace storpool::sim {

struct ChildReport {
  bool ok = false;
  std::string error;    // why not, in one line
  std::string details;  // what the cluster said last
  RunCounts counts;     // all 0 if the process was stopped
};

ChildReport RunInChild(const RunOptions& options);

// Up to `jobs` runs at a time, until `next` has no more. They are reported as they end.
void RunInChildren(size_t jobs, const std::function<std::optional<RunOptions>()>& next,
                   const std::function<void(const RunOptions&, const ChildReport&)>& report);

// Under ./test.sh --all, tests repeat more. A case that runs only then calls GTEST_SKIP otherwise.
bool IsLongTest();

// "bazel run //tests/sim -- --seed=7 --verbose"
std::string ReplayCommand(const RunOptions& options);

}  // namespace storpool::sim
