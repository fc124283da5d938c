#include "lib/backup/repository/pack.h"

#include <gtest/gtest.h>

#include "lib/backup/repository/image.h"

namespace storpool::backup {
namespace {

TEST(PackDeathTest, NoPackIsBuiltThatCannotBeRead) {
  PackBuilder pack;
  pack.Add(5, {});
  EXPECT_DEATH(pack.Add(5, {}), "extents_");
  EXPECT_DEATH(pack.Add(kBlocksPerSpan, {}), "kBlocksPerSpan");
  EXPECT_DEATH(pack.Add(6, "short"), "kBlockBytes");
  pack.Add(6, std::string(kBlockBytes, 'x'));
  EXPECT_EQ(ParsePack("p", pack.Finish()).value().size(), 2);
}

TEST(ChangeCursorTest, RefusesRangesThatDoNotAscend) {
  SnapshotChangesAnswer page;
  page.set_next_offset_bytes(16 * kBlockBytes);
  for (const uint64_t block : {8, 2}) {
    SnapshotChangesAnswer::Range& range = *page.add_ranges();
    range.set_offset_bytes(block * kBlockBytes);
    range.set_size_bytes(kBlockBytes);
  }
  ChangeCursor cursor([&page](const std::string&, uint64_t) { return page; }, "");
  EXPECT_TRUE(absl::IsInternal(cursor.Within({0, 16 * kBlockBytes}).status()));
}

}  // namespace
}  // namespace storpool::backup
