#include "lib/env/posix/huge_pages.h"

#include <sys/mman.h>

#include <cstring>
#include <fstream>
#include <string>
#include <vector>

#include "gtest/gtest.h"

namespace storpool::env {
namespace {

constexpr size_t kMib = 1 << 20;

bool IsMapped(uint8_t* memory) {
  unsigned char resident = 0;
  return mincore(memory, 1, &resident) == 0;
}

// The line of flags that the kernel shows for the mapping with this address.
std::string FlagsOfMapping(const uint8_t* memory) {
  const auto address = reinterpret_cast<uintptr_t>(memory);
  std::ifstream maps("/proc/self/smaps");
  bool is_inside = false;
  for (std::string line; std::getline(maps, line);) {
    char* end = nullptr;
    const uintptr_t first = std::strtoull(line.c_str(), &end, 16);
    if (*end == '-') is_inside = first <= address && address < std::strtoull(end + 1, nullptr, 16);
    if (is_inside && line.starts_with("VmFlags:")) return line;
  }
  return "";
}

TEST(HugePagesTest, ALargeBufferLiesWithinOneHugePage) {
  const bool kernel_has_them = std::ifstream("/sys/kernel/mm/transparent_hugepage/enabled").good();
  BufferPool pool(&HugePages());
  std::vector<Buffer> buffers;
  for (const size_t size : {kMib, kMib / 4, kMib, kMib + 4096, kMib, kMib / 2}) {
    const Buffer& buffer = buffers.emplace_back(pool.Allocate(size));
    std::memset(buffer.data(), static_cast<int>(buffers.size()), size);
    const auto begin = reinterpret_cast<uintptr_t>(buffer.data());
    EXPECT_EQ(begin / (2 * kMib), (begin + size - 1) / (2 * kMib));
    EXPECT_EQ(FlagsOfMapping(buffer.data()).contains(" hg"), kernel_has_them);
  }
  for (size_t i = 0; i < buffers.size(); ++i) {
    EXPECT_EQ(buffers[i].span().front(), i + 1);
    EXPECT_EQ(buffers[i].span().back(), i + 1);
  }
}

TEST(HugePagesTest, IdleBlocksBeyondTheLimitGoBackThoughTheirNeighboursAreInUse) {
  BufferPool pool(&HugePages());
  std::vector<Buffer> burst(400);
  for (Buffer& buffer : burst) buffer = pool.Allocate(kMib);
  std::vector<uint8_t*> idle;
  for (size_t i = 0; i < burst.size(); i += 2) idle.push_back(std::exchange(burst[i], {}).data());
  EXPECT_EQ(pool.bytes_idle(), 200 * kMib);
  const Buffer small = pool.Allocate(4096);
  EXPECT_EQ(pool.bytes_idle(), BufferPool::kIdleBytesMax);
  EXPECT_FALSE(IsMapped(idle.back()));
  for (const Buffer& buffer : burst) EXPECT_TRUE(buffer.empty() || IsMapped(buffer.data()));
}

}  // namespace
}  // namespace storpool::env
