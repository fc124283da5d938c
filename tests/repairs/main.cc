// Runs the simulated operator on a range of seeds: repairs FIRST COUNT [notes | log] [aged]
// [FAULT...].
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "tests/repairs/repair_run.h"

int main(int argc, char** argv) {
  if (argc < 3) {
    std::fprintf(stderr, "Usage: repairs FIRST_SEED COUNT [notes | log] [aged] [FAULT...]\n");
    return 2;
  }
  const uint64_t first = std::strtoull(argv[1], nullptr, 10);
  const uint64_t count = std::strtoull(argv[2], nullptr, 10);
  using storpool::sim::kFaultNames;
  storpool::sim::RepairOptions options;
  bool shows_notes = false;
  for (const std::string& word : std::vector<std::string>(argv + 3, argv + argc)) {
    const auto* const name = std::ranges::find(kFaultNames, word);
    if (name != std::end(kFaultNames)) {
      options.faults.push_back(static_cast<storpool::sim::Fault>(name - kFaultNames));
    } else if (word == "aged") {
      options.is_aged = true;
    } else if (word == "notes" || word == "log") {
      (word == "log" ? options.verbose : shows_notes) = true;
    } else {
      std::fprintf(stderr, "repairs: the faults are %s\n",
                   absl::StrJoin(kFaultNames, ", ").c_str());
      return 2;
    }
  }
  bool has_failed = false;
  for (uint64_t seed = first; seed < first + count; ++seed) {
    const auto result = storpool::sim::RunRepairs(seed, options);
    if (shows_notes) std::printf("%s\n", result.notes.c_str());
    std::printf("seed %llu (%s), %d steps: %s\n", static_cast<unsigned long long>(seed),
                absl::StrJoin(result.faults, ", ").c_str(), result.steps,
                result.status.ToString().c_str());
    std::fflush(stdout);
    has_failed = has_failed || !result.status.ok();
  }
  return has_failed ? 1 : 0;
}
