#include "lib/chunkstore/tree/page_cache.h"

#include <cstring>
#include <utility>
#include <vector>

#include "gtest/gtest.h"

namespace storpool::chunkstore {
namespace {

// Tables of one page, which begins with the table's number.
class PageCacheTest : public testing::Test, private PageCache::Source {
 protected:
  static TableRow Table(uint64_t number) {
    TableRow table;
    table.number = number;
    table.pages = 1;
    return table;
  }
  void Offer(uint64_t number) {
    std::vector<uint8_t> page(kPageBytes);
    std::memcpy(page.data(), &number, sizeof number);
    cache_.Offer(Table(number), page.data());
  }
  void Fetch(uint64_t number) { PageCache::Hold(cache_).Page(Table(number), 0); }
  // Of the tables below `end`.
  uint64_t CountFound(uint64_t end) {
    PageCache::Hold hold(cache_, PageCache::Hold::Misses::kIgnore);
    uint64_t found = 0;
    for (uint64_t number = 0; number < end; ++number) {
      const uint8_t* page = hold.Page(Table(number), 0);
      if (page == nullptr) continue;
      EXPECT_EQ(std::memcmp(page, &number, sizeof number), 0) << number;
      ++found;
    }
    return found;
  }

  uint64_t allowed_bytes_ = UINT64_MAX;
  PageCache cache_{*this};
  std::vector<const PageCache::Frame*> fetched_;

 private:
  void Load(const TableRow& table, uint32_t, PageCache::Frame* frame) override {
    std::memcpy(frame->bytes, &table.number, sizeof table.number);
    PageCache::Loaded(frame);
    fetched_.push_back(frame);
  }
  uint64_t CacheBytes() const override { return allowed_bytes_; }
};

constexpr uint64_t kPages = 640;

TEST_F(PageCacheTest, FindsEachPageWhileItGrowsAndShrinks) {
  for (uint64_t number = 0; number < kPages; ++number) {
    Offer(number);
    ASSERT_EQ(CountFound(kPages), number + 1);
  }
  const uint64_t full_bytes = cache_.memory_bytes();
  while (cache_.memory_bytes() > 0) {
    allowed_bytes_ = cache_.memory_bytes() - 1;
    cache_.Shrink();
    ASSERT_EQ(CountFound(kPages), kPages * cache_.memory_bytes() / full_bytes);
  }
}

// Both bounds hold at any size: a table that is hashed anew breaks the first, one that never grows
// the second.
TEST_F(PageCacheTest, GrowingLinksFewPagesAnewAndKeepsBucketsShort) {
  std::vector<const PageCache::Frame*> next;
  for (uint64_t number = 0; number < 4200; ++number) {
    Fetch(number * number);
    next.push_back(fetched_.back()->next);
    int linked_anew = 0;
    for (size_t i = 0; i < next.size(); ++i) {
      if (std::exchange(next[i], fetched_[i]->next) != fetched_[i]->next) ++linked_anew;
    }
    ASSERT_LE(linked_anew, 128) << "with " << number << " pages";
  }
  for (const PageCache::Frame* frame : fetched_) {
    int behind = 0;
    while ((frame = frame->next) != nullptr) ++behind;
    ASSERT_LE(behind, 16);
  }
}

TEST_F(PageCacheTest, FramesOfForgottenAndEvictedPagesTakeOthers) {
  for (uint64_t number = 0; number < kPages; ++number) Offer(number);
  allowed_bytes_ = cache_.memory_bytes() / 2;
  for (uint64_t number = 0; number < kPages; number += 2) cache_.Forget(Table(number));
  EXPECT_EQ(CountFound(kPages), kPages / 2);
  while (cache_.memory_bytes() > allowed_bytes_) cache_.Shrink();
  EXPECT_EQ(CountFound(kPages), kPages / 4);
  for (uint64_t number = kPages; number < 2 * kPages; ++number) Fetch(number);
  EXPECT_EQ(CountFound(2 * kPages), kPages / 2);
  EXPECT_EQ(cache_.memory_bytes(), allowed_bytes_);
}

}  // namespace
}  // namespace storpool::chunkstore
