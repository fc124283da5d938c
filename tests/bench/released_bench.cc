// Today's daemons beside those of a release: a cluster of each, under the same load by turns. The
// client is today's in both.
#include <algorithm>
#include <cstdio>
#include <filesystem>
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

// The median passes over what the machine does now and then; the sum of all rounds shows what the
// daemons do now and then.
absl::Status CompareCase(Measurement& released, Measurement& today, const Case& what,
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
  std::ranges::sort(ratios, {}, &CaseResult::iops);
  std::printf("%-26s %6.2f   %.2f to %.2f %6.2f %6.2f\n", what.Name().c_str(), median.iops,
              ratios[ratios.size() / 4].iops, ratios[ratios.size() * 3 / 4].iops,
              iops_now / iops_then, median.cpu_us_per_op);
  std::fflush(stdout);
  return absl::OkStatus();
}

absl::Status Compare(const std::string& programs, const BenchOptions& options) {
  std::printf("%-26s %6s   %-12s %6s %6s\n", "today / released", "IOPS", "middle half", "in all",
              "CPU");
  for (auto first = options.cases.begin(); first != options.cases.end();) {
    const auto end = std::find_if(first, options.cases.end(), [&](const Case& other) {
      return other.place != first->place || other.replicas != first->replicas;
    });
    ClusterOptions of_release = ClusterFor(options, *first, "released");
    of_release.programs = programs;
    const auto old_cluster = BenchCluster::Start(of_release);
    if (!old_cluster.ok()) return old_cluster.status();
    const auto new_cluster = BenchCluster::Start(ClusterFor(options, *first, "today"));
    if (!new_cluster.ok()) return new_cluster.status();
    Measurement released(**old_cluster, ""), today(**new_cluster, "");
    SP_RETURN_IF_ERROR(released.Fill());
    SP_RETURN_IF_ERROR(today.Fill());
    for (; first != end; ++first) SP_RETURN_IF_ERROR(CompareCase(released, today, *first, options));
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
