// Runs the simulated operator on a range of seeds: repairs FIRST COUNT [notes | log].
#include <cstdio>
#include <cstdlib>
#include <string>

#include "absl/strings/str_join.h"
#include "tests/repairs/repair_run.h"

int main(int argc, char** argv) {
  if (argc < 3) {
    std::fprintf(stderr, "Usage: repairs FIRST_SEED COUNT [notes | log]\n");
    return 2;
  }
  const uint64_t first = std::strtoull(argv[1], nullptr, 10);
  const uint64_t count = std::strtoull(argv[2], nullptr, 10);
  const std::string shows = argc > 3 ? argv[3] : "";
  bool has_failed = false;
  for (uint64_t seed = first; seed < first + count; ++seed) {
    const auto result = storpool::sim::RunRepairs(seed, {.verbose = shows == "log"});
    if (!shows.empty()) std::printf("%s\n", result.notes.c_str());
    std::printf("seed %llu (%s), %d steps: %s\n", static_cast<unsigned long long>(seed),
                absl::StrJoin(result.faults, ", ").c_str(), result.steps,
                result.status.ToString().c_str());
    std::fflush(stdout);
    has_failed = has_failed || !result.status.ok();
  }
  return has_failed ? 1 : 0;
}
