#include "lib/node/report_merger.h"

#include <google/protobuf/text_format.h>

#include <string>
#include <utility>

#include "gtest/gtest.h"

namespace storpool::node {
namespace {

class ReportMergerTest : public ::testing::Test, public ReportMerger::Sink {
 protected:
  // Returns what goes to metadata because of it.
  std::string Add(size_t reactor, const std::string& text) {
    ToMetadata message;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &message));
    merger_.Add(reactor, message);
    return std::exchange(sent_, "");
  }
  void OnMerged(const ToMetadata& message) override {
    sent_ += (sent_.empty() ? "" : "; ") + message.ShortDebugString();
  }
  void OnRoundBegun(ReportRound) override { ++rounds_; }

  ReportMerger merger_{2, *this};
  std::string sent_;
  int rounds_ = 0;
};

TEST_F(ReportMergerTest, ARegistrationHasAllDisksAndTheHighestVersion) {
  EXPECT_EQ(Add(1, "register { node { address: 'a#1' disks { id: 2 } } seen_version: 9 }"), "");
  EXPECT_EQ(Add(0, "register { node { address: 'a' disks { id: 1 } } seen_version: 3 }"),
            "register { node { address: \"a\" disks { id: 1 } disks { id: 2 reactor: 1 } } "
            "seen_version: 9 }");
  EXPECT_EQ(rounds_, 1);
}

TEST_F(ReportMergerTest, OnlyLeavingOvertakesAHeartbeatThatWaits) {
  EXPECT_EQ(Add(0, "heartbeat { activity { starved_percent: 90 } }"), "");
  EXPECT_EQ(Add(0, "alarm {}"), "");
  EXPECT_EQ(Add(0, "leaving {}"), "leaving { }");
  EXPECT_EQ(Add(1, "heartbeat { activity { starved_percent: 80 } }"),
            "heartbeat { activity { starved_percent: 90 } }; alarm { }");
}

TEST_F(ReportMergerTest, ARegistrationReplacesAHeartbeatThatCrossesIt) {
  EXPECT_EQ(Add(0, "heartbeat { number: 1 }"), "");
  EXPECT_EQ(Add(1, "register {}"), "");
  EXPECT_EQ(Add(1, "heartbeat { number: 2 }"), "");
  EXPECT_EQ(Add(0, "register {}"), "register { node { } }");
  EXPECT_EQ(Add(0, "heartbeat { number: 2 }"), "heartbeat { number: 2 }");
  EXPECT_EQ(rounds_, 3);
}

TEST_F(ReportMergerTest, ADiskIsAbsentOnlyIfEveryReactorSaysSo) {
  const std::string absent = "drive_answers { id: 7 is_absent: true }";
  Add(0, "heartbeat { " + absent + " }");
  EXPECT_EQ(Add(1, "heartbeat {}"), "heartbeat { }");
  Add(0, "heartbeat { " + absent + " }");
  EXPECT_EQ(Add(1, "heartbeat { drive_answers { id: 7 } }"),
            "heartbeat { drive_answers { id: 7 } }");
  Add(0, "heartbeat { " + absent + " }");
  EXPECT_EQ(Add(1, "heartbeat { " + absent + " }"), "heartbeat { " + absent + " " + absent + " }");
}

TEST_F(ReportMergerTest, OnlyTheReactorOfADiskReportsItsFailure) {
  Add(0, "register {}");
  Add(1, "register { node { disks { id: 2 } } }");
  EXPECT_EQ(Add(0, "disk_failed { disk: 2 }"), "");
  EXPECT_NE(Add(1, "disk_failed { disk: 2 }"), "");
  EXPECT_NE(Add(0, "disk_failed { disk: 3 }"), "");
}

TEST_F(ReportMergerTest, AnAnswerEndsWithTheLastReactor) {
  EXPECT_EQ(Add(0, "space { id: 1 more: true }"), "space { id: 1 more: true }");
  EXPECT_EQ(Add(0, "space { id: 1 layers { layer: 4 } }"), "");
  EXPECT_EQ(Add(1, "marks { id: 1 refusal: 'no' }"), "");
  EXPECT_EQ(Add(1, "space { id: 1 layers { layer: 5 } }"),
            "space { id: 1 layers { layer: 4 } layers { layer: 5 } }");
  EXPECT_EQ(Add(0, "marks { id: 1 }"), "marks { id: 1 refusal: \"no\" }");
}

TEST_F(ReportMergerTest, ARestoreHearsEveryReactorAndTheNewestCopy) {
  const auto copy = [](const std::string& version) {
    return R"(lines_here { more: true copy { of_changes: true data: "\010\00)" + version + "\" } }";
  };
  EXPECT_EQ(Add(1, copy("6")), "");
  EXPECT_EQ(Add(0, copy("5")), "");
  EXPECT_EQ(Add(1, "lines_here {}"), "lines_here { more: true }");
  EXPECT_EQ(Add(1, "lines_here {}"), "lines_here { more: true }");
  EXPECT_EQ(Add(0, "lines_here {}"), copy("6") + "; lines_here { }");
}

}  // namespace
}  // namespace storpool::node
