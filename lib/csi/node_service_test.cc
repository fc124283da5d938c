#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>

#include "lib/csi/driver.h"
#include "lib/csi/mount_table.h"
#include "lib/csi/testing/fake_host.h"

namespace storpool::csi {
namespace {

using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;

class NodeServiceTest : public testing::Test, public env::LogSink, public Claims {
 protected:
  NodeServiceTest() {
    stage_.set_volume_id(FakeHost::kId);
    stage_.set_staging_target_path("/staged");
    stage_.mutable_volume_capability()->mutable_mount();
    stage_.mutable_volume_capability()->mutable_access_mode()->set_mode(
        VolumeCapability::SINGLE_NODE_MULTI_WRITER);
  }
  bool Enabled(env::LogLevel) const override { return false; }
  void Log(env::LogLevel, std::string_view, std::string_view) override {}
  bool Take(const std::string& subject) override { return taken_.insert(subject).second; }
  void Release(const std::string& subject) override { taken_.erase(subject); }

  absl::Status Stage() { return node_.Stage(stage_).status(); }
  absl::Status Publish(const std::string& path, bool read_only = false) {
    NodePublishVolumeRequest request;
    request.set_volume_id(FakeHost::kId);
    request.set_staging_target_path("/staged");
    request.set_target_path(path);
    request.set_readonly(read_only);
    *request.mutable_volume_capability() = stage_.volume_capability();
    return node_.Publish(request).status();
  }
  static VolumePathRequest At(const std::string& path, const std::string& id = FakeHost::kId) {
    VolumePathRequest request;
    request.set_volume_id(id);
    request.set_path(path);
    return request;
  }
  // "PATH:NUMBER" of each mount; a cover has 0.
  std::vector<std::string> Table() const {
    std::vector<std::string> table;
    table.reserve(host_.mounts.size());
    for (const Mount& mount : host_.mounts)
      table.push_back(mount.path + ":" + std::to_string(mount.device_number));
    return table;
  }

  FakeHost host_;
  NodeService node_{host_, *this, "ext4"};
  NodeStageVolumeRequest stage_;
  std::set<std::string> taken_;
};

TEST_F(NodeServiceTest, TheSiteOfItsHostIsATopologySegment) {
  host_.status.set_cluster_name("local.one");
  EXPECT_EQ(node_.GetInfo({}).value().accessible_topology().segments_size(), 1);
  host_.status.set_site("east");
  const Topology topology = node_.GetInfo({}).value().accessible_topology();
  EXPECT_EQ(topology.segments().at("libstorpool.csi/site"), "east");
  EXPECT_EQ(topology.segments().at("libstorpool.csi/cluster"), "local.one");
}

TEST_F(NodeServiceTest, PowerIsLostAtEachStepAndTheNextCallsEndWell) {
  int step = 0;
  for (bool was_cut = true; was_cut;) {
    host_ = FakeHost();
    host_.steps_left = ++step;
    was_cut = !Stage().ok() || !Publish("/pod").ok();
    const bool was_made = host_.first_block == "TYPE=ext4\n";
    const int writes = host_.writes;
    host_.mounts.clear();
    host_.steps_left = -1;
    ASSERT_EQ(Stage(), absl::OkStatus()) << step;
    ASSERT_EQ(Publish("/pod"), absl::OkStatus()) << step;
    EXPECT_EQ(host_.writes == writes, was_made) << step;
    EXPECT_THAT(Table(), ElementsAre("/staged:1", "/pod:1"));
  }
  EXPECT_GT(step, 12);
}

TEST_F(NodeServiceTest, OnlyWhatIsBlankIsWritten) {
  for (int step = 1; host_.first_block.empty(); ++step) {
    host_.steps_left = step;
    EXPECT_FALSE(Stage().ok());
  }
  std::string mark_of_another = host_.first_block;
  mark_of_another.replace(mark_of_another.find("a.b.1"), 5, "a.b.2");
  const std::pair<std::function<void()>, const char*> cases[] = {
      {[&] { host_.status.clear_devices(); }, "has no block device at client 7"},
      {[&] { host_.is_readable = false; }, "cannot read"},
      {[&] { host_.rest = "ino"; }, "holds data but no known file system"},
      {[&] { host_.first_block = mark_of_another; }, "holds data but no known file system"},
      {[&] { host_.first_block = "TYPE=crypto_LUKS\n"; }, "holds crypto_LUKS"},
      {[&] { host_.status.mutable_devices(0)->set_read_only(true); }, "empty and read only"},
      {[&] { host_.first_block = "TYPE=ext4\n", host_.codes["e2fsck"] = 4; }, "by hand"}};
  for (const auto& [prepare, text] : cases) {
    host_ = FakeHost();
    prepare();
    EXPECT_THAT(Stage().ToString(), HasSubstr(text));
    EXPECT_EQ(host_.writes, 0) << text;
    EXPECT_TRUE(host_.mounts.empty());
  }
}

TEST_F(NodeServiceTest, ACloneIsGrownAndAReaderIsNeitherCheckedNorReplayed) {
  host_.first_block = "TYPE=xfs\n";
  host_.rest = "inodes";
  ASSERT_EQ(Stage(), absl::OkStatus());
  EXPECT_THAT(host_.ran, ElementsAre("blkid", "xfs_growfs"));
  EXPECT_THAT(host_.mount_options, Contains("nouuid"));
  host_.mounts.clear();
  host_.ran.clear();
  host_.first_block = "TYPE=ext4\n";
  host_.status.mutable_devices(0)->set_read_only(true);
  ASSERT_EQ(Stage(), absl::OkStatus());
  EXPECT_THAT(host_.ran, ElementsAre("blkid"));
  EXPECT_THAT(host_.mount_options, ElementsAre("ro"));
}

TEST_F(NodeServiceTest, NoPodGetsADeadMountOrTheFolderBelowIt) {
  ASSERT_EQ(Publish("/old"), absl::OkStatus());
  host_.is_in_use = true;
  (*stage_.mutable_publish_context())[kFirstGenerationKey] = "2";
  EXPECT_TRUE(absl::IsUnavailable(Stage())) << "the client has not heard that the volume was away";
  host_.Attach(2);
  ASSERT_EQ(Publish("/new"), absl::OkStatus());
  EXPECT_THAT(Table(), ElementsAre("/old:0", "/staged:2", "/new:2"));
  EXPECT_TRUE(node_.Unpublish(At("/old")).ok());
  EXPECT_THAT(Table(), ElementsAre("/staged:2", "/new:2"));
}

TEST_F(NodeServiceTest, ADeviceCountsOnlyIfTheClientNamesItWhileItIsHeld) {
  host_.comes_back_when_held = 3;
  ASSERT_EQ(Stage(), absl::OkStatus());
  EXPECT_THAT(Table(), ElementsAre("/staged:3"));
}

TEST_F(NodeServiceTest, MountsOutliveAClientThatStartsAgain) {
  ASSERT_EQ(Publish("/pod"), absl::OkStatus());
  const Driver driver("0", nullptr, &node_, *this, *this);
  host_.status.mutable_devices(0)->set_served(false);
  driver.Sweep();
  host_.status.clear_devices();
  host_.status.set_makes_devices(false);
  driver.Sweep();
  EXPECT_THAT(Table(), ElementsAre("/staged:1", "/pod:1"));
  host_.status.set_makes_devices(true);
  driver.Sweep();
  EXPECT_THAT(Table(), ElementsAre("/pod:0", "/staged:0"));
}

TEST_F(NodeServiceTest, AnUnstageIsOkOnlyWhenNothingIsLeft) {
  ASSERT_EQ(Publish("/pod"), absl::OkStatus());
  EXPECT_TRUE(absl::IsAlreadyExists(Publish("/pod", true)));
  host_.mounts.push_back(host_.mounts.back());
  EXPECT_TRUE(node_.Unpublish(At("/pod", "a.b.9")).ok());
  host_.is_in_use = true;
  EXPECT_FALSE(node_.Unstage(At("/staged")).ok());
  EXPECT_EQ(host_.mounts.size(), 3u);
  host_.is_in_use = false;
  EXPECT_THAT(node_.Unstage(At("/staged")).status().ToString(), HasSubstr("still mounted at /pod"));
  EXPECT_TRUE(node_.Unpublish(At("/pod")).ok());
  EXPECT_TRUE(node_.Unstage(At("/staged")).ok());
  EXPECT_TRUE(host_.mounts.empty());
}

TEST_F(NodeServiceTest, ASecondCallAboutAVolumeIsAborted) {
  const Driver driver("0", nullptr, &node_, *this, *this);
  const auto serve = [&](const std::string& method) {
    return driver.Serve("/csi.v1." + method, stage_.SerializeAsString(),
                        [](const std::string&) { return true; });
  };
  EXPECT_EQ(serve("Node/NodeStageVolume"), absl::OkStatus());
  EXPECT_TRUE(taken_.empty());
  Take("a.b.1 on this node");
  EXPECT_TRUE(absl::IsAborted(serve("Node/NodeStageVolume")));
  EXPECT_TRUE(absl::IsUnimplemented(serve("Controller/CreateVolume")));
  stage_.set_volume_id("../../a");
  EXPECT_TRUE(absl::IsNotFound(serve("Node/NodeStageVolume")));
}

TEST(MountTableTest, OursAreKnownByTheirDeviceFiles) {
  const std::vector<Mount> mounts = ParseMounts(
      "1 0 43:32 / /a\\040b ro,noatime shared:1 - ext4 /dev/storpool-csi/7/a.b.1 rw\n"
      "2 0 0:5 /storpool-csi/7/a.b.2//deleted /raw rw - devtmpfs udev rw\n"
      "3 0 8:1 /storpool-csi/7/a.b.3 /of-a-pod rw - xfs /dev/sda1 rw\n"
      "4 0 0:9 / /gone ro - tmpfs storpool-csi-gone ro\n"
      "5 0 short\n");
  ASSERT_EQ(mounts.size(), 4u);
  EXPECT_EQ(std::tie(mounts[0].path, mounts[0].client, mounts[0].volume_id, mounts[0].device_number,
                     mounts[0].read_only),
            std::make_tuple("/a b", 7u, "a.b.1", DeviceNumber(43, 32), true));
  EXPECT_TRUE(mounts[1].is_raw && mounts[1].volume_id == "a.b.2");
  EXPECT_EQ(mounts[2].volume_id, "");
  EXPECT_TRUE(mounts[3].is_cover);
}

TEST_F(NodeServiceTest, NoReaderMountsBeforeTheJournalIsReplayed) {
  host_.first_block = "TYPE=ext4\n";
  host_.rest = "inodes";
  host_.needs_replay = true;
  (*stage_.mutable_publish_context())[kReadOnlyKey] = "true";
  host_.status.mutable_devices(0)->set_read_only(true);
  EXPECT_TRUE(absl::IsUnavailable(Stage()));
  EXPECT_TRUE(host_.mounts.empty());
  host_.status.mutable_devices(0)->set_read_only(false);
  ASSERT_EQ(Stage(), absl::OkStatus());
  EXPECT_FALSE(host_.needs_replay);
  ASSERT_EQ(Publish("/pod"), absl::OkStatus());
  for (const Mount& mount : host_.mounts) EXPECT_TRUE(mount.read_only) << mount.path;
}

}  // namespace
}  // namespace storpool::csi
