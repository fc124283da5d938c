// What control planes need besides the commands: to follow the cluster, to read it in pages, to
// repeat themselves, and not to undo what another one has done.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/api/testing/api_fixture.h"

namespace storpool::api {
namespace {

using metadata::ErrorName;
using testing::ElementsAre;
using testing::HasSubstr;

class ControlPlanesTest : public ApiTest {
 protected:
  void RaiseLevel() { ASSERT_TRUE(Call<ChangeAnswer>(ClusterLevelRaiseRequest()).ok()); }
  static VolumeCreateRequest VolumeNamed(const std::string& name) {
    VolumeCreateRequest create;
    create.set_name(name);
    create.set_template_name("t");
    create.set_size_bytes(1 << 30);
    return create;
  }
  VolumeInfoAnswer Info(const std::string& name) {
    VolumeInfoRequest request;
    request.set_name(name);
    return Call<VolumeInfoAnswer>(request).value_or(VolumeInfoAnswer());
  }
  // What has changed since the last call, or since the test began.
  ChangesAnswer Changes() {
    ChangesRequest request;
    if (position_) *request.mutable_after() = *position_;
    ChangesAnswer answer = Call<ChangesAnswer>(request).value_or(ChangesAnswer());
    position_ = answer.position();
    return answer;
  }
  static std::vector<std::string> NamesOf(const VolumeListAnswer& answer) {
    std::vector<std::string> names;
    for (const VolumeInfoAnswer& info : answer.volumes()) names.push_back(info.volume().name());
    return names;
  }

 private:
  std::optional<ChangesPosition> position_;
};

TEST_F(ControlPlanesTest, APageBeginsWhereTheLastOneEnded) {
  for (const char* name : {"d", "b", "", "c", "a"}) {
    ASSERT_TRUE(Call<VolumeCreateAnswer>(VolumeNamed(name)).ok());
  }
  VolumeListRequest request;
  request.set_page_size(2);
  std::vector<std::string> names;
  int pages = 0;
  do {
    const auto page = Call<VolumeListAnswer>(request);
    ASSERT_TRUE(page.ok()) << page.status();
    for (std::string& name : NamesOf(*page)) names.push_back(std::move(name));
    request.set_page(page->next_page());
    // What comes or goes between two pages moves none of the others.
    if (++pages == 1) {
      ASSERT_TRUE(Call<VolumeCreateAnswer>(VolumeNamed("0")).ok());
    }
  } while (!request.page().empty());
  EXPECT_EQ(pages, 3);
  ASSERT_EQ(names.size(), 6u);
  EXPECT_THAT(names[0], HasSubstr("~"));
  names.erase(names.begin());
  EXPECT_THAT(names, ElementsAre("a", "b", "c", "d", "v"));
  request.set_page("?");
  EXPECT_EQ(ErrorName(Call<VolumeListAnswer>(request).status()), "invalidParam");
}

TEST_F(ControlPlanesTest, AFilterHoldsInAllItsParts) {
  VolumeCreateRequest create = VolumeNamed("db1");
  Tag& tag = *create.add_tags();
  tag.set_name("owner");
  tag.set_value("x");
  ASSERT_TRUE(Call<VolumeCreateAnswer>(create).ok());
  create.set_name("db2");
  create.mutable_tags(0)->set_value("y");
  ASSERT_TRUE(Call<VolumeCreateAnswer>(create).ok());
  Attach(1, "db2");
  VolumeListRequest request;
  VolumeFilter& filter = *request.mutable_filter();
  filter.set_name_prefix("db");
  EXPECT_THAT(NamesOf(*Call<VolumeListAnswer>(request)), ElementsAre("db1", "db2"));
  filter.add_tags()->set_name("owner");
  EXPECT_EQ(Call<VolumeListAnswer>(request)->volumes_size(), 2);
  filter.mutable_tags(0)->set_value("x");
  EXPECT_THAT(NamesOf(*Call<VolumeListAnswer>(request)), ElementsAre("db1"));
  filter.set_client(1);
  EXPECT_EQ(Call<VolumeListAnswer>(request)->volumes_size(), 0);
  filter.clear_tags();
  EXPECT_THAT(NamesOf(*Call<VolumeListAnswer>(request)), ElementsAre("db2"));
  filter.set_template_name("t");
  EXPECT_EQ(Call<VolumeListAnswer>(request)->volumes_size(), 1);
  filter.set_template_name("other");
  EXPECT_EQ(ErrorName(Call<VolumeListAnswer>(request).status()), "objectDoesNotExist");
}

TEST_F(ControlPlanesTest, AttachmentsHavePagesToo) {
  ASSERT_TRUE(Call<VolumeCreateAnswer>(VolumeNamed("w")).ok());
  Attach(1, "w");
  Attach(2, "w");
  Attach(1);
  AttachListRequest request;
  request.set_client(1);
  EXPECT_EQ(Call<AttachListAnswer>(request)->attachments_size(), 2);
  request.set_volume("w");
  EXPECT_EQ(Call<AttachListAnswer>(request)->attachments_size(), 1);
  request = {};
  request.set_page_size(2);
  const auto first = Call<AttachListAnswer>(request);
  EXPECT_EQ(first->attachments_size(), 2);
  request.set_page(first->next_page());
  const auto second = Call<AttachListAnswer>(request);
  EXPECT_EQ(second->attachments_size(), 1);
  EXPECT_EQ(second->next_page(), "");
}

TEST_F(ControlPlanesTest, ARequestThatIsRepeatedIsDoneOnce) {
  VolumeCreateRequest create = VolumeNamed("once");
  create.set_request_id("r1");
  EXPECT_EQ(ErrorName(Call<VolumeCreateAnswer>(create).status()), "busy");  // of level 2
  RaiseLevel();
  const auto made = Call<VolumeCreateAnswer>(create);
  ASSERT_TRUE(made.ok()) << made.status();
  const auto again = Call<VolumeCreateAnswer>(create);
  ASSERT_TRUE(again.ok()) << again.status();
  EXPECT_EQ(again->global_id(), made->global_id());

  VolumeCreateRequest other = VolumeNamed("other");
  other.set_request_id("r1");
  EXPECT_EQ(ErrorName(Call<VolumeCreateAnswer>(other).status()), "invalidParam");

  VolumeUpdateRequest grow;
  grow.set_name("once");
  grow.set_size_add_bytes(1 << 20);
  grow.set_request_id("r2");
  ASSERT_TRUE(Call<ChangeAnswer>(grow).ok());
  ASSERT_TRUE(Call<ChangeAnswer>(grow).ok());
  EXPECT_EQ(Info("once").volume().size_bytes(), (1u << 30) + (1u << 20));

  VolumeDeleteRequest remove;
  remove.set_name("once");
  remove.set_request_id("r3");
  ASSERT_TRUE(Call<ChangeAnswer>(remove).ok());
  EXPECT_TRUE(Call<ChangeAnswer>(remove).ok());
  // The answer to the first one still says what was made.
  EXPECT_EQ(Call<VolumeCreateAnswer>(create)->global_id(), made->global_id());
  EXPECT_EQ(Info("once").volume().name(), "");
}

TEST_F(ControlPlanesTest, WhatFailedIsTriedAgain) {
  RaiseLevel();
  Attach(1);
  cluster.client(1).times_out = true;
  SnapshotCreateRequest request = SnapshotOf("v", "s");
  request.set_request_id("r");
  EXPECT_EQ(ErrorName(Call<SnapshotCreateAnswer>(request).status()), "busy");
  cluster.client(1).times_out = false;
  const auto made = Call<SnapshotCreateAnswer>(request);
  ASSERT_TRUE(made.ok()) << made.status();
  EXPECT_EQ(Call<SnapshotCreateAnswer>(request)->snapshots(0).snapshot_id(),
            made->snapshots(0).snapshot_id());
}

TEST_F(ControlPlanesTest, OfTwoWhoChangeOneVolumeOneIsTold) {
  RaiseLevel();
  VolumeUpdateRequest mine;
  mine.set_name("v");
  mine.set_run_if_version_is(Info("v").version());
  mine.mutable_limits()->set_iops(100);
  VolumeUpdateRequest yours = mine;
  yours.mutable_limits()->set_iops(200);
  ASSERT_TRUE(Call<ChangeAnswer>(mine).ok());
  const auto refused = Call<ChangeAnswer>(yours);
  EXPECT_EQ(ErrorName(refused.status()), "runIfVersionIsMismatch");
  EXPECT_THAT(std::string(refused.status().message()), HasSubstr("volume v"));
  EXPECT_EQ(Info("v").volume().limits().iops(), 100u);
  VolumeDeleteRequest remove;
  remove.set_name("v");
  remove.set_run_if_version_is(yours.run_if_version_is());
  EXPECT_EQ(ErrorName(Call<ChangeAnswer>(remove).status()), "runIfVersionIsMismatch");
  remove.set_run_if_version_is(Info("v").version());
  EXPECT_TRUE(Call<ChangeAnswer>(remove).ok());
}

TEST_F(ControlPlanesTest, AttachingAVolumeDoesNotChangeItsVersion) {
  const std::string version = Info("v").version();
  Attach(1);
  EXPECT_EQ(Info("v").version(), version);
}

TEST_F(ControlPlanesTest, TextInTagsWaitsForLevelFour) {
  VolumeUpdateRequest update;
  update.set_name("v");
  Tag& tag = *update.add_tags();
  tag.set_name("owner");
  for (int i = 0; i < 199; ++i) *tag.mutable_value() += "ü";
  for (const uint32_t level : {3, 4}) {
    metadata::Command raise;
    raise.mutable_raise_cluster_level()->set_to(level);
    ASSERT_TRUE(cluster.Do(raise).ok());
    EXPECT_EQ(Call<ChangeAnswer>(update).ok(), level == 4);
  }
  EXPECT_EQ(cluster.state().FindVolume("v")->tags(0).value(), tag.value());
  *tag.mutable_value() += "x";
  EXPECT_TRUE(absl::IsInvalidArgument(Call<ChangeAnswer>(update).status()));
}

TEST_F(ControlPlanesTest, SlashesInTagsWaitForTheLevel) {
  VolumeUpdateRequest request;
  request.set_name("v");
  Tag& tag = *request.add_tags();
  tag.set_name("csi.example.org/owner");
  tag.set_value("a/b");
  EXPECT_EQ(ErrorName(Call<ChangeAnswer>(request).status()), "busy");
  RaiseLevel();
  ASSERT_TRUE(Call<ChangeAnswer>(request).ok());
  EXPECT_EQ(Info("v").volume().tags(0).name(), "csi.example.org/owner");
}

TEST_F(ControlPlanesTest, AClientIsFoundByItsName) {
  const std::string name = cluster.state().FindClient(2)->name();
  AttachRequest attach;
  attach.set_volume("v");
  attach.set_client_name(name);
  ASSERT_TRUE(Call<AttachAnswer>(attach).ok());
  EXPECT_EQ(Call<AttachListAnswer>(AttachListRequest())->attachments(0).client(), 2u);
  DetachRequest detach;
  detach.set_volume("v");
  detach.set_client_name("nobody");
  EXPECT_EQ(ErrorName(Call<ChangeAnswer>(detach).status()), "objectDoesNotExist");
  detach.set_client_name(name);
  EXPECT_TRUE(Call<ChangeAnswer>(detach).ok());
}

TEST_F(ControlPlanesTest, ChangesAreSeenOnceEachAsItIs) {
  EXPECT_EQ(Changes().changes_size(), 0);
  ASSERT_TRUE(Call<VolumeCreateAnswer>(VolumeNamed("w")).ok());
  ASSERT_TRUE(Call<VolumeCreateAnswer>(VolumeNamed("x")).ok());
  VolumeDeleteRequest remove;
  remove.set_name("x");
  ASSERT_TRUE(Call<ChangeAnswer>(remove).ok());
  const ChangesAnswer answer = Changes();
  ASSERT_EQ(answer.changes_size(), 2);
  EXPECT_EQ(answer.changes(0).volume().volume().name(), "w");
  EXPECT_FALSE(answer.changes(0).gone());
  EXPECT_EQ(answer.changes(1).volume().volume().name(), "x");
  EXPECT_TRUE(answer.changes(1).gone());
  EXPECT_EQ(Changes().changes_size(), 0);

  Attach(1);
  const ChangesAnswer attached = Changes();
  ASSERT_EQ(attached.changes_size(), 1);
  EXPECT_EQ(attached.changes(0).attachment().volume_name(), "v");
  EXPECT_NE(attached.changes(0).attachment().device(), "");
}

TEST_F(ControlPlanesTest, WhoHasReadAListGoesOnFromThere) {
  const auto list = Call<VolumeListAnswer>(VolumeListRequest());
  ASSERT_TRUE(Call<VolumeCreateAnswer>(VolumeNamed("w")).ok());
  ChangesRequest request;
  request.set_after_generation(list->generation());
  request.add_kinds(ChangesRequest::VOLUMES);
  const auto since = Call<ChangesAnswer>(request);
  ASSERT_EQ(since->changes_size(), 1);
  EXPECT_EQ(since->changes(0).volume().volume().name(), "w");
  request.set_after_generation(since->generation() + 1);
  EXPECT_TRUE(Call<ChangesAnswer>(request)->list_anew());
}

TEST_F(ControlPlanesTest, WhoWaitsHearsOfServicesAndAlarms) {
  Changes();
  ChangesRequest request;
  request.set_wait_seconds(60);
  request.add_kinds(ChangesRequest::SERVICES);
  request.add_kinds(ChangesRequest::ALARMS);
  absl::StatusOr<ChangesAnswer> heard;
  admin->Call(request, [&](absl::StatusOr<ChangesAnswer> answer) { heard = std::move(answer); });
  ASSERT_TRUE(Call<VolumeCreateAnswer>(VolumeNamed("w")).ok());
  EXPECT_FALSE(heard.ok());
  cluster.client(2).Kill(false);
  cluster.Run(Duration::Seconds(1));
  ASSERT_TRUE(heard.ok());
  ASSERT_EQ(heard->changes_size(), 1);
  EXPECT_EQ(heard->changes(0).service().kind(), "client");
  EXPECT_EQ(heard->changes(0).service().id(), 2u);
  EXPECT_FALSE(heard->changes(0).service().up());

  *request.mutable_after() = heard->position();
  cluster.leader().AddAlarm("node 1", "it is warm");
  const auto alarm = Call<ChangesAnswer>(request);
  ASSERT_EQ(alarm->changes_size(), 1);
  EXPECT_EQ(alarm->changes(0).alarm().text(), "it is warm");
}

}  // namespace
}  // namespace storpool::api
