// Commands that meet a node or client while it reconnects to metadata.
#include "lib/api/reconnects.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>

#include "google/protobuf/text_format.h"
#include "lib/api/testing/api_fixture.h"

namespace storpool::api {
namespace {

class ReconnectsTest : public ApiTest {
 protected:
  template <class Request>
  using Pending = std::shared_ptr<absl::StatusOr<AnswerOf<Request>>>;

  // As a front end asks. The answer is kUnknown until it has come.
  template <class Request>
  Pending<Request> Ask(const std::string& text, metadata::Caller caller = {}) {
    Request request;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &request)) << text;
    auto answer = std::make_shared<absl::StatusOr<AnswerOf<Request>>>();
    static_cast<Commands&>(*admin).Call(
        request, {[answer](auto given) { *answer = std::move(given); }, std::move(caller)});
    return answer;
  }
  void CutAll() {
    for (const uint32_t id : {1, 2, 3}) cluster.node(id).Cut();
    for (const uint32_t id : {1, 2}) cluster.client(id).Cut();
  }
  // All reconnect after half a second.
  void Reconnect() {
    cluster.reactor.AdvanceBy(Duration::Millis(500));
    cluster.Run(Duration::Seconds(7));
  }
  // All connections end before the command, or before its messages arrive.
  template <class Request>
  absl::StatusOr<AnswerOf<Request>> AcrossCut(bool is_before, const std::string& text) {
    if (is_before) CutAll();
    const Pending<Request> answer = Ask<Request>(text);
    cluster.reactor.RunUntilIdle();
    CutAll();
    Reconnect();
    return *answer;
  }
  template <class Request>
  void ExpectDone(bool is_before, const std::string& text) {
    EXPECT_EQ(AcrossCut<Request>(is_before, text).status(), absl::OkStatus())
        << Request::descriptor()->name() << ' ' << text << ", cut before: " << is_before;
  }
  void ExpectVolumeCommandsDone(bool is_before) {
    ExpectDone<AttachRequest>(is_before, "volume: 'v' client: 1");
    ExpectDone<SnapshotCreateRequest>(is_before, "volumes { volume: 'v' name: 's' }");
    ExpectDone<VolumeUpdateRequest>(is_before, "name: 'v' size_add_bytes: 4096");
    ExpectDone<AttachReconnectRequest>(is_before, "volume: 'v'");
    ExpectDone<ReassignRequest>(is_before, "entries { volume: 'v' detach: 1 rw: 2 } wait: true");
    ExpectDone<DetachRequest>(is_before, "volume: 'v' all: true");
    ExpectDone<VolumeRevertRequest>(is_before, "name: 'v' revert_size: true to_snapshot: 's'");
    ExpectDone<VolumeDeleteRequest>(is_before, "name: 'v'");
  }
};

TEST_F(ReconnectsTest, VolumeCommandsSucceedAfterACut) { ExpectVolumeCommandsDone(true); }

TEST_F(ReconnectsTest, VolumeCommandsSucceedAcrossACut) { ExpectVolumeCommandsDone(false); }

TEST_F(ReconnectsTest, CommandsThatAskNodesSucceed) {
  ASSERT_TRUE(Call<ChangeAnswer>(ClusterLevelRaiseRequest()).ok());
  for (const uint32_t id : {1, 2, 3}) cluster.node(id).scrub.emplace();
  ASSERT_TRUE(Call<SnapshotCreateAnswer>(SnapshotOf("v", "s")).ok());
  cluster.Run(Duration::Seconds(1));
  for (const bool is_before : {true, false}) {
    ExpectDone<SnapshotChangesRequest>(is_before, "snapshot: 's'");
    ExpectDone<DiskScrubRequest>(is_before, "disk: 10 action: SCRUB_ACTION_START");
    EXPECT_EQ(AcrossCut<SpaceListRequest>(is_before, "").value().missing(), "");
    EXPECT_TRUE(AcrossCut<MaintenanceStatusRequest>(is_before, "node: 1").value().may_stop());
  }
}

TEST_F(ReconnectsTest, AWaitForTheConfigurationSeesNoClientDown) {
  for (const bool is_before : {true, false}) {
    Ask<AttachRequest>(is_before ? "volume: 'v' client: 1" : "volume: 'v' client: 2");
    cluster.reactor.RunUntilIdle();
    const ClientStatusAnswer all = AcrossCut<ClientStatusRequest>(is_before, "wait: true").value();
    ASSERT_EQ(all.clients_size(), 2);
    for (const auto& client : all.clients()) EXPECT_EQ(client.status(), "ok");
  }
}

TEST_F(ReconnectsTest, ADetachSurvivesANewLeader) {
  Attach(1);
  cluster.Run(Duration::Seconds(20));
  admin.reset();
  cluster.RestartLeader();
  admin = std::make_unique<Admin>(cluster.leader(), cluster.reactor.clock(), Admin::Self());
  ExpectDone<DetachRequest>(true, "volume: 'v' client: 1");
}

TEST_F(ReconnectsTest, AWaitingDetachEndsWithItsAttachment) {
  Attach(1);
  Attach(2);
  for (const uint32_t id : {1, 2}) cluster.client(id).Kill(true);
  const auto waiting = Ask<DetachRequest>("volume: 'v' client: 1");
  cluster.Run(Duration::Millis(500));
  ASSERT_EQ(waiting->status().code(), absl::StatusCode::kUnknown);
  const auto forced = Ask<DetachRequest>("volume: 'v' client: 1 force: true");
  cluster.Run(Duration::Millis(500));
  ASSERT_EQ(forced->status(), absl::OkStatus());
  EXPECT_EQ(waiting->status().message(), "volume v is not attached to client 1");
}

TEST_F(ReconnectsTest, RefusalsThatAreTrueRemain) {
  EXPECT_EQ(AcrossCut<ServiceForgetRequest>(true, "client: 2").status().message(),
            "client 2 is up; stop it first");
  Attach(1);
  cluster.client(1).holds_open = "v";
  EXPECT_EQ(AcrossCut<DetachRequest>(true, "volume: 'v' client: 1").status().message(),
            "is open at here");
}

TEST_F(ReconnectsTest, AClientThatIsGoneDelaysOnlyItsOwnCommandsAndBriefly) {
  constexpr char kRefusal[] =
      "client 1 is down, so it cannot release volume v; 'force yes' detaches it anyway";
  Attach(1);
  cluster.client(1).Kill(true);
  const auto first = Ask<DetachRequest>("volume: 'v' client: 1");
  const auto other = Ask<ClientStatusRequest>("client: 2 wait: true");
  cluster.Run(Duration::Millis(100));
  EXPECT_TRUE(other->ok());
  cluster.Run(kReconnectTime + Duration::Millis(500));
  EXPECT_EQ(first->status().message(), kRefusal);
  const auto second = Ask<DetachRequest>("volume: 'v' client: 1");
  cluster.Run(Duration::Millis(100));
  EXPECT_EQ(second->status().message(), kRefusal);
  EXPECT_FALSE(cluster.state().attachments().begin()->second.attachment().detaching());
}

TEST_F(ReconnectsTest, AForcedDetachDoesNotWait) {
  Attach(1);
  cluster.client(1).Kill(true);
  const auto forced = Ask<DetachRequest>("volume: 'v' client: 1 force: true");
  cluster.Run(Duration::Seconds(1));
  EXPECT_EQ(forced->status(), absl::OkStatus());
}

TEST_F(ReconnectsTest, ACommandWhoseCallerHasGoneDoesNotRunLater) {
  Attach(1);
  CutAll();
  auto present = std::make_shared<int>();
  const auto detach = Ask<DetachRequest>("volume: 'v' client: 1", metadata::Caller(present));
  present.reset();
  Reconnect();
  EXPECT_TRUE(absl::IsCancelled(detach->status()));
  EXPECT_EQ(cluster.state().attachments().size(), 1u);
}

}  // namespace
}  // namespace storpool::api
