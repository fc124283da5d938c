// What a client feels of cleaning: p99.9 of small writes to disks that are 80 % full, beside that
// on disks that need no cleaning. Exit code 1 if the median of the ratios is above 3.
#include <algorithm>
#include <cstdio>
#include <string>
#include <vector>

#include "lib/base/check.h"
#include "tests/bench/two_clusters.h"

namespace storpool::bench {
namespace {

constexpr uint64_t kMiB = 1 << 20;
constexpr uint64_t kVolumeBytes = 1024 * kMiB;
constexpr uint64_t kFullDiskBytes = 1408 * kMiB;  // of which 1280 MiB are usable
constexpr uint64_t kRoomyDiskBytes = 4864 * kMiB;
constexpr uint32_t kPairs = 5;
constexpr double kRoundSeconds = 1.5;
constexpr double kRatioMax = 3;

// Descriptors add up to an eighth.
double LogBytesOf(const Case& what, const CaseResult& round) {
  return round.iops * (kRoundSeconds + kWarmUpSeconds) * what.block_bytes * 9 / 8;
}

// Until cleaning has been through all that the filling wrote in order.
absl::Status Age(Measurement& full, const Case& what) {
  uint64_t seed = 1;
  for (double bytes = 0; bytes < kFullDiskBytes;) {
    const absl::StatusOr<Round> round = full.Run(what, kRoundSeconds, ++seed);
    if (!round.ok()) return round.status();
    bytes += LogBytesOf(what, round->result);
  }
  return absl::OkStatus();
}

absl::StatusOr<double> MedianRatio(Measurement& roomy, Measurement& full, const Case& what) {
  std::printf("p99.9 without, us   beside, us   ratio   IOPS beside / without\n");
  std::vector<double> ratios;
  double roomy_bytes = kVolumeBytes;
  for (uint32_t pair = 0; pair < kPairs; ++pair) {
    const auto both = RunOnBoth(roomy, full, what, kRoundSeconds, pair);
    if (!both.ok()) return both.status();
    const auto& [without, beside] = *both;
    roomy_bytes += LogBytesOf(what, without);
    if (roomy_bytes > 0.9 * kRoomyDiskBytes) {
      return absl::OutOfRangeError(
          "this machine is so fast that the roomy disks would be cleaned, too: raise "
          "kRoomyDiskBytes");
    }
    ratios.push_back(beside.p999_us / without.p999_us);
    std::printf("%17.0f %12.0f %7.2f %23.2f\n", without.p999_us, beside.p999_us, ratios.back(),
                beside.iops / without.iops);
  }
  std::ranges::sort(ratios);
  return ratios[kPairs / 2];
}

absl::StatusOr<double> Compare(Place place) {
  const Case what{.depth = 32, .place = place};
  BenchOptions options;
  options.volume_bytes = kVolumeBytes;
  options.disk_bytes = kRoomyDiskBytes;
  const auto roomy_cluster = BenchCluster::Start(ClusterFor(options, what, "roomy"));
  if (!roomy_cluster.ok()) return roomy_cluster.status();
  options.disk_bytes = kFullDiskBytes;
  const auto full_cluster = BenchCluster::Start(ClusterFor(options, what, "full"));
  if (!full_cluster.ok()) return full_cluster.status();
  Measurement roomy(**roomy_cluster, "");
  Measurement full(**full_cluster, "");
  SP_RETURN_IF_ERROR(roomy.Fill());
  SP_RETURN_IF_ERROR(full.Fill());
  SP_RETURN_IF_ERROR(Age(full, what));
  return MedianRatio(roomy, full, what);
}

int Main(const std::vector<std::string>& arguments) {
  RemoveFoldersWhenInterrupted();
  const std::string place = arguments.empty() ? "--place=tmpfs" : arguments[0];
  if (arguments.size() > 1 || (place != "--place=tmpfs" && place != "--place=ext4")) {
    std::fprintf(stderr, "usage: beside_cleaning_bench [--place=tmpfs|ext4]\n");
    return 2;
  }
  const absl::StatusOr<double> ratio =
      Compare(place == "--place=ext4" ? Place::kExt4 : Place::kTmpfs);
  if (!ratio.ok()) {
    std::fprintf(stderr, "%s\n", std::string(ratio.status().message()).c_str());
    return 1;
  }
  std::printf("median %.2f; the goal is at most %.0f\n", *ratio, kRatioMax);
  return *ratio <= kRatioMax ? 0 : 1;
}

}  // namespace
}  // namespace storpool::bench

int main(int argc, char** argv) { return storpool::bench::Main({argv + 1, argv + argc}); }
