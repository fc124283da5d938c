// Moves between two templates on different nodes: refused, cancelled, limited, and shown truly.
#include <map>
#include <memory>
#include <set>
#include <string>

#include "absl/strings/match.h"
#include "gtest/gtest.h"
#include "lib/metadata/state/volumes/move_source.h"
#include "lib/sim/api_call.h"
#include "tests/sim/moves_fixture.h"

namespace storpool::sim {
namespace {

TEST_F(MovesTest, ADestinationThatCannotTakeWritesIsRefused) {
  short_disks_ = {Disk(3)};
  scene_.Run(2);
  EXPECT_TRUE(absl::IsResourceExhausted(MoveTo("new")));
  short_disks_.clear();
  scene_.Run(2);  // A disk that stops counts with its last report.
  TemplateUpdateRequest two;
  two.set_name("new");
  two.set_min_copies(2);
  ASSERT_EQ(scene_.Call(two).status(), absl::OkStatus());
  scene_.Stop({3});
  EXPECT_TRUE(Says(MoveTo("new"), "fewer than the 2 copies of minCopies"));
  scene_.Stop({4});
  EXPECT_TRUE(Says(MoveTo("new"), "template new, is down"));
  scene_.Detach("m");
  EXPECT_TRUE(Says(MoveTo("new"), "template new, is down"));
  scene_.Attach("m");
  EXPECT_TRUE(scene_.Holds({1}, "m"));
}

TEST_F(MovesTest, AnotherClientGoesOnWhenTheCopierLosesItsNodes) {
  ASSERT_NO_FATAL_FAILURE(BeginSlowMove());
  const std::string copier =
      absl::StrCat("client", scene_.state().fills().begin()->second.client());
  for (const char* node : {"node3", "node4"})
    scene_.cluster().FailLink(copier, node, env::LinkFault::kNoRoute);
  Limit(0);
  EXPECT_TRUE(AwaitCopies());
  scene_.cluster().Heal();
  EXPECT_TRUE(scene_.Holds({1}, "m"));
}

TEST_F(MovesTest, AClientThatOnlyMetadataDoesNotHearIsNotFenced) {
  scene_.cluster().site().control.CutOff("client11", true);
  EXPECT_TRUE(Says(MoveTo("new"), "client 11 still uses the volume, but does not reach metadata"));
  scene_.cluster().metadata().Crash(/*power_lost=*/false);  // The link is then down, not silent.
  scene_.cluster().metadata().Start();
  scene_.Run(10);
  EXPECT_TRUE(Says(MoveTo("new"), "client 11 still uses the volume"));
  scene_.WriteRound(2, "m");
  SnapshotCreateRequest snapshot;
  snapshot.add_volumes()->set_volume("m");
  EXPECT_TRUE(Says(scene_.Call(snapshot).status(), "client 11 still uses the volume"));
  scene_.WriteRound(3, "m");
  scene_.cluster().site().control.CutOff("client11", false);
  scene_.Run(10);
  Snapshot("later");
  EXPECT_TRUE(scene_.Holds({1, 2, 3}, "m"));
}

TEST_F(MovesTest, TheDestinationIsCheckedAgainAtTheSwitch) {
  const uint64_t source = Get().lineage();
  scene_.cluster().SetLateness(ControlNetwork::kMetadata, "client11", Duration::Millis(500));
  VolumeUpdateRequest request;
  request.set_name("m");
  request.set_template_name("new");
  const auto answer = AskApi(scene_.cluster().metadata(), scene_.cluster().events(), request);
  ASSERT_TRUE(scene_.Await([&] { return scene_.state().HasOperation(source); }));
  for (const int node : {3, 4}) scene_.node(node).Crash(/*power_lost=*/false);
  ASSERT_TRUE(scene_.Await([&] { return answer->came; }));
  EXPECT_TRUE(Says(answer->status, "template new, is down"));
  EXPECT_EQ(Get().lineage(), source);
  scene_.WriteRound(2, "m");
  EXPECT_TRUE(scene_.Holds({1, 2}, "m"));
}

TEST_F(MovesTest, ACancelCopiesBackOnlyWhatHasChanged) {
  const uint64_t source = Get().lineage();
  ASSERT_NO_FATAL_FAILURE(BeginSlowMove());
  const uint64_t destination = Get().lineage();
  scene_.WriteRound(2, "m");
  for (const uint64_t at : {kBulkAt, kBulkAt + kBulkBytes - kMib}) {  // copied already, and not yet
    ASSERT_EQ(scene_.Do(block::BlockOp::kTrim, at, kMib, 0, "m"), absl::OkStatus());
  }
  ASSERT_EQ(Cancel(), absl::OkStatus());
  EXPECT_EQ(Get().template_name(), "old");
  copied_bytes_ = 0;
  scene_.WriteRound(3, "m");
  ASSERT_TRUE(AwaitGone(destination));
  EXPECT_LE(copied_bytes_, 2 * RecoveryScene::kChunks * kBlockBytes);
  EXPECT_EQ(scene_.state().Ancestors(Get().lineage()), std::vector<uint64_t>{source});
  scene_.Stop({3, 4});
  EXPECT_EQ(Shown().status(), "up");
  EXPECT_TRUE(scene_.Holds({1, 2, 3}, "m"));
  EXPECT_EQ(ReadAt(kBulkAt), 0);
  EXPECT_EQ(ReadAt(kBulkAt + kMib), 77);
  EXPECT_EQ(ReadAt(kBulkAt + kBulkBytes - kMib), 0);
  EXPECT_TRUE(Says(Cancel(), "no unfinished move"));

  VolumeRebaseRequest rebase;
  rebase.set_name("m");
  ASSERT_EQ(scene_.Call(rebase).status(), absl::OkStatus());
  EXPECT_TRUE(AwaitGone(source));
  EXPECT_TRUE(scene_.Holds({1, 2, 3}, "m"));
}

TEST_F(MovesTest, MovingBackCancelsAlsoAfterAResizeAndASnapshot) {
  ASSERT_NO_FATAL_FAILURE(BeginSlowMove());
  const uint64_t destination = Get().lineage();
  VolumeUpdateRequest resize;
  resize.set_name("m");
  resize.set_shrink_ok(true);
  for (const uint64_t size : {kBulkAt + kMib, RecoveryScene::kChunks * kChunkBytes}) {
    resize.set_size_bytes(size);
    ASSERT_EQ(scene_.Call(resize).status(), absl::OkStatus());
    scene_.Run(1);
  }
  scene_.WriteRound(2, "m");
  ASSERT_EQ(MoveTo("old"), absl::OkStatus());
  ASSERT_TRUE(scene_.state().fills().at(Get().lineage()).returns());
  Snapshot("during");
  ASSERT_TRUE(AwaitCopies());
  EXPECT_EQ(Shown().source_kept_by().size(), 1);
  VolumeDeleteRequest remove;
  remove.set_name("during");
  remove.set_snapshot(true);
  ASSERT_EQ(scene_.Call(remove).status(), absl::OkStatus());
  ASSERT_TRUE(AwaitGone(destination));
  EXPECT_EQ(ReadAt(kBulkAt), 77);
  EXPECT_EQ(ReadAt(kBulkAt + kMib), 0) << "the shrink has cut it off";
  EXPECT_EQ(scene_.Read(1, 1, "m"), 0);
  EXPECT_EQ(scene_.Read(1, 2, "m"), 2);
}

TEST_F(MovesTest, TheDestinationStaysUntilTheNodesKnowThatItIsSkipped) {
  ASSERT_NO_FATAL_FAILURE(BeginSlowMove());
  const uint64_t destination = Get().lineage();
  ASSERT_EQ(Cancel(), absl::OkStatus());
  for (const char* node : {"node1", "node2"}) {
    scene_.cluster().SetLateness(ControlNetwork::kMetadata, node, Duration::Millis(1500));
  }
  ASSERT_TRUE(AwaitCopies());
  EXPECT_FALSE(scene_.state().FindLine(destination)->dropped());
  EXPECT_TRUE(AwaitGone(destination));
}

TEST_F(MovesTest, AfterTheLossOfItsDestinationAVolumeReturnsWithoutItsLastWrites) {
  ASSERT_NO_FATAL_FAILURE(BeginSlowMove());
  scene_.WriteRound(2, "m");
  scene_.Stop({3, 4});
  EXPECT_TRUE(Says(Cancel(), "'volume m cancelMove discardWrites yes'"));
  EXPECT_TRUE(Says(Cancel(/*discard_writes=*/true), "detach it first"));
  scene_.Detach("m");
  ASSERT_EQ(Cancel(/*discard_writes=*/true), absl::OkStatus());
  scene_.Attach("m");
  EXPECT_EQ(Shown().status(), "up");
  EXPECT_TRUE(scene_.Holds({1}, "m"));
  EXPECT_EQ(ReadAt(kBulkAt + kBulkBytes - kMib), 77);
}

TEST_F(MovesTest, AVolumeWhoseDestinationWasRecoveredEmptyCanStillReturn) {
  ASSERT_NO_FATAL_FAILURE(BeginSlowMove());
  scene_.WriteRound(2, "m");
  ASSERT_EQ(Cancel(), absl::OkStatus());
  ASSERT_EQ(MoveTo("new"), absl::OkStatus());
  EXPECT_TRUE(Lose({3, 4}).can_discard_move());
  EXPECT_TRUE(absl::StrContains(scene_.FindingOf("fill-waits").value_or(Finding()).DebugString(),
                                "volume m cancelMove discardWrites yes"));
  ASSERT_NO_FATAL_FAILURE(RecoverOnThird("new"));
  EXPECT_TRUE(Shown().reason().starts_with("some ranges were lost")) << Shown().reason();
  scene_.Detach("m");
  ASSERT_EQ(Cancel(/*discard_writes=*/true), absl::OkStatus());
  scene_.Attach("m");
  EXPECT_TRUE(scene_.Holds({1}, "m"));
  EXPECT_EQ(ReadAt(kBulkAt + kBulkBytes - kMib), 77);
}

// Whether the first move is cancelled before the second begins.
class SecondMoveTest : public MovesTest, public testing::WithParamInterface<bool> {};

TEST_P(SecondMoveTest, TheLossOfItsDestinationKeepsTheWritesOfTheFirst) {
  ASSERT_NO_FATAL_FAILURE(BeginSlowMove());
  scene_.WriteRound(2, "m");
  ASSERT_EQ(GetParam() ? Cancel() : absl::OkStatus(), absl::OkStatus());
  const std::string kept = Get().template_name();
  ASSERT_EQ(MoveTo("third"), absl::OkStatus());
  scene_.WriteRound(3, "m");
  scene_.Stop({5, 6});
  scene_.Detach("m");
  ASSERT_EQ(Cancel(/*discard_writes=*/true), absl::OkStatus());
  EXPECT_EQ(Get().template_name(), kept);
  scene_.Attach("m");
  EXPECT_TRUE(scene_.Holds({1, 2}, "m"));
  Limit(0);
  ASSERT_TRUE(AwaitCopies());
  scene_.Stop(GetParam() ? std::vector{3, 4} : std::vector{1, 2});
  EXPECT_TRUE(scene_.Holds({1, 2}, "m"));
  EXPECT_EQ(ReadAt(kBulkAt + kBulkBytes - kMib), 77);
}

INSTANTIATE_TEST_SUITE_P(Cancelled, SecondMoveTest, testing::Bool());

TEST_F(MovesTest, AMoveIsCancelledWhenItsDestinationFills) {
  ASSERT_NO_FATAL_FAILURE(BeginSlowMove());
  const uint64_t destination = Get().lineage();
  scene_.WriteRound(2, "m");
  short_disks_ = {Disk(4)};
  ASSERT_TRUE(AwaitGone(destination));
  EXPECT_EQ(Get().template_name(), "old");
  EXPECT_TRUE(absl::StrContains(scene_.cluster().metadata().leader().live().alarms().back().text(),
                                "the move of volume m is being cancelled"));
  EXPECT_TRUE(scene_.Holds({1, 2}, "m"));
}

TEST_F(MovesTest, ItsCopyWaitsIfTheSourceHasNoSpaceEither) {
  ASSERT_NO_FATAL_FAILURE(BeginSlowMove());
  short_disks_ = {Disk(1), Disk(4)};
  scene_.Run(5);
  copied_bytes_ = 0;
  scene_.Run(30);
  EXPECT_EQ(copied_bytes_, 0u);
  EXPECT_TRUE(absl::StrContains(scene_.FindingOf("fill-waits").value_or(Finding()).text(),
                                "disk 401 is nearly full"));
  short_disks_ = {Disk(1)};
  EXPECT_TRUE(AwaitCopies());
  EXPECT_EQ(Get().template_name(), "new");
}

TEST_F(MovesTest, AllMovesTogetherObeyTheBackgroundLimit) {
  scene_.Create("n", "old");
  scene_.Attach("n");
  WriteBulk("n");
  WriteBulk();
  Limit(2 * kMib);
  const Instant began = scene_.cluster().world().now();
  for (const char* volume : {"m", "n"}) ASSERT_EQ(MoveTo("new", volume), absl::OkStatus());
  ASSERT_TRUE(AwaitCopies());
  const Duration took = scene_.cluster().world().now() - began;
  EXPECT_GE(took, Duration::Seconds(14));
  EXPECT_LE(took, Duration::Seconds(20));
}

TEST_F(MovesTest, AThinVolumeTakesAsManyRequestsAsItsData) {
  constexpr uint64_t kSize = uint64_t{8} << 40;
  scene_.Create("thin", "old", kSize);
  scene_.Attach("thin");
  WriteBulk("thin", kSize / 2 + kBlockBytes);
  ASSERT_EQ(scene_.Do(block::BlockOp::kWrite, kSize - kBlockBytes, kBlockBytes, 5, "thin"),
            absl::OkStatus());
  const uint64_t source = Get("thin").lineage();
  reads_ = 0;
  ASSERT_EQ(MoveTo("new", "thin"), absl::OkStatus());
  ASSERT_TRUE(AwaitGone(source));
  EXPECT_LT(reads_, 1000u);  // Each round of seeks asks all chains, and may be repeated.
  EXPECT_EQ(copied_bytes_, kBulkBytes + kBlockBytes);
  EXPECT_EQ(scene_.Read(kSize / kChunkBytes - 1, kBlocksPerChunk - 1, "thin"), 5);
}

TEST_F(MovesTest, AVolumeIsAsHealthyAsTheWorstTableThatItReads) {
  Snapshot("base");
  VolumeCreateRequest clone;
  clone.set_name("clone");
  clone.set_parent("base");
  clone.set_template_name("new");
  ASSERT_EQ(scene_.Call(clone).status(), absl::OkStatus());
  ASSERT_NO_FATAL_FAILURE(BeginSlowMove());
  for (const auto& [node, word] : {std::pair(1, "degraded"), {2, "down"}}) {
    scene_.Stop({node});
    for (const char* volume : {"m", "clone"}) {
      EXPECT_EQ(Shown(volume).status(), word);
      EXPECT_TRUE(Shown(volume).reason().starts_with("it also reads from template old"));
    }
    const TrafficListAnswer traffic = scene_.Call(TrafficListRequest()).value();
    EXPECT_EQ(
        std::ranges::find(traffic.volumes(), "m", &TrafficListAnswer::OfVolume::name)->status(),
        word);
  }
  EXPECT_TRUE(absl::StrContains(scene_.FindingOf("fill-waits").value_or(Finding()).text(),
                                "chains of template old are down"));
}

TEST_F(MovesTest, ABlockedDrainNamesTheSnapshotThatKeepsAPlace) {
  Snapshot("before");
  ASSERT_EQ(MoveTo("new"), absl::OkStatus());
  ASSERT_TRUE(AwaitCopies());
  VolumeUpdateRequest update;
  update.set_name("before");
  update.set_snapshot(true);
  update.set_template_name("new");
  ASSERT_EQ(scene_.Call(update).status(), absl::OkStatus());
  TemplateDeleteRequest remove;
  remove.set_name("old");
  ASSERT_EQ(scene_.Call(remove).status(), absl::OkStatus());
  PlacementGroupUpdateRequest group;
  group.set_name("old");
  group.add_remove_disks(Disk(1));
  ASSERT_EQ(scene_.Call(group).status(), absl::OkStatus());
  scene_.Run(10);
  const std::string& why = scene_.cluster().metadata().leader().live().relocation_blocked();
  EXPECT_TRUE(why.ends_with("or move or delete snapshot before")) << why;
}

TEST_F(MovesTest, AFinishedMoveNamesTheSnapshotsThatKeepItsSource) {
  Snapshot("before");
  ASSERT_NO_FATAL_FAILURE(BeginSlowMove());
  Snapshot("during");
  EXPECT_EQ(Shown().work(), "filling");
  ASSERT_TRUE(AwaitCopies());
  Snapshot("after");
  const VolumeStatus shown = Shown();
  EXPECT_EQ(shown.work(), "");
  EXPECT_TRUE(shown.reason().ends_with("are deleted: before, during")) << shown.reason();
}

}  // namespace
}  // namespace storpool::sim
