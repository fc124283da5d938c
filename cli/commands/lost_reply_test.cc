// Loses the reply to every kind of change, under each user of rpc::AdminClient. The change must be
// made once, and the caller must get the reply that was lost.
#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <regex>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "cli/commands/admin_client.h"
#include "cli/testing/lossy_metadata.h"
#include "lib/api/join_token.h"
#include "lib/api/wrapped_changes.h"
#include "lib/csi/linux/remote_cluster.h"
#include "lib/rpc/channel.h"
#include "storpool/v1/backups.pb.h"

namespace storpool::cli {
namespace {

using google::protobuf::Message;
using testing::HasSubstr;
using Effect = api::AdminMethod::Effect;
using Loss = LossyMetadata::Loss;

enum class User { kCommandLine, kLibrary, kCsi };

using Call = std::function<absl::Status(const Message& request, Message& answer)>;

Call CallOf(User user, const std::vector<std::string>& addresses) {
  if (user == User::kCommandLine) {
    return
        [admin = AdminClient(addresses, rpc::Dial)](
            const Message& request, Message& answer) mutable { return admin.Ask(request, answer); };
  }
  if (user == User::kLibrary) {
    return [admin = std::make_shared<rpc::AdminClient>(addresses)](const Message& request,
                                                                   Message& answer) {
      return admin->Call(request, answer, rpc::DeadlineIn(60'000));
    };
  }
  return [cluster = std::shared_ptr(csi::MakeRemoteCluster([addresses] { return addresses; }, {}))](
             const Message& request, Message& answer) { return cluster->Ask(request, answer); };
}

// Without what depends on the moment or the leader.
std::string Essence(const Message& answer) {
  return std::regex_replace(answer.ShortDebugString(),
                            std::regex(R"( ?\b(generation|pause_us): \d+)"), "");
}

// Changes of one cluster, each of whose replies is lost.
struct Script {
  template <class Request>
  static Request Parsed(const std::string& text) {
    Request request;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &request)) << text;
    return request;
  }
  template <class Request>
  api::AnswerOf<Request> Change(const std::string& text = "") {
    api::AnswerOf<Request> answer;
    Change(Parsed<Request>(text), answer);
    return answer;
  }
  template <class Request>
  void ChangeIsUnknown(const std::string& text) {
    api::AnswerOf<Request> answer;
    absl::Status status;
    const LossyMetadata::Record record = Send(Parsed<Request>(text), answer, status);
    EXPECT_EQ(record.attempts, 1) << text;
    if (loss != Loss::kNone) ExpectUnknown(status);
  }

  LossyMetadata::Record Send(const Message& request, Message& answer, absl::Status& status) {
    const api::AdminMethod method = api::MethodOf(request);
    changed.emplace(method.name);
    const std::string lost(method.effect == Effect::kComposed ? "KeyValueChange" : method.name);
    return server.Serve(lost, loss, [&] { status = call(request, answer); });
  }

  void ExpectUnknown(const absl::Status& status) {
    if (user == User::kCsi) {
      EXPECT_TRUE(absl::IsUnavailable(status)) << "the sidecar must call again: " << status;
      return;
    }
    EXPECT_THAT(status.ToString(), HasSubstr("check whether"));
    if (user == User::kCommandLine) {
      EXPECT_FALSE(ApiErrorOf(status).transient()) << "-B must not repeat it";
    }
  }

  void Change(const Message& request, Message& answer) {
    const api::AdminMethod method = api::MethodOf(request);
    SCOPED_TRACE(absl::StrCat(std::string(method.name), " ", request.ShortDebugString()));
    const auto before = server.CountChanges();
    absl::Status status;
    const LossyMetadata::Record record = Send(request, answer, status);
    cluster.Run(Duration::Seconds(1));
    const auto after = server.CountChanges();
    // A new leader knows nothing of such a change, and carries the request out again.
    const bool is_forgotten = method.effect == Effect::kDirect && loss == Loss::kNewLeader;
    counts.emplace_back(method.name, after.first - before.first,
                        is_forgotten ? 0 : after.second - before.second);
    if (is_forgotten && !status.ok()) return ExpectUnknown(status);
    EXPECT_EQ(status, absl::OkStatus());
    if (loss == Loss::kNone || is_forgotten || method.effect == Effect::kComposed) return;
    // A command that waits is cancelled when its connection breaks.
    if (loss == Loss::kWhileRunning && !record.first_status.ok()) return;
    ASSERT_NE(record.first_answer, nullptr);
    EXPECT_EQ(Essence(answer), Essence(*record.first_answer));
  }

  void RaiseLevel(uint32_t level) {
    metadata::Command raise;
    raise.mutable_raise_cluster_level()->set_to(level);
    ASSERT_TRUE(cluster.Do(raise).ok());
  }

  void ChangeVolumes() {
    Change<SettingsUpdateRequest>("settings { trash_retention_seconds: 3600 }");
    Change<VolumeCreateRequest>("name: 'a' template_name: 't' size_bytes: 1048576");
    Change<VolumeUpdateRequest>("name: 'a' rename: 'v'");
    Change<VolumeUpdateRequest>("name: 'v' size_add_bytes: 1048576");
    EXPECT_EQ(cluster.state().FindVolume("v").value().size_bytes(), 2u << 20);
    Change<AttachRequest>("volume: 'v' client: 1");
    Change<AttachReconnectRequest>("volume: 'v'");
    Change<SnapshotCreateRequest>("volumes { volume: 'v' }");
    Change<SnapshotCreateRequest>("volumes { volume: 'v' name: 's' }");
    EXPECT_EQ(cluster.state().volumes().size(), 3u);
    Change<ReassignRequest>("entries { volume: 'v' detach: 1 rw: 2 } wait: true");
    Change<DetachRequest>("volume: 'v' client: 2");
    Change<VolumeRevertRequest>("name: 'v' to_snapshot: 's'");
    Change<VolumeCreateRequest>("name: 'clone' parent: 's'");
    Change<VolumeRebaseRequest>("name: 'clone'");
    Change<VolumeFreezeRequest>("name: 'clone'");
    Change<VolumeCreateRequest>("name: 'old' template_name: 't' size_bytes: 1048576");
    Change<VolumeDeleteRequest>("name: 'old'");
    Change<VolumeUndeleteRequest>("name: 'old'");
    const auto remove = Parsed<VolumeDeleteRequest>("name: 'old'");
    DryRunAnswer preview;
    server.Serve("DryRun", Loss::kNone,
                 [&] { EXPECT_EQ(call(api::DryRunOf(remove), preview), absl::OkStatus()); });
    Change<BoundChangeRequest>(api::BoundChangeOf(remove, preview.digest()).DebugString());
    Change<TrashConfirmRequest>();
    Change<TrashPurgeRequest>("name: 'old'");
  }

  void ChangeSettings() {
    Change<PlacementGroupUpdateRequest>("name: 'g' only_create: true");
    Change<PlacementGroupUpdateRequest>("name: 'g' rename: 'h'");
    Change<PlacementGroupDeleteRequest>("name: 'h'");
    Change<TemplateCreateRequest>("name: 'u' replication: 3");
    Change<TemplateUpdateRequest>("name: 'u' rename: 'w'");
    Change<TemplateDeleteRequest>("name: 'w'");
    Change<RelocatorSetRequest>("on: false");
    Change<KeyValueChangeRequest>("what: CREATE bucket: 'b'");
    Change<IscsiChangeRequest>("commands { create_portal_group: 'p' }");
    Change<AlarmAcknowledgeRequest>();
    Change<AlarmClearRequest>();
  }

  void ChangeBackups() {
    Change<BackupLocationChangeRequest>("what: ADD name: 'far'");
    Change<BackupScheduleChangeRequest>(
        "schedule { name: 'hourly' interval_seconds: 3600 retention { last: 1 } }");
    Change<BackupScheduleChangeRequest>("schedule { name: 'hourly' } remove: true");
    const size_t volumes = cluster.state().volumes().size();
    const BackupJobAnswer job =
        Change<BackupJobCreateRequest>("kind: BACKUP location: 'far' volumes: 'v'");
    EXPECT_EQ(job.job().id(), 1u);
    EXPECT_EQ(cluster.state().volumes().size(), volumes + 1);
    Change<BackupJobChangeRequest>("what: CANCEL id: 1");
  }

  void ChangeAccess() {
    Change<TokenCreateRequest>("name: 'k' role: ACCESS_ROLE_READ");
    Change<TokenDeleteRequest>("name: 'k'");
    Change<AccessLockRequest>();
    Change<AccessEncryptRequest>("on: true");
    Change<DiskProtectRequest>("encrypted: true");
    Change<JoinTokenCreateRequest>();
    Change<JoinTokenRedeemRequest>(
        api::SignJoinClaim(OtherDaemons::kSigningKey, cluster.clock.WallSeconds() + 600)
            .DebugString());
    Change<MetadataAddRequest>();
    Change<MetadataJoinRequest>("ticket_id: 'ticket'");
    Change<MetadataRemoveRequest>("daemon: 'm2'");
  }

  void ChangeTenants() {
    Change<ProjectCreateRequest>("name: 'p'");
    Change<ProjectUpdateRequest>("name: 'p' settings { objects: 9 }");
    Change<ProjectAssignRequest>("project: 'p' volume: 'v'");
    Change<ProjectAssignRequest>("project: 'p' volume: 'v' remove: true");
    Change<ProjectDeleteRequest>("name: 'p'");
    const JoinTokenRedeemRequest::Restriction restriction;
    const JoinTokenRedeemRequest claim = api::SignJoinClaim(
        OtherDaemons::kSigningKey, cluster.clock.WallSeconds() + 600, &restriction);
    Change<RestrictedJoinRequest>(absl::StrCat("name: 'guest' token_digest: '",
                                               std::string(32, 'd'), "' claim {",
                                               claim.DebugString(), "}"));
    Change<HostRevokeRequest>("name: 'guest'");
  }

  void ChangeHardware() {
    Change<HostEnrollRequest>("name: 'new' address: 'new:7480'");
    Change<HostUpdateRequest>("name: 'new' rack: 'r'");
    Change<HostRemoveRequest>("name: 'new' force: true");
    Change<HostForgetRequest>("name: 'new'");
    Change<RiskAcceptRequest>("template_name: 't' host: true");
    Change<MaintenanceSetRequest>("node: 4 duration_seconds: 600");
    Change<MaintenanceCompleteRequest>("node: 4");
    Change<DiskAddRequest>("node: 4 path: '/dev/sdb'");
    Change<DiskLocateRequest>("disk: 40");
    Change<DiskScrubRequest>("disk: 40 action: SCRUB_ACTION_START");
    Change<DiskUpdateRequest>("disk: 40 description: 'old'");
    metadata::Command keep;
    keep.mutable_keep_aside()->set_disk(40);
    for (const auto& [id, chain] : cluster.state().chains()) {
      keep.mutable_keep_aside()->add_chains(static_cast<uint32_t>(id));
    }
    Change<DiskEjectRequest>("disk: 40");
    EXPECT_EQ(cluster.Do(keep).status(), absl::OkStatus());
    Change<RecoverRequest>();
    Change<RecoverDiscardRequest>("disk: 40");
    Change<DiskRemoveRequest>("disk: 40");
    Change<DiskForgetRequest>("disk: 40");
    cluster.client(2).Kill(/*refused=*/true);
    cluster.Run(Duration::Seconds(10));
    Change<ServiceForgetRequest>("client: 2");
  }

  void ChangeEverything() {
    Change<ClusterLevelRaiseRequest>();
    ChangeVolumes();
    ChangeSettings();
    ChangeBackups();
    ChangeAccess();
    ChangeTenants();
    ChangeHardware();
    Change<MetadataRescanRequest>();
    cluster.Run(Duration::Seconds(10));
    Change<ForgottenAdoptRequest>("all: true");
    Change<RollbackConfirmRequest>();
    Change<SecretRotateRequest>("rotation { phase: ADD number: 1 fingerprint: 7 }");
    ChangeIsUnknown<ClusterShutdownRequest>("cluster_name: 'd.n' force: true");
  }

  const User user;
  const Loss loss;
  LossyMetadata server = {};
  metadata::FakeCluster& cluster = server.cluster;
  const Call call = CallOf(user, server.addresses());
  std::set<std::string> changed = {};
  // For each request: its method, and how many changes it made in the log and outside it.
  std::vector<std::tuple<std::string, uint64_t, size_t>> counts = {};
};

class LostReplyTest : public testing::TestWithParam<std::tuple<User, Loss>> {
 protected:
  Script script = {std::get<0>(GetParam()), std::get<1>(GetParam())};
};

TEST_P(LostReplyTest, EveryChangeIsMadeOnce) {
  static const auto without_loss = [] {
    Script reference = {User::kLibrary, Loss::kNone};
    reference.ChangeEverything();
    return reference.counts;
  }();
  script.ChangeEverything();
  for (const api::AdminMethod& method : api::AllAdminMethods()) {
    EXPECT_EQ(script.changed.contains(std::string(method.name)), !method.is_query()) << method.name;
  }
  ASSERT_EQ(script.counts.size(), without_loss.size());
  for (size_t i = 0; i < without_loss.size(); ++i) {
    auto expected = without_loss[i];
    if (script.loss == Loss::kNewLeader) std::get<2>(expected) = 0;
    EXPECT_EQ(script.counts[i], expected);
  }
}

TEST_P(LostReplyTest, AnOlderClusterGetsAChangeAgainOnlyIfThatIsSafe) {
  const auto recorded = [this] { return script.cluster.state().records().requests.all().size(); };
  ASSERT_TRUE(script.cluster.CreateVolume("a").ok());
  script.ChangeIsUnknown<VolumeUpdateRequest>("name: 'a' rename: 'b'");
  EXPECT_EQ(recorded(), 0u);
  script.RaiseLevel(model::kRequestIdsLevel - 1);
  script.Change<VolumeUpdateRequest>("name: 'b' rename: 'c'");
  script.Change<DiskUpdateRequest>("disk: 10 soft_eject: SOFT_EJECT_OFF");
  script.ChangeIsUnknown<VolumeFreezeRequest>("name: 'c'");
  EXPECT_EQ(recorded(), 1u);
}

TEST_P(LostReplyTest, ARefusalIsReportedAsSuch) {
  script.RaiseLevel(model::kRequestIdsLevel);
  absl::Status status;
  ChangeAnswer answer;
  const auto request = Script::Parsed<VolumeFreezeRequest>("name: 'missing'");
  EXPECT_EQ(script.Send(request, answer, status).attempts, 2);
  EXPECT_TRUE(absl::IsNotFound(status)) << status;
  EXPECT_THAT(status.ToString(), testing::Not(HasSubstr("check whether")));
}

TEST(LostQueryTest, TheOnlyDaemonIsAskedAgain) {
  for (const User user : {User::kCommandLine, User::kLibrary, User::kCsi}) {
    LossyMetadata server;
    const Call call = CallOf(user, {server.addresses().front()});
    absl::Status status;
    TemplateListAnswer answer;
    const auto list = [&] { status = call(TemplateListRequest(), answer); };
    EXPECT_EQ(server.Serve("TemplateList", Loss::kAfterwards, list).attempts, 2);
    EXPECT_EQ(status, absl::OkStatus());
    EXPECT_EQ(answer.templates_size(), 1);
  }
}

INSTANTIATE_TEST_SUITE_P(
    All, LostReplyTest,
    testing::Combine(testing::Values(User::kCommandLine, User::kLibrary, User::kCsi),
                     testing::Values(Loss::kWhileRunning, Loss::kAfterwards, Loss::kNewLeader)));

}  // namespace
}  // namespace storpool::cli
