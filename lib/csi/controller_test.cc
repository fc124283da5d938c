// The controller over a whole metadata in memory, with each of its commands lost in turn.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>

#include "lib/api/testing/api_fixture.h"
#include "lib/api/testing/error_of.h"
#include "lib/csi/parameters.h"
#include "lib/csi/publishing.h"
#include "lib/csi/snapshots.h"
#include "lib/csi/volumes.h"

namespace storpool::csi {
namespace {

using Code = absl::StatusCode;
using testing::HasSubstr;

class ControllerTest : public api::ApiTest, public Cluster {
 protected:
  void SetUp() override {
    ApiTest::SetUp();
    EXPECT_THAT(Name().status().ToString(), HasSubstr("metadata level raise"));
    ASSERT_TRUE(Cluster::Call(ClusterLevelRaiseRequest()).ok());
  }

  absl::Status Ask(const google::protobuf::Message& request,
                   google::protobuf::Message& answer) override {
    const absl::Status lost = StatusForCsi(ApiError());
    if (--steps_left_ == 0) return lost;
    const std::shared_ptr<google::protobuf::Message> given(answer.New());
    const auto ended = std::make_shared<std::optional<absl::Status>>();
    admin->Run(request, given, {}, [ended](absl::Status status) { *ended = std::move(status); });
    if (--steps_left_ == 0) return lost;  // and metadata is still at it
    while (!ended->has_value()) cluster.Run(Duration::Millis(50));
    const absl::Status status = ended->value_or(lost);
    answer.CopyFrom(*given);
    return status.ok() ? status : StatusForCsi(api::ErrorOf(status));
  }
  absl::StatusOr<std::string> Name() override { return NameIfFit(*this); }

  // Cut off at a step, then repeated as a sidecar does.
  template <class Call, class Request>
  auto Surely(int step, Call call, const Request& request) {
    steps_left_ = step;
    auto response = call(inventory_, request);
    was_cut_ = was_cut_ || steps_left_ == 0;
    steps_left_ = -1;
    for (int i = 0;
         i < 20 && (absl::IsUnavailable(response.status()) || absl::IsAborted(response.status()));
         ++i) {
      response = call(inventory_, request);
      cluster.Run(Duration::Millis(100));
    }
    return std::move(response).value();
  }

  static CreateVolumeRequest Creating(const std::string& name, int64_t size_bytes = 1 << 20) {
    CreateVolumeRequest request;
    request.set_name(name);
    request.mutable_capacity_range()->set_required_bytes(size_bytes);
    request.add_volume_capabilities()->mutable_block();
    request.mutable_volume_capabilities(0)->mutable_access_mode()->set_mode(
        VolumeCapability::SINGLE_NODE_WRITER);
    return request;
  }
  std::string Create(const std::string& name) {
    return CreateVolume(inventory_, Creating(name)).value().volume().volume_id();
  }
  static ControllerPublishVolumeRequest Publishing(const std::string& id, const std::string& node) {
    ControllerPublishVolumeRequest request;
    request.set_volume_id(id);
    request.set_node_id(node);
    *request.mutable_volume_capability() = Creating("").volume_capabilities(0);
    return request;
  }
  static ControllerUnpublishVolumeRequest Unpublishing(const std::string& id,
                                                       const std::string& node) {
    ControllerUnpublishVolumeRequest request;
    request.set_volume_id(id);
    request.set_node_id(node);
    return request;
  }
  static VolumeRequest About(const std::string& id) {
    VolumeRequest request;
    request.set_volume_id(id);
    return request;
  }
  size_t Ours() { return ListUnclaimed(inventory_, {}).value().size(); }

  int steps_left_ = -1;
  bool was_cut_ = true;
  Inventory inventory_{*this, "k"};
};

TEST_F(ControllerTest, EachCallThatIsCutOffAtAnyStepAndRepeatedDoesItsWorkOnce) {
  int step = 0;
  while (std::exchange(was_cut_, false)) {
    SCOPED_TRACE(++step);
    const std::string id = Surely(step, CreateVolume, Creating("one")).volume().volume_id();
    Surely(step, Publish, Publishing(id, "1"));
    cluster.Run(Duration::Millis(300));
    CreateVolumeRequest cloning = Creating("two");
    *cloning.mutable_volume_content_source()->mutable_volume() = About(id);
    const Volume clone = Surely(step, CreateVolume, cloning).volume();
    EXPECT_EQ(clone.content_source().volume().volume_id(), id);
    CreateSnapshotRequest single;
    single.set_name("single");
    single.set_source_volume_id(id);
    SnapshotRequest snapshot;
    snapshot.set_snapshot_id(Surely(step, CreateSnapshot, single).snapshot().snapshot_id());
    CreateVolumeGroupSnapshotRequest both;
    both.set_name("both");
    for (const std::string& one : {id, clone.volume_id()}) both.add_source_volume_ids(one);
    GroupSnapshotRequest group;
    group.set_group_snapshot_id(
        Surely(step, CreateGroup, both).group_snapshot().group_snapshot_id());
    ASSERT_EQ(Ours(), 5u);
    Surely(step, Unpublish, Unpublishing(id, "1"));
    Surely(step, DeleteVolume, About(id));
    EXPECT_EQ(CreateVolume(inventory_, cloning).value().volume().volume_id(), clone.volume_id())
        << "its source is gone";
    EXPECT_EQ(GetSnapshot(inventory_, snapshot).value().snapshot().source_volume_id(), id);
    Surely(step, DeleteSnapshot, snapshot);
    Surely(step, DeleteGroup, group);
    Surely(step, DeleteVolume, About(clone.volume_id()));
    ASSERT_EQ(Ours(), 0u);
    ASSERT_TRUE(cluster.state().attachments().empty());
    cluster.Run(Duration::Seconds(1));
  }
  EXPECT_GT(step, 10);
}

class Level3Test : public ControllerTest {
 protected:
  void SetUp() override {
    ApiTest::SetUp();  // NOLINT(bugprone-parent-virtual-call): the parent raises to the maximum.
    metadata::Command raise;
    raise.mutable_raise_cluster_level()->set_to(3);
    ASSERT_TRUE(cluster.Do(raise).ok());
  }
};

TEST_F(Level3Test, ASingleWriterIsExclusiveWithoutALock) {
  const std::string id = Create("one");
  ASSERT_TRUE(Publish(inventory_, Publishing(id, "1")).ok());
  EXPECT_EQ(Publish(inventory_, Publishing(id, "2")).status().code(), Code::kFailedPrecondition);
}

TEST_F(ControllerTest, OnlyRawBlockGoesToTwoWriters) {
  const std::string id = Create("one");
  ASSERT_TRUE(Publish(inventory_, Publishing(id, "1")).ok());
  ControllerPublishVolumeRequest second = Publishing(id, "2");
  EXPECT_EQ(Publish(inventory_, second).status().code(), Code::kFailedPrecondition);
  EXPECT_EQ(Publish(inventory_, Publishing(id, "77")).status().code(), Code::kNotFound);
  EXPECT_EQ(DeleteVolume(inventory_, About(id)).status().code(), Code::kFailedPrecondition);
  second.mutable_volume_capability()->mutable_access_mode()->set_mode(
      VolumeCapability::MULTI_NODE_MULTI_WRITER);
  EXPECT_THAT(Publish(inventory_, second).status().ToString(), HasSubstr("write lock"));
  ASSERT_TRUE(Unpublish(inventory_, Unpublishing(id, "1")).ok());
  for (const char* node : {"1", "2"}) {
    second.set_node_id(node);
    EXPECT_TRUE(Publish(inventory_, second).ok());
  }
  EXPECT_THAT(ListVolumes(inventory_, {}).value().entries(0).status().published_node_ids(),
              testing::ElementsAre("1", "2"));
  second.mutable_volume_capability()->mutable_mount();
  EXPECT_EQ(Publish(inventory_, second).status().code(), Code::kInvalidArgument);
}

TEST_F(ControllerTest, AnUnpublishTakesItFromWhoHoldsItStandsStillOrIsDead) {
  const std::string id = Create("one");
  metadata::FakeClient& client = cluster.client(1);
  const std::pair<std::function<void()>, Duration> cases[] = {
      {[&] { client.holds_open = "one"; }, Duration::Seconds(1)},
      {[&] { client.mute = true; }, Duration::Seconds(3)},
      {[&] { client.Kill(true); }, Duration::Seconds(1)}};
  for (const auto& [trouble, limit] : cases) {
    ASSERT_TRUE(Publish(inventory_, Publishing(id, "1")).ok());
    cluster.Run(Duration::Millis(300));
    trouble();
    cluster.Run(Duration::Millis(50));
    const Instant began = cluster.clock.Now();
    EXPECT_EQ(Unpublish(inventory_, Unpublishing(id, "1")).status(), absl::OkStatus());
    EXPECT_LT(cluster.clock.Now() - began, limit);
    EXPECT_TRUE(cluster.state().attachments().empty());
  }
}

TEST_F(ControllerTest, WhatIsNotOursIsNeitherTouchedNorTaken) {
  const std::string id = cluster.state().FindVolume("v")->global_id();
  EXPECT_THAT(DeleteVolume(inventory_, About(id)).status().ToString(),
              HasSubstr("update tag csi=k"));
  EXPECT_TRUE(DeleteVolume(inventory_, About("v")).ok()) << "an id is no name";
  EXPECT_EQ(CreateVolume(inventory_, Creating("v")).status().code(), Code::kAlreadyExists);
  EXPECT_TRUE(cluster.state().FindVolume("v").ok());
  EXPECT_EQ(Create("\xc3\xa4 / list"), Create("\xc3\xa4 / list"));
  EXPECT_EQ(Ours(), 1u);
  EXPECT_TRUE(ListUnclaimed(Inventory(*this, "other"), {}).value().empty());
}

TEST_F(ControllerTest, ClassesSayTemplateLimitsAndClaim) {
  CreateVolumeRequest request = Creating("one", 1'000'000'001);
  Parameters& parameters = *request.mutable_parameters();
  parameters["template"] = "none";
  EXPECT_THAT(CreateVolume(inventory_, request).status().ToString(),
              HasSubstr("one of the cluster's: t"));
  parameters["template"] = "t";
  parameters["iops"] = "100";
  parameters["csi.storage.k8s.io/pvc/namespace"] = "shop";
  parameters["csi.storage.k8s.io/pvc/name"] = "db";
  (*request.mutable_mutable_parameters())["bw"] = "2M";
  const Volume made = CreateVolume(inventory_, request).value().volume();
  EXPECT_EQ(made.capacity_bytes(), 1'000'001'536);
  ControllerModifyVolumeRequest modify;
  modify.set_volume_id(made.volume_id());
  (*modify.mutable_mutable_parameters())["iops"] = "200";
  ASSERT_TRUE(ModifyVolume(inventory_, modify).ok());
  (*modify.mutable_mutable_parameters())["iops"] = "300";
  (*modify.mutable_mutable_parameters())["speed"] = "1";
  EXPECT_EQ(ModifyVolume(inventory_, modify).status().code(), Code::kInvalidArgument);
  const storpool::Volume kept = *cluster.state().FindVolume("one");
  EXPECT_EQ(kept.limits().iops(), 200u);
  EXPECT_EQ(kept.limits().bandwidth_bytes(), 2u << 20);
  EXPECT_EQ(TagOf(kept, kClaimTag), "shop/db");

  CreateVolumeRequest other = Creating("two");
  *other.mutable_volume_content_source()->mutable_volume() = About(made.volume_id());
  EXPECT_EQ(CreateVolume(inventory_, other).status().code(), Code::kOutOfRange);
  *other.mutable_accessibility_requirements()->add_requisite() = TopologyOf("far.away");
  EXPECT_EQ(CreateVolume(inventory_, other).status().code(), Code::kResourceExhausted);
}

class SizesTest : public ControllerTest {
 protected:
  Volume Formatted(const std::string& name, int64_t size_bytes, const std::string& file_system) {
    CreateVolumeRequest request = Creating(name, size_bytes);
    request.mutable_volume_capabilities(0)->mutable_mount()->set_fs_type(file_system);
    return CreateVolume(inventory_, request).value().volume();
  }
  // A snapshot reports the claim's size, and can be restored as raw block of that size.
  void ExpectRestorable(const std::string& id, int64_t claimed_bytes, int64_t size_bytes) {
    const std::string name = "n" + std::to_string(++names_);
    CreateSnapshotRequest taking;
    taking.set_name("of-" + name);
    taking.set_source_volume_id(id);
    const Snapshot snapshot = CreateSnapshot(inventory_, taking).value().snapshot();
    EXPECT_EQ(snapshot.size_bytes(), claimed_bytes);
    CreateVolumeRequest restoring = Creating(name, claimed_bytes - 8192);
    restoring.mutable_volume_content_source()->mutable_snapshot()->set_snapshot_id(
        snapshot.snapshot_id());
    EXPECT_EQ(CreateVolume(inventory_, restoring).status().code(), Code::kOutOfRange);
    restoring.mutable_capacity_range()->set_required_bytes(claimed_bytes);
    EXPECT_EQ(CreateVolume(inventory_, restoring).value().volume().capacity_bytes(), size_bytes);
    EXPECT_EQ(ClaimedBytes(*cluster.state().FindVolume(name)), claimed_bytes);
  }

  int names_ = 0;
};

TEST_F(SizesTest, ASnapshotFitsAClaimOfTheSameSizeAlsoAfterGrowth) {
  const std::string id = Formatted("one", 256 << 20, "xfs").volume_id();
  ExpectRestorable(id, 256 << 20, 300 << 20);
  const std::pair<int64_t, int64_t> sizes[] = {
      {1'000'000'000, 1'000'001'536}, {1'000'100'001, 1'000'103'936}, {1 << 30, 1 << 30}};
  for (const auto& [claimed, size] : sizes) {
    ControllerExpandVolumeRequest growing;
    growing.set_volume_id(id);
    growing.mutable_capacity_range()->set_required_bytes(claimed);
    EXPECT_EQ(ExpandVolume(inventory_, growing).value().capacity_bytes(), size);
    ExpectRestorable(id, claimed, size);
  }
  EXPECT_EQ(TagOf(*cluster.state().FindVolume("one"), kPaddingTag), "");
}

TEST_F(SizesTest, AnUntaggedVolumeOfAnOlderReleaseIsRestoredAtItsDecimalSize) {
  const std::string id = Formatted("old", 1'000'001'536, "ext4").volume_id();
  ASSERT_EQ(TagOf(*cluster.state().FindVolume("old"), kPaddingTag), "");
  ExpectRestorable(id, 1'000'000'000, 1'000'001'536);
}

TEST_F(SizesTest, AVolumeIsLargeEnoughForItsFileSystem) {
  EXPECT_EQ(Formatted("xfs", 1, "xfs").capacity_bytes(), 300 << 20);
  EXPECT_EQ(Formatted("xfs", 1, "xfs").capacity_bytes(), 300 << 20) << "repeated";
  EXPECT_EQ(Formatted("ext4", 1, "ext4").capacity_bytes(), 8 << 20);
  EXPECT_EQ(Formatted("any", 1, "").capacity_bytes(), 8 << 20);
  CreateVolumeRequest request = Creating("raw", 1);
  EXPECT_EQ(CreateVolume(inventory_, request).value().volume().capacity_bytes(), 4096);
  request.set_name("limited");
  request.mutable_volume_capabilities(0)->mutable_mount()->set_fs_type("xfs");
  request.mutable_capacity_range()->set_limit_bytes(256 << 20);
  EXPECT_EQ(CreateVolume(inventory_, request).status().code(), Code::kOutOfRange);
}

TEST(CodesTest, WhatMayHaveBeenDoneIsNeverFinal) {
  ApiError error;
  error.set_name("busy");
  error.set_unanswered(true);
  EXPECT_EQ(StatusForCsi(error).code(), Code::kUnavailable);
  CapacityRange range;
  range.set_required_bytes(INT64_MAX);
  EXPECT_EQ(SizeWithin(range, 0).status().code(), Code::kOutOfRange);
}

TEST_F(ControllerTest, OneReaderOfAFileSystemMayReplayItsJournal) {
  cluster.AddClient(8);
  cluster.Run(Duration::Millis(300));
  const std::string id = Create("shared");
  const auto reading = [&id](const std::string& node) {
    ControllerPublishVolumeRequest request = Publishing(id, node);
    request.mutable_volume_capability()->mutable_mount();
    request.mutable_volume_capability()->mutable_access_mode()->set_mode(
        VolumeCapability::MULTI_NODE_READER_ONLY);
    return request;
  };
  const uint64_t volume = inventory_.Find(id, Inventory::Kind::kVolume).value().id();
  const auto rights = [&](uint32_t client) {
    return cluster.state().attachments().at({volume, client}).attachment().rights();
  };
  for (int step = 1; std::exchange(was_cut_, false); ++step) {
    SCOPED_TRACE(step);
    for (const char* node : {"1", "8", "1", "8"}) {
      EXPECT_TRUE(Surely(step, Publish, reading(node)).publish_context().contains(kReadOnlyKey));
    }
    EXPECT_EQ(rights(1), READ_WRITE);
    EXPECT_EQ(rights(8), READ_ONLY);
    EXPECT_EQ(Publish(inventory_, Publishing(id, "1")).status().code(), Code::kAlreadyExists);
    for (const char* node : {"1", "8"}) Surely(step, Unpublish, Unpublishing(id, node));
    // The former replayer is now a writer, and excludes readers.
    Surely(step, Publish, Publishing(id, "1"));
    EXPECT_EQ(Publish(inventory_, reading("8")).status().code(), Code::kFailedPrecondition);
    Surely(step, Unpublish, Unpublishing(id, "1"));
  }
}

}  // namespace
}  // namespace storpool::csi
