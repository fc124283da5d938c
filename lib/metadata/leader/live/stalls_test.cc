#include "lib/metadata/leader/live/stalls.h"

#include <string>

#include "gtest/gtest.h"
#include "lib/metadata/leader/live/alarms.h"

namespace storpool::metadata {
namespace {

// Nodes 1 to 3 and client 1, which measure no links.
class StallsTest : public testing::Test {
 protected:
  void Pass(int beats, bool with_node_2 = true) {
    for (int i = 0; i < 2 * beats; ++i) {
      now_ = now_ + Duration::Millis(350);
      stalls_.Tick(now_);
      if (i % 2 == 0) continue;
      for (const uint32_t node : {1, 2, 3}) {
        if (node != 2 || with_node_2) stalls_.Heard({{Part::kNode, node}, "", false}, {}, {}, now_);
      }
      FromClient({});
    }
  }
  void FromClient(const Heartbeat& beat) {
    stalls_.Heard({{Part::kClient, 1}, "", is_restricted_}, beat, beat.delays(), now_);
  }
  void ReportWait(OpenRequest::Wait what = OpenRequest::RESPONSE) {
    Heartbeat beat;
    beat.mutable_oldest_request()->set_age_ms(1400);
    beat.mutable_oldest_request()->set_waits_for(what);
    beat.mutable_delays();
    FromClient(beat);
    beat.clear_oldest_request();
    beat.mutable_delays()->add_waits()->set_age_ms(1500);
    FromClient(beat);
  }
  void LetNode2BeSilentThrice() {
    for (int i = 0; i < 3; ++i) {
      Pass(5);
      Pass(2, /*with_node_2=*/false);
      ReportWait();
    }
    Pass(3);
  }

  Stalls stalls_;
  Instant now_ = Instant() + Duration::Seconds(100);
  bool is_restricted_ = false;
};

TEST_F(StallsTest, AMemberCanMakeAMirrorLeave) {
  LetNode2BeSilentThrice();
  EXPECT_TRUE(stalls_.recurring().at({Part::kNode, 2}).should_leave);
}

TEST_F(StallsTest, WaitsUnderAFormerLeaderCountOnce) {
  Heartbeat beat;
  for (const uint32_t ago_s : {13, 90, 39, 26}) {
    Delays::EarlierWait& wait = *beat.mutable_delays()->add_earlier_waits();
    wait.set_ago_ms(ago_s * 1000);
    wait.mutable_request()->set_age_ms(4000);
  }
  for (int registration = 0; registration < 2; ++registration) {
    FromClient(beat);
    Pass(3);
    EXPECT_EQ(stalls_.other_waits().at(1).times, 3u);
  }
}

TEST_F(StallsTest, ARestrictedHostCannot) {
  is_restricted_ = true;
  LetNode2BeSilentThrice();
  EXPECT_FALSE(stalls_.recurring().at({Part::kNode, 2}).should_leave);
}

TEST_F(StallsTest, TheLeaderBlamesNobodyForItsOwnStalls) {
  for (int i = 0; i < 3; ++i) {
    Pass(5);
    now_ = now_ + Duration::Seconds(2);
    ReportWait();
  }
  Pass(3);
  EXPECT_TRUE(stalls_.recurring().empty());
  EXPECT_EQ(stalls_.other_waits().at(1).times, 3u);
}

TEST_F(StallsTest, WaitsForASnapshotNameMetadata) {
  for (int i = 0; i < 3; ++i) {
    Pass(5);
    ReportWait(OpenRequest::SNAPSHOT);
  }
  Pass(3);
  EXPECT_EQ(stalls_.recurring().at({Part::kMetadata}).sum, Duration::Millis(4500));
}

TEST(AlarmsTest, JoinsRepeatsButNotThoseOfAnotherDisk) {
  Alarms alarms;
  alarms.Add(10, "node 1", "disk 101, chain 1.5: block 7 is damaged");
  alarms.Add(11, "node 1", "disk 102, chain 1.5: block 7 is damaged");
  ASSERT_TRUE(alarms.Acknowledge(1));
  alarms.Add(12, "node 1", "disk 101, chain 1.12: block 900 is damaged");
  ASSERT_EQ(alarms.all().size(), 2u);
  const RaisedAlarm& joined = alarms.all().back();
  EXPECT_EQ(joined.number(), 1u);
  EXPECT_EQ(joined.repeats(), 1u);
  EXPECT_EQ(joined.at_seconds(), 10);
  EXPECT_EQ(joined.last_at_seconds(), 12);
  EXPECT_FALSE(joined.acknowledged());
  EXPECT_EQ(alarms.LastRaised(joined), 3u);
}

TEST(AlarmsTest, AFloodEvictsOnlyItself) {
  Alarms alarms;
  alarms.Add(1, "node 1", "volume a is lost");
  alarms.Add(1, "metadata", "node 3 is down");
  for (int i = 0; i < 500; ++i)
    alarms.Add(2, "metadata", "volume v" + std::to_string(i) + " is lost");
  ASSERT_EQ(alarms.all().size(), Alarms::kMax);
  EXPECT_EQ(alarms.all()[0].text(), "volume a is lost");
  EXPECT_EQ(alarms.all()[1].text(), "node 3 is down");
  EXPECT_EQ(alarms.all().back().text(), "volume v499 is lost");
}

}  // namespace
}  // namespace storpool::metadata
