#include <algorithm>

#include "gtest/gtest.h"
#include "lib/base/limits.h"
#include "lib/base/random.h"
#include "lib/node/testing/node_fixture.h"

namespace storpool::node {
namespace {

constexpr uint64_t kSearchedBytes = 48u << 20;

class ScrubberTest : public testing::Test {
 protected:
  explicit ScrubberTest(uint64_t disk_bytes = uint64_t{1} << 30) {
    for (const uint16_t id : {1, 2, 3}) cluster.AddNode(id, disk_bytes);
    cluster.RunFor(Duration::Millis(100));
    EXPECT_TRUE(cluster.NameAndOpen({1, 2, 3}));
    client = std::make_unique<TestClient>(cluster, 1);
    for (const uint16_t id : {1, 3}) client->Connect(id);
    EXPECT_EQ(client->Write(1, 10, data), wire::Result::kOk);
    cluster.RunFor(Duration::Seconds(1));
  }
  void Damage(uint16_t disk) { Damage(disk, data); }
  // Each block of what was written at once.
  void Damage(uint16_t disk, const std::vector<uint8_t>& written) {
    std::vector<uint8_t> bytes(kSearchedBytes);
    cluster.node(disk).disk.Read(0, bytes);
    const auto found = std::ranges::search(bytes, written);
    ASSERT_FALSE(found.empty());
    for (size_t at = 0; at < written.size(); at += kBlockBytes) {
      cluster.node(disk).disk.FlipBit(static_cast<uint64_t>(found.begin() - bytes.begin()) + at, 0);
    }
  }
  // The drive takes `delay` to report that it cannot read `data`.
  void MakeUnreadable(uint16_t id, Duration delay) {
    env::MemoryDisk& disk = cluster.node(id).disk;
    std::vector<uint8_t> bytes(kSearchedBytes);
    disk.Read(0, bytes);
    const auto at = static_cast<uint64_t>(std::ranges::search(bytes, data).begin() - bytes.begin());
    disk.set_latency([&disk, at, delay](const env::DeviceIo& io) {
      if (io.op != env::DeviceIo::Op::kRead || at < io.offset_bytes ||
          at >= io.offset_bytes + io.slices[0].size_bytes) {
        return Duration();
      }
      disk.FailOperations(disk.operations(), 1, absl::DataLossError("bad sector"));
      return delay;
    });
  }
  void Order(uint16_t disk, ScrubAction action) {
    FromMetadata message;
    message.mutable_scrub()->set_disk(disk);
    message.mutable_scrub()->set_action(action);
    cluster.Broadcast(message);
  }
  DiskScrub Said(uint16_t disk) const {
    for (auto it = cluster.received.rbegin(); it != cluster.received.rend(); ++it) {
      for (const DiskRoom& room : it->heartbeat().disks()) {
        if (room.disk() == disk) return room.scrub();
      }
    }
    return {};
  }
  DiskScrub Scrub(uint16_t disk) {
    Order(disk, SCRUB_ACTION_START);
    cluster.RunFor(Duration::Seconds(10));
    EXPECT_EQ(Said(disk).began_seconds(), 0);
    return Said(disk);
  }
  void Restart(uint16_t id) {
    EXPECT_TRUE(cluster.node(id).Stop().ok());
    EXPECT_TRUE(cluster.node(id).Start().ok());
    EXPECT_TRUE(cluster.NameAndOpen({1, 2, 3}));
    cluster.RunFor(Duration::Seconds(2));
  }
  // So many MiB, on a disk 2 whose requests take 10 ms.
  void FillSlowDisk(uint32_t mib) {
    for (uint32_t i = 0; i < mib; ++i) {
      ASSERT_EQ(client->Write(1, 256 * (i + 1), Bytes(i + 2, 256)), wire::Result::kOk);
    }
    cluster.node(2).disk.set_latency([](const env::DeviceIo&) { return Duration::Millis(10); });
  }

  TestCluster cluster;
  std::unique_ptr<TestClient> client;
  const std::vector<uint8_t> data = Bytes(1);
};

// That copy is on the node in the middle, which nobody has told of the volume.
TEST_F(ScrubberTest, HealsFromTheOnlyCopyThatIsWhole) {
  Restart(2);
  Damage(1);
  Damage(3);
  cluster.answers_for_line = true;
  for (const uint16_t disk : {1, 3}) {
    const DiskScrub scrub = Scrub(disk);
    EXPECT_EQ(scrub.found(), 1u);
    EXPECT_EQ(scrub.healed(), 1u);
    EXPECT_EQ(scrub.lost_size(), 0);
    EXPECT_EQ(Scrub(disk).found(), 0u);
    EXPECT_EQ(Said(disk).found_ever(), 1u);
  }
  EXPECT_EQ(Scrub(2).found(), 0u);
}

TEST_F(ScrubberTest, DamageThatAReadMeetsIsCountedOnce) {
  Restart(2);
  for (const uint16_t disk : {1, 2, 3}) Damage(disk);
  cluster.answers_for_line = true;
  for (int i = 0; i < 3; ++i) {
    EXPECT_EQ(client->Read(3, {10, 1}).result, wire::Result::kMediaError);
  }
  cluster.RunFor(Duration::Seconds(1));
  for (const uint16_t disk : {1, 2, 3}) EXPECT_EQ(Said(disk).found_ever(), 1u) << disk;
  EXPECT_TRUE(cluster.node(3).log.Has("disk 3 has returned damaged data"));
  EXPECT_EQ(Said(3).lost_size(), 1);
  EXPECT_EQ(Scrub(3).lost_size(), 1);
  EXPECT_EQ(Said(3).found_ever(), 1u);
}

TEST_F(ScrubberTest, HealsASectorWhoseErrorComesAfterTheDiskWasGivenUp) {
  Restart(2);
  cluster.answers_for_line = true;
  MakeUnreadable(2, Duration::Seconds(7));
  Order(2, SCRUB_ACTION_START);
  ASSERT_TRUE(cluster.RunUntil(Duration::Seconds(30),
                               [&] { return cluster.node(2).log.Has("it returns"); }));
  cluster.node(2).log.lines.clear();
  cluster.RunFor(Duration::Millis(100));
  ASSERT_TRUE(cluster.NameAndOpen({1, 2, 3}));
  cluster.RunFor(Duration::Seconds(30));
  EXPECT_EQ(Said(2).healed(), 1u);
  EXPECT_FALSE(cluster.node(2).log.Has("has not answered"));
}

TEST_F(ScrubberTest, ALastCopyStaysInWhileItsDriveRetriesASector) {
  ASSERT_TRUE(cluster.NameAndOpen({1}));
  cluster.answers_for_line = true;
  MakeUnreadable(1, Duration::Seconds(30));
  Order(1, SCRUB_ACTION_START);
  EXPECT_TRUE(cluster.RunUntil(Duration::Seconds(300), [&] { return Said(1).lost_size() == 1; }))
      << Said(1).ShortDebugString();
  EXPECT_FALSE(cluster.node(1).log.Has("has not answered"));
  EXPECT_EQ(client->Write(1, 11, data), wire::Result::kOk);
}

TEST_F(ScrubberTest, ABlockThatOnlyAResyncFindsLostIsListed) {
  ASSERT_TRUE(cluster.node(2).Stop().ok());
  ASSERT_TRUE(cluster.NameAndOpen({1}));
  const std::vector<uint8_t> later = Bytes(2);
  ASSERT_EQ(client->Write(1, 11, later), wire::Result::kOk);
  cluster.RunFor(Duration::Seconds(1));
  Damage(1, later);
  cluster.answers_for_line = true;
  ASSERT_TRUE(cluster.node(2).Start().ok());
  cluster.RunFor(Duration::Millis(100));
  ASSERT_TRUE(cluster.NameAndOpen({1}, {2}));
  ASSERT_TRUE(cluster.RunUntil(Duration::Seconds(60), [&] { return Said(1).lost_size() == 1; }));
  EXPECT_EQ(Said(1).lost(0).offset_bytes(), 11 * kBlockBytes);
}

TEST_F(ScrubberTest, WhatAllHaveLostIsToldUntilItIsWrittenOver) {
  for (const uint16_t disk : {1, 2, 3}) Damage(disk);
  cluster.answers_for_line = true;
  EXPECT_EQ(Scrub(2).healed(), 0u);
  Restart(2);
  ASSERT_EQ(Said(2).lost_size(), 1);
  EXPECT_EQ(Said(2).lost(0).offset_bytes(), 10 * kBlockBytes);
  EXPECT_EQ(client->Write(1, 10, Bytes(2)), wire::Result::kOk);
  cluster.RunFor(Duration::Seconds(3));
  EXPECT_EQ(Said(2).lost_size(), 0);
}

TEST_F(ScrubberTest, MoreLostBlocksThanAreListedHoldUntilAScrubFindsNone) {
  const std::vector<uint8_t> many = Bytes(2, 70);
  ASSERT_EQ(client->Write(1, 100, many), wire::Result::kOk);
  cluster.RunFor(Duration::Seconds(1));
  cluster.answers_for_line = true;
  for (const uint16_t disk : {1, 2, 3}) Damage(disk, many);
  Order(2, SCRUB_ACTION_START);
  cluster.RunFor(Duration::Seconds(30));
  EXPECT_EQ(Said(2).lost_size(), 64);
  EXPECT_TRUE(Said(2).more_lost());
  Order(2, SCRUB_ACTION_START);
  cluster.RunFor(Duration::Seconds(1));
  EXPECT_NE(Said(2).began_seconds(), 0);
  EXPECT_TRUE(Said(2).more_lost());
  ASSERT_EQ(client->Write(1, 100, many), wire::Result::kOk);
  cluster.RunFor(Duration::Seconds(30));
  EXPECT_FALSE(Scrub(2).more_lost());
  EXPECT_EQ(Said(2).lost_size(), 0);
}

// As a bug would leave it: all that disk 2 has is right by its own checksums.
TEST_F(ScrubberTest, LostBlocksThatReadsFindBeyondTheListAreFoundAgain) {
  const std::vector<uint8_t> many = Bytes(2, 70);
  ASSERT_EQ(client->Write(1, 100, many), wire::Result::kOk);
  cluster.RunFor(Duration::Seconds(1));
  Restart(2);
  cluster.answers_for_line = true;
  for (const uint16_t disk : {1, 2, 3}) Damage(disk, many);
  for (uint32_t block = 100; block < 170; ++block)
    ASSERT_EQ(client->Read(3, {block, 1}).result, wire::Result::kMediaError) << block;
  cluster.RunFor(Duration::Seconds(3));
  EXPECT_EQ(Said(3).lost_size(), 64);
  EXPECT_TRUE(Said(3).more_lost());
  ASSERT_EQ(client->Write(1, 100, Bytes(3, 64)), wire::Result::kOk);
  cluster.RunFor(Duration::Seconds(30));
  EXPECT_EQ(Said(3).lost_size(), 6);
  EXPECT_FALSE(Said(3).more_lost());
}

TEST_F(ScrubberTest, AnIdleDriveThatReadsNothingFailsItsDisk) {
  cluster.node(2).change_options = [](NodeOptions& o) {
    o.check_drives_every = Duration::Seconds(5);
  };
  Restart(2);
  env::MemoryDisk& disk = cluster.node(2).disk;
  cluster.RunFor(Duration::Seconds(10));
  disk.FailOperations(disk.operations(), 1, absl::DataLossError("one bad sector"));
  cluster.RunFor(Duration::Seconds(10));
  EXPECT_FALSE(cluster.node(2).log.Has("one bad sector"));
  disk.FailOperations(disk.operations(), 1000, absl::DataLossError("no answer from the drive"));
  cluster.RunFor(Duration::Seconds(6));
  EXPECT_TRUE(cluster.node(2).log.Has("no answer from the drive"));
}

TEST_F(ScrubberTest, AMirrorThatDiffersIsToldUntilAScrubFindsItEqual) {
  cluster.answers_for_line = true;
  chunkstore::ChunkStore* store = nullptr;
  cluster.node(2).change_options = [&](NodeOptions& options) {
    options.open_store = [&](const auto& how, const auto& uuid, auto done) {
      chunkstore::ChunkStore::Open(how, uuid, [&, done = std::move(done)](auto opened) mutable {
        store = opened->get();
        done(std::move(opened));
      });
    };
  };
  Restart(2);
  EXPECT_EQ(Scrub(1).found(), 0u);
  EXPECT_EQ(Said(1).chunks_not_compared(), 0u);
  Entry hole;
  hole.place = {cluster.line().lineage, ChunkIndex(), cluster.line().newest().id, {10, 1}};
  hole.version = Version(Epoch(1), 2);
  hole.kind = EntryKind::kHole;
  hole.arrival = Arrival::kCommitted;
  ASSERT_EQ(client->Write(1, 500, data), wire::Result::kOk);
  cluster.RunFor(Duration::Millis(100));  // The hole counts once all know a W above it.
  store->AppendEntry(cluster.chain(), hole);
  ASSERT_EQ(Scrub(1).differences_size(), 1);
  EXPECT_EQ(Said(1).differences(0).other_disk(), 2u);
  EXPECT_EQ(Said(1).found() - Said(1).healed(), 1u);
  cluster.node(2).Crash();
  EXPECT_EQ(Scrub(1).differences_size(), 1) << "it could not be compared";
  ASSERT_TRUE(cluster.node(2).Start().ok());
  ASSERT_TRUE(cluster.NameAndOpen({1, 2, 3}));
  ASSERT_EQ(client->Write(1, 10, data), wire::Result::kOk);
  EXPECT_EQ(Said(1).differences_size(), 1);
  EXPECT_EQ(Scrub(1).differences_size(), 0);
}

TEST_F(ScrubberTest, TheMemberInTheMiddleHasAskedForTheLineOfWhatItStores) {
  const auto asks = [this] {
    return std::ranges::count_if(cluster.received, [](const ToMetadata& message) {
      return std::ranges::any_of(message.subscribe().sections(), [](const SectionVersion& one) {
        return one.section().starts_with("line/");
      });
    });
  };
  Restart(2);  // It has no line, and has forgotten that it wants one.
  const auto before = asks();
  ASSERT_EQ(client->Write(1, 11, data), wire::Result::kOk);
  cluster.RunFor(Duration::Millis(100));
  EXPECT_EQ(asks(), before + 1);
}

TEST_F(ScrubberTest, WhatCannotBeComparedIsCounted) {
  cluster.node(3).Crash();
  EXPECT_EQ(Scrub(1).chunks_not_compared(), 1u);
  EXPECT_EQ(Said(1).found(), 0u);
}

TEST_F(ScrubberTest, StandsWhilePausedAndGoesOnWhereItWasAfterARestart) {
  FillSlowDisk(24);
  Order(2, SCRUB_ACTION_START);
  cluster.RunFor(Duration::Millis(500));
  Order(2, SCRUB_ACTION_PAUSE);
  cluster.RunFor(Duration::Seconds(2));
  const uint64_t done = Said(2).done_bytes();
  EXPECT_GT(done, 8u << 20);
  EXPECT_GT(Said(2).left_bytes(), 8u << 20);
  Restart(2);
  EXPECT_EQ(Said(2).done_bytes(), done);
  Order(2, SCRUB_ACTION_CONTINUE);
  cluster.RunFor(Duration::Seconds(10));
  EXPECT_EQ(Said(2).began_seconds(), 0);
  EXPECT_GT(Said(2).done_bytes(), 24u << 20);
  EXPECT_LT(Said(2).done_bytes(), (24u << 20) + done);
}

TEST_F(ScrubberTest, LeavesTheDiskToClients) {
  FillSlowDisk(24);
  Order(2, SCRUB_ACTION_START);
  for (const Instant end = cluster.clock.Now() + Duration::Seconds(4); cluster.clock.Now() < end;) {
    ASSERT_EQ(client->Write(1, 11, data), wire::Result::kOk);
  }
  // A step is two reads at least, 20 ms: a sixteenth of the time is a dozen of them.
  EXPECT_GT(Said(2).done_bytes(), 4u << 20);
  EXPECT_LT(Said(2).done_bytes(), 15u << 20);
}

TEST_F(ScrubberTest, BeginsByItselfWhenItIsDueUnlessItIsPaused) {
  cluster.node(2).change_options = [](NodeOptions& o) { o.scrub_every = Duration::Seconds(20); };
  Restart(2);
  Damage(2);
  cluster.RunFor(Duration::Seconds(10));
  EXPECT_EQ(Said(2).found(), 0u);
  cluster.RunFor(Duration::Seconds(15));
  EXPECT_EQ(Said(2).healed(), 1u);
  Order(2, SCRUB_ACTION_PAUSE);
  const int64_t completed = Said(2).completed_seconds();
  cluster.RunFor(Duration::Seconds(60));
  EXPECT_EQ(Said(2).completed_seconds(), completed);
}

class SmallDiskScrubberTest : public ScrubberTest {
 protected:
  SmallDiskScrubberTest() : ScrubberTest(uint64_t{64} << 20) {}
};

TEST_F(SmallDiskScrubberTest, BeginsWhenGarbageCollectionFindsDamage) {
  Damage(2);
  Random random(1);
  for (uint32_t i = 0; i < 1200; ++i) {
    const auto block = static_cast<uint32_t>(16 * (1 + random.Below(320)));
    ASSERT_EQ(client->Write(1, block, Bytes(i + 2, 16)), wire::Result::kOk);
  }
  cluster.RunFor(Duration::Seconds(20));
  EXPECT_EQ(Said(2).healed(), 1u);
  EXPECT_EQ(Said(1).completed_seconds(), 0);
}

}  // namespace
}  // namespace storpool::node
