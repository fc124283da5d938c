#include "tests/bench/run_rows.h"

#include <algorithm>
#include <array>
#include <cstdio>
#include <map>

#include "absl/strings/str_format.h"
#include "lib/base/check.h"
#include "lib/env/posix/posix_clock.h"
#include "tests/bench/rows.h"
#include "tests/bench/testbed.h"

namespace storpool::bench {
namespace {

using Testbeds = std::map<Setup, Testbed>;

struct Column {
  const char* title;
  const char* key;
  int decimals;
  double (*of)(const Round& round);
};

constexpr Column kColumns[] = {
    {"IOPS", "iops", 0, [](const Round& r) { return r.result.iops; }},
    {"mean", "mean_us", 0, [](const Round& r) { return r.result.mean_us; }},
    {"p99", "p99_us", 0, [](const Round& r) { return r.result.p99_us; }},
    {"p99.9", "p999_us", 0, [](const Round& r) { return r.result.p999_us; }},
    {"all", "cpu_us_per_op", 1, [](const Round& r) { return r.result.cpu_us_per_op; }},
    {"nodes", "nodes_cpu_us", 1, [](const Round& r) { return r.nodes_cpu_us; }},
    {"busiest", "busiest_cpu_us", 1, [](const Round& r) { return r.busiest_cpu_us; }},
    {"client", "client_cpu_us", 1, [](const Round& r) { return r.client_cpu_us; }},
};

// In the order of Metric.
constexpr Column kMetrics[] = {
    kColumns[0],
    {"mean latency", "mean_us", 0, kColumns[1].of},
    {"p99 latency", "p99_us", 0, kColumns[2].of},
    {"requests per CPU second of the busiest thread", "per_busiest_thread", 0,
     [](const Round& r) { return 1e6 / r.busiest_cpu_us; }},
};

double MedianOf(std::vector<double> values) {
  std::ranges::sort(values);
  return (values[(values.size() - 1) / 2] + values[values.size() / 2]) / 2;
}

// The medians of a side, as a JSON object or as a line of the table.
std::string FormatSide(const Side& side, const std::vector<Round>& rounds, bool is_json) {
  std::string text = is_json ? absl::StrFormat(R"({"name":"%s")", side.name)
                             : absl::StrFormat("  %-20s", side.name);
  for (const Column& column : kColumns) {
    std::vector<double> values(rounds.size());
    std::ranges::transform(rounds, values.begin(), column.of);
    const double median = MedianOf(values);
    if (is_json) {
      absl::StrAppendFormat(&text, R"(,"%s":%.2f)", column.key, median);
    } else if (median > 0) {
      absl::StrAppendFormat(&text, " %8.*f", column.decimals, median);
    }
  }
  return text + (is_json ? "}" : "\n");
}

void PrintHeading() {
  absl::PrintF("%31s %26s %35s\n%22s", "", "latency, us", "CPU per request, us", "");
  for (const Column& column : kColumns) absl::PrintF(" %8s", column.title);
  absl::PrintF("\n");
}

absl::Status RunRow(const BenchOptions& options, const Group& group, const Row& row,
                    Testbeds& testbeds) {
  static uint64_t seed = 100;
  const Case what = *CaseOf(row, group.place);
  const Column& metric = kMetrics[static_cast<size_t>(group.metric)];
  std::array<std::vector<Round>, 2> rounds;
  std::vector<double> ratios;
  for (uint32_t pair = 0; pair < options.rounds; ++pair) {
    // The second side inherits what the device has yet to do, so the order alternates.
    for (const uint32_t i : {pair % 2, 1 - pair % 2}) {
      const Side& side = i == 0 ? group.measured : group.reference;
      const absl::StatusOr<Round> round = testbeds.at(side.setup).Run(side, what, ++seed);
      if (!round.ok()) return round.status();
      rounds[i].push_back(*round);
    }
    ratios.push_back(metric.of(rounds[0].back()) / metric.of(rounds[1].back()));
  }
  const double ratio = MedianOf(ratios);
  const auto [lowest, highest] = std::ranges::minmax(ratios);
  const std::string measured = FormatSide(group.measured, rounds[0], options.json);
  const std::string reference = FormatSide(group.reference, rounds[1], options.json);
  if (options.json) {
    absl::PrintF(R"({"row":"%s/%s","metric":"%s","ratio":%.6g,"lowest":%.6g,"highest":%.6g,)",
                 group.name, row.workload, metric.key, ratio, lowest, highest);
    if (row.target > 0) absl::PrintF(R"("target":%g,)", row.target);
    absl::PrintF("\"measured\":%s,\"reference\":%s}\n", measured, reference);
  } else {
    const char* verdict = MeetsTarget(row, group.metric, ratio) ? "met" : "MISSED";
    absl::PrintF("%s/%s: %.2f x %s (%.2f to %.2f)", group.name, row.workload, ratio, metric.title,
                 lowest, highest);
    if (row.target > 0) absl::PrintF("; target %g %s", row.target, verdict);
    absl::PrintF("\n%s%s", measured, reference);
  }
  std::fflush(stdout);
  return absl::OkStatus();
}

absl::Status RunGroup(const RowOptions& options, const Group& group, Testbeds& testbeds) {
  if (group.measured.setup.has_leases != group.reference.setup.has_leases &&
      !env::PosixClock::MayStandStill()) {
    absl::FPrintF(stderr, "%s: skipped, only virtual machines confirm reads\n", group.name);
    return absl::OkStatus();
  }
  for (const Side& side : {group.measured, group.reference}) {
    testbeds.try_emplace(side.setup, options, side.setup, group.place);
    SP_RETURN_IF_ERROR(testbeds.at(side.setup).Prepare(side));
  }
  for (const Row& row : group.rows) SP_RETURN_IF_ERROR(RunRow(options.bench, group, row, testbeds));
  return absl::OkStatus();
}

}  // namespace

int RunRows(const std::vector<std::string>& arguments) {
  if (std::ranges::count(arguments, "--help") > 0) {
    absl::PrintF("%s", RowUsage());
    return 0;
  }
  const absl::StatusOr<RowOptions> options = ParseRowOptions(arguments);
  if (!options.ok()) {
    absl::FPrintF(stderr, "cluster_bench: %s\n", options.status().message());
    return 2;
  }
  if (!options->bench.json) PrintHeading();
  int exit_code = 0;
  for (const Group& group : options->groups) {
    Testbeds testbeds;
    const absl::Status status = RunGroup(*options, group, testbeds);
    if (status.ok()) continue;
    absl::FPrintF(stderr, "cluster_bench: %s: %s\n", group.name, status.message());
    exit_code = 1;
  }
  return exit_code;
}

}  // namespace storpool::bench
