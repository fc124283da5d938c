// The client's rules for direct reads (design 5.13), one test each.
#include <deque>

#include "lib/client/volume/testing/store_fixture.h"

namespace storpool::client {
namespace {

// Reads are answered at once unless `holds_reads`; writes wait for the test. Node 1 is the nearest.
class VolumeDirectTest : public StoreFixture {
 protected:
  VolumeDirectTest() {
    ReadMap map;
    map.set_own_host("1");
    map.add_groups()->add_tables(kTable.value());
    for (uint32_t id = 1; id <= 3; ++id) {
      ReadMap::Node& node = *map.add_nodes();
      node.set_id(id);
      node.set_host(std::to_string(id));
      node.add_disks(id);
      map.mutable_groups(0)->add_disks(id);
      connections.At("n" + std::to_string(id)).Want();
    }
    mirrors.Apply(map);
    volume->SetSoleWriterUntil(Instant::Max());
    Run();
  }

  void Serve(ScriptedNodes::Node& node, const wire::Message& message) override {
    if (const auto* write = std::get_if<wire::WriteRequest>(&message)) {
      return writes.push_back(*write);
    }
    const auto* direct = std::get_if<wire::DirectRead>(&message);
    if (direct != nullptr) directs.push_back(*direct);
    if (direct == nullptr) reads.push_back(std::get<wire::ReadRequest>(message));
    wire::ReadAnswer answer = Filled(direct != nullptr ? direct->read : reads.back(), 1);
    answer.committed = read_committed;
    unanswered.emplace_back(&node, std::move(answer));
    if (!holds_reads) AnswerReads();
  }
  void AnswerReads() {
    holds_reads = false;
    for (const auto& [node, answer] : std::exchange(unanswered, {})) nodes.Deliver(*node, answer);
  }
  // Whether a new read of this block is sent directly.
  bool IsDirect(uint64_t block = 0) {
    const size_t before = directs.size();
    block::TestIo& io = direct_ios.emplace_back();
    io.direct = true;
    volume->Start(block::Prepare(&io, block::BlockOp::kRead, block * kBlockBytes, kBlockBytes));
    Run();
    return directs.size() > before;
  }
  void ExpectOneSeed() {
    EXPECT_FALSE(IsDirect());
    EXPECT_TRUE(IsDirect());
  }
  void WriteAndAnswer(wire::Result result, Version committed) {
    const block::TestIo* io = Write(0, kBlockBytes);
    Run();
    const wire::WriteRequest& write = writes.back();
    wire::WriteAnswer answer{write.chain, write.session, write.number, result, write.attempt};
    answer.committed = committed;
    nodes.Deliver("n1", answer);
    Run();
    EXPECT_EQ(io->done, 1);
  }

  Version read_committed{Epoch(2), 5};
  bool holds_reads = false;
  std::vector<std::pair<ScriptedNodes::Node*, wire::ReadAnswer>> unanswered;
  std::vector<wire::DirectRead> directs;
  std::deque<block::TestIo> direct_ios;
};

TEST_F(VolumeDirectTest, OnlyAReadThatAsksIsDirectAndOnlyAfterASeed) {
  ExpectOneSeed();
  EXPECT_EQ(directs.back().disk, DiskId(1));
  EXPECT_EQ(direct_ios.back().bytes, std::vector<uint8_t>(kBlockBytes, 1));
  Read(0, kBlockBytes);
  Run();
  EXPECT_EQ(directs.size(), 1u);
}

TEST_F(VolumeDirectTest, KIsTheHighestWOfAnyAnswer) {
  ExpectOneSeed();
  EXPECT_EQ(directs.back().known, read_committed);
  WriteAndAnswer(wire::Result::kOk, Version(Epoch(2), 9));
  for (int i = 0; i < 2; ++i) {
    ASSERT_TRUE(IsDirect());
    EXPECT_EQ(directs.back().known, Version(Epoch(2), 9));
  }
}

TEST_F(VolumeDirectTest, AReadThatWasSentBeforeAResetIsNoSeed) {
  holds_reads = true;
  EXPECT_FALSE(IsDirect());
  Learn(Line(2));
  AnswerReads();
  Run();
  ExpectOneSeed();
}

TEST_F(VolumeDirectTest, ANewLineNeedsANewSeed) {
  ExpectOneSeed();
  Learn(Line(2));
  ExpectOneSeed();
}

TEST_F(VolumeDirectTest, ANewEpochNeedsANewSeed) {
  ExpectOneSeed();
  LearnOpened(3, {1, 2, 3});
  ExpectOneSeed();
}

TEST_F(VolumeDirectTest, AWriteThatFailsOrTellsNoWNeedsANewSeed) {
  ExpectOneSeed();
  WriteAndAnswer(wire::Result::kNoSpace, Version(Epoch(2), 9));
  ExpectOneSeed();
  WriteAndAnswer(wire::Result::kOk, Version());
  ExpectOneSeed();
}

TEST_F(VolumeDirectTest, ACloneNeedsANewSeedWhenAnyChainChanges) {
  MakeClone();
  volume->SetSoleWriterUntil(Instant::Max());
  ExpectOneSeed();
  Learn(Config((IndexOf(0) + 1) % 4, 3, {1, 2, 3}, true));
  ExpectOneSeed();
}

TEST_F(VolumeDirectTest, ALeaseEndsAndAfterAGapNeedsANewSeed) {
  volume->SetSoleWriterUntil(reactor.Now() + Duration::Millis(100));
  ExpectOneSeed();
  volume->SetSoleWriterUntil(reactor.Now() + Duration::Millis(200));
  Pass(150);
  EXPECT_TRUE(IsDirect());
  Pass(100);
  EXPECT_FALSE(IsDirect());
  volume->SetSoleWriterUntil(Instant::Max());
  ExpectOneSeed();
}

TEST_F(VolumeDirectTest, AnAnswerThatArrivesAfterTheRightHasEndedIsNotUsed) {
  ExpectOneSeed();
  holds_reads = true;
  ASSERT_TRUE(IsDirect());
  volume->SetSoleWriterUntil(Instant());
  AnswerReads();
  Run();
  EXPECT_EQ(reads.size(), 2u);
  EXPECT_EQ(direct_ios.back().done, 1);
}

TEST_F(VolumeDirectTest, AnEpochBelowTheFloorGivesNoSeed) {
  volume->set_seed_floors({{ChainId(kTable, IndexOf(0)), Epoch(3)}});
  EXPECT_FALSE(IsDirect());
  EXPECT_FALSE(IsDirect());
  LearnOpened(3, {1, 2, 3});
  ExpectOneSeed();
}

TEST_F(VolumeDirectTest, AReadThatOverlapsAnUnansweredWriteGoesToTheTail) {
  ExpectOneSeed();
  Write(kBlockBytes, 512);
  EXPECT_FALSE(IsDirect(1));
  EXPECT_TRUE(IsDirect(0));
  volume.reset();
}

TEST_F(VolumeDirectTest, ASnapshotNeedsNoRight) {
  identity.snapshot = LayerId(1);
  identity.read_only = true;
  Open();
  ExpectOneSeed();
}

}  // namespace
}  // namespace storpool::client
