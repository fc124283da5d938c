// Commands about iSCSI: what its settings may be, and who serves a target.
#include "lib/metadata/state/iscsi/iscsi.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "lib/api/testing/api_fixture.h"
#include "lib/metadata/state/command_level.h"

namespace storpool::api {
namespace {

using metadata::ErrorName;
using testing::HasSubstr;

constexpr char kExport[] = R"({ initiator: "host" portal_group: "san" volume: "v" })";

class IscsiApiTest : public ApiTest {
 protected:
  // Both clients are controllers, and "v" is exported.
  void SetUp() override {
    ApiTest::SetUp();
    EXPECT_EQ(ErrorName(Change({R"(create_portal_group: "san")"})), "busy");
    ASSERT_TRUE(Call<ChangeAnswer>(ClusterLevelRaiseRequest()).ok());
    ASSERT_EQ(Change({R"(create_portal_group: "san")",
                      R"(add_group_network { of: "san" net: "10.0.0.100/24" })",
                      R"(create_portal { portal_group: "san" ip: "10.0.0.1" controller: 1 })",
                      R"(create_portal { portal_group: "san" ip: "10.0.0.2" controller: 2 })",
                      R"(create_initiator { initiator: "HOST" })", R"(create_target: "v")",
                      std::string("create_export ") + kExport}),
              absl::OkStatus());
  }
  absl::Status Change(const std::vector<std::string>& commands) {
    IscsiChangeRequest request;
    for (const std::string& text : commands) {
      EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, request.add_commands()));
    }
    return Call<ChangeAnswer>(request).status();
  }
  IscsiSettings Settings() { return Call<IscsiListAnswer>(IscsiListRequest())->settings(); }
  uint32_t Controller() { return Settings().targets(0).controller(); }
  absl::Status Keep(uint32_t client, uint32_t generation, uint32_t type) {
    metadata::Command command;
    KeepReservations& keep = *command.mutable_keep_reservations();
    keep.set_volume(Settings().targets(0).volume());
    keep.set_client(client);
    keep.set_generation(generation);
    keep.mutable_reservations()->set_type(type);
    return cluster.Do(command).status();
  }
};

TEST_F(IscsiApiTest, ARefusalForALateControllerNamesARemedyThatWorks) {
  cluster.Run(Duration::Seconds(2));
  cluster.client(Controller()).holds = false;
  VolumeUpdateRequest shrink;
  shrink.set_name("v");
  shrink.set_size_bytes(1 << 20);
  shrink.set_shrink_ok(true);
  ASSERT_EQ(Call<ChangeAnswer>(shrink).status(), absl::OkStatus());
  SnapshotCreateRequest snapshot;
  snapshot.add_volumes()->set_volume("v");
  EXPECT_THAT(Call<SnapshotCreateAnswer>(snapshot).status().ToString(),
              HasSubstr("'iscsi config unexport'"));
  ASSERT_EQ(Change({std::string("delete_export ") + kExport}), absl::OkStatus());
  cluster.Run(Duration::Seconds(2));
  EXPECT_EQ(Call<SnapshotCreateAnswer>(snapshot).status(), absl::OkStatus());
}

TEST_F(IscsiApiTest, AWrongCommandSaysWhyAndUndoesThoseBeforeIt) {
  const std::string before = Settings().DebugString();
  const std::string chap = R"(set_chap { initiator: "host" chap { username: "u" )";
  for (const auto& [command, said] : std::vector<std::pair<std::string, const char*>>{
           {R"(set_base_name: "a b")", "an iSCSI name"},
           {R"(create_portal_group: "san")", "already exists"},
           {R"(delete_portal_group: "san")", "unexport it first"},
           {R"(add_group_network { of: "san" net: "10.0.0.9/16" })", "in that network already"},
           {R"(add_group_network { of: "san" net: "10.0.1.0/24" })", "the whole network"},
           {R"(add_group_network { of: "san" net: "10.0.1.9" })", "with a prefix"},
           {R"(add_group_network { of: "san" net: "fd00::/64" })", "the whole network"},
           {R"(add_group_network { of: "san" net: "fd00::9/127" })", "with a prefix"},
           {R"(add_group_network { of: "san" net: "fe80::9/64" })", "link-local"},
           {R"(add_group_network { of: "san" net: "::1/64" })", "reserved"},
           {R"(create_portal { portal_group: "san" ip: "[fd00::3]" controller: 1 })", "not an IP"},
           {R"(set_base_name: "a_b")", "digits and - . :"},
           {R"(create_initiator { initiator: "a b" })", "digits and _ - . :"},
           {R"(delete_group_network { of: "san" net: "10.0.0.100/24" })", "there are portals"},
           {R"(create_portal { portal_group: "san" ip: "10.0.0.100" controller: 1 })", "already"},
           {R"(create_portal { portal_group: "san" ip: "10.0.1.3" controller: 1 })", "addNet"},
           {R"(create_portal { portal_group: "san" ip: "10.0.0.3" controller: 3 })", "no client 3"},
           {R"(create_portal { portal_group: "san" ip: "10.0.0.3" controller: 1 port: 7 })",
            "3260"},
           {R"(delete_portal { ip: "10.0.0.100" })", "does not exist"},
           {chap + R"(secret: "short" } })", "12 to 255"},
           {chap +
                R"(secret: "0123456789ab" target_username: "t" target_secret: "0123456789ab" }})",
            "choose another"},
           {R"(delete_initiator: "host")", "unexport it first"},
           {R"(create_target: "v")", "a target already"},
           {R"(delete_target: "v")", "is exported"},
           {R"(move_target { volume: "v" controller: 3 })", "lacks a portal"},
           {std::string("create_export ") + kExport, "is already exported"},
           {"", "is empty"}}) {
    EXPECT_THAT(std::string(Change({R"(create_portal_group: "new")", command}).message()),
                HasSubstr(said));
  }
  EXPECT_EQ(Settings().DebugString(), before);
}

TEST_F(IscsiApiTest, AnIpv6AddressIsTheSameInEverySpelling) {
  ASSERT_EQ(Change({R"(add_group_network { of: "san" net: "FD00:0::0100/64" })",
                    R"(create_portal { portal_group: "san" ip: "fd00:0:0::1" controller: 1 })",
                    R"(add_initiator_network { of: "host" net: "FD00:0::/64" })"}),
            absl::OkStatus());
  EXPECT_EQ(Settings().portal_groups(0).addresses(3).ip(), "fd00::100");
  EXPECT_EQ(Settings().portal_groups(0).addresses(4).ip(), "fd00::1");
  EXPECT_EQ(Settings().initiators(0).nets(0), "fd00::/64");
  EXPECT_EQ(
      ErrorName(Change({R"(create_portal { portal_group: "san" ip: "FD00::1" controller: 2 })"})),
      "objectExists");
  EXPECT_EQ(Change({R"(delete_portal { ip: "fd00::0001" })",
                    R"(delete_group_network { of: "san" net: "fd00::0:100/64" })",
                    R"(delete_initiator_network { of: "host" net: "fd00::0/64" })"}),
            absl::OkStatus());
}

class IscsiLevel3Test : public IscsiApiTest {
 protected:
  void SetUp() override {
    ApiTest::SetUp();  // NOLINT(bugprone-parent-virtual-call): the parent raises the level
    metadata::Command raise;
    raise.mutable_raise_cluster_level()->set_to(3);
    ASSERT_TRUE(cluster.Do(raise).ok());
    ASSERT_TRUE(
        Change({R"(create_portal_group: "san")", R"(create_initiator { initiator: "host" })"})
            .ok());
  }
};

// An earlier release may have logged and rejected these, so they must also fail in replay.
TEST_F(IscsiLevel3Test, Ipv6AndUnderscoresWaitForLevel4) {
  const std::vector<std::string> commands = {
      R"(add_group_network { of: "san" net: "fd00::100/64" })",
      R"(add_initiator_network { of: "host" net: "fd00::/64" })",
      R"(create_initiator { initiator: "iqn.1991-05.com.microsoft:SQL_1" })"};
  for (const std::string& text : commands) {
    metadata::Command logged;
    ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(
        text, logged.mutable_change_iscsi()->add_commands()));
    EXPECT_EQ(metadata::LevelOf(logged), 3u) << "it reaches Apply, as in replay";
    EXPECT_THAT(cluster.Do(logged).status().ToString(), HasSubstr("needs feature level 4"));
  }
  ASSERT_TRUE(Call<ChangeAnswer>(ClusterLevelRaiseRequest()).ok());
  ASSERT_EQ(Change(commands), absl::OkStatus());
  EXPECT_EQ(Settings().initiators(1).name(), "iqn.1991-05.com.microsoft:sql_1");
}

TEST_F(IscsiApiTest, SpaceIsLowFromTheFindingUntilTheDisksOfTheVolumeAreBelow80Percent) {
  cluster.AddNode(4);
  const auto is_low_at = [this](uint32_t node, uint64_t permille) {
    cluster.node(node).stored_bytes = cluster.node(node).disks[0].size_bytes() / 1000 * permille;
    cluster.Run(Duration::Seconds(3));
    return Settings().targets(0).space_is_low();
  };
  const auto has_finding = [this] {
    const StatusAnswer status = *Call<StatusAnswer>(StatusRequest());
    return std::ranges::count(status.findings(), "disk-filling", &Finding::kind) > 0;
  };
  EXPECT_FALSE(is_low_at(1, 845));
  EXPECT_FALSE(has_finding());
  EXPECT_TRUE(is_low_at(1, 855));
  EXPECT_TRUE(has_finding());
  EXPECT_TRUE(is_low_at(1, 805));
  EXPECT_FALSE(is_low_at(1, 795));
  EXPECT_FALSE(is_low_at(1, 845));
  EXPECT_FALSE(is_low_at(4, 950)) << "the volume has no copy there";
}

TEST_F(IscsiApiTest, ATargetKeepsItsNamesWhenAnotherVolumeTakesThatOfItsVolume) {
  const IscsiTarget first = Settings().targets(0);
  VolumeUpdateRequest rename;
  rename.set_name("v");
  rename.set_rename("w");
  ASSERT_TRUE(Call<ChangeAnswer>(rename).ok());
  ASSERT_TRUE(cluster.CreateVolume("v").ok());
  ASSERT_TRUE(Change({R"(create_target: "v")", std::string("create_export ") + kExport}).ok());
  const IscsiSettings now = Settings();
  EXPECT_EQ(now.targets(0).name(), first.name());
  EXPECT_EQ(now.targets(0).scsi_name(), first.scsi_name());
  EXPECT_EQ(now.targets(1).name(), first.name() + "-2");
  EXPECT_NE(now.targets(1).scsi_name(), first.scsi_name());
  EXPECT_NE(now.targets(1).controller(), first.controller()) << "they are spread";
}

TEST_F(IscsiApiTest, NoOtherCommandTakesAVolumeFromItsHosts) {
  DetachRequest detach;
  detach.set_volume("v");
  detach.set_client(Controller());
  detach.set_force(true);
  ReassignRequest move;
  move.add_entries()->set_volume("v");
  move.mutable_entries(0)->set_detach_all(true);
  move.mutable_entries(0)->set_force(true);
  VolumeDeleteRequest remove;
  remove.set_name("v");
  EXPECT_THAT(Call<ChangeAnswer>(detach).status().ToString(), HasSubstr("iscsi config unexport"));
  EXPECT_THAT(Call<ChangeAnswer>(move).status().ToString(), HasSubstr("iscsi config unexport"));
  EXPECT_THAT(Call<ChangeAnswer>(remove).status().ToString(), HasSubstr("target delete v"));
  ASSERT_TRUE(Change({std::string("delete_export ") + kExport, R"(delete_target: "v")"}).ok());
  EXPECT_EQ(Call<ChangeAnswer>(remove).status(), absl::OkStatus());
}

TEST_F(IscsiApiTest, ATargetStaysOverANewLeaderAndLeavesWithItsLastPortal) {
  const uint32_t generation = cluster.client(1).Find("v")->generation();
  cluster.RestartLeader();
  admin = std::make_unique<Admin>(cluster.leader(), cluster.reactor.clock(), Admin::Self());
  cluster.Run(Duration::Seconds(10));
  EXPECT_EQ(cluster.client(1).Find("v")->generation(), generation);
  ASSERT_TRUE(Change({R"(delete_portal { ip: "10.0.0.1" })"}).ok());
  EXPECT_EQ(Controller(), 2u);
  EXPECT_EQ(cluster.client(1).Find("v"), nullptr);
  cluster.client(2).Kill(true);
  cluster.Run(Duration::Seconds(1));
  EXPECT_THAT(Call<StatusAnswer>(StatusRequest())->warnings(),
              testing::Contains(HasSubstr("no controller serves")));
}

TEST_F(IscsiApiTest, OnlyTargetsLeaveWhoseControllerCannotListenInTheirGroup) {
  ASSERT_TRUE(Change({R"(create_portal_group: "other")",
                      R"(add_group_network { of: "other" net: "10.0.1.100/24" })",
                      R"(create_portal { portal_group: "other" ip: "10.0.1.1" controller: 1 })"})
                  .ok());
  for (const auto& [ip, controller] : {std::pair{"10.0.1.1", 1u}, {"10.0.0.1", 2u}}) {
    ToMetadata message;
    IscsiReport::Address& said = *message.mutable_controller()->mutable_report()->add_addresses();
    said.set_ip(ip);
    said.set_trouble("it is taken");
    cluster.client(1).Say(message);
    cluster.Run(Duration::Seconds(1));
    EXPECT_EQ(Controller(), controller) << ip;
  }
}

TEST_F(IscsiApiTest, OnlyTheSessionThatServesATargetChangesItsReservations) {
  const uint32_t generation = cluster.client(1).Find("v")->generation();
  EXPECT_TRUE(Keep(1, generation, 3).ok());
  ASSERT_TRUE(Change({R"(move_target { volume: "v" controller: 2 })"}).ok());
  EXPECT_FALSE(Keep(1, generation, 5).ok());
  ASSERT_NE(cluster.client(2).Find("v"), nullptr);
  EXPECT_EQ(cluster.client(2).Find("v")->reservations().type(), 3u);
}

}  // namespace
}  // namespace storpool::api
