// The parts of the tree that can be wrong without a wrong answer, and its container. All of it
// together is held against a model by lib/chunkstore/index_model_test.cc.
#include <map>
#include <vector>

#include "gtest/gtest.h"
#include "lib/base/random.h"
#include "lib/chunkstore/tree/merge.h"
#include "lib/chunkstore/tree/sorted_rows.h"

namespace storpool::chunkstore {
namespace {

struct Pair {
  uint64_t first = 0;
  uint64_t second = 0;
  uint64_t key() const { return first; }
};

TEST(SortedRowsTest, ASnapshotStaysAsItWasWhileRowsComeAndGo) {
  Random random(1);
  SortedRows<Pair> rows;
  std::map<uint64_t, uint64_t> model;
  for (uint64_t round = 0; round < 40; ++round) {
    const std::map<uint64_t, uint64_t> before = model;
    SortedRows<Pair>::Snapshot snapshot(rows);
    for (uint64_t i = 0; i < 1500; ++i) {
      const uint64_t key = random.Below(2000);
      const auto at = rows.LowerBound(key);
      ASSERT_EQ(rows.Find(key) != nullptr, model.contains(key));
      if (round % 10 >= 5 && model.erase(key) > 0) {
        rows.Erase(at);
      } else if (model.contains(key)) {
        rows.Change(at).second = model[key] = i;
      } else if (round % 10 < 5) {
        rows.Insert(at, {key, model[key] = i});
      }
    }
    auto want = before.begin();
    for (; !snapshot.empty(); snapshot.Pop()) {
      for (const Pair& row : snapshot.front()) {
        ASSERT_TRUE(want != before.end() && want->first == row.first && want->second == row.second);
        ++want;
      }
    }
    ASSERT_TRUE(want == before.end());
    ASSERT_EQ(rows.Distance({}, rows.LowerBound(UINT64_MAX)), model.size());
  }
}

TEST(RunTest, ItsTablesStayWhereTheyAreWhenMoreRunsCome) {
  std::vector<chunkstore::Run> runs(1);
  runs[0].Push({});
  const TableRow* table = &runs[0].tables[0];
  runs.resize(runs.capacity() + 1);
  EXPECT_EQ(&runs[0].tables[0], table);
}

// A full drive of 16 TiB, and twice as many writes as merge it once.
TEST(DueMergeTest, KeepsRunsFewAndWritesAnEntryAboutTwentyTimes) {
  constexpr uint64_t kOldest = 3'200'000'000;
  constexpr uint64_t kFlushed = 262'144;
  std::vector<chunkstore::Run> runs(1);
  runs[0].weight = kOldest;
  uint64_t put = 0;
  uint64_t merged = 0;
  for (int whole = 0; whole < 2;) {
    runs.emplace_back().weight = kFlushed;
    put += kFlushed;
    while (const std::optional<size_t> first = DueMerge(runs, 0)) {
      for (; runs.size() > *first + 1; runs.pop_back()) runs[*first].weight += runs.back().weight;
      runs[0].weight = kOldest;
      merged += runs.back().weight;
      whole += *first == 0;
    }
    ASSERT_LE(runs.size(), 32u);
  }
  EXPECT_LE(merged, 21 * put);
}

TEST(FilterTest, NeverHidesABlockAndSeldomInventsOne) {
  Random random(1);
  std::vector<uint64_t> memory(kTablePagesMax * kPageBytes / sizeof(uint64_t));
  TableBuilder builder;
  builder.Begin({reinterpret_cast<uint8_t*>(memory.data()), kRequestBytesMax}, true);
  std::map<uint64_t, BlockMask> masks;
  Patch patch;
  for (uint64_t strip = 0; builder.HasRoom(); strip += 2) {
    patch.Begin({strip, 1});
    patch.Set(static_cast<uint32_t>(random.Below(kStripBlocks)), IndexEntry());
    builder.Add(patch);
    masks[strip] = patch.mask;
  }
  builder.End(1, 1);
  const auto& summary = *reinterpret_cast<const Summary*>(memory.data());
  size_t invented = 0;
  for (const auto& [strip, mask] : masks) {
    ASSERT_TRUE(summary.MayHave(strip, mask));
    invented += summary.MayHave(strip, std::rotl(mask, 1)) + summary.MayHave(strip + 1, mask);
  }
  EXPECT_LT(invented, 2 * masks.size() * 4 / 100);
}

}  // namespace
}  // namespace storpool::chunkstore
