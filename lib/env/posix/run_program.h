// Runs another program to its end and collects its output. Any thread; blocks.
//
// Invariants: no shell sees the words, and the program has ended when the call returns.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/types.h"

namespace storpool::env {

struct ProgramOptions {
  // NAME=VALUE. None: the environment of this process.
  std::optional<std::vector<std::string>> environment = std::nullopt;
  bool is_confined = false;           // as in ChildProcess::Options; then the first word is a path
  bool keeps_stderr = false;          // otherwise its errors are part of the output
  size_t output_bytes_max = 1 << 20;  // the rest is dropped
  Duration time_limit = {};           // zero: none
  // Called about 50 times a second, with the output so far. An error ends the program.
  std::function<absl::Status(const std::string& output)> watch = nullptr;
  // These two need `is_confined`.
  bool ends_children = false;  // it leads a process group, which is killed unless it succeeds
  std::function<bool()> prepare = nullptr;  // as in ChildProcess::Options
};

struct ProgramResult {
  int exit_code = -1;  // negative: it did not exit by itself
  std::string how_it_ended;
  std::string output;
};

// kDeadlineExceeded after the time limit. A program that fails is not an error.
absl::StatusOr<ProgramResult> RunProgram(const std::vector<std::string>& words,
                                         const ProgramOptions& options = {});

}  // namespace storpool::env
