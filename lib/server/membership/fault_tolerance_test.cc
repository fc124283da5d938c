#include "lib/server/membership/fault_tolerance.h"

#include <algorithm>
#include <string>

#include "gtest/gtest.h"

namespace storpool::server {
namespace {

constexpr uint64_t kGiB = uint64_t{1} << 30;

class FaultToleranceTest : public testing::Test {
 protected:
  FaultToleranceTest() {
    for (const char* host : {"a", "b", "c"}) {
      MetadataStatusAnswer::Daemon& daemon = *status_.add_daemons();
      daemon.set_name(std::string("name-") + host);
      daemon.set_address(std::string(host) + ":7480");
      daemon.set_runs(true);
      MetadataStatusAnswer::EtcdMember& member = *status_.add_etcd();
      member.set_address(std::string(host) + ":2379");
      member.set_answers(true);
      member.set_version("3.4.23");
      member.set_quota_bytes(2 * kGiB);
    }
    status_.mutable_daemons(0)->set_leads(true);
  }
  std::string Outlook() {
    status_.clear_warnings();
    AddFaultTolerance(status_);
    return status_.outlook();
  }
  // The only warning.
  std::string Warning() {
    Outlook();
    return status_.warnings_size() == 1 ? status_.warnings(0) : status_.ShortDebugString();
  }

  MetadataStatusAnswer status_;
};

TEST_F(FaultToleranceTest, SaysHowManyMayBeLost) {
  EXPECT_EQ(Outlook(), "any one may be lost");
  EXPECT_EQ(status_.warnings_size(), 0);
  status_.mutable_etcd(2)->set_answers(false);
  EXPECT_EQ(Outlook(), "if one more etcd member is lost, nothing can be changed");
  status_.mutable_daemons(1)->set_runs(false);
  EXPECT_EQ(Outlook(), "if one more etcd member is lost, nothing can be changed");
  status_.mutable_daemons(2)->set_commands_behind(5000);
  EXPECT_EQ(Outlook(), "if one more daemon or etcd member is lost, nothing can be changed");
  status_.mutable_etcd(2)->set_answers(true);
  EXPECT_EQ(Outlook(), "if the leader is lost, nothing can be changed");
  EXPECT_FALSE(status_.stands_still());
}

TEST_F(FaultToleranceTest, ADaemonThatListensIsCutOffUnlessItHangs) {
  status_.mutable_daemons(2)->set_runs(false);
  status_.mutable_etcd(2)->set_name("name-c");
  const auto first_warning = [this](const std::set<std::string>& listening) {
    MetadataStatusAnswer status = status_;
    AddFaultTolerance(status, listening);
    return status.warnings(0);
  };
  EXPECT_TRUE(first_warning({"c:7480"}).contains("c:7480 is down"));
  status_.mutable_etcd(2)->set_answers(false);
  EXPECT_TRUE(first_warning({"c:7480"}).contains("c:7480 is cut off"));
  EXPECT_TRUE(first_warning({}).contains("c:7480 is down"));
}

TEST_F(FaultToleranceTest, WarnsOfALongRoundTripToAMember) {
  AddRoundTripWarning("name-b", Duration::Millis(50), status_);
  EXPECT_EQ(status_.findings_size(), 0);
  AddRoundTripWarning("name-c", Duration::Millis(160), status_);
  ASSERT_EQ(status_.findings_size(), 1);
  EXPECT_EQ(status_.findings(0).kind(), "link-slow");
  EXPECT_TRUE(
      status_.warnings(0).ends_with("c:7480 has a round trip of 160 ms, above the limit of 50 ms"));
}

TEST_F(FaultToleranceTest, SaysWhyNothingCanBeChanged) {
  status_.mutable_etcd(0)->set_lacks_majority(true);
  status_.mutable_etcd(1)->set_answers(false);
  status_.mutable_etcd(2)->set_answers(false);
  EXPECT_EQ(Outlook(), "nothing can be changed now: etcd has no quorum: 1 of 3 members answer");
  EXPECT_TRUE(status_.stands_still());
  for (auto& member : *status_.mutable_etcd()) {
    member.set_answers(true);
    member.set_lacks_majority(false);
  }
  status_.mutable_etcd(1)->add_alarms("NOSPACE");
  EXPECT_EQ(Outlook(), "nothing can be changed now: etcd is full");
  EXPECT_TRUE(status_.stands_still());
  EXPECT_NE(Warning().find("'etcdctl alarm disarm'"), std::string::npos);
}

TEST_F(FaultToleranceTest, WarnsOfDaemonsWithTheWayOut) {
  status_.mutable_daemons(2)->set_runs(false);
  EXPECT_EQ(Warning(),
            "the metadata daemon at c:7480 is down: start it; if it does not come back, 'metadata "
            "remove name-c'");
  status_.mutable_daemons(2)->set_runs(true);
  status_.mutable_daemons(2)->set_commands_behind(5000);
  EXPECT_EQ(Warning(), "the metadata daemon at c:7480 is 5000 commands behind: check its log");
  for (const int i : {1, 2}) status_.mutable_daemons(i)->set_runs(false);
  Outlook();
  ASSERT_EQ(status_.warnings_size(), 3);
  EXPECT_TRUE(status_.warnings(2).starts_with("the metadata log is not trimmed"));
  status_.mutable_daemons()->DeleteSubrange(1, 2);
  EXPECT_TRUE(Warning().starts_with("metadata has only one daemon")) << Warning();
}

TEST_F(FaultToleranceTest, WarnsUntilThreeOwnMembersVote) {
  status_.set_etcd_is_own(true);
  status_.mutable_etcd(2)->set_learner(true);  // and its name is not known yet
  EXPECT_TRUE(Warning().starts_with("metadata has fewer than three votes")) << Warning();
  status_.mutable_etcd()->RemoveLast();
  status_.mutable_daemons()->RemoveLast();
  EXPECT_TRUE(Warning().starts_with("metadata has fewer than three votes")) << Warning();
}

TEST_F(FaultToleranceTest, WarnsOfMembersOfEtcdWithTheWayOut) {
  MetadataStatusAnswer::EtcdMember& member = *status_.mutable_etcd(1);
  member.set_database_bytes(kGiB + kGiB / 2);
  EXPECT_EQ(Warning(),
            "etcd at b:2379 has filled 1.5 GiB of 2 GiB: 'etcdctl compact' and 'etcdctl defrag' "
            "free space");
  member.set_database_bytes(kGiB);
  member.set_answers(false);
  EXPECT_EQ(Warning(), "etcd at b:2379 does not answer: start it, or check its log");
}

TEST_F(FaultToleranceTest, WarnsOfVersionsThatCanDiverge) {
  for (const char* version : {"3.5.0", "3.5.5", "3.5.0-rc.1"}) {
    status_.mutable_etcd(0)->set_version(version);
    EXPECT_TRUE(Warning().ends_with("update it to 3.5.6 or later")) << version;
  }
  for (const char* version : {"3.4.5", "3.5.6", "3.5.15", "3.6.0", ""}) {
    status_.mutable_etcd(0)->set_version(version);
    Outlook();
    EXPECT_EQ(status_.warnings_size(), 0) << version;
  }
}

TEST_F(FaultToleranceTest, ALearnerHasNoVote) {
  status_.mutable_etcd(2)->set_learner(true);
  EXPECT_EQ(Outlook(), "if one more etcd member is lost, nothing can be changed");
}

TEST_F(FaultToleranceTest, AVersionThatCannotBeUpgradedIsANoteAndNoWarning) {
  status_.set_etcd_is_own(true);
  for (auto& member : *status_.mutable_etcd()) member.set_version("3.5.16");
  EXPECT_TRUE(EtcdUpgradeNote(status_).starts_with("etcd 3.5.16 cannot be upgraded directly"));
  Outlook();
  EXPECT_EQ(status_.warnings_size(), 0);
  for (auto& member : *status_.mutable_etcd()) member.set_version("3.5.26");
  EXPECT_EQ(EtcdUpgradeNote(status_), "");
}

}  // namespace
}  // namespace storpool::server
