#include "tests/bench/front_end.h"

#include <unistd.h>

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

constexpr char kNative[] = "native";

absl::Status CompareCase(Measurement& native, Measurement& guest, const Case& what,
                         const BenchOptions& options) {
  std::vector<CaseResult> natives, guests;
  for (uint32_t round = 0; round < options.rounds; ++round) {
    for (const auto& [measurement, results] :
         {std::pair(&native, &natives), std::pair(&guest, &guests)}) {
      const absl::StatusOr<Round> done = measurement->Run(what, options.seconds, 100 + round);
      if (!done.ok()) return done.status();
      results->push_back(done->result);
    }
  }
  const CaseResult by_client = Median(natives), by_guest = Median(guests);
  std::printf("%-24s %9.0f %9.0f %6.2f %9.1f %9.1f %6.2f\n", what.Name().c_str(), by_client.mean_us,
              by_guest.mean_us, by_guest.mean_us / by_client.mean_us, by_client.cpu_us_per_op,
              by_guest.cpu_us_per_op, by_guest.cpu_us_per_op / by_client.cpu_us_per_op);
  std::fflush(stdout);
  return absl::OkStatus();
}

absl::Status Compare(const BenchOptions& options, const FrontEnd& front_end) {
  const std::string place =
      options.folder.empty() ? std::filesystem::temp_directory_path().string() : options.folder;
  ClusterOptions cluster_options = front_end.cluster;
  cluster_options.folder = absl::StrCat(place, "/storpool-front-end-bench.", getpid());
  cluster_options.programs = options.programs;
  cluster_options.volumes = {kNative, kGuestVolume};
  cluster_options.volume_bytes = options.volume_bytes;
  cluster_options.disk_bytes =
      options.disk_bytes > 0 ? options.disk_bytes : 4 * options.volume_bytes + (1 << 30);
  const auto cluster = BenchCluster::Start(cluster_options);
  if (!cluster.ok()) return cluster.status();
  const absl::StatusOr<Measurement::OnDevice> connected = front_end.connect(**cluster);
  if (!connected.ok()) return connected.status();
  Measurement native(**cluster, "");
  Measurement guest(**cluster, "", *connected);
  SP_RETURN_IF_ERROR(native.Fill());
  SP_RETURN_IF_ERROR(guest.Fill());
  std::printf("%-24s %9s %9s %6s %9s %9s %6s\n", "case", "mean us", front_end.name, "ratio",
              "CPU us", front_end.name, "ratio");
  for (const Case& what : options.cases) {
    SP_RETURN_IF_ERROR(CompareCase(native, guest, what, options));
  }
  return absl::OkStatus();
}

}  // namespace

int CompareWithClient(const std::vector<std::string>& arguments, const FrontEnd& front_end) {
  RemoveFoldersWhenInterrupted();
  auto options = ParseOptions(arguments);
  if (!options.ok()) {
    std::fprintf(stderr, "%s\n", std::string(options.status().message()).c_str());
    return 2;
  }
  if (options->cases == GatedCases()) {
    options->cases.clear();
    for (const uint32_t depth : {1u, 32u}) {
      for (const bool read : {false, true}) {
        options->cases.push_back({.read = read, .depth = depth});
      }
    }
  }
  const absl::Status status = Compare(*options, front_end);
  if (status.ok()) return 0;
  std::fprintf(stderr, "%s: %s\n", front_end.name, std::string(status.message()).c_str());
  return 1;
}

}  // namespace storpool::bench
