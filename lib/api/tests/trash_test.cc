// The trash as the API shows it: names, retention, and what is purged when.
#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>

#include <string>
#include <vector>

#include "lib/api/testing/api_fixture.h"

namespace storpool::api {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class TrashTest : public ApiTest {
 protected:
  template <class Request>
  absl::StatusOr<AnswerOf<Request>> Try(const std::string& text = "") {
    Request request;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &request));
    return Call<AnswerOf<Request>>(request);
  }
  template <class Request>
  AnswerOf<Request> Must(const std::string& text = "") {
    const auto answer = Try<Request>(text);
    EXPECT_EQ(answer.status(), absl::OkStatus()) << text;
    return answer.value_or(AnswerOf<Request>());
  }
  void DeleteIntoTrash() {
    Must<ClusterLevelRaiseRequest>();
    Must<SettingsUpdateRequest>("settings { trash_retention_seconds: 900 }");
    Must<VolumeDeleteRequest>("name: 'v'");
  }
  void CreateAndDelete(const std::string& name, const std::string& template_name = "t") {
    ASSERT_TRUE(cluster.CreateVolume(name, template_name).ok());
    Must<VolumeDeleteRequest>("name: '" + name + "'");
  }
  std::vector<std::string> Trash() {
    const TrashListAnswer answer = Must<TrashListRequest>();
    std::vector<std::string> names;
    for (const auto& one : answer.volumes()) names.push_back(one.volume().name());
    return names;
  }
  void UseNewLeader() {
    admin = std::make_unique<Admin>(cluster.leader(), cluster.reactor.clock(), Admin::Self());
  }
  void Pass(int seconds) { cluster.Run(Duration::Seconds(seconds)); }
  // Much faster, because nodes and clients are silent for most of it.
  void Skip(int seconds) {
    Pass(10);
    for (int i = 10; i < seconds; ++i) cluster.reactor.AdvanceBy(Duration::Seconds(1));
  }
};

TEST_F(TrashTest, IsOffByDefaultAndWaitsForTheLevel) {
  metadata::Command raise;
  raise.mutable_raise_cluster_level()->set_to(3);
  ASSERT_TRUE(cluster.Do(raise).ok());
  EXPECT_THAT(
      Try<SettingsUpdateRequest>("settings { trash_retention_seconds: 1 }").status().ToString(),
      HasSubstr("feature level 4"));
  Must<ClusterLevelRaiseRequest>();
  Must<VolumeDeleteRequest>("name: 'v'");
  EXPECT_THAT(Try<VolumeUndeleteRequest>("name: 'v'").status().ToString(), HasSubstr("is off"));
}

TEST_F(TrashTest, OtherCallsSeeADeletedVolume) {
  ASSERT_TRUE(Call<SnapshotCreateAnswer>(SnapshotOf("v", "s")).ok());
  const Volume before = cluster.state().FindVolume("v").value();
  ChangesRequest watch;
  watch.add_kinds(ChangesRequest::VOLUMES);
  *watch.mutable_after() = Call<ChangesAnswer>(watch).value().position();
  DeleteIntoTrash();
  EXPECT_THAT(Must<VolumeListRequest>().volumes(), IsEmpty());
  EXPECT_THAT(Must<SpaceListRequest>().all(), IsEmpty());
  EXPECT_EQ(Must<VolumeStatusRequest>().volumes_size(), 1);
  EXPECT_EQ(Must<StatusRequest>().volumes(), 0u);
  EXPECT_EQ(Must<TemplateListRequest>().templates(0).volumes(), 0u);
  EXPECT_EQ(Must<VolumeInfoRequest>("name: 's'").on_volume(), "-");
  EXPECT_TRUE(absl::IsNotFound(
      Try<AttachRequest>("client: 1 volume: '~" + before.global_id() + "'").status()));
  const ChangesAnswer seen = Call<ChangesAnswer>(watch).value();
  ASSERT_EQ(seen.changes_size(), 1);
  EXPECT_TRUE(seen.changes(0).gone());
  EXPECT_EQ(seen.changes(0).volume().volume().name(), "v");
  Must<VolumeUndeleteRequest>("name: 'v'");
  EXPECT_EQ(cluster.state().FindVolume("v").value().DebugString(), before.DebugString());
}

TEST_F(TrashTest, TheNameIsFreeAtOnce) {
  const std::string first = "name: '~" + cluster.state().FindVolume("v").value().global_id() + "'";
  DeleteIntoTrash();
  CreateAndDelete("v");
  ASSERT_TRUE(cluster.CreateVolume("v").ok());
  EXPECT_THAT(Try<TrashPurgeRequest>("name: 'v'").status().ToString(), HasSubstr("2 volumes"));
  EXPECT_THAT(Try<VolumeUndeleteRequest>(first).status().ToString(), HasSubstr("rename NEW"));
  EXPECT_FALSE(Try<VolumeUndeleteRequest>(first + " rename: 'a b'").ok());
  Must<VolumeUndeleteRequest>(first + " rename: 'w'");
  Must<TrashPurgeRequest>("name: 'v'");
  Must<VolumeDeleteRequest>("name: 'v' skip_trash: true");
  Must<VolumeDeleteRequest>("name: 'w'");
  EXPECT_FALSE(Try<TrashPurgeRequest>().ok());
  EXPECT_THAT(Trash(), ElementsAre("w"));
  Must<TrashPurgeRequest>("all: true");
  EXPECT_THAT(cluster.state().volumes(), IsEmpty());
}

TEST_F(TrashTest, AVolumeOutlivesItsTemplateAndKeepsItsGroup) {
  DeleteIntoTrash();
  Must<TemplateDeleteRequest>("name: 't'");
  EXPECT_THAT(Try<PlacementGroupDeleteRequest>("name: 'default'").status().ToString(),
              HasSubstr("'trash purge ~"));
  Must<VolumeUndeleteRequest>("name: 'v'");
  Attach(1);
}

TEST_F(TrashTest, TheRetentionIgnoresClockRestartAndLaterSettings) {
  DeleteIntoTrash();
  Must<SettingsUpdateRequest>("settings { trash_retention_seconds: 0 }");
  cluster.clock.wrong_by_seconds = 1000000;
  Skip(200);
  cluster.RestartLeader();
  UseNewLeader();
  Skip(680);
  EXPECT_THAT(Trash(), ElementsAre("v"));
  Skip(90);
  EXPECT_THAT(Trash(), IsEmpty());
  EXPECT_THAT(cluster.state().volumes(), IsEmpty());
}

TEST_F(TrashTest, NothingExpiresUnconfirmedAfterARestore) {
  DeleteIntoTrash();
  cluster.RestoreFrom(cluster.TakeBackup());
  UseNewLeader();
  EXPECT_FALSE(Try<TrashConfirmRequest>().ok());
  for (const uint32_t id : {1, 2, 3}) cluster.node(id).Start();
  Skip(1000);
  EXPECT_THAT(Trash(), ElementsAre("v"));
  Must<TrashConfirmRequest>();
  Pass(2);
  EXPECT_THAT(Trash(), IsEmpty());
}

TEST_F(TrashTest, AnEarlyPurgeSparesOtherDisksAndWaitsForItsSpace) {
  metadata::FakeNode& node = cluster.AddNode(4);
  Pass(1);
  Must<PlacementGroupUpdateRequest>("name: 'small' add_disks: 40");
  Must<TemplateCreateRequest>("name: 'small' replication: 1 place_all: 'small'");
  const uint64_t size = node.disks[0].size_bytes();
  node.stored_bytes = size - size / 100 * 5;
  node.drops = false;
  Pass(5);
  DeleteIntoTrash();
  for (const char* name : {"x", "y", "z"}) CreateAndDelete(name, "small");
  Pass(5);
  EXPECT_THAT(Trash(), ElementsAre("v", "x", "y", "z"));
  node.stored_bytes += 2000;  // With the expected growth, more than one volume's 4096 bytes.
  Pass(30);
  EXPECT_THAT(Trash(), ElementsAre("v", "z"));
}

}  // namespace
}  // namespace storpool::api
