#include "lib/env/etcd/member_steps.h"

#include <gtest/gtest.h>

#include <algorithm>

namespace storpool::env {
namespace {

const EtcdMemberConfig kKept = {.folder = "/data",
                                .name = "c",
                                .client_address = "10.0.0.3:7488",
                                .peer_address = "10.0.0.3:7489",
                                .authority_path = "ca",
                                .certificate_path = "certificate",
                                .key_path = "key"};
const EtcdPeer kA = {1, "a", "10.0.0.1:7489", {"10.0.0.1:7488"}, false};
const EtcdPeer kB = {2, "b", "10.0.0.2:7489", {"10.0.0.2:7488"}, false};

EtcdPeer Own(const std::string& name, bool learns) {
  return {3, name, kKept.peer_address, {kKept.client_address}, learns};
}

bool Has(const std::vector<std::string>& command, const std::string& word) {
  return std::ranges::find(command, word) != command.end();
}

TEST(MemberStepsTest, ANewMemberIsCountedInThenStartedThenPromoted) {
  EtcdView view{.enters = true};
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kNone);  // nobody has told who is there
  view.members = {kA, kB};
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kAdd);
  view.members = {kA, kB, Own("", true)};
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kRun);
  const std::vector<std::string> command = CommandOf("etcd", kKept, view);
  EXPECT_TRUE(Has(command,
                  "--initial-cluster=c=https://10.0.0.3:7489,a=https://10.0.0.1:7489,"
                  "b=https://10.0.0.2:7489"));
  EXPECT_TRUE(Has(command, "--initial-cluster-state=existing"));
  view.runs = true;
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kPromote);
  view.members = {kA, kB, Own("c", false)};
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kNone);
}

// Its machine has lost its folder, and joins anew.
TEST(MemberStepsTest, TheFormerOneAtItsAddressGoesFirst) {
  EtcdView view{.enters = true};
  view.members = {kA, kB, Own("former", false)};
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kReplace);
  view.members = {kA, kB};
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kAdd);
}

TEST(MemberStepsTest, TheFirstOneWaitsForNobody) {
  const EtcdView view{.enters = true, .founds = true};
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kRun);
  const std::vector<std::string> command = CommandOf("etcd", kKept, view);
  EXPECT_TRUE(Has(command, "--initial-cluster=c=https://10.0.0.3:7489"));
  EXPECT_TRUE(Has(command, "--initial-cluster-state=new"));
}

TEST(MemberStepsTest, OneThatWasInItStartsUnlessItWasTakenOut) {
  EtcdView view;
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kRun);  // the others may be away, too
  EXPECT_TRUE(Has(CommandOf("etcd", kKept, view), "--initial-cluster-state=existing"));
  view.members = {kA, kB, Own("c", false)};
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kRun);
  view.members = {kA, kB};
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kRemoved);
  view.members = {kA, kB, Own("successor", false)};
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kRemoved);
}

TEST(MemberStepsTest, AStartGoesThroughFewChanges) {
  EXPECT_TRUE(Has(CommandOf("etcd", kKept, {}), "--snapshot-count=2000"));
}

TEST(MemberStepsTest, ListensWhereItCan) {
  EtcdMemberConfig kept = kKept;
  kept.client_address = "host3:7488";
  kept.peer_address = "[fe80::1]:7489";
  const std::vector<std::string> command = CommandOf("etcd", kept, {});
  EXPECT_TRUE(Has(command, "--listen-client-urls=https://0.0.0.0:7488"));
  EXPECT_TRUE(Has(command, "--advertise-client-urls=https://host3:7488"));
  EXPECT_TRUE(Has(command, "--listen-peer-urls=https://[fe80::1]:7489"));
}

TEST(MemberStepsTest, ABrokenMemberRejoinsOnlyIfTheOthersAreAQuorum) {
  EtcdView view{.has_data = true, .is_broken = true};
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kRun);
  view.members = {kA, Own("c", false)};
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kRun);
  view.members = {kA, kB};
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kRemoved);
  view.members = {kA, kB, Own("c", false)};
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kReplace);
}

TEST(MemberStepsTest, ARejoinThatWasInterruptedKeepsItsVoteOrContinues) {
  EtcdView view{.enters = true, .has_data = true};
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kRun);
  view.members = {kA, kB, Own("c", false)};
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kRun);
  view.members = {kA, kB};
  EXPECT_EQ(NextStep(kKept, view), EtcdStep::kAdd);
}

TEST(MemberStepsTest, AReturningMemberForcesNoElection) {
  EXPECT_TRUE(Has(CommandOf("etcd", kKept, {}), "--pre-vote"));
}

}  // namespace
}  // namespace storpool::env
