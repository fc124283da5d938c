// The draw of features, and their names.
#include "lib/sim/features.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

namespace storpool::sim {
namespace {

using enum Feature;

std::vector<Features> DrawsOf(uint64_t seeds) {
  std::vector<Features> draws;
  for (uint64_t seed = 1; seed <= seeds; ++seed) draws.push_back(Features::Draw(seed));
  return draws;
}

TEST(FeaturesTest, EachIsOnInSomeSeedsAndOffInOthers) {
  const std::vector<Features> draws = DrawsOf(2000);
  for (const Feature feature : kAllFeatures) {
    const auto on = std::ranges::count_if(draws, [&](Features f) { return f.Has(feature); });
    EXPECT_GT(on, 200) << NameOf(feature);
    EXPECT_LT(on, 1800) << NameOf(feature);
  }
}

TEST(FeaturesTest, AnyTwoMeetUnlessOneExcludesTheOther) {
  const std::vector<Features> draws = DrawsOf(2000);
  for (const Feature a : kAllFeatures) {
    for (const Feature b : kAllFeatures) {
      const Features pair = {a, b};
      const bool meet = std::ranges::any_of(draws, [&](Features f) { return f.HasAll(pair); });
      EXPECT_EQ(meet, Features::Parse(pair.ToString()).ok()) << pair.ToString();
    }
  }
}

TEST(FeaturesTest, ADrawCanBeGivenByItsNames) {
  for (const Features drawn : DrawsOf(100)) {
    EXPECT_EQ(Features().With(Features::Parse(drawn.ToString()).value()), drawn);
  }
}

TEST(FeaturesTest, AFeatureBringsWhatItNeedsAndDisplacesWhatItExcludes) {
  const Features old = {kAged, kOldLevel, kUpgrade};
  EXPECT_EQ(old.With({kTrash}).ToString(), "aged,snapshots,clones,trash");
  EXPECT_EQ(old.With({kTrash}).With({kUpgrade}).ToString(),
            "aged,old-level,snapshots,clones,upgrade");
  EXPECT_EQ(old.With({kTrash}).Without({kSnapshots}).ToString(), "aged");
}

TEST(FeaturesTest, BadListsAreRefused) {
  EXPECT_EQ(Features::Parse("moves,mover").status().message(), "there is no feature 'mover'");
  EXPECT_EQ(Features::Parse("growth,upgrade").status().message(),
            "journals cannot run beside old-level");
}

}  // namespace
}  // namespace storpool::sim
