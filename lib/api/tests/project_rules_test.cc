// Cases of the rules of projects that random histories (tests/history) do not reach: released
// clusters, names that are used again, and what watchers see.
#include <gmock/gmock.h>

#include "absl/strings/str_cat.h"
#include "lib/api/testing/tenants.h"
#include "lib/backup/state/state.h"
#include "lib/health/findings.h"
#include "lib/metadata/state/access/metadata_use.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/remedy/refusal.h"

namespace storpool::api {
namespace {

using testing::HasSubstr;
using testing::Not;

std::string NewVolume(const std::string& name) {
  return "name: '" + name + "' template_name: 't' size_bytes: 4096 ";
}

TEST(ProjectRulesTest, AReleasedAttachmentAcrossProjectsServesAndIsFound) {
  Tenants t(model::kProjectsLevel);
  t.Must("VolumeCreate", NewVolume("other-a"));
  t.Must("VolumeCreate", NewVolume("other-b"));
  t.Must("Attach", "volume: 'other-a' client: 1");
  t.Must("ClusterLevelRaise", "");
  EXPECT_THAT(
      t.Refusal("Attach", "volume: 'other-b' client: 1", ""),
      HasSubstr("host acme-host of project acme would use volume other-b of project other"));
  t.Must("Attach", "volume: 'other-a' client: 1");
  t.Must("VolumeUpdate", "name: 'other-a' size_bytes: 8192", "other");
  t.Must("ProjectAssign", "project: 'acme' remove: true host: 'acme-host'");
  EXPECT_TRUE(health::OfProjects(t.cluster.leader()).all().empty());
}

TEST(ProjectRulesTest, TheFindingNamesBothProjectsAndTheDetach) {
  Tenants t(model::kProjectsLevel);
  t.Must("VolumeCreate", NewVolume("other-a"));
  t.Must("Attach", "volume: 'other-a' client: 1");
  const health::Findings findings = health::OfProjects(t.cluster.leader());
  ASSERT_EQ(findings.all().size(), 1u);
  EXPECT_EQ(findings.all()[0].text(),
            "host acme-host of project acme can use volume other-a of project other");
  EXPECT_THAT(findings.all()[0].remedies(0).commands(),
              testing::ElementsAre("storpoolctl detach volume other-a client 1"));
}

TEST(ProjectRulesTest, WatchersHearNothingOfAnUndoneCommand) {
  Tenants t;
  t.Must("ProjectUpdate", "name: 'acme' settings { objects: 1 }");
  t.Must("VolumeCreate", NewVolume("acme-a"));
  const uint64_t version = t.cluster.state().version();
  const std::string cluster = t.cluster.state().cluster().SerializeAsString();
  EXPECT_THAT(t.Refusal("VolumeCreate", NewVolume("acme-b")), HasSubstr("objectQuota"));
  EXPECT_THAT(t.cluster.state().records().history.After(version, 10),
              testing::Optional(testing::IsEmpty()));
  EXPECT_EQ(t.cluster.state().cluster().SerializeAsString(), cluster);
}

TEST(ProjectRulesTest, ALaterProjectGetsNoRequestsChangesOrJoinTokensOfAFormerOne) {
  Tenants t;
  metadata::Command join;
  RestrictedJoinRequest& request = *join.mutable_change_restriction()->mutable_join();
  request.set_name("late");
  request.set_token_digest(std::string(32, 'd'));
  request.mutable_claim()->mutable_restriction()->set_project("other");
  request.mutable_claim()->mutable_restriction()->set_project_id(
      metadata::FindProject(t.cluster.state(), "other")->id());
  const uint64_t version = t.cluster.state().version();
  t.Must("VolumeCreate", NewVolume("other-a") + "request_id: '1'", "other");
  t.Must("VolumeDelete", "name: 'other-a' skip_trash: true");
  t.Must("TokenDelete", "name: 'other'");
  t.Must("ProjectDelete", "name: 'other'");
  t.Must("ProjectCreate", "name: 'other'");
  EXPECT_FALSE(t.cluster.state().records().done.contains({"other", "1"}));
  EXPECT_EQ(t.cluster.state().records().history.After(version, 10).has_value(), false);
  EXPECT_THAT(t.cluster.Do(join).status().ToString(), HasSubstr("of a former project"));
  request.mutable_claim()->mutable_restriction()->set_project_id(
      metadata::FindProject(t.cluster.state(), "other")->id());
  EXPECT_EQ(t.cluster.Do(join).status(), absl::OkStatus());
  EXPECT_THAT(t.Refusal("ProjectDelete", "name: 'other'", ""), HasSubstr("host late revoke"));
}

TEST(ProjectRulesTest, ATokenForAHostDoesNotConvertALaterOneOfItsName) {
  Tenants t;
  metadata::Command join;
  RestrictedJoinRequest& request = *join.mutable_change_restriction()->mutable_join();
  request.set_token_digest(std::string(32, 'd'));
  JoinTokenRedeemRequest::Restriction& claim = *request.mutable_claim()->mutable_restriction();
  claim.set_host("hv");
  claim.set_issued_version(t.cluster.state().version());
  t.cluster.AddClient(2, "hv");
  t.cluster.Run(Duration::Seconds(1));
  EXPECT_THAT(t.cluster.Do(join).status().ToString(), HasSubstr("of a former host"));
  claim.set_issued_version(t.cluster.state().version());
  t.cluster.client(2).Kill(true);
  t.cluster.client(2).Start();
  t.cluster.Run(Duration::Seconds(1));
  EXPECT_EQ(t.cluster.Do(join).status(), absl::OkStatus());
}

TEST(ProjectRulesTest, ADeletedPublicSnapshotThatOthersNeedPassesToTheAdmin) {
  Tenants t;
  t.Must("VolumeCreate", NewVolume("other-image"));
  t.Must("VolumeFreeze", "name: 'other-image'");
  t.Must("VolumeUpdate", "name: 'other-image' snapshot: true is_public: true");
  t.Must("VolumeCreate", "name: 'acme-vm' parent: 'other-image'", "acme");
  t.Must("TemplateUpdate", "name: 't' parent: 'other-image'");
  EXPECT_THAT(
      t.Refusal("ProjectDelete", "name: 'other'", ""),
      HasSubstr("\n  snapshot other-image is a template's parent: run 'storpoolctl template "
                "t update parent -'\n  snapshot other-image: run"));
  t.Must("TemplateUpdate", "name: 't' parent: ''");
  t.Must("VolumeDelete", "name: 'other-image' snapshot: true");
  t.Must("TokenDelete", "name: 'other'");
  t.Must("ProjectDelete", "name: 'other'");
  t.Must("ProjectCreate", "name: 'other'");
  EXPECT_EQ(t.cluster.state().records().UseOf("other").all.objects(), 0u);
  EXPECT_THAT(t.Must("VolumeInfo", "name: 'acme-vm'", "acme"), Not(HasSubstr("other")));
}

TEST(ProjectRulesTest, ALongListOfWhatRemainsIsCutBetweenCommands) {
  Tenants t;
  for (int i = 0; i < 30; ++i) {
    t.Must("VolumeCreate", NewVolume(absl::StrCat("other-", i, std::string(190, 'x'))));
  }
  const absl::Status refusal = t.Ask("ProjectDelete", "name: 'other'", "").status();
  EXPECT_THAT(std::string(refusal.message()),
              testing::AllOf(HasSubstr("still has 31 objects; repeat this command"),
                             testing::EndsWith("xx skipTrash'")));
  EXPECT_LT(refusal.message().size(), 1400u);
}

TEST(ProjectRulesTest, AProjectCannotEnrollAVolumeWhoseSnapshotWouldNotFit) {
  Tenants t;
  backup::State state;
  BackupSchedule& schedule = state.schedules["hourly"];
  schedule.set_name("hourly");
  schedule.set_interval_seconds(3600);
  schedule.mutable_retention()->set_last(1);
  ASSERT_EQ(t.Ask(backup::ChangeBetween({}, state), "").status(), absl::OkStatus());
  t.Must("ProjectUpdate", "name: 'acme' settings { snapshot_bytes: 4096 }");
  const std::string tag = "tags { name: 'vc-policy' value: 'hourly' }";
  t.Must("VolumeCreate", NewVolume("acme-a") + tag, "acme");
  t.Must("SnapshotCreate", "volumes { volume: 'acme-a' }", "acme");
  EXPECT_THAT(t.Refusal("VolumeCreate", NewVolume("acme-b") + tag), HasSubstr("schedule hourly"));
  t.Must("VolumeCreate", NewVolume("acme-b") + "tags { name: 'vc-policy' value: 'no' }", "acme");
  EXPECT_THAT(t.Refusal("VolumeUpdate", "name: 'acme-b' " + tag), HasSubstr("schedule hourly"));
  t.Must("VolumeUpdate", "name: 'acme-a' " + tag, "acme");
  t.Must("VolumeUpdate", "name: 'acme-b' " + tag);
}

TEST(ProjectRulesTest, ATransientSnapshotChangesItsOwnerWithItsClone) {
  Tenants t;
  t.Must("VolumeCreate", NewVolume("a"));
  t.Must("VolumeCreate", "name: 'b' base_on: 'a'");
  t.Must("ProjectAssign", "project: 'acme' volume: 'a'");
  t.Must("ProjectAssign", "project: 'other' volume: 'b'");
  EXPECT_EQ(t.cluster.state().records().UseOf("acme").all.objects(), 1u);
  EXPECT_EQ(t.cluster.state().records().UseOf("other").all.objects(), 2u);
}

TEST(ProjectRulesTest, TheOwnerOfACloneCannotReadItsForeignSource) {
  Tenants t;
  for (const char* name : {"plain", "other-a", "acme-a"}) t.Must("VolumeCreate", NewVolume(name));
  t.Must("VolumeCreate", "name: 'added' base_on: 'plain'");
  t.Must("ProjectAssign", "project: 'acme' volume: 'added'");
  t.Must("VolumeCreate", "name: 'acme-b' base_on: 'other-a'");
  t.Must("VolumeCreate", "name: 'acme-c' base_on: 'acme-a'", "acme");
  const auto parent_of = [&t](const std::string& name) {
    const metadata::State& state = t.cluster.state();
    const Line& line = *state.FindLine(state.FindVolume(name)->lineage());
    const uint64_t id = state.FindLayer(line.parent_lineage(), line.parent_layer())->snapshot();
    return "'~" + state.FindVolume(id)->global_id() + "'";
  };
  const auto expect_only_the_own_is_read = [&](const std::string& new_name) {
    for (const std::string clone : {"added", "acme-b"}) {
      const std::string parent = parent_of(clone);
      for (const std::string& refusal :
           {t.Refusal("VolumeCreate", "name: 'acme-x' parent: " + parent),
            t.Refusal("VolumeRevert", absl::StrCat("name: '", clone, "' to_snapshot: ", parent)),
            t.Refusal("VolumeUpdate", "snapshot: true rename: 'acme-x' name: " + parent)}) {
        EXPECT_THAT(refusal, HasSubstr("not of project acme")) << clone;
      }
    }
    t.Must("VolumeCreate", "name: '" + new_name + "' parent: " + parent_of("acme-c"), "acme");
  };
  expect_only_the_own_is_read("acme-d");
  for (const std::string name : {"plain", "other-a", "acme-a"}) {
    t.Must("VolumeDelete", "skip_trash: true name: '" + name + "'");
  }
  expect_only_the_own_is_read("acme-e");
}

TEST(ProjectRulesTest, ASnapshotThatIsTakenOutIsKept) {
  Tenants t;
  t.Must("VolumeCreate", NewVolume("acme-a"));
  t.Must("SnapshotCreate", "volumes { volume: 'acme-a' name: 'acme-s' }", "acme");
  t.Must("VolumeUpdate", "name: 'acme-s' snapshot: true bind: true delete_after_seconds: 20",
         "acme");
  t.Must("VolumeUpdate", "name: 'acme-s' snapshot: true rename: 'kept'");
  t.Must("ProjectAssign", "project: 'acme' remove: true snapshot: 'kept'");
  t.Must("VolumeDelete", "name: 'acme-a' skip_trash: true");
  t.cluster.Run(Duration::Seconds(60));
  EXPECT_EQ(t.cluster.state().FindVolume("kept").status(), absl::OkStatus());
}

TEST(ProjectRulesTest, DeletedSnapshotsThatWaitForADiskCountOnlyBelowLevel6) {
  Tenants t(model::kProjectsLevel);
  t.Must("ProjectUpdate", "name: 'acme' settings { snapshot_bytes: 4096 }");
  t.Must("VolumeCreate", NewVolume("acme-a"));
  const std::string take = "volumes { volume: 'acme-a' name: 'acme-s' }";
  t.Must("SnapshotCreate", take, "acme");
  t.cluster.node(3).Kill(true);
  t.cluster.Run(Duration::Seconds(10));
  t.Must("VolumeDelete", "name: 'acme-s' snapshot: true", "acme");
  EXPECT_THAT(t.Refusal("SnapshotCreate", take), HasSubstr("snapshotQuota"));
  metadata::Command raise;
  raise.mutable_raise_cluster_level()->set_to(metadata::kProjectRulesLevel);
  ASSERT_EQ(t.cluster.Do(raise).status(), absl::OkStatus());
  t.Must("SnapshotCreate", take, "acme");
  t.cluster.RestartLeader();
  EXPECT_EQ(t.cluster.state().volumes().size(), 3u);
  EXPECT_EQ(t.cluster.state().records().UseOf("acme").all.snapshot_bytes(), 4096u);
  t.cluster.node(3).Start();
  t.cluster.Run(Duration::Seconds(60));
  EXPECT_EQ(t.cluster.state().volumes().size(), 2u);
  EXPECT_EQ(t.cluster.state().records().UseOf("acme").all.snapshot_bytes(), 4096u);
}

TEST(ProjectRulesTest, ARekeyOfARevokedHostIsVoidOnceItHasLeftItsProject) {
  Tenants t;
  metadata::Command join;
  RestrictedJoinRequest& request = *join.mutable_change_restriction()->mutable_join();
  const auto rekey = [&](char digest) {
    request.set_token_digest(std::string(32, digest));
    request.mutable_claim()->mutable_restriction()->set_host("acme-host");
    request.mutable_claim()->mutable_restriction()->set_issued_version(t.cluster.state().version());
  };
  rekey('a');
  ASSERT_EQ(t.cluster.Do(join).status(), absl::OkStatus());
  t.Must("HostRevoke", "name: 'acme-host'");
  rekey('b');
  t.Must("ProjectAssign", "project: 'acme' remove: true host: 'acme-host'");
  EXPECT_THAT(t.cluster.Do(join).status().ToString(), HasSubstr("has been revoked since"));
  rekey('c');
  EXPECT_EQ(t.cluster.Do(join).status(), absl::OkStatus());
}

TEST(ProjectRulesTest, NoProjectTakesAllOfTheIscsiSettings) {
  Tenants t;
  t.Must("IscsiChange", "commands { create_initiator { initiator: 'iqn.2026-01.x:a' } }");
  t.Must("ProjectAssign", "project: 'acme' initiator: 'iqn.2026-01.x:a'");
  t.Must("VolumeCreate", NewVolume("other-a"));
  const auto add_networks = [](int first, int count) {
    std::string text;
    for (int i = first; i < first + count; ++i) {
      absl::StrAppend(&text, "commands { add_initiator_network { of: 'iqn.2026-01.x:a' ",
                      "net: 'fd00:1111:2222:3333:4444:5555:6666:", absl::Hex(i + 1), "/128' } }");
    }
    return text;
  };
  t.Must("ProjectUpdate", "name: 'acme' settings { metadata_budget_bytes: 16384 }");
  t.Must("IscsiChange", add_networks(0, 100), "acme");
  EXPECT_THAT(t.Refusal("IscsiChange", add_networks(100, 300)), HasSubstr("budget of 16 KiB"));
  t.Must("ProjectUpdate", "name: 'acme' settings { metadata_budget_bytes: 4000000 }");
  t.Must("IscsiChange", add_networks(100, 700), "acme");  // Its share is 32 KiB.
  // Initiators of no project fill seven eighths.
  const std::string word(255, 'w');
  for (int i = 0; metadata::BytesOf(metadata::IscsiOf(t.cluster.state())) < 7 << 17;) {
    std::string text;
    for (const int end = i + 100; i < end; ++i) {
      absl::StrAppend(&text, "commands { create_initiator { initiator: '", std::string(200, 'i'), i,
                      "' chap { username: '", word, "' secret: '", word, "' } } }");
    }
    ASSERT_EQ(t.Ask("IscsiChange", text, "").status(), absl::OkStatus());
  }
  EXPECT_THAT(t.Refusal("IscsiChange", add_networks(800, 1)), HasSubstr("more than its share"));
  t.Must("IscsiChange", "commands { create_target: 'other-a' }", "other");
  t.Must("IscsiChange", "commands { create_initiator { initiator: 'iqn.2026-01.x:b' } }");
}

TEST(ProjectRulesTest, ReservationsEndWhenTheirVolumeGetsAnotherOwner) {
  Tenants t;
  t.Must("VolumeCreate", NewVolume("plain"));
  t.Must("Attach", "volume: 'plain' client: 1");
  const metadata::Records& r = t.cluster.state().records();
  const uint64_t volume = r.names.at("plain");
  metadata::Command command;
  KeepReservations& keep = *command.mutable_keep_reservations();
  keep.set_volume(volume);
  keep.set_client(1);
  keep.set_generation(r.attachments.Find({volume, 1})->attachment().generation());
  keep.mutable_reservations()->add_registrations()->set_initiator("former");
  ASSERT_EQ(t.cluster.Do(command).status(), absl::OkStatus());
  t.Must("Detach", "volume: 'plain' client: 1");
  ASSERT_TRUE(r.reservations.contains(volume));
  t.Must("ProjectAssign", "project: 'other' volume: 'plain'");
  EXPECT_FALSE(r.reservations.contains(volume));
}

TEST(ProjectRulesTest, ACloneOfAnAttachedVolumeKnowsWhoSetItsTags) {
  Tenants t;
  t.Must("VolumeCreate", NewVolume("acme-a"));
  t.Must("Attach", "volume: 'acme-a' client: 1");
  const std::string rest = "' base_on: 'acme-a' tags { name: 'k' value: 'v' }";
  t.Must("VolumeCreate", "name: 'acme-b" + rest, "acme");
  t.Must("VolumeCreate", "name: 'acme-c" + rest);
  EXPECT_THAT(t.cluster.state().FindVolume("acme-b")->admin_tags(), testing::IsEmpty());
  EXPECT_THAT(t.cluster.state().FindVolume("acme-c")->admin_tags(), testing::ElementsAre("k"));
  t.Must("VolumeUpdate", "name: 'acme-c' tags { name: 'k' value: 'w' }", "acme");
  EXPECT_THAT(t.cluster.state().FindVolume("acme-c")->admin_tags(), testing::IsEmpty());
}

}  // namespace
}  // namespace storpool::api
