// Mirrors whose data differs although each matches its own checksums (design 4.16).
#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "gtest/gtest.h"
#include "lib/base/crc32c.h"
#include "lib/chunkstore/saved_blocks.h"
#include "lib/model/cluster_level.h"
#include "lib/node/original_versions.h"
#include "lib/node/testing/node_fixture.h"

namespace storpool::node {
namespace {

using Data = std::vector<uint8_t>;

class Mirrors {
 public:
  explicit Mirrors(uint32_t level = model::kRecoveryLevel) {
    cluster.cluster_level = level;
    cluster.answers_for_line = true;
    for (const uint16_t id : {1, 2, 3}) {
      TestNode& node = cluster.AddNode(id);
      node.change_options = [this, id](NodeOptions& options) {
        options.open_store = [this, id](const auto& how, const auto& uuid, auto done) {
          chunkstore::ChunkStore::Open(how, uuid,
                                       [this, id, done = std::move(done)](auto opened) mutable {
                                         stores_[id] = opened->get();
                                         done(std::move(opened));
                                       });
        };
      };
      EXPECT_TRUE(node.Stop().ok());
      EXPECT_TRUE(node.Start().ok());
    }
    client_ = std::make_unique<TestClient>(cluster, 1);
    Open({1, 2, 3});
  }
  ~Mirrors() {
    for (const uint16_t id : {1, 2, 3})
      cluster.node(id).Crash();  // They hold the client's buffers.
  }
  void Open(const std::vector<uint16_t>& disks) {
    cluster.RunFor(Duration::Millis(100));
    EXPECT_TRUE(cluster.NameAndOpen(disks));
    for (const uint16_t id : disks) client_->Connect(id);
    sequence_ = 0;
  }
  void Write(uint32_t block, const Data& data) {
    EXPECT_EQ(client_->Write(1, block, data), wire::Result::kOk);
    versions_[block] = Version(cluster.opened().epoch, ++sequence_);
    cluster.RunFor(Duration::Millis(30));
  }
  // From disk 3, the tail.
  Data Read(uint32_t block) {
    const wire::ReadAnswer answer = client_->Read(3, {block, 1});
    return {answer.payload.span().begin(), answer.payload.span().end()};
  }
  void Corrupt(uint16_t disk, uint32_t block, const Data& data) {
    Entry entry;
    entry.place = {cluster.line().lineage, ChunkIndex(), cluster.line().newest().id, {block, 1}};
    entry.version = versions_.at(block);
    entry.arrival = Arrival::kCommitted;
    entry.payload = client_->pool().Copy(data);
    entry.checksums = Checksums(1, client_->pool());
    entry.checksums.span()[0] = Crc32c(data.data(), data.size());
    stores_[disk]->AppendHeal(cluster.chain(), std::move(entry));
    cluster.RunFor(Duration::Millis(10));
  }
  void Resync(const std::vector<uint16_t>& serving, uint16_t disk) {
    cluster.promotable.reset();
    EXPECT_TRUE(cluster.node(disk).Start().ok());
    cluster.RunFor(Duration::Millis(100));
    EXPECT_TRUE(cluster.NameAndOpen(serving, {disk}));
    EXPECT_TRUE(
        cluster.RunUntil(Duration::Seconds(9), [&] { return cluster.promotable.has_value(); }));
    Open({1, 2, 3});
  }
  void Scrub(uint16_t disk, Duration time = Duration::Seconds(10)) {
    FromMetadata message;
    message.mutable_scrub()->set_disk(disk);
    message.mutable_scrub()->set_action(SCRUB_ACTION_START);
    cluster.Broadcast(message);
    cluster.RunFor(time);
  }
  void Repair(uint16_t disk, uint16_t source) {
    FromMetadata message;
    message.mutable_scrub()->set_disk(disk);
    message.mutable_scrub()->set_action(SCRUB_ACTION_REPAIR);
    const DiskScrub scrub = Report(disk);
    for (const MirrorDifference& found : scrub.differences()) {
      if (found.other_disk() == source) *message.mutable_scrub()->add_repairs() = found;
    }
    cluster.Broadcast(message);
    cluster.RunFor(Duration::Seconds(10));
  }
  int Differences() const {
    return Report(1).differences_size() + Report(2).differences_size() +
           Report(3).differences_size();
  }
  Data Saved(uint16_t disk, uint64_t number) {
    SavedBlock saved;
    saved.ParseFromString(stores_[disk]->Note(chunkstore::SavedBlockNote(number)).value_or(""));
    return {saved.data().begin(), saved.data().end()};
  }
  bool HasAlarm(const std::string& part) const {
    return std::ranges::any_of(cluster.received, [&](const ToMetadata& message) {
      return message.alarm().text().find(part) != std::string::npos;
    });
  }

  TestCluster cluster;

 private:
  DiskScrub Report(uint16_t disk) const {
    DiskScrub last;
    for (const ToMetadata& message : cluster.received) {
      for (const DiskRoom& room : message.heartbeat().disks()) {
        if (room.disk() == disk) last = room.scrub();
      }
    }
    return last;
  }

  std::unique_ptr<TestClient> client_;
  std::map<uint16_t, chunkstore::ChunkStore*> stores_;
  std::map<uint32_t, Version> versions_;
  uint32_t sequence_ = 0;
};

Data Right() { return Bytes(1); }
Data Wrong() { return Bytes(2); }

TEST(Vote, TwoOutvoteOneWhicheverDiskIsScrubbed) {
  for (const uint16_t scrubbed : {1, 3}) {
    Mirrors m;
    m.Write(700, Right());
    m.Corrupt(3, 700, Wrong());
    ASSERT_EQ(m.Read(700), Wrong());
    m.Scrub(scrubbed);
    EXPECT_EQ(m.Read(700), Right());
    EXPECT_EQ(m.Saved(3, 0), Wrong());
    EXPECT_TRUE(m.HasAlarm("disk 3 was outvoted"));
    EXPECT_EQ(m.Differences(), 0);
  }
}

TEST(Vote, AResyncOfOtherBlocksCostsNoVote) {
  Mirrors m;
  m.Write(7, Right());
  m.Write(8, Right());
  ASSERT_TRUE(m.cluster.node(2).Stop().ok());
  m.Open({1, 3});
  m.Write(9, Right());
  m.Resync({1, 3}, 2);
  m.Write(10, Right());
  for (const uint32_t block : {7, 10}) m.Corrupt(3, block, Wrong());
  m.Scrub(2);
  for (const uint32_t block : {7, 10}) EXPECT_EQ(m.Read(block), Right());
}

TEST(Vote, ACopyOfAWrongBlockMakesNoMajority) {
  Mirrors m;
  m.Write(6, Right());
  m.cluster.node(2).Crash();
  m.Open({1, 3});
  m.Write(7, Right());
  m.Corrupt(3, 7, Wrong());
  m.Resync({1, 3}, 2);
  m.Scrub(1);
  EXPECT_EQ(m.Differences(), 4);
  EXPECT_EQ(m.Saved(1, 0), Data());
  m.Repair(2, 1);
  EXPECT_EQ(m.Read(7), Wrong()) << "a repaired block is a copy too";
  m.Repair(3, 1);
  EXPECT_EQ(m.Read(7), Right());
  EXPECT_EQ(m.Saved(2, 0), Wrong());
  EXPECT_EQ(m.Differences(), 0);
}

TEST(Vote, ThreeContentsAreLeftToTheOperator) {
  Mirrors m;
  m.Write(7, Right());
  m.Corrupt(2, 7, Bytes(3));
  m.Corrupt(3, 7, Wrong());
  m.Scrub(3);
  EXPECT_EQ(m.Differences(), 6);
}

TEST(Vote, TwoMirrorsAreLeftToTheOperator) {
  Mirrors m;
  m.Open({1, 3});
  m.Write(7, Right());
  m.Corrupt(3, 7, Wrong());
  m.Scrub(1);
  EXPECT_EQ(m.Differences(), 2);
  m.Repair(3, 1);
  EXPECT_EQ(m.Read(7), Right());
  EXPECT_EQ(m.Differences(), 0);
}

TEST(Vote, WaitsForTheFeatureLevel) {
  Mirrors m(0);
  m.Write(7, Right());
  m.Corrupt(3, 7, Wrong());
  m.Scrub(3);
  EXPECT_EQ(m.Differences(), 2);
  EXPECT_EQ(m.Read(7), Wrong());
}

TEST(Vote, StopsWhenNoMoreBlocksCanBeSaved) {
  Mirrors m;
  constexpr uint32_t kLast = 3 * chunkstore::kSavedBlocksMax;
  for (uint32_t block = 0; block <= kLast; block += 3) {
    m.Write(block, Right());
    m.Corrupt(3, block, Wrong());
  }
  m.Scrub(3);
  for (uint32_t block = 0; block < kLast; block += 3) ASSERT_EQ(m.Read(block), Right());
  EXPECT_EQ(m.Read(kLast), Wrong());
  EXPECT_TRUE(m.HasAlarm("cannot save more"));
  m.Repair(3, 1);
  EXPECT_EQ(m.Read(kLast), Right());
}

TEST(Vote, NeverUndoesAWrite) {
  Mirrors m;
  for (const uint32_t block : {7, 8}) m.Write(block, Right());
  for (const uint32_t block : {7, 8}) m.Corrupt(3, block, Wrong());
  // The write lands while disk 3 reads its own blocks for the decision.
  bool is_reading = false;
  m.cluster.node(3).disk.set_latency([&](const env::DeviceIo& io) {
    if (io.op != env::DeviceIo::Op::kRead) return Duration();
    is_reading = true;
    return Duration::Millis(200);
  });
  m.Scrub(1, Duration());
  ASSERT_TRUE(m.cluster.RunUntil(Duration::Seconds(9), [&] { return is_reading; }));
  m.Write(7, Bytes(4));
  m.cluster.RunFor(Duration::Seconds(5));
  EXPECT_EQ(m.Read(7), Bytes(4));
  EXPECT_EQ(m.Read(8), Right());
}

TEST(Vote, APowerCutNeverLosesTheOutvotedBlock) {
  uint64_t cut = 1;
  for (;; ++cut) {
    Mirrors m;
    m.Write(7, Right());
    m.Corrupt(3, 7, Wrong());
    TestNode& node = m.cluster.node(3);
    node.disk.CutPowerAt(node.disk.operations() + cut);
    m.Scrub(1, Duration::Seconds(4));
    if (!node.disk.power_lost()) break;
    node.device.reset();
    Random random(cut);
    node.disk.PowerCut(random);
    node.Crash();
    ASSERT_TRUE(node.Start().ok());
    m.Open({1, 2, 3});
    EXPECT_TRUE(m.Read(7) == Wrong() || m.Saved(3, 0) == Wrong()) << cut;
    m.Scrub(1);
    EXPECT_EQ(m.Read(7), Right()) << cut;
  }
  EXPECT_GT(cut, 2u);
}

TEST(OriginalVersions, NeverContainsACopyAndStaysBounded) {
  Random random(1);
  OriginalVersions originals("not ranges");
  std::vector<Version> copied;
  for (uint32_t epoch = 1; epoch < 300; ++epoch) {
    originals.OnWrite(Version(Epoch(epoch), 1));
    copied.emplace_back(Epoch(1 + random.Below(epoch)), 2 + random.Below(50));
    originals.OnRepair(copied.back());
    EXPECT_TRUE(originals.Contains(Version(Epoch(epoch), 100)));
    originals.OnResync(copied.emplace_back(Epoch(epoch), 200));
    ASSERT_LE(originals.Encode().size(), 16 * OriginalVersions::kRangesMax);
    originals = OriginalVersions(originals.Encode());
    for (const Version version : copied) ASSERT_FALSE(originals.Contains(version));
  }
}

}  // namespace
}  // namespace storpool::node
