// What is answered about metadata's own daemons, and what of it `status` tells.
#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "lib/api/metadata_group.h"
#include "lib/api/testing/api_fixture.h"
#include "lib/health/metadata_health.h"

namespace storpool::api {
namespace {

class FakeGroup final : public MetadataGroup {
 public:
  MetadataStatusAnswer Status() const override { return status; }
  void Remove(const MetadataRemoveRequest& request,
              absl::AnyInvocable<void(absl::Status)> done) override {
    removed = request.daemon();
    done(answer);
  }
  absl::StatusOr<std::string> MakeTicket() override { return "storpool-ticket"; }
  absl::StatusOr<std::string> TakeTicket(const std::string& id) override {
    if (id == "id") return "sealed";
    return absl::NotFoundError("it was used already");
  }

  MetadataStatusAnswer status;
  absl::Status answer;
  std::string removed;
};

class MetadataDaemonsTest : public ApiTest {
 protected:
  void ShareLog() {
    admin = std::make_unique<Admin>(cluster.leader(), cluster.reactor.clock(),
                                    Admin::Self{"here:7480", "0", &group_});
  }
  absl::StatusOr<ChangeAnswer> Remove(const std::string& daemon) {
    MetadataRemoveRequest request;
    request.set_daemon(daemon);
    return Call<ChangeAnswer>(request);
  }
  // Three daemons on other machines than the nodes, each with a voting member.
  void ShareLogAmongThree() {
    ShareLog();
    group_.status.set_etcd_is_own(true);
    for (const std::string name : {"a", "b", "c"}) {
      MetadataStatusAnswer::Daemon& daemon = *group_.status.add_daemons();
      daemon.set_name(name);
      daemon.set_address(name + ":7480");
      daemon.set_runs(true);
      MetadataStatusAnswer::EtcdMember& member = *group_.status.add_etcd();
      member.set_name(name);
      member.set_address(name + ":7488");
      member.set_answers(true);
    }
  }
  Finding WorstFinding() {
    const auto status = Call<StatusAnswer>(StatusRequest());
    return status->findings().empty() ? Finding() : status->findings(0);
  }
  FakeGroup group_;
};

TEST_F(MetadataDaemonsTest, OneWithItsOwnLogIsAloneAndStays) {
  const auto status = Call<MetadataStatusAnswer>(MetadataStatusRequest());
  ASSERT_TRUE(status.ok()) << status.status();
  ASSERT_EQ(status->daemons_size(), 1);
  EXPECT_TRUE(status->daemons(0).leads());
  EXPECT_EQ(status->term(), cluster.leader().term());
  EXPECT_EQ(status->generation(), cluster.state().cluster().generation());
  EXPECT_EQ(Call<StatusAnswer>(StatusRequest())->warnings_size(), 0);
  EXPECT_EQ(metadata::ErrorName(Remove("here:7480").status()), "busy");
}

TEST_F(MetadataDaemonsTest, TroubleIsAWarningUntilNothingCanBeChanged) {
  ShareLog();
  group_.status.set_outlook("any one may be lost");
  health::AddWarning({"a daemon is away", "", "", ""}, group_.status);
  const auto warned = Call<StatusAnswer>(StatusRequest());
  EXPECT_TRUE(warned->healthy()) << warned->summary();
  ASSERT_EQ(warned->warnings_size(), 1);
  EXPECT_EQ(warned->warnings(0), "a daemon is away");
  group_.status.set_outlook("nothing can be changed now: etcd is full");
  group_.status.set_stands_still(true);
  const auto still = Call<StatusAnswer>(StatusRequest());
  EXPECT_FALSE(still->healthy());
  ASSERT_EQ(still->reasons_size(), 1);
  EXPECT_EQ(still->reasons(0), "nothing can be changed now: etcd is full");
}

TEST_F(MetadataDaemonsTest, ARemovalIsAnsweredWithStorPoolsNames) {
  ShareLog();
  EXPECT_TRUE(Remove("there:7480").ok());
  EXPECT_EQ(group_.removed, "there:7480");
  group_.answer = absl::FailedPreconditionError("it leads: 'force' stops it");
  const absl::Status refused = Remove("there:7480").status();
  EXPECT_EQ(metadata::ErrorName(refused), "busy");
  EXPECT_EQ(refused.message(), "it leads: 'force' stops it");
  group_.answer = absl::NotFoundError("no such daemon");
  EXPECT_EQ(metadata::ErrorName(Remove("x").status()), "objectDoesNotExist");
}

TEST_F(MetadataDaemonsTest, ATicketIsForThoseThatShareTheirLog) {
  MetadataJoinRequest join;
  join.set_ticket_id("id");
  const absl::Status alone = Call<MetadataAddAnswer>(MetadataAddRequest()).status();
  EXPECT_EQ(metadata::ErrorName(alone), "busy");
  EXPECT_NE(alone.message().find("metadata share"), std::string::npos) << alone;
  EXPECT_FALSE(Call<MetadataJoinAnswer>(join).ok());
  ShareLog();
  EXPECT_EQ(Call<MetadataAddAnswer>(MetadataAddRequest())->ticket(), "storpool-ticket");
  EXPECT_EQ(Call<MetadataJoinAnswer>(join)->sealed(), "sealed");
  join.set_ticket_id("other");
  EXPECT_EQ(metadata::ErrorName(Call<MetadataJoinAnswer>(join).status()), "objectDoesNotExist");
}

TEST_F(MetadataDaemonsTest, ADaemonWithoutAVoteIsAFindingAndBlocksMaintenance) {
  ShareLogAmongThree();
  MaintenanceStatusRequest stop;
  stop.set_node(1);
  stop.mutable_margins()->set_metadata_spare_min(1);
  EXPECT_EQ(WorstFinding().kind(), "");
  EXPECT_TRUE(Call<MaintenanceStatusAnswer>(stop)->may_stop());
  group_.status.mutable_etcd()->RemoveLast();
  group_.status.mutable_daemons(2)->set_member_error("its port is in use");
  EXPECT_EQ(WorstFinding().severity(), Finding::DEGRADED);
  EXPECT_EQ(WorstFinding().cause(),
            "the metadata daemon at c:7480 has no vote in etcd: its port is in use");
  EXPECT_FALSE(Call<MaintenanceStatusAnswer>(stop)->may_stop());
}

TEST_F(MetadataDaemonsTest, AnOldUncommittedWriteIsCriticalThoughAllMembersLookWell) {
  ShareLogAmongThree();
  group_.status.set_uncommitted_ms(9'000);
  EXPECT_EQ(WorstFinding().kind(), "");
  group_.status.set_uncommitted_ms(11'000);
  EXPECT_EQ(WorstFinding().severity(), Finding::CRITICAL);
}

TEST_F(MetadataDaemonsTest, SpaceOfFollowersAndOfEtcdIsReported) {
  ShareLogAmongThree();
  group_.status.mutable_daemons(1)->set_file_system_bytes(uint64_t{100} << 30);
  group_.status.mutable_daemons(1)->set_free_bytes(900 << 20);
  EXPECT_EQ(WorstFinding().subject(), "metadata daemon b:7480");
  EXPECT_EQ(WorstFinding().severity(), Finding::WARNING);
  group_.status.mutable_etcd(0)->set_quota_bytes(100 << 20);
  group_.status.mutable_etcd(0)->set_used_bytes(80 << 20);
  EXPECT_EQ(WorstFinding().text(), "etcd is nearly full: 80 MiB of 100 MiB used");
}

}  // namespace
}  // namespace storpool::api
