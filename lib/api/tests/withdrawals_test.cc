// Withdrawals of access: when they are answered, and that no kind of restore undoes them.
#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/metadata/leader/testing/fake_cluster.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/restore/backup.h"

namespace storpool::api {
namespace {

using metadata::ContinueFrom;
using testing::HasSubstr;

// A locked cluster of three nodes. Project "acme" has a token, the volume "v", the host of client 2
// and the initiator "a", to which "v" is exported. Client 1 is the controller.
class WithdrawalsTest : public testing::Test {
 protected:
  void Build(uint32_t level = model::kWholeCopyLevel) {
    cluster.options.keys = [this] { return keys; };
    cluster.Standard();
    for (const uint32_t id : {1, 2, 3}) cluster.AddClient(id, absl::StrCat("host", id));
    cluster.Run(Duration::Millis(200));
    NewAdmin();
    Log(absl::StrCat("raise_cluster_level { to: ", level, " }"));
    for (const uint32_t id : {1, 2, 3}) cluster.client(id).Start();
    cluster.Run(Duration::Seconds(1));
    Log("lock {}");
    Do<ProjectCreateRequest>("name: 'acme'");
    Do<ProjectCreateRequest>("name: 'beta'");
    Log("create_token { digest: 'd' token { name: 't' role: ACCESS_ROLE_READ project: 'acme' } }");
    for (const std::string name : {"v", "w"}) EXPECT_TRUE(cluster.CreateVolume(name).ok());
    cluster.Run(Duration::Seconds(1));
    Do<SnapshotCreateRequest>("volumes { volume: 'w' name: 's' }");
    Do<VolumeUpdateRequest>("name: 's' snapshot: true is_public: true");
    Iscsi("create_portal_group: 'san'");
    Iscsi("add_group_network { of: 'san' net: '10.0.0.100/24' }");
    Iscsi("create_portal { portal_group: 'san' ip: '10.0.0.1' controller: 1 }");
    for (const std::string name : {"a", "b"})
      Iscsi("create_initiator { initiator: '" + name + "' }");
    for (const std::string name : {"v", "w"}) Iscsi("create_target: '" + name + "'");
    for (const std::string member : {"volume: 'v'", "initiator: 'a'", "host: 'host2'"}) {
      Do<ProjectAssignRequest>("project: 'acme' " + member);
    }
    Iscsi("create_export " + Export("v", "a"));
    Iscsi("create_export " + Export("w", "b"));
    cluster.Run(Duration::Seconds(2));
  }
  static std::string Export(const std::string& volume, const std::string& initiator) {
    return "{ portal_group: 'san' volume: '" + volume + "' initiator: '" + initiator + "' }";
  }
  void NewAdmin() {
    Admin::Self self;
    self.keys = cluster.options.keys;
    admin = std::make_unique<Admin>(cluster.leader(), cluster.reactor.clock(), self);
  }
  void Log(const std::string& text) {
    metadata::Command command;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &command)) << text;
    EXPECT_EQ(cluster.Do(command).status(), absl::OkStatus()) << text;
  }
  template <class Request>
  void Begin(const std::string& text, std::optional<AnswerOf<Request>>& answer,
             const std::string& id = "") {
    Request request;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &request)) << text;
    const auto take = [&answer, text](const absl::StatusOr<AnswerOf<Request>>& given) {
      EXPECT_EQ(given.status(), absl::OkStatus()) << text;
      answer = given.value_or(AnswerOf<Request>());
    };
    static_cast<Commands&>(*admin).Call(request, {take, metadata::Caller().WithRequestId(id)});
  }
  template <class Request>
  AnswerOf<Request> Do(const std::string& text = "", const std::string& id = "") {
    std::optional<AnswerOf<Request>> answer;
    const Instant began = cluster.reactor.Now();
    Begin<Request>(text, answer, id);
    for (int i = 0; i < 1000 && !answer; ++i) cluster.Run(Duration::Millis(50));
    EXPECT_TRUE(answer.has_value()) << text;
    took = cluster.reactor.Now() - began;
    return answer.value_or(AnswerOf<Request>());
  }
  ChangeAnswer Iscsi(const std::string& command) {
    ChangeAnswer answer = Do<IscsiChangeRequest>("commands { " + command + " }");
    if (took >= kAnswerTime) took = took - kAnswerTime;  // Fake controllers never report.
    return answer;
  }
  void LoseTwoNodes() {
    for (const uint32_t id : {2, 3}) cluster.node(id).Kill(true);
    cluster.Run(Duration::Seconds(10));
  }
  void Restore(const std::string& backup, ContinueFrom from) {
    cluster.StopLeader();
    for (const uint32_t id : {1, 2, 3}) cluster.node(id).Kill(false);
    for (const uint32_t id : {1, 2, 3}) cluster.client(id).Kill(false);
    cluster.store = cluster.own_store = env::MemoryKeyValueStore();
    cluster.medium = env::MemoryLogMedium();
    ASSERT_EQ(metadata::Restore(backup, cluster.store, from), absl::OkStatus());
    cluster.StartLeader();
    for (const uint32_t id : {1, 2, 3}) cluster.node(id).Start();
    cluster.client(1).Start();
    cluster.Run(Duration::Seconds(15));
    ASSERT_FALSE(cluster.state().cluster().restoring());
    NewAdmin();
  }
  std::optional<Finding> FindingOf(const std::string& kind) {
    const StatusAnswer status = Do<StatusRequest>();
    const auto found = std::ranges::find(status.findings(), kind, &Finding::kind);
    return found == status.findings().end() ? std::nullopt : std::optional(*found);
  }
  std::set<std::string> Exports() {
    std::set<std::string> all;
    for (const metadata::NamedExport& one : metadata::ExportsOf(metadata::IscsiOf(records()))) {
      all.insert(cluster.state().FindVolume(one.volume)->name() + " to " + one.initiator);
    }
    return all;
  }
  void GiveVolumeToBeta() {
    Iscsi("delete_export " + Export("v", "a"));
    Do<DetachRequest>("volume: 'v' client: 2");
    Do<ProjectAssignRequest>("project: 'acme' volume: 'v' remove: true");
    Do<ProjectAssignRequest>("project: 'beta' volume: 'v'");
  }
  bool IsAttached(const std::string& volume, uint32_t client) {
    return records().attachments.contains({cluster.state().FindVolume(volume)->id(), client});
  }
  const metadata::Records& records() { return cluster.state().records(); }

  ClusterKeys keys = {{SecretKey("secret")}};
  metadata::FakeCluster cluster;
  std::unique_ptr<Admin> admin;
  Duration took;  // by the last call
};

TEST_F(WithdrawalsTest, ARestoreRightAfterTheAnswerKeepsTheWithdrawal) {
  Build();
  const std::string backup = cluster.TakeBackup();
  Do<ProjectUpdateRequest>("name: 'beta' settings { objects: 5 }");  // The next copy is not due.
  cluster.Run(Duration::Millis(300));
  EXPECT_EQ(Do<TokenDeleteRequest>("name: 't'").warning(), "");
  EXPECT_LT(took, Duration::Millis(300));
  Restore(backup, ContinueFrom::kNewest);
  EXPECT_TRUE(records().tokens.all().empty());
}

TEST_F(WithdrawalsTest, OnlyMostNodesAreWaitedForAndOnlyForSomeTime) {
  Build();
  cluster.node(3).keeps_copy = false;
  EXPECT_EQ(Do<TokenDeleteRequest>("name: 't'").warning(), "");
  EXPECT_LT(took, Duration::Seconds(1));
  cluster.node(2).keeps_copy = false;
  EXPECT_EQ(Do<VolumeUpdateRequest>("name: 'w' rename: 'x'").warning(), "");
  EXPECT_LT(took, Duration::Seconds(1));
  EXPECT_THAT(Do<VolumeUpdateRequest>("name: 's' snapshot: true is_public: false").warning(),
              HasSubstr("only 1 of 3 nodes"));
  EXPECT_GT(took, Duration::Seconds(9));
  EXPECT_LT(took, Duration::Seconds(10));
  EXPECT_FALSE(cluster.state().FindVolume("s")->is_public());
  cluster.Run(Duration::Seconds(30));
  EXPECT_THAT(FindingOf("copy-outdated").value_or(Finding()).cause(), HasSubstr("does not answer"));
}

TEST_F(WithdrawalsTest, WithoutMostNodesEachKindWarnsAtOnceAndOtherChangesDoNot) {
  Build();
  Do<AttachRequest>("volume: 's' snapshot: true client: 2 rights: READ_ONLY");
  Do<AttachRequest>("volume: 's' snapshot: true client: 3 rights: READ_ONLY");
  Log("change_restriction { join { token_digest: '" + std::string(32, 'x') +
      "' claim { restriction { host: 'host3' } } } }");
  EXPECT_FALSE(FindingOf("copy-outdated"));
  LoseTwoNodes();
  EXPECT_TRUE(FindingOf("copy-outdated"));
  const auto warns = [this](const auto& answer) {
    EXPECT_LT(took, Duration::Seconds(1));
    return !answer.warning().empty();
  };
  const std::string chap = "chap { username: 'u' secret: '0123456789ab' }";
  EXPECT_TRUE(warns(Do<TokenDeleteRequest>("name: 't'")));
  EXPECT_FALSE(warns(Do<ProjectCreateRequest>("name: 'gamma'")));
  EXPECT_TRUE(warns(Do<ProjectUpdateRequest>("name: 'gamma' settings { templates: 't' }")));
  EXPECT_FALSE(warns(Do<ProjectUpdateRequest>("name: 'gamma' settings { all_templates: true }")));
  EXPECT_TRUE(warns(Do<ProjectDeleteRequest>("name: 'gamma'")));
  EXPECT_FALSE(warns(Iscsi("create_initiator { initiator: 'c' }")));
  EXPECT_FALSE(warns(Iscsi("create_export " + Export("w", "c"))));
  EXPECT_TRUE(warns(Iscsi("delete_export " + Export("w", "c"))));
  EXPECT_TRUE(warns(Iscsi("set_chap { initiator: 'c' " + chap + " }")));
  EXPECT_TRUE(warns(Iscsi("add_initiator_network { of: 'c' net: '10.0.0.0/24' }")));
  EXPECT_FALSE(warns(Iscsi("add_initiator_network { of: 'c' net: '10.0.1.0/24' }")));
  EXPECT_TRUE(warns(Iscsi("delete_initiator_network { of: 'c' net: '10.0.1.0/24' }")));
  EXPECT_TRUE(warns(Iscsi("delete_initiator: 'c'")));
  for (const std::string member : {"volume: 'v'", "initiator: 'a'", "host: 'host2'"}) {
    EXPECT_TRUE(warns(Do<ProjectAssignRequest>("project: 'acme' remove: true " + member)));
  }
  EXPECT_FALSE(warns(Do<DetachRequest>("volume: 's' snapshot: true client: 2")));
  EXPECT_TRUE(warns(Do<DetachRequest>("volume: 's' snapshot: true client: 3")));
  EXPECT_TRUE(warns(Do<VolumeDeleteRequest>("name: 's' snapshot: true")));
  EXPECT_TRUE(warns(Do<HostRevokeRequest>("name: 'host3'")));
  EXPECT_TRUE(warns(Do<HostRemoveRequest>("name: 'host2'")));
  EXPECT_TRUE(warns(Do<AccessEncryptRequest>("on: true")));
  EXPECT_TRUE(warns(Do<SecretRotateRequest>("rotation { phase: ADD number: 2 fingerprint: 7 }")));
}

TEST_F(WithdrawalsTest, ARepeatWarnsUntilMostNodesHaveIt) {
  Build();
  LoseTwoNodes();
  const std::string remove = "project: 'acme' volume: 'v' remove: true";
  EXPECT_NE(Do<ProjectAssignRequest>(remove).warning(), "");
  EXPECT_NE(Do<ProjectAssignRequest>(remove).warning(), "");
  EXPECT_NE(Do<TokenDeleteRequest>("name: 't'", "id").warning(), "");
  cluster.RestartLeader();
  NewAdmin();
  EXPECT_NE(Do<TokenDeleteRequest>("name: 't'", "id").warning(), "");
  cluster.node(2).Start();
  cluster.Run(Duration::Millis(100));
  EXPECT_EQ(Do<ProjectAssignRequest>(remove).warning(), "");
}

TEST_F(WithdrawalsTest, NodesThatReconnectToANewLeaderAreWaitedFor) {
  Build();
  for (const uint32_t id : {2, 3}) cluster.node(id).mute = true;
  cluster.RestartLeader();
  NewAdmin();
  std::optional<ChangeAnswer> answer;
  Begin<TokenDeleteRequest>("name: 't'", answer);
  cluster.Run(Duration::Seconds(1));
  EXPECT_TRUE(records().tokens.all().empty());
  EXPECT_FALSE(answer);
  cluster.node(2).mute = false;
  cluster.Run(Duration::Seconds(1));
  ASSERT_TRUE(answer);
  EXPECT_EQ(answer.value_or(ChangeAnswer()).warning(), "");
}

TEST_F(WithdrawalsTest, ASecretIsRetiredOnlyAfterTheCopyIsSealedUnderTheNewOne) {
  Build();
  const ClusterKey newer{SecretKey("new"), 2};
  const std::string rotation = absl::StrCat("number: 2 fingerprint: ", newer.fingerprint());
  Log("change_security { rotation { phase: ADD " + rotation + " } }");
  Log("change_security { rotation { phase: SWITCH " + rotation + " } }");
  cluster.Run(Duration::Seconds(2));
  for (const uint32_t id : {2, 3}) cluster.node(id).keeps_copy = false;
  keys = {newer, keys.used};
  std::optional<ChangeAnswer> answer;
  Begin<SecretRotateRequest>("rotation { phase: RETIRE } force: true", answer);
  const auto phase = [this] { return records().cluster.security().order().rotation().phase(); };
  cluster.Run(Duration::Seconds(3));
  EXPECT_EQ(phase(), SecretRotation::SWITCH);
  cluster.node(2).keeps_copy = cluster.node(2).uses_tls = true;
  cluster.node(2).Kill(true);
  cluster.node(2).Start();
  cluster.Run(Duration::Seconds(3));
  EXPECT_EQ(phase(), SecretRotation::RETIRE);
  ASSERT_TRUE(answer);
  EXPECT_EQ(answer.value_or(ChangeAnswer()).warning(), "");
}

TEST_F(WithdrawalsTest, FindingsSayWhatMostCopiesLack) {
  Build();
  for (int bucket = 0; bucket < 200; ++bucket) {
    Do<KeyValueChangeRequest>(absl::StrCat("what: CREATE bucket: 'b", bucket,
                                           "' set { name: 'k' value: '", std::string(1000, 'x'),
                                           "' }"));
  }
  const auto kinds_with_room = [this](uint32_t node, uint64_t room_bytes) {
    cluster.node(node).Kill(true);
    cluster.node(node).disks[0].set_size_bytes(32 * room_bytes);
    cluster.node(node).Start();
    cluster.Run(Duration::Seconds(10));
    std::string kinds;
    for (const char* kind : {"copy-without-buckets", "copy-access-only", "copy-outdated"}) {
      if (FindingOf(kind)) kinds += kind;
    }
    return kinds;
  };
  EXPECT_EQ(kinds_with_room(1, 4 << 10), "");
  EXPECT_EQ(kinds_with_room(2, 128 << 10), "copy-without-buckets");
  EXPECT_EQ(kinds_with_room(3, 4 << 10), "copy-access-only");
  EXPECT_THAT(FindingOf("copy-access-only").value_or(Finding()).cause(),
              HasSubstr("2 nodes have room for at most 4"));
  EXPECT_EQ(Do<TokenDeleteRequest>("name: 't'").warning(), "");
  EXPECT_EQ(kinds_with_room(3, 1 << 20), "copy-without-buckets");
  EXPECT_EQ(kinds_with_room(2, 1 << 20), "");
}

TEST_F(WithdrawalsTest, BelowTheLevelNothingWaits) {
  Build(model::kWholeCopyLevel - 1);
  LoseTwoNodes();
  EXPECT_EQ(Do<TokenDeleteRequest>("name: 't'").warning(), "");
  EXPECT_FALSE(FindingOf("copy-outdated"));
}

TEST_F(WithdrawalsTest, TheBackupOnPurposeUndoesOtherChangesButRevivesNoAccess) {
  Build();
  Iscsi("create_initiator { initiator: 'gone' }");
  Iscsi("create_export " + Export("w", "gone"));
  Iscsi("create_export " + Export("w", "a"));
  Do<AttachRequest>("volume: 'v' client: 2 rights: READ_ONLY");
  const std::string backup = cluster.TakeBackup();
  GiveVolumeToBeta();
  Iscsi("delete_export " + Export("w", "gone"));
  Iscsi("delete_initiator: 'gone'");
  Iscsi("create_initiator { initiator: 'with.its.id' }");
  Iscsi("create_export " + Export("w", "with.its.id"));
  Iscsi("delete_export " + Export("w", "a"));
  Iscsi("set_chap { initiator: 'b' chap { username: 'u' secret: '0123456789ab' } }");
  Iscsi("add_initiator_network { of: 'b' net: '10.0.0.0/24' }");
  Do<VolumeUpdateRequest>("name: 'w' rename: 'mistake'");
  Do<ProjectAssignRequest>("project: 'acme' initiator: 'a' remove: true");
  Do<VolumeUpdateRequest>("name: 's' snapshot: true is_public: false");
  Do<HostRemoveRequest>("name: 'host3'");
  cluster.client(3).Kill(true);
  for (int i = 0; i < 15; ++i) {
    admin->ContinueRemovals();
    cluster.Run(Duration::Seconds(1));
  }
  ASSERT_EQ(metadata::StateOfHost(records(), "host3"), Host::REMOVED);
  Do<TokenDeleteRequest>("name: 't'");
  Restore(backup, ContinueFrom::kBackup);
  EXPECT_EQ(Exports(), std::set<std::string>{"w to b"});
  EXPECT_TRUE(records().tokens.all().empty());
  EXPECT_EQ(cluster.state().FindVolume("v")->project(), "beta");
  EXPECT_FALSE(IsAttached("v", 2));
  EXPECT_FALSE(cluster.state().FindVolume("s")->is_public());
  EXPECT_NE(metadata::StateOfHost(records(), "host3"), Host::ACTIVE);
  const auto& initiators = metadata::IscsiOf(records()).initiators();
  ASSERT_EQ(initiators.size(), 2);
  EXPECT_EQ(initiators[0].project(), "");
  EXPECT_EQ(initiators[1].chap().secret(), "0123456789ab");
  EXPECT_THAT(initiators[1].nets(), testing::ElementsAre("10.0.0.0/24"));
}

TEST_F(WithdrawalsTest, AReleasedCopyEndsTheExportsAndAttachmentsOfAVolumeWithANewOwner) {
  Build(model::kWholeCopyLevel - 1);
  Do<AttachRequest>("volume: 'v' client: 2 rights: READ_ONLY");
  const std::string backup = cluster.TakeBackup();
  GiveVolumeToBeta();
  cluster.Run(Duration::Seconds(3));
  Restore(backup, ContinueFrom::kNewest);
  EXPECT_EQ(cluster.state().FindVolume("v")->project(), "beta");
  EXPECT_EQ(Exports(), std::set<std::string>{"w to b"});
  EXPECT_FALSE(IsAttached("v", 2));
}

TEST_F(WithdrawalsTest, AfterEachRestoreSnapshotsExpireOnlyOnceThatIsConfirmed) {
  Build();
  const std::string older = cluster.TakeBackup();
  for (const bool takes_copy : {true, false}) {
    Do<SnapshotCreateRequest>("volumes { volume: 'w' name: 'short' } delete_after_seconds: 60");
    cluster.Run(Duration::Seconds(2));
    Restore(takes_copy ? older : cluster.TakeBackup(), ContinueFrom::kNewest);
    cluster.Run(metadata::Leader::kExpiryPause + Duration::Seconds(90));
    EXPECT_TRUE(cluster.state().FindVolume("short").ok());
    EXPECT_TRUE(FindingOf("expiry-held"));
    EXPECT_EQ(Do<ForgottenAdoptRequest>("all: true").warning(), "");
    Do<RollbackConfirmRequest>();
    EXPECT_FALSE(FindingOf("expiry-held"));
    cluster.Run(Duration::Seconds(5));
    EXPECT_FALSE(cluster.state().FindVolume("short").ok());
    Do<RollbackConfirmRequest>();
  }
}

TEST_F(WithdrawalsTest, NothingIsHeldWithoutAnExpiryDateOrAfterARescan) {
  Build();
  Restore(cluster.TakeBackup(), ContinueFrom::kNewest);
  EXPECT_FALSE(FindingOf("expiry-held"));
  Do<SnapshotCreateRequest>("volumes { volume: 'w' name: 'short' } delete_after_seconds: 600");
  Do<MetadataRescanRequest>();
  const std::string during_rescan = cluster.TakeBackup();
  cluster.Run(Duration::Seconds(15));
  ASSERT_FALSE(cluster.state().cluster().restoring());
  EXPECT_FALSE(FindingOf("expiry-held"));
  Restore(during_rescan, ContinueFrom::kBackup);
  EXPECT_TRUE(FindingOf("expiry-held"));
}

}  // namespace
}  // namespace storpool::api
