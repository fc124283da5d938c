// Today's daemons beside those of a release: a cluster of each, under the same load by turns. The
// client is today's in both. A machine's pace changes from minute to minute, so runs of
// cluster_bench one after the other cannot tell a tenth.
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "tests/bench/bench_cluster.h"
#include "tests/bench/cases.h"
#include "tests/bench/measure.h"
#include "tests/bench/report.h"

namespace storpool::bench {
namespace {

absl::StatusOr<std::unique_ptr<BenchCluster>> StartCluster(const BenchOptions& options,
                                                           const Case& what,
                                                           const std::string& programs) {
  std::string place = options.folder;
  if (place.empty()) place = std::filesystem::temp_directory_path().string();
  if (what.place == Place::kTmpfs) place = "/dev/shm";
  ClusterOptions cluster;
  cluster.folder =
      absl::StrCat(place, "/storpool-bench.", getpid(), programs.empty() ? "" : ".old");
  cluster.programs = programs;
  cluster.volume_bytes = options.volume_bytes;
  cluster.disk_bytes =
      options.disk_bytes > 0 ? options.disk_bytes : 3 * options.volume_bytes + (512 << 20);
  cluster.preallocate = what.place == Place::kTmpfs;
  cluster.replicas = what.replicas;
  if (!options.confirm_reads) cluster.node_environment = {"STORPOOL_NODE_NEVER_PAUSED=true"};
  return BenchCluster::Start(cluster);
}

absl::Status CompareCase(Measurement& released, Measurement& today, const Case& what,
                         const BenchOptions& options) {
  std::vector<CaseResult> ratios;
  for (uint32_t round = 0; round < options.rounds; ++round) {
    // Who comes second inherits what the device has yet to do.
    const bool today_first = round % 2 == 1;
    const auto first = (today_first ? today : released).Run(what, options.seconds, 100 + round);
    if (!first.ok()) return first.status();
    const auto second = (today_first ? released : today).Run(what, options.seconds, 100 + round);
    if (!second.ok()) return second.status();
    const CaseResult& now = (today_first ? first : second)->result;
    const CaseResult& then = (today_first ? second : first)->result;
    CaseResult& ratio = ratios.emplace_back();
    ratio.iops = now.iops / then.iops;
    ratio.cpu_us_per_op = now.cpu_us_per_op / then.cpu_us_per_op;
  }
  const CaseResult median = Median(ratios);
  std::ranges::sort(ratios, {}, &CaseResult::iops);
  std::printf("%-26s %6.2f   %.2f to %.2f %6.2f\n", what.Name().c_str(), median.iops,
              ratios[ratios.size() / 4].iops, ratios[ratios.size() * 3 / 4].iops,
              median.cpu_us_per_op);
  std::fflush(stdout);
  return absl::OkStatus();
}

absl::Status Compare(const std::string& programs, const BenchOptions& options) {
  std::printf("%-26s %6s   %-12s %6s\n", "today / released", "IOPS", "middle half", "CPU");
  for (auto first = options.cases.begin(); first != options.cases.end();) {
    const auto end = std::find_if(first, options.cases.end(), [&](const Case& other) {
      return other.place != first->place || other.replicas != first->replicas;
    });
    const auto old_cluster = StartCluster(options, *first, programs);
    if (!old_cluster.ok()) return old_cluster.status();
    const auto new_cluster = StartCluster(options, *first, "");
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
