// --watch: a status again and again until the work that it shows is over.
#pragma once

#include <functional>

#include "absl/status/statusor.h"
#include "cli/commands/session.h"
#include "cli/output/output.h"

namespace storpool::cli {

// Shows what `run` returns: on a terminal in place of what it showed before; else, for people, one
// line whenever it changes (Output::progress), and the whole at the end; for programs the whole
// whenever it changes. Returns the last. Ends at the first error.
absl::StatusOr<Output> Watch(const std::function<absl::StatusOr<Output>()>& run, Session& session);

// Repeats `run` while its work goes on or metadata is unavailable, for two minutes at most, with
// progress on standard error. Returns the last; if the work goes on, its exit code says so.
absl::StatusOr<Output> Await(Session& session, const std::function<absl::StatusOr<Output>()>& run);

}  // namespace storpool::cli
