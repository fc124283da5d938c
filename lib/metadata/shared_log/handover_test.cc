#include "lib/metadata/shared_log/handover.h"

#include <gtest/gtest.h>

namespace storpool::shared_log {
namespace {

TEST(HandoverTest, TheBeatNamesTheHostsUntilTheOfferEnds) {
  Handover handover;
  EXPECT_TRUE(handover.Make({"b", "c"}, "note", Instant()));
  EXPECT_FALSE(handover.Make({"b", "c"}, "note", Instant()));
  EXPECT_EQ(Handover::OfferedTo("c", handover.Beat(17)).value_or(Handover::Offer()).count, 1u);
  for (const char* other : {"a", "1", "17", "note", ""}) {
    EXPECT_FALSE(Handover::OfferedTo(other, handover.Beat(17))) << other;
  }
  EXPECT_TRUE(handover.Make({}, "note", Instant()));
  EXPECT_EQ(handover.Beat(18), "18");
}

TEST(HandoverTest, TheLeadGoesThereAndBackButNoFurtherUntilTheNeedHasEnded) {
  Handover handover;
  Instant now;
  handover.Begin({2, ""}, now);
  for (int second = 0; second < 30; ++second) {
    now = now + Duration::Seconds(1);
    EXPECT_FALSE(handover.Make({"b"}, "note", now));
  }
  handover.Make({}, "note", now + Duration::Seconds(10));
  EXPECT_TRUE(handover.Make({"b"}, "note", now + Duration::Seconds(11)));
}

}  // namespace
}  // namespace storpool::shared_log
