#include "lib/metadata/state/attachments/attachment_changes.h"

#include <gtest/gtest.h>

namespace storpool::metadata {
namespace {

using Volumes = std::set<uint64_t>;

TEST(AttachmentChangesTest, KnowsWhatChangedSinceEachVersion) {
  AttachmentChanges changes;
  changes.OneChanged(1, 70, 10, 11);
  changes.OneChanged(1, 71, 11, 14);
  changes.OneChanged(1, 70, 14, 14);  // by the same command
  changes.OneChanged(1, 72, 14, 20);
  EXPECT_EQ(changes.Since(1, 10), (Volumes{70, 71, 72}));
  EXPECT_EQ(changes.Since(1, 11), (Volumes{70, 71, 72}));
  EXPECT_EQ(changes.Since(1, 14), (Volumes{72}));
  EXPECT_EQ(changes.Since(1, 20), Volumes());
}

TEST(AttachmentChangesTest, AllMayHaveChangedBeforeWhatIsRemembered) {
  AttachmentChanges changes;
  EXPECT_EQ(changes.Since(1, 10), std::nullopt);
  changes.OneChanged(1, 70, 10, 11);
  EXPECT_EQ(changes.Since(1, 9), std::nullopt);
  EXPECT_EQ(changes.Since(2, 11), std::nullopt);
  changes.AllChanged(1);  // by command 12
  EXPECT_EQ(changes.Since(1, 11), std::nullopt);
  changes.OneChanged(1, 70, 12, 13);
  EXPECT_EQ(changes.Since(1, 11), std::nullopt);
  EXPECT_EQ(changes.Since(1, 12), (Volumes{70}));
}

TEST(AttachmentChangesTest, ForgetsTheOldestFirst) {
  AttachmentChanges changes;
  constexpr uint64_t kMany = AttachmentChanges::kRemembered + 2;
  for (uint64_t i = 1; i <= kMany; ++i) changes.OneChanged(1, 1000 + i, i - 1, i);
  EXPECT_EQ(changes.Since(1, 1), std::nullopt);
  EXPECT_EQ(changes.Since(1, 2).value_or(Volumes()).size(), AttachmentChanges::kRemembered);
  EXPECT_EQ(changes.Since(1, kMany - 1), (Volumes{1000 + kMany}));
}

}  // namespace
}  // namespace storpool::metadata
