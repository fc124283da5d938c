#include "tests/bench/testbed.h"

#include <unistd.h>

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "tests/bench/floor_program.h"
#include "tests/bench/front_end.h"
#include "tests/bench/place.h"

namespace storpool::bench {
namespace {

// In multiples of --volume-mib. On a fresh disk, segments are dead by the time the log wraps. With
// the default size, the isolated blocks have 80 MiB of index.
constexpr uint64_t kNodeSpace = 10;
constexpr uint64_t kScatteredData = 32;
constexpr uint64_t kScatteredSpace = 52;
constexpr uint64_t kDiskBytesMin = 256 << 20;

Layout LayoutOf(const Setup& setup, uint64_t volume_bytes) {
  if (setup.data == Setup::Data::kScattered) {
    return {kScatteredData * volume_bytes, kBlockBytes, kRequestBytesMax};
  }
  return {volume_bytes, kRequestBytesMax, kChunkBytes};
}

}  // namespace

ClusterOptions Testbed::ClusterOfSetup() const {
  const BenchOptions& bench = options_.bench;
  ClusterOptions cluster;
  std::vector<std::string>& environment = cluster.node_environment;
  uint64_t node_bytes = kNodeSpace * bench.volume_bytes;
  if (setup_.has_leases) environment.emplace_back("STORPOOL_NODE_NEVER_PAUSED=true");
  if (setup_.has_tls) {
    cluster.encryption = "strict";
    environment.emplace_back("STORPOOL_ENCRYPTION=strict");
  }
  cluster.encrypts_disks = setup_.encrypts_disks;
  cluster.is_restricted = setup_.is_restricted;
  if (setup_.reactors > 0) {
    cluster.disks_per_node = 4;
    environment.push_back(absl::StrCat("STORPOOL_NODE_REACTORS=", setup_.reactors));
  }
  if (setup_.data == Setup::Data::kScattered) {
    cluster.nodes = 1;
    cluster.replicas = 1;
    node_bytes = kScatteredSpace * bench.volume_bytes;
    environment.emplace_back("STORPOOL_NODE_DISK_MEMORY=64M");
  }
  cluster.programs = setup_.is_other_build ? options_.other_programs : bench.programs;
  cluster.disk_bytes = std::max(node_bytes / cluster.disks_per_node >> 20 << 20, kDiskBytesMin);
  cluster.volume_bytes = layout_.OffsetOf(node_bytes);
  cluster.preallocate = place_ == Place::kTmpfs;
  return cluster;
}

absl::Status Testbed::Start() {
  static int started = 0;
  layout_ = LayoutOf(setup_, options_.bench.volume_bytes);
  ClusterOptions options = ClusterOfSetup();
  const std::string folder = PlaceFolder(options_.bench, place_);
  options.folder = absl::StrCat(folder, "/storpool-bench.", getpid(), ".", ++started);
  const absl::StatusOr<uint64_t> free_bytes = FreeBytes(folder, place_);
  if (!free_bytes.ok()) return free_bytes.status();
  const uint64_t disks_bytes = options.disk_bytes * options.nodes * options.disks_per_node;
  // The rest is for the baseline's files and the daemons.
  SP_RETURN_IF_ERROR(
      CheckSpace(folder, *free_bytes, disks_bytes + 5 * options_.bench.volume_bytes));
  auto cluster = BenchCluster::Start(options);
  if (!cluster.ok()) return cluster.status();
  cluster_ = *std::move(cluster);
  if (setup_.data != Setup::Data::kAged) return absl::OkStatus();
  const absl::StatusOr<uint64_t> usable_bytes = cluster_->UsableBytes();
  if (!usable_bytes.ok()) return usable_bytes.status();
  layout_.data_bytes = *usable_bytes / options.replicas * 7 / 10 >> 20 << 20;
  return absl::OkStatus();
}

absl::Status Testbed::Prepare(const Side& side) {
  if (cluster_ == nullptr) SP_RETURN_IF_ERROR(Start());
  if (side.route == Route::kBaseline) return absl::OkStatus();
  if (side.has_neighbor) SP_RETURN_IF_ERROR(AddVolume(side.route, Use::kNeighbor));
  return AddVolume(side.route, Use::kMeasured);
}

absl::Status Testbed::AddVolume(Route route, Use use) {
  if (volumes_.contains({route, use})) return absl::OkStatus();
  const std::string name = absl::StrCat("volume", volumes_.size());
  absl::StatusOr<Measurement::OnDevice> device = Measurement::OnDevice();
  if (route == Route::kLibrary) {
    device = ConnectByLibrary(*cluster_, name);
  } else if (route != Route::kClient) {
    device = ConnectAsGuest(*cluster_, route, name);
  }
  if (!device.ok()) return device.status();
  Measurement& volume =
      volumes_.try_emplace({route, use}, *cluster_, "", *device, layout_).first->second;
  SP_RETURN_IF_ERROR(volume.Fill());
  if (setup_.data == Setup::Data::kAged) SP_RETURN_IF_ERROR(Age(volume));
  return volume.AwaitRest();
}

// Until garbage collection has been through everything that the fill wrote in order.
absl::Status Testbed::Age(Measurement& volume) const {
  const uint64_t disk_blocks = ClusterOfSetup().disk_bytes / kBlockBytes;
  for (uint64_t written = 0; written < disk_blocks;) {
    const absl::StatusOr<Round> round = volume.Run({.depth = 128}, /*seconds=*/1, written);
    if (!round.ok()) return round.status();
    written += static_cast<uint64_t>(round->result.iops) + 1;
  }
  return absl::OkStatus();
}

absl::StatusOr<Round> Testbed::RunBaseline(const Case& what) const {
  const absl::StatusOr<std::string> program = ProgramPath("tests/bench/floor");
  if (!program.ok()) return program.status();
  FloorRun run{.program = *program,
               .folder = cluster_->folder(),
               .file_bytes = layout_.data_bytes,
               .seconds = options_.bench.seconds,
               .kept_files = cluster_->folder() + "/floor",
               .read_file = place_ == Place::kExt4 ? cluster_->a_disk() : ""};
  absl::StatusOr<FloorResult> result = RunFloor(run, what);
  // As on the other side, a round that was too short for any request is extended.
  while (absl::IsDeadlineExceeded(result.status()) && run.seconds < 30) {
    run.seconds *= 2;
    result = RunFloor(run, what);
  }
  if (!result.ok()) return result.status();
  return Round{.result = *result, .costs = {}};
}

absl::StatusOr<Round> Testbed::Run(const Side& side, const Case& what, uint64_t seed) {
  if (side.route == Route::kBaseline) return RunBaseline(what);
  Measurement& volume = volumes_.at({side.route, Use::kMeasured});
  Measurement* neighbor = side.has_neighbor ? &volumes_.at({side.route, Use::kNeighbor}) : nullptr;
  volume.set_data_bytes(layout_.data_bytes / side.data_divisor);
  if (neighbor != nullptr)
    neighbor->Begin({.read = true, .block_bytes = 1 << 20, .depth = 16}, seed);
  // Idle disks collect garbage ahead of need. Use up that reserve, or a short round lives on it.
  if (setup_.data == Setup::Data::kAged) SP_RETURN_IF_ERROR(volume.Run(what, 1, ~seed).status());
  absl::StatusOr<Round> round = volume.Run(what, options_.bench.seconds, seed);
  if (neighbor != nullptr) SP_RETURN_IF_ERROR(neighbor->End());
  if (round.ok() && !what.read) SP_RETURN_IF_ERROR(volume.AwaitRest());
  return round;
}

}  // namespace storpool::bench
