// Today's daemons beside those of a release: a cluster of each, under the same load by turns. The
// client is today's in both.
#include <algorithm>
#include <cmath>
#include <cstdio>
#include <filesystem>
#include <span>
#include <string>
#include <vector>

#include "lib/base/check.h"
#include "tests/bench/bench_cluster.h"
#include "tests/bench/cases.h"
#include "tests/bench/measure.h"
#include "tests/bench/report.h"
#include "tests/bench/two_clusters.h"

namespace storpool::bench {
namespace {

// Today's to the released, of one case on one pair of clusters. The median passes over what the
// machine does now and then; the sum of all rounds shows what the daemons do now and then.
struct Ratios {
  double iops = 0;
  double iops_in_all = 0;
  double cpu = 0;
};

absl::StatusOr<Ratios> CompareCase(Measurement& released, Measurement& today, const Case& what,
                                   const BenchOptions& options) {
  std::vector<CaseResult> ratios;
  double iops_now = 0;
  double iops_then = 0;
  for (uint32_t round = 0; round < options.rounds; ++round) {
    const auto both = RunOnBoth(released, today, what, options.seconds, round);
    if (!both.ok()) return both.status();
    const auto& [then, now] = *both;
    iops_now += now.iops;
    iops_then += then.iops;
    CaseResult& ratio = ratios.emplace_back();
    ratio.iops = now.iops / then.iops;
    ratio.cpu_us_per_op = now.cpu_us_per_op / then.cpu_us_per_op;
  }
  const CaseResult median = Median(ratios);
  return Ratios{median.iops, iops_now / iops_then, median.cpu_us_per_op};
}

// The cases have one place and one number of copies.
absl::StatusOr<std::vector<Ratios>> CompareOnNewClusters(const std::string& programs,
                                                         std::span<const Case> cases,
                                                         const BenchOptions& options,
                                                         bool today_first) {
  ClusterOptions of_release = ClusterFor(options, cases.front(), "released");
  of_release.programs = programs;
  const ClusterOptions of_today = ClusterFor(options, cases.front(), "today");
  const auto one = BenchCluster::Start(today_first ? of_today : of_release);
  if (!one.ok()) return one.status();
  const auto other = BenchCluster::Start(today_first ? of_release : of_today);
  if (!other.ok()) return other.status();
  Measurement first(**one, ""), second(**other, "");
  SP_RETURN_IF_ERROR(first.Fill());
  SP_RETURN_IF_ERROR(second.Fill());
  std::vector<Ratios> all;
  for (const Case& what : cases) {
    const auto ratios = today_first ? CompareCase(second, first, what, options)
                                    : CompareCase(first, second, what, options);
    if (!ratios.ok()) return ratios.status();
    all.push_back(*ratios);
  }
  return all;
}

void Print(const Case& what, const Ratios& as_first, const Ratios& as_second) {
  const auto mean = [&](double Ratios::*of) { return std::sqrt(as_first.*of * as_second.*of); };
  std::printf("%-26s %6.2f %9.2f %9.2f %6.2f %6.2f\n", what.Name().c_str(), mean(&Ratios::iops),
              as_first.iops, as_second.iops, mean(&Ratios::iops_in_all), mean(&Ratios::cpu));
  std::fflush(stdout);
}

// A device may favour the cluster that was made later, whatever its programs: so each is, once.
absl::Status Compare(const std::string& programs, const BenchOptions& options) {
  std::printf("%-26s %6s %9s %9s %6s %6s\n", "today / released", "IOPS", "as first", "as second",
              "in all", "CPU");
  for (auto first = options.cases.begin(); first != options.cases.end();) {
    const auto end = std::find_if(first, options.cases.end(), [&](const Case& other) {
      return other.place != first->place || other.replicas != first->replicas;
    });
    const std::span<const Case> cases(first, end);
    const auto as_first = CompareOnNewClusters(programs, cases, options, /*today_first=*/true);
    if (!as_first.ok()) return as_first.status();
    const auto as_second = CompareOnNewClusters(programs, cases, options, /*today_first=*/false);
    if (!as_second.ok()) return as_second.status();
    for (size_t i = 0; i < cases.size(); ++i) Print(cases[i], (*as_first)[i], (*as_second)[i]);
    first = end;
  }
  return absl::OkStatus();
}

int Main(const std::vector<std::string>& arguments) {
  RemoveFoldersWhenInterrupted();
  if (arguments.empty() || !std::filesystem::exists(arguments[0] + "/storpool_node")) {
    std::fprintf(stderr, "usage: released_bench FOLDER_OF_RELEASED_PROGRAMS [OPTION...]\n");
    return 2;
  }
  const absl::StatusOr<BenchOptions> options =
      ParseOptions({arguments.begin() + 1, arguments.end()});
  const absl::Status status = options.ok() ? Compare(arguments[0], *options) : options.status();
  if (status.ok()) return 0;
  std::fprintf(stderr, "%s\n", std::string(status.message()).c_str());
  return options.ok() ? 1 : 2;
}

}  // namespace
}  // namespace storpool::bench

int main(int argc, char** argv) { return storpool::bench::Main({argv + 1, argv + argc}); }
