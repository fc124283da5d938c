// A journal is a drive like any other: when it is slow, fails, ages, or goes back in time.
#include <string>

#include "absl/strings/match.h"
#include "gtest/gtest.h"
#include "tests/sim/recovery_scene.h"

namespace storpool::sim {
namespace {

constexpr uint64_t kJournalBytes = 26 << 20;

RecoveryScene::Options WithJournals(int nodes, uint32_t copies, Seams seams = {}) {
  return {.nodes = nodes,
          .copies = copies,
          .level = model::kCausesLevel,
          .seams = std::move(seams),
          .journal_bytes = kJournalBytes};
}

testing::AssertionResult Mentions(const std::optional<Finding>& finding, const char* text) {
  const std::string all = finding.value_or(Finding()).DebugString();
  return absl::StrContains(all, text) ? testing::AssertionSuccess()
                                      : testing::AssertionFailure() << all;
}

TEST(JournalsTest, ASlowJournalTakesItsDiskOutUntilItIsFastAgain) {
  RecoveryScene scene(WithJournals(4, 3));
  DiskState& journal = scene.cluster().site().disks[JournalOf(DiskId(101))];
  const auto is_up = [&] { return scene.state().FindDisk(101)->disk().state() == Disk::UP; };
  journal.slowness = 500;
  const Instant deadline = scene.cluster().world().now() + Duration::Seconds(30);
  while (is_up() && scene.cluster().world().now() < deadline) scene.WriteRound(2);
  EXPECT_TRUE(Mentions(scene.FindingOf("disk-slow"), "its journal: it is slow"));
  EXPECT_TRUE(Mentions(scene.FindingOf("disk-slow"), "disk journal set"));
  scene.Run(60);
  EXPECT_FALSE(is_up());
  journal.slowness = 1;
  EXPECT_TRUE(scene.Await(is_up));
  EXPECT_TRUE(scene.Heals());
  EXPECT_TRUE(scene.Holds({1, 2}));
}

TEST(JournalsTest, AFailedJournalIsNamedAndTheHardDiskIsKept) {
  RecoveryScene scene(WithJournals(3, 3));
  scene.cluster().site().disks[JournalOf(DiskId(101))].fail_next = 1000;
  scene.WriteRound(2);
  scene.Run(2);
  const std::optional<Finding> failed = scene.FindingOf("disk-failed");
  EXPECT_TRUE(Mentions(failed, "its journal: "));
  EXPECT_TRUE(Mentions(failed, "the same hard disk"));
  EXPECT_FALSE(Mentions(failed, "replace the drive"));
}

TEST(JournalsTest, TheSmartDataOfAJournalIsAFinding) {
  Seams seams;
  seams.to_metadata = [](const std::string& host, ToMetadata& message) {
    if (host != "node2" || !message.has_heartbeat()) return;
    for (DiskRoom& room : *message.mutable_heartbeat()->mutable_disks()) {
      room.mutable_journal()->mutable_health()->add_concerns("93 % worn");
    }
  };
  RecoveryScene scene(WithJournals(3, 3, seams));
  scene.Run(2);
  EXPECT_TRUE(Mentions(scene.FindingOf("drive-ages"), "the journal of disk 201: 93 % worn"));
  EXPECT_TRUE(Mentions(scene.FindingOf("drive-ages"), "disk add PATH server 2"));
}

// The copies, and whether only the journals go back.
class RolledBackTest : public testing::TestWithParam<std::pair<uint32_t, bool>> {};

TEST_P(RolledBackTest, AClientThatKnowsBetterGetsNoOldData) {
  const auto [copies, only_journals] = GetParam();
  RecoveryScene scene(WithJournals(3, copies));
  scene.Run(3);
  std::vector<SimNode::DiskHere> images;
  for (const int node : {1, 2, 3}) images.push_back(scene.node(node).disks().front());
  scene.WriteRound(2);
  for (const int node : {1, 2, 3}) {
    scene.node(node).Crash(/*power_lost=*/false);
    SimNode::DiskHere& disk = scene.node(node).disks().front();
    disk.journal = images[node - 1].journal;
    if (!only_journals) disk.disk = images[node - 1].disk;
  }
  scene.Start({1, 2, 3});
  uint64_t refused = 0;
  for (uint64_t chunk = 0; chunk < RecoveryScene::kChunks; ++chunk) {
    const int found = scene.Read(chunk, 0);
    ASSERT_TRUE(found == 2 || found == RecoveryScene::kIoError) << found;
    if (found == 2) continue;
    ++refused;
    EXPECT_TRUE(
        absl::IsDataLoss(scene.Do(block::BlockOp::kWrite, chunk * kChunkBytes, kBlockBytes)));
  }
  EXPECT_GT(refused, 0u);
  scene.Run(1);
  EXPECT_TRUE(Mentions(scene.FindingOf("writes-lost"), "detach volume a client 11 force yes"));

  scene.Detach("a");
  scene.Attach("a");
  scene.WriteRound(3);
  scene.Run(1);
  EXPECT_FALSE(scene.FindingOf("writes-lost"));
}

INSTANTIATE_TEST_SUITE_P(Drives, RolledBackTest,
                         testing::Values(std::pair(1u, true), std::pair(1u, false),
                                         std::pair(3u, false)));

}  // namespace
}  // namespace storpool::sim
