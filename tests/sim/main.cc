// Runs seeds of the virtual world: bazel run //tests/sim -- --seed=N | --seeds=A..B [--verbose]
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>

#include "lib/sim/run.h"
#include "tests/sim/child_run.h"

namespace {

using storpool::sim::ChildReport;
using storpool::sim::RunOptions;

struct Arguments {
  uint64_t first = 1, last = 1;
  bool verbose = false;
  bool faults = true;
  bool fresh = false;
  bool reactors = false;
  bool growth = false;
  bool keys = false;
  int64_t seconds = 40;
  int metadata_daemons = 0;
};

[[noreturn]] void Usage() {
  std::fprintf(
      stderr,
      "Usage: sim [--seed=N | --seeds=A..B] [--verbose] [--no-faults] [--seconds=S] "
      "[--metadata=DAEMONS] [--fresh] [--reactors] [--growth] [--keys]\n"
      "Runs a cluster in virtual time from each seed, with faults, and checks it.\n"
      "--reactors: nodes and clients have several reactors in every seed.\n"
      "--growth: disks have flash journals, tables are split, and attached volumes move.\n"
      "--keys: disks are encrypted, their key server fails, and the secret is rotated.\n"
      "--fresh: without aging and the faults of aged runs, as most of regressions.txt needs.\n");
  std::exit(2);
}

Arguments Parse(int argc, char** argv) {
  Arguments a;
  for (int i = 1; i < argc; ++i) {
    const std::string arg = argv[i];
    unsigned long long first = 0, last = 0;
    long long seconds = 0;
    if (std::sscanf(arg.c_str(), "--seeds=%llu..%llu", &first, &last) == 2) {
      a.first = first;
      a.last = last;
    } else if (std::sscanf(arg.c_str(), "--seed=%llu", &first) == 1) {
      a.first = a.last = first;
    } else if (std::sscanf(arg.c_str(), "--seconds=%lld", &seconds) == 1) {
      a.seconds = seconds;
    } else if (std::sscanf(arg.c_str(), "--metadata=%d", &a.metadata_daemons) == 1 &&
               a.metadata_daemons > 0) {
    } else if (arg == "--verbose") {
      a.verbose = true;
    } else if (arg == "--fresh") {
      a.fresh = true;
    } else if (arg == "--reactors") {
      a.reactors = true;
    } else if (arg == "--growth") {
      a.growth = true;
    } else if (arg == "--keys") {
      a.keys = true;
    } else if (arg == "--no-faults") {
      a.faults = false;
    } else {
      Usage();
    }
  }
  return a;
}

bool RunOne(uint64_t seed, const Arguments& a) {
  const auto start = std::chrono::steady_clock::now();
  const RunOptions options{.seed = seed,
                           .faults = a.faults,
                           .load_time = storpool::Duration::Seconds(a.seconds),
                           .verbose = a.verbose,
                           .metadata_daemons = a.metadata_daemons,
                           .fresh = a.fresh,
                           .reactors = a.reactors,
                           .growth = a.growth,
                           .keys = a.keys,
                           .seams = {}};
  const ChildReport report = storpool::sim::RunInChild(options);
  const double took =
      std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count();
  std::printf("seed %llu: %s, %s, took %.1f s\n", static_cast<unsigned long long>(seed),
              report.ok ? "ok" : "FAILED", ToString(report.counts).c_str(), took);
  if (!report.ok) {
    std::printf("%s%s\nseed %llu FAILED; replay it with: %s\n", report.details.c_str(),
                report.error.c_str(), static_cast<unsigned long long>(seed),
                ReplayCommand(options).c_str());
  }
  std::fflush(stdout);
  return report.ok;
}

}  // namespace

int main(int argc, char** argv) {
  const Arguments a = Parse(argc, argv);
  uint64_t failed = 0;
  for (uint64_t seed = a.first; seed <= a.last; ++seed) failed += !RunOne(seed, a);
  if (a.last > a.first) {
    std::printf("%llu seeds, %llu failed\n", static_cast<unsigned long long>(a.last - a.first + 1),
                static_cast<unsigned long long>(failed));
  }
  return failed == 0 ? 0 : 1;
}
