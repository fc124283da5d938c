// What a volume does when chains change, nodes fail and answers are lost or wrong.
#include <map>

#include "lib/client/volume/oldest_request.h"
#include "lib/client/volume/testing/volume_fixture.h"

namespace storpool::client {
namespace {

class VolumeFailoverTest : public VolumeFixture {};

TEST_F(VolumeFailoverTest, ALostConnectionIsMadeAgainAndTheSameNumberRepeated) {
  block::TestIo* io = Write(0, 4096);
  Run();
  nodes.Take<wire::WriteRequest>("n1");  // its answer is lost with the connection
  nodes.Break("n1");
  Run();
  Pass(20);
  EXPECT_EQ(nodes.At("n1").opened, 2);
  const auto again = nodes.Take<wire::WriteRequest>("n1");
  EXPECT_EQ(again.number, 1u);
  EXPECT_EQ(io->done, 0);
  Answer("n1", again);
  Run();
  EXPECT_TRUE(io->status.ok());
  EXPECT_EQ(io->done, 1);
}

TEST_F(VolumeFailoverTest, ANewConfigResendsWhatIsOutInOrderToTheNewHead) {
  for (uint64_t i = 0; i < 3; ++i) Write(i * 4096, 4096);
  Run();
  nodes.At("n1").received.clear();
  LearnOpened(3, {2, 3});
  Run();
  for (uint64_t number = 1; number <= 3; ++number) {
    const auto request = nodes.Take<wire::WriteRequest>("n2");
    EXPECT_EQ(request.number, number);
    EXPECT_EQ(request.epoch, Epoch(3));
    Answer("n2", request);
  }
  Run();
  EXPECT_FALSE(volume->busy());
}

TEST_F(VolumeFailoverTest, AMerelyNamedConfigChangesNothingUntilTheOldOneRefuses) {
  block::TestIo* io = Write(0, 4096);
  Run();
  const auto request = nodes.Take<wire::WriteRequest>("n1");
  Learn(Config(IndexOf(0), 3, {2, 3}, false));
  Run();
  EXPECT_EQ(nodes.At("n2").opened, 0);
  Answer("n1", request, wire::Result::kWrongEpoch);
  Run();
  const auto asked = nodes.Take<wire::WriteRequest>("n2");
  EXPECT_EQ(asked.epoch, Epoch(3));
  Answer("n2", asked, wire::Result::kNotServing);  // adopted, not opened yet
  Run();
  EXPECT_TRUE(nodes.At("n2").received.empty());
  LearnOpened(3, {2, 3});
  Run();
  const auto again = nodes.Take<wire::WriteRequest>("n2");
  EXPECT_EQ(again.number, 1u);
  Answer("n2", again);
  Run();
  EXPECT_TRUE(io->status.ok());
}

TEST_F(VolumeFailoverTest, AMembersHintIsEnoughToFollowAChange) {
  block::TestIo* io = Write(0, 4096);
  Run();
  Answer("n1", nodes.Take<wire::WriteRequest>("n1"), wire::Result::kWrongEpoch);
  nodes.Deliver("n1", wire::ConfigHint{Config(IndexOf(0), 4, {3, 2}, true)});
  Run();
  const auto request = nodes.Take<wire::WriteRequest>("n3");
  EXPECT_EQ(request.epoch, Epoch(4));
  Answer("n3", request);
  Run();
  EXPECT_TRUE(io->status.ok());
}

TEST_F(VolumeFailoverTest, ADeadHeadIsLookedForAtTheOtherMembers) {
  nodes.At("n1").reachable = false;
  block::TestIo* io = Write(0, 4096);
  Write(8192, 4096);
  Run();
  Pass(30);
  // One request is enough to ask; the answer brings the config that the member has adopted.
  ASSERT_EQ(nodes.At("n2").received.size(), 1u);
  Answer("n2", nodes.Take<wire::WriteRequest>("n2"), wire::Result::kWrongEpoch);
  nodes.Deliver("n2", wire::ConfigHint{Config(IndexOf(0), 3, {2, 3}, true)});
  Run();
  ASSERT_EQ(nodes.At("n2").received.size(), 2u);
  Answer("n2", nodes.Take<wire::WriteRequest>("n2"));
  Answer("n2", nodes.Take<wire::WriteRequest>("n2"));
  Run();
  EXPECT_TRUE(io->status.ok());
  EXPECT_FALSE(volume->busy());
}

TEST_F(VolumeFailoverTest, AnOutageIsWaitedFor) {
  for (const char* address : {"n1", "n2", "n3"}) nodes.At(address).reachable = false;
  block::TestIo* write = Write(0, 4096);
  block::TestIo* read = Read(0, 4096);
  Pass(120'000);
  EXPECT_EQ(write->done + read->done, 0);
  EXPECT_LT(nodes.At("n1").opened, 1000);
  for (const char* address : {"n1", "n2", "n3"}) nodes.At(address).reachable = true;
  nodes.set_script([this](ScriptedNodes::Node& node, const wire::Message& message) {
    if (const auto* w = std::get_if<wire::WriteRequest>(&message)) {
      Answer(node.address, *w,
             node.address == "n1" ? wire::Result::kOk : wire::Result::kNotServing);
    } else if (const auto* r = std::get_if<wire::ReadRequest>(&message)) {
      wire::ReadAnswer answer = Filled(*r, 5);
      if (node.address != "n3") {
        answer = {};
        answer.chain = r->chain;
        answer.number = r->number;
        answer.result = wire::Result::kNotServing;
      }
      nodes.Deliver(node.address, answer);
    }
  });
  Pass(2000);
  EXPECT_TRUE(write->done == 1 && write->status.ok());
  EXPECT_TRUE(read->done == 1 && read->status.ok());
}

TEST_F(VolumeFailoverTest, ASilentNodeIsAskedAgainElsewhereAndThenConnectedAnew) {
  block::TestIo* io = Write(0, 4096);
  Run();
  nodes.Take<wire::WriteRequest>("n1");
  nodes.Silence("n1", true);  // its host has lost power: no reset
  for (int i = 0; i < 6; ++i) {
    Pass(250);
    volume->OnTick();
  }
  Run();
  ASSERT_EQ(nodes.At("n2").received.size(), 1u);
  EXPECT_EQ(nodes.Take<wire::WriteRequest>("n2").number, 1u);
  nodes.Silence("n1", false);
  for (int i = 0; i < 40; ++i) {
    Pass(250);
    volume->OnTick();
    while (!nodes.At("n1").received.empty()) Answer("n1", nodes.Take<wire::WriteRequest>("n1"));
  }
  EXPECT_EQ(io->done, 1);
}

TEST_F(VolumeFailoverTest, ALostAnswerIsAskedForWhileOthersCome) {
  block::TestIo* lost = Write(0, 4096);
  Run();
  nodes.Take<wire::WriteRequest>("n1");
  for (uint64_t i = 1; i <= 7; ++i) {
    Write(i * 4096, 4096);
    Run();
    while (!nodes.At("n1").received.empty()) Answer("n1", nodes.Take<wire::WriteRequest>("n1"));
    EXPECT_EQ(lost->done, 0) << i;
    Pass(250);
    volume->OnTick();
  }
  Run();
  const auto again = nodes.Take<wire::WriteRequest>("n1");
  EXPECT_EQ(again.number, 1u);
  Answer("n1", again);
  Run();
  EXPECT_TRUE(lost->done == 1 && lost->status.ok());
}

TEST_F(VolumeFailoverTest, ASlowAnswerToAReadCountsThoughItWasAskedForAgain) {
  block::TestIo* slow = Read(0, 4096);
  Run();
  const auto first = nodes.Take<wire::ReadRequest>("n3");
  for (uint64_t i = 1; nodes.At("n3").received.empty(); ++i) {
    ASSERT_LE(i, 8u);
    Read(i * 4096, 4096);
    Run();
    nodes.Deliver("n3", Filled(nodes.Take<wire::ReadRequest>("n3"), 7));
    Pass(250);
    volume->OnTick();
    Run();
  }
  nodes.Deliver("n3", Filled(first, 8));
  Run();
  EXPECT_TRUE(slow->done == 1 && slow->status.ok());
  EXPECT_EQ(slow->bytes[100], 8);
  nodes.Deliver("n3", Filled(nodes.Take<wire::ReadRequest>("n3"), 9));  // means nothing any more
  Run();
  EXPECT_EQ(slow->bytes[100], 8);
}

TEST_F(VolumeFailoverTest, ALoneReadEndsThoughEveryAnswerIsLate) {
  constexpr int kLateTicks = 7;
  std::multimap<int, wire::ReadAnswer> late;  // by the tick at which it arrives
  int tick = 0;
  nodes.set_script([&](ScriptedNodes::Node& node, const wire::Message& message) {
    wire::ReadAnswer answer = Filled(std::get<wire::ReadRequest>(message), 7);
    if (node.address == "n3") return void(late.emplace(tick + kLateTicks, answer));
    answer.result = wire::Result::kNotServing;
    nodes.Deliver(node, answer);
  });
  block::TestIo* io = Read(0, 4096);
  for (; io->done == 0 && tick < 2 * kLateTicks; ++tick) {
    Pass(250);
    for (auto it = late.lower_bound(tick); it != late.upper_bound(tick); ++it) {
      nodes.Deliver("n3", it->second);
    }
    Run();
    volume->OnTick();
  }
  ASSERT_EQ(io->done, 1);
  EXPECT_EQ(io->bytes[100], 7);
}

TEST_F(VolumeFailoverTest, NothingGoesToAChainBelowItsFloorS2) {
  identity.floors[ChainId(kTable, IndexOf(0))] = Epoch(4);
  Open();
  block::TestIo* io = Write(0, 4096);
  Read(0, 4096);
  LearnOpened(3, {1, 2, 3});
  Pass(5000);
  EXPECT_EQ(nodes.At("n1").opened + nodes.At("n3").opened, 0);
  LearnOpened(4, {1, 2, 3});
  Run();
  const auto request = nodes.Take<wire::WriteRequest>("n1");
  EXPECT_EQ(request.epoch, Epoch(4));
  Answer("n1", request);
  Run();
  EXPECT_EQ(io->done, 1);
}

TEST_F(VolumeFailoverTest, AFencedSessionEndsAsAWhole) {
  block::TestIo* first = Write(0, 4096);
  block::TestIo* waiting = Write(0, 4096, 2);
  block::TestIo* read = Read(kChunkBytes, 4096);
  Run();
  Answer("n1", nodes.Take<wire::WriteRequest>("n1"), wire::Result::kFenced);
  Run();
  for (const block::TestIo* io : {first, waiting, read}) {
    EXPECT_EQ(io->done, 1);
    EXPECT_TRUE(absl::IsAborted(io->status)) << io->status;
  }
  EXPECT_TRUE(nodes.At("n1").received.empty());
  EXPECT_TRUE(absl::IsAborted(Ended(Read(0, 512))));
}

TEST_F(VolumeFailoverTest, AStaleLineIsTaughtAndFetched) {
  block::TestIo* io = Write(0, 4096);
  Run();
  Answer("n1", nodes.Take<wire::WriteRequest>("n1"), wire::Result::kStaleLine);
  Run();
  EXPECT_EQ(nodes.Take<wire::LineHint>("n1").line, Line(1));
  EXPECT_EQ(lines_needed, 1);
  // Behind the hint, at once; if that did not help, it is this client that is behind.
  const auto taught = nodes.Take<wire::WriteRequest>("n1");
  EXPECT_EQ(taught.line_version, LineVersion(1));
  Answer("n1", taught, wire::Result::kStaleLine);
  Run();
  EXPECT_TRUE(nodes.At("n1").received.empty());
  Learn(Line(2));
  Run();
  const auto again = nodes.Take<wire::WriteRequest>("n1");
  EXPECT_EQ(again.number, 1u);
  EXPECT_EQ(again.line_version, LineVersion(2));
  EXPECT_EQ(again.layer, LayerId(2));
  Answer("n1", again);
  Run();
  EXPECT_TRUE(io->status.ok());
}

TEST_F(VolumeFailoverTest, AGoneLineEndsTheVolumeOnceMetadataSaysSo) {
  block::TestIo* io = Write(0, 4096);
  Run();
  Answer("n1", nodes.Take<wire::WriteRequest>("n1"), wire::Result::kGone);
  Run();
  EXPECT_EQ(lines_needed, 1);
  EXPECT_EQ(io->done, 0);
  model::Line dropped = Line(2);
  dropped.dropped = true;
  Learn(dropped);
  EXPECT_TRUE(io->done == 1 && absl::IsNotFound(io->status));
}

TEST_F(VolumeFailoverTest, AnAnswerOfTheWrongShapeIsAskedForAgainAndNeverReturned) {
  block::TestIo* io = Read(0, 4096);
  Run();
  wire::ReadAnswer bad = Filled(nodes.Take<wire::ReadRequest>("n3"), 7);
  bad.checksums = Checksums();
  nodes.Deliver("n3", bad);
  Run();
  EXPECT_EQ(io->done, 0);
  const auto again = nodes.Take<wire::ReadRequest>("n3");
  EXPECT_NE(again.number, bad.number);
  nodes.Deliver("n3", bad);  // a late copy of the former answer means nothing
  nodes.Deliver("n3", Filled(again, 8));
  Run();
  EXPECT_TRUE(io->done == 1 && io->status.ok());
  EXPECT_EQ(io->bytes[100], 8);

  block::TestIo* lost = Read(0, 4096);
  Run();
  for (int i = 0; i < 4; ++i) {
    EXPECT_EQ(lost->done, 0);
    wire::ReadAnswer answer = Filled(nodes.Take<wire::ReadRequest>("n3"), 7);
    answer.checksums = Checksums();
    nodes.Deliver("n3", answer);
    Run();
  }
  EXPECT_TRUE(lost->done == 1 && absl::IsInternal(lost->status)) << lost->status;
}

TEST_F(VolumeFailoverTest, AnAnswerOfFewerBlocksIsNotUsed) {
  block::TestIo* io = Read(0, 8192);
  Run();
  auto request = nodes.Take<wire::ReadRequest>("n3");
  request.blocks.count = 1;
  nodes.Deliver("n3", Filled(request, 7));
  Run();
  EXPECT_EQ(io->done, 0);
  nodes.Deliver("n3", Filled(nodes.Take<wire::ReadRequest>("n3"), 7));
  Run();
  EXPECT_TRUE(io->status.ok());
  EXPECT_EQ(io->bytes[8191], 7);
}

TEST_F(VolumeFailoverTest, NoSpaceIsFinalForTheLastCopyOnly) {
  block::TestIo* io = Write(0, 4096);
  Run();
  const auto first = nodes.Take<wire::WriteRequest>("n1");
  LearnOpened(3, {2, 3});
  Run();
  const auto second = nodes.Take<wire::WriteRequest>("n2");
  EXPECT_EQ(second.number, first.number);
  EXPECT_EQ(second.attempt, first.attempt + 1);
  Answer("n2", first, wire::Result::kNoSpace);  // late, about a copy that is not out any more
  Run();
  EXPECT_EQ(io->done, 0);
  Answer("n2", second, wire::Result::kNoSpace);
  Run();
  EXPECT_TRUE(io->done == 1 && absl::IsResourceExhausted(io->status)) << io->status;
}

TEST_F(VolumeFailoverTest, ADamagedBlockIsAFinalError) {
  block::TestIo* io = Read(0, 4096);
  Run();
  wire::ReadAnswer answer;
  const auto request = nodes.Take<wire::ReadRequest>("n3");
  answer.chain = request.chain;
  answer.number = request.number;
  answer.result = wire::Result::kMediaError;
  nodes.Deliver("n3", answer);
  Run();
  EXPECT_TRUE(io->done == 1 && absl::IsDataLoss(io->status)) << io->status;
}

TEST_F(VolumeFailoverTest, WritesWaitForEnoughCopiesAndReadsDoNot) {
  volume->SetMinCopies(2);
  LearnOpened(3, {1});
  Write(0, 4096);
  Read(8192, 4096);
  Run();
  Pass(5000);
  volume->OnTick();
  Run();
  nodes.Take<wire::ReadRequest>("n1");
  EXPECT_TRUE(std::ranges::none_of(nodes.At("n1").received, [](const wire::Message& message) {
    return std::holds_alternative<wire::WriteRequest>(message);
  }));
  LearnOpened(4, {2, 1});
  Run();
  EXPECT_EQ(nodes.Take<wire::WriteRequest>("n2").epoch, Epoch(4));
  LearnOpened(5, {3});
  Run();
  EXPECT_EQ(nodes.At("n3").opened, 1);  // for the read
  nodes.At("n3").received.clear();
  volume->SetMinCopies(1);
  Run();
  EXPECT_EQ(nodes.Take<wire::WriteRequest>("n3").epoch, Epoch(5));
}

TEST_F(VolumeFailoverTest, TheOldestRequestKeepsItsAgeAndSaysWhatItWaitsFor) {
  const auto oldest = [&] { return FindOldestRequest(requests).value_or(OldestRequest()); };
  Pass(100);
  const Instant began = reactor.Now();
  volume->Hold(1, LayerId(2), Duration::Seconds(2));
  Write(0, 4096);
  EXPECT_EQ(oldest().wait.cause, Wait::kSnapshot);
  nodes.At("n1").reachable = false;
  volume->Release(1);
  Pass(100);
  Read(0, 4096);
  EXPECT_EQ(oldest().wait.cause, Wait::kConnection);
  EXPECT_EQ(oldest().wait.disk, DiskId(1));
  Learn(Config(IndexOf(0), 3, {2, 3}, false));
  EXPECT_EQ(oldest().wait.cause, Wait::kFailover);
  volume->SetMinCopies(3);
  LearnOpened(3, {2, 3});
  EXPECT_EQ(oldest().wait.cause, Wait::kCopies);
  volume->SetMinCopies(1);
  Run();
  EXPECT_EQ(oldest().wait.cause, Wait::kResponse);
  EXPECT_EQ(oldest().began, began);
  Answer("n2", nodes.Take<wire::WriteRequest>("n2"));
  Run();
  EXPECT_FALSE(oldest().is_write);
  EXPECT_EQ(oldest().wait.disk, DiskId(3));
  volume->End(absl::AbortedError("detached"));
  EXPECT_FALSE(FindOldestRequest(requests));
}

}  // namespace
}  // namespace storpool::client
