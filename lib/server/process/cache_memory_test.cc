#include "lib/server/process/cache_memory.h"

#include <fstream>
#include <string>
#include <utility>

#include "gtest/gtest.h"

namespace storpool::server {
namespace {

class CacheMemoryTest : public testing::Test {
 protected:
  CacheMemoryTest() {
    std::filesystem::remove_all(root_);
    Put("proc/meminfo", "MemTotal:       67108864 kB\nMemFree:  1 kB");
    Put("proc/self/cgroup", "0::/slice/node");
    Put("sys/fs/cgroup/slice/node/memory.max", "max");
    Put("sys/fs/cgroup/slice/node/memory.min", "0");
  }
  void Put(const std::string& path, const std::string& text) {
    std::filesystem::create_directories((root_ / path).parent_path());
    std::ofstream(root_ / path) << text << "\n";
  }
  void SetGib(const std::string& path, uint64_t gib) {
    Put("sys/fs/cgroup/" + path, std::to_string(gib << 30));
  }
  std::pair<int, int> TargetAndLimitGib() const {
    const CacheMemory memory = FindCacheMemory(root_);
    return {memory.target_bytes >> 30, memory.limit_bytes >> 30};
  }

  const std::filesystem::path root_ = testing::TempDir() + "/machine";
};

TEST_F(CacheMemoryTest, FollowsTheMachine) { EXPECT_EQ(TargetAndLimitGib(), std::pair(8, 32)); }

TEST_F(CacheMemoryTest, TheLowestLimitOfAllAncestorsCounts) {
  SetGib("slice/node/memory.max", 20);
  EXPECT_EQ(TargetAndLimitGib(), std::pair(8, 10));
  SetGib("slice/memory.high", 4);
  EXPECT_EQ(TargetAndLimitGib(), std::pair(2, 2));
}

TEST_F(CacheMemoryTest, AReservationSetsTheTarget) {
  SetGib("slice/memory.min", 4);
  EXPECT_EQ(TargetAndLimitGib(), std::pair(2, 32));
  SetGib("slice/memory.min", 60);
  EXPECT_EQ(TargetAndLimitGib(), std::pair(30, 32));
}

TEST_F(CacheMemoryTest, AVersion1ContainerSeesItsGroupAtTheRoot) {
  Put("proc/self/cgroup", "5:cpu,cpuacct:/other\n4:memory:/containers/1\n0::/");
  SetGib("memory/memory.limit_in_bytes", 2);
  EXPECT_EQ(TargetAndLimitGib(), std::pair(1, 1));
}

TEST_F(CacheMemoryTest, AnUnknownMachineNeitherGrowsNorShrinksCaches) {
  const CacheMemory memory = FindCacheMemory(root_ / "absent");
  EXPECT_EQ(memory.target_bytes, 0u);
  EXPECT_GT(memory.limit_bytes, uint64_t{1} << 60);
}

}  // namespace
}  // namespace storpool::server
