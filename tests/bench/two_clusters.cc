#include "tests/bench/two_clusters.h"

#include <unistd.h>

#include <filesystem>

#include "absl/strings/str_cat.h"

namespace storpool::bench {

ClusterOptions ClusterFor(const BenchOptions& options, const Case& what, const std::string& name) {
  std::string place = options.folder;
  if (place.empty()) place = std::filesystem::temp_directory_path().string();
  if (what.place == Place::kTmpfs) place = "/dev/shm";
  ClusterOptions cluster;
  cluster.folder = absl::StrCat(place, "/storpool-bench.", getpid(), ".", name);
  cluster.volume_bytes = options.volume_bytes;
  cluster.disk_bytes =
      options.disk_bytes > 0 ? options.disk_bytes : 3 * options.volume_bytes + (512 << 20);
  cluster.preallocate = what.place == Place::kTmpfs;
  cluster.programs = options.programs;
  cluster.replicas = what.replicas;
  if (!options.confirm_reads) cluster.node_environment = {"STORPOOL_NODE_NEVER_PAUSED=true"};
  return cluster;
}

absl::StatusOr<std::pair<CaseResult, CaseResult>> RunOnBoth(Measurement& one, Measurement& other,
                                                            const Case& what, double seconds,
                                                            uint32_t round) {
  // Who comes second inherits what the device has yet to do.
  const bool other_first = round % 2 == 1;
  const auto first = (other_first ? other : one).Run(what, seconds, 100 + round);
  if (!first.ok()) return first.status();
  const auto second = (other_first ? one : other).Run(what, seconds, 100 + round);
  if (!second.ok()) return second.status();
  return other_first ? std::pair(second->result, first->result)
                     : std::pair(first->result, second->result);
}

}  // namespace storpool::bench
