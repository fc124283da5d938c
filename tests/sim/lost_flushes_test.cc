// Chains whose drives have ignored flushes and lost power (design 5.5c, 5.5k).
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <tuple>

#include "tests/sim/recovery_scene.h"

namespace storpool::sim {
namespace {

using testing::AnyOf;
using testing::ElementsAre;
using testing::HasSubstr;

// Rounds 1 and 2 are flushed. Then all drives ignore flushes during rounds 3 to 5, and lose power.
void LoseFlushes(RecoveryScene& scene) {
  scene.Run(5);
  scene.WriteRound(2);
  scene.cluster().site().seams.on_device = [](DiskId, env::DeviceIo& io) {
    io.durable = false;
    return io.op == env::DeviceIo::Op::kFlush;
  };
  for (const int round : {3, 4, 5}) scene.WriteRound(round);
  for (const auto& node : scene.cluster().nodes()) node->Crash(/*power_lost=*/true);
  scene.cluster().site().seams.on_device = nullptr;
}

class LostFlushesTest : public testing::TestWithParam<std::tuple<int, int>> {};

TEST_P(LostFlushesTest, MirrorsAreEqualAndHoldWhatWasFlushed) {
  const auto [copies, seed] = GetParam();
  RecoveryScene scene({.seed = static_cast<uint64_t>(seed),
                       .nodes = copies,
                       .copies = static_cast<uint32_t>(copies)});
  LoseFlushes(scene);
  scene.Run(seed % 2 * 5);
  scene.cluster().Heal();
  scene.Run(40);
  EXPECT_EQ(scene.Preview().chains(), kAllChains) << "a rollback is never automatic";
  EXPECT_EQ(scene.Preview("a").loss(), RecoverAnswer::LAST_WRITES);
  EXPECT_THAT(scene.FindingOf("mirrors-lost-writes").value_or(Finding()).cause(),
              HasSubstr("ignore flushes"));
  if (seed % 3 == 0) {  // names the chains again, with their damaged members
    scene.Detach("a");
    scene.Attach("a");
    scene.Run(5);
  }
  ASSERT_EQ(scene.Recover(), absl::OkStatus());
  ASSERT_TRUE(scene.Heals());
  for (uint64_t chunk = 0; chunk < RecoveryScene::kChunks; ++chunk) {
    EXPECT_THAT(scene.Read(chunk, 0), AnyOf(2, 3, 4, 5));
    for (const int block : {1, 2}) EXPECT_EQ(scene.Read(chunk, block), block);
    for (const int block : {3, 4, 5}) EXPECT_THAT(scene.Read(chunk, block), AnyOf(0, block));
  }
}

INSTANTIATE_TEST_SUITE_P(CopiesAndSeeds, LostFlushesTest,
                         testing::Combine(testing::Range(1, 4), testing::Range(1, 9)));

TEST(RecoveryTest, AMirrorThatLooksIntactButIsBehindDoesNotContinueAlone) {
  for (uint64_t seed = 1; seed <= 8; ++seed) {
    SCOPED_TRACE(seed);
    RecoveryScene scene({.seed = seed, .nodes = 2, .copies = 2});
    scene.Run(5);
    const env::MemoryDisk image = scene.node(1).disks().front().disk;
    LoseFlushes(scene);
    scene.node(1).disks().front().disk = image;
    scene.Run(seed % 2 == 0 ? 0 : 5);
    scene.Start({1, 2});
    EXPECT_THAT(scene.Preview().source_disks(), ElementsAre(201));
    ASSERT_EQ(scene.Recover(), absl::OkStatus());
    EXPECT_TRUE(scene.Heals());
    EXPECT_EQ(scene.Read(0, 2), 2);
  }
}

// Metadata may have named either node alone while the power was failing.
TEST(RecoveryTest, OneGoodDriveSavesAllWritesWhicheverNodeStartsFirst) {
  for (int seed = 1; seed <= 8; ++seed) {
    SCOPED_TRACE(seed);
    const int bad = 1 + seed % 2;
    RecoveryScene scene({.seed = static_cast<uint64_t>(seed), .nodes = 2, .copies = 2});
    scene.Run(5);
    const env::MemoryDisk image = scene.node(bad).disks().front().disk;
    for (const int round : {2, 3}) scene.WriteRound(round);
    for (const int id : {1, 2}) scene.node(id).Crash(/*power_lost=*/true);
    scene.node(bad).disks().front().disk = image;
    scene.Run(5);
    scene.node(bad).Start();
    scene.Run(1);
    scene.Start({3 - bad});
    EXPECT_TRUE(scene.Holds({1, 2, 3}));
    EXPECT_TRUE(scene.Heals());
  }
}

TEST(RecoveryTest, ADamagedMirrorIsNotDiscardedBeforeItsSourceAnswers) {
  Seams seams;
  bool promotes = false;
  seams.to_metadata = [&promotes](const std::string&, ToMetadata& message) {
    if (message.has_promotable() && !promotes) message.Clear();
  };
  RecoveryScene scene({.nodes = 2, .copies = 2, .seams = seams});
  scene.Stop({1});
  scene.Start({1});  // stays listed as syncing
  LoseFlushes(scene);
  scene.Start({1});
  scene.Forget(201);
  promotes = true;
  ASSERT_EQ(scene.Recover(), absl::OkStatus());
  EXPECT_EQ(scene.Read(0, 1), 1);
}

}  // namespace
}  // namespace storpool::sim
