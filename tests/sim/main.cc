// Runs seeds of the simulator: bazel run //tests/sim -- --help
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <optional>
#include <random>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "lib/sim/run.h"
#include "tests/sim/child_run.h"
#include "tests/sim/work_table.h"

namespace storpool::sim {
namespace {

constexpr char kUsage[] = R"(Usage: sim [--seed=N | --seeds=A..B | --minutes=M] [OPTION...]

Runs a cluster in virtual time from each seed, with the features and faults that the seed draws,
and checks it. Prints a line for each seed, how often each feature did its work, and how to replay
each failure. Exit code: 0 if all passed, 1 if a seed failed, 2 for a wrong option.

  --minutes=M       start seeds for so long: fresh ones, unless --seeds names them
  --jobs=J          seeds at a time (default: one for each core)
  --features=LIST   these features in place of the draw; names are separated by commas
  --with=LIST       these besides the draw; --reactors, --growth and --keys are short for it
  --without=LIST    the draw without these
  --seconds=S       virtual time under faults (default: 40)
  --verbose         print the logs of all processes; one seed at a time

Features (after the semicolon: what counts as their work):
)";

struct Arguments {
  std::optional<std::pair<uint64_t, uint64_t>> seeds;
  double minutes = 0;
  size_t jobs = std::max(1u, std::thread::hardware_concurrency());
  std::optional<Features> features;
  Features with, without;
  uint32_t seconds = 40;
  bool verbose = false;
};

[[noreturn]] void PrintHelp() {
  absl::PrintF("%s", kUsage);
  for (const Feature feature : kAllFeatures) {
    absl::PrintF("  %-22s %s\n", NameOf(feature), DescriptionOf(feature));
  }
  absl::PrintF("\nSets of features:\n%s", Features::DescribeSets());
  std::exit(0);
}

[[noreturn]] void Refuse(const std::string& argument, absl::string_view why) {
  absl::FPrintF(stderr, "sim: %s: %s; see --help\n", argument, why);
  std::exit(2);
}

Features FeaturesIn(const std::string& argument, const std::string& names) {
  const absl::StatusOr<Features> features = Features::Parse(names);
  if (!features.ok()) Refuse(argument, features.status().message());
  return *features;
}

// False if the argument is unknown, or its value is wrong.
bool Take(const std::string& argument, Arguments& a) {
  const std::pair<std::string, std::string> parts =
      absl::StrSplit(argument, absl::MaxSplits('=', 1));
  const auto& [name, value] = parts;
  if (name == "--seed" || name == "--seeds") {
    const std::vector<std::string> ends = absl::StrSplit(value, absl::MaxSplits("..", 1));
    auto& [first, last] = a.seeds.emplace();
    return absl::SimpleAtoi(ends.front(), &first) && absl::SimpleAtoi(ends.back(), &last) &&
           first <= last && last < UINT64_MAX;
  }
  if (name == "--minutes") return absl::SimpleAtod(value, &a.minutes) && a.minutes > 0;
  if (name == "--jobs") return absl::SimpleAtoi(value, &a.jobs) && a.jobs > 0;
  if (name == "--seconds") return absl::SimpleAtoi(value, &a.seconds) && a.seconds > 0;
  if (name == "--features") {
    a.features = Features().With(FeaturesIn(argument, value));
  } else if (name == "--with") {
    a.with = a.with.With(FeaturesIn(argument, value));
  } else if (argument == "--reactors" || argument == "--growth" || argument == "--keys") {
    a.with = a.with.With(FeaturesIn(argument, argument.substr(2)));
  } else if (name == "--without") {
    a.without = FeaturesIn(argument, a.without.ToString() + "," + value);
  } else if (argument == "--verbose") {
    a.verbose = true;
  } else if (argument == "--help" || argument == "-h") {
    PrintHelp();
  } else {
    return false;
  }
  return true;
}

int RunSeeds(const Arguments& a) {
  using Clock = std::chrono::steady_clock;
  const auto end = Clock::now() + std::chrono::duration<double>(a.minutes * 60);
  auto seeds = a.seeds.value_or(std::pair(1, 1));
  if (!a.seeds && a.minutes > 0) {
    seeds = {uint64_t{std::random_device()()} * 1'000'000, UINT64_MAX};
    absl::PrintF("seeds from %d on\n", seeds.first);
  }
  const auto next = [&]() -> std::optional<RunOptions> {
    if (seeds.first > seeds.second || (a.minutes > 0 && Clock::now() >= end)) return std::nullopt;
    const uint64_t seed = seeds.first++;
    return RunOptions{
        .seed = seed,
        .features = a.features.value_or(Features::Draw(seed)).With(a.with).Without(a.without),
        .load_time = Duration::Seconds(a.seconds),
        .verbose = a.verbose,
        .seams = {}};
  };
  WorkTable table;
  uint64_t runs = 0, failed = 0;
  RunInChildren(
      a.verbose ? 1 : a.jobs, next, [&](const RunOptions& run, const ChildReport& report) {
        ++runs;
        table.Add(run.features, report.counts.work);
        absl::PrintF("seed %d: %s, %s\n", run.seed, report.ok ? "ok" : "FAILED",
                     ToString(report.counts));
        if (!report.ok) {
          ++failed;
          absl::PrintF("%sfeatures: %s\n%s\nseed %d FAILED; replay it with: %s\n", report.details,
                       run.features.ToString(), report.error, run.seed, ReplayCommand(run));
        }
        std::fflush(stdout);
      });
  if (runs > 1) absl::PrintF("\n%s", table.ToString());
  absl::PrintF("%d seeds, %d failed\n", runs, failed);
  return failed == 0 ? 0 : 1;
}

}  // namespace
}  // namespace storpool::sim

int main(int argc, char** argv) {
  storpool::sim::Arguments arguments;
  for (int i = 1; i < argc; ++i) {
    if (!Take(argv[i], arguments)) storpool::sim::Refuse(argv[i], "unknown option or wrong value");
  }
  return RunSeeds(arguments);
}
