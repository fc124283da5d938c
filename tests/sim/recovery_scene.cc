#include "tests/sim/recovery_scene.h"

#include <algorithm>
#include <cstdio>
#include <utility>

#include "lib/client/volume/volume.h"
#include "lib/sim/checkers.h"
#include "lib/sim/disk_death.h"

namespace storpool::sim {
namespace {

constexpr Duration kPatience = Duration::Seconds(150);

uint64_t OffsetOf(uint64_t chunk, int block) {
  return chunk * kChunkBytes + static_cast<uint64_t>(block) * kBlockBytes;
}

}  // namespace

ClusterOptions RecoveryScene::ClusterOptionsOf(const Options& options) {
  ClusterOptions cluster{.seed = options.seed,
                         .nodes = options.nodes,
                         .replication = options.copies,
                         .disk_bytes = options.disk_bytes,
                         .seams = options.seams};
  cluster.journal_bytes = options.journal_bytes;
  if (options.journal_bytes != 0) cluster.level = options.level;
  cluster.more_clients.emplace_back([this](const std::string& name) { return &guests_[name]; });
  return cluster;
}

RecoveryScene::RecoveryScene(const Options& options) : cluster_(ClusterOptionsOf(options)) {
  EXPECT_EQ(cluster_.SetUp(), absl::OkStatus());
  metadata::Command raise;
  raise.mutable_raise_cluster_level()->set_to(options.level);
  EXPECT_EQ(cluster_.metadata().Do(raise).status(), absl::OkStatus());
  Detach("v");
  Create("a");
  Attach("a");
  WriteRound(1);
}

RecoveryScene::~RecoveryScene() {
  if (!testing::Test::HasFailure()) return;
  for (const std::string& line : cluster_.site().log.last()) std::puts(line.c_str());
}

bool RecoveryScene::Await(const std::function<bool()>& done) {
  return cluster_.Await(kPatience, done);
}

void RecoveryScene::Run(int64_t seconds) {
  cluster_.Await(Duration::Seconds(seconds), [] { return false; });
}

void RecoveryScene::Stop(const std::vector<int>& nodes) {
  for (const int id : nodes) {
    node(id).Crash(/*power_lost=*/true);
    Run(6);
  }
}

void RecoveryScene::Start(const std::vector<int>& nodes) {
  for (const int id : nodes) node(id).Start();
  Run(10);
}

env::MemoryDisk RecoveryScene::ReplaceDrive(int id) {
  SimNode::DiskHere& disk = node(id).disks().front();
  const StoreId store(cluster_.world().random().Next());
  return std::exchange(disk.disk, SpareDrive(cluster_, disk, store));
}

void RecoveryScene::Create(const std::string& volume, const std::string& template_name,
                           uint64_t size_bytes) {
  VolumeCreateRequest request;
  request.set_name(volume);
  request.set_template_name(template_name);
  request.set_size_bytes(size_bytes);
  EXPECT_EQ(Call(request).status(), absl::OkStatus());
}

void RecoveryScene::Attach(const std::string& volume) {
  metadata::Command command;
  command.mutable_attach()->set_volume(volume);
  command.mutable_attach()->set_client(kClient);
  EXPECT_EQ(cluster_.metadata().Do(command).status(), absl::OkStatus());
}

void RecoveryScene::Detach(const std::string& volume) {
  DetachRequest request;
  request.set_volume(volume);
  request.set_all(true);
  request.set_force(true);
  EXPECT_EQ(Call(request).status(), absl::OkStatus());
}

void RecoveryScene::Forget(uint32_t disk) {
  DiskForgetRequest request;
  request.set_disk(disk);
  request.set_force(true);
  EXPECT_EQ(Call(request).status(), absl::OkStatus());
  Run(5);
}

RecoverAnswer::AffectedVolume RecoveryScene::Preview(const std::string& volume) {
  const RecoverAnswer answer = Preview();
  for (const auto& affected : answer.volumes()) {
    if (affected.name() == volume) return affected;
  }
  return {};
}

absl::Status RecoveryScene::Recover() {
  RecoverRequest request;
  request.set_force(true);
  absl::Status status = Call(request).status();
  cluster_.world().RunFor(Duration::Millis(100));  // until the client has heard of it
  return status;
}

std::optional<Finding> RecoveryScene::FindingOf(const std::string& kind) {
  const StatusAnswer status = Call(StatusRequest()).value();
  for (const Finding& finding : status.findings()) {
    if (finding.kind() == kind) return finding;
  }
  return std::nullopt;
}

absl::Status RecoveryScene::Do(block::BlockOp op, uint64_t offset_bytes, uint64_t size_bytes,
                               int fill, const std::string& volume) {
  Guest& guest = guests_[volume];
  if (!Await([&] { return guest.volume != nullptr; })) return absl::NotFoundError("no session");
  block::TestIo* io = guest.ios.emplace_back(std::make_unique<block::TestIo>()).get();
  guest.volume->Start(op == block::BlockOp::kWrite
                          ? PrepareWrite(io, guest.volume->pool(), offset_bytes, size_bytes,
                                         static_cast<uint8_t>(fill))
                          : Prepare(io, op, offset_bytes, size_bytes));
  return Await([io] { return io->done > 0; }) ? io->status : absl::DeadlineExceededError("hangs");
}

void RecoveryScene::WriteRound(int round, const std::string& volume) {
  for (uint64_t chunk = 0; chunk < kChunks; ++chunk) {
    for (const int block : {0, round}) {
      ASSERT_EQ(Do(block::BlockOp::kWrite, OffsetOf(chunk, block), kBlockBytes, round, volume),
                absl::OkStatus());
    }
  }
}

int RecoveryScene::Read(uint64_t chunk, int block, const std::string& volume) {
  const absl::Status status =
      Do(block::BlockOp::kRead, OffsetOf(chunk, block), kBlockBytes, 0, volume);
  if (!status.ok()) return absl::IsDataLoss(status) ? kIoError : kGarbage;
  const std::vector<uint8_t>& bytes = guests_[volume].ios.back()->bytes;
  return std::ranges::count(bytes, bytes[0]) == kBlockBytes ? bytes[0] : kGarbage;
}

testing::AssertionResult RecoveryScene::Holds(const std::vector<int>& rounds,
                                              const std::string& volume) {
  for (uint64_t chunk = 0; chunk < kChunks; ++chunk) {
    for (int block = 0; block < 10; ++block) {
      const int written = std::ranges::count(rounds, block) > 0 ? block : 0;
      const int expected = block == 0 ? rounds.back() : written;
      const int found = Read(chunk, block, volume);
      if (found == expected) continue;
      return testing::AssertionFailure() << "chunk " << chunk << " block " << block << " holds "
                                         << found << ", not " << expected;
    }
  }
  return testing::AssertionSuccess();
}

testing::AssertionResult RecoveryScene::Heals() {
  absl::Status status = cluster_.AwaitHealthy(kPatience);
  Run(5);
  for (const auto& one : cluster_.nodes()) one->Crash(/*power_lost=*/true);
  status.Update(CheckMirrorsEqual(cluster_));
  cluster_.Heal();
  Run(10);
  status.Update(cluster_.AwaitHealthy(kPatience));
  return status.ok() ? testing::AssertionSuccess() : testing::AssertionFailure() << status;
}

}  // namespace storpool::sim
