#include "lib/server/process/reactor_count.h"

#include <sched.h>

#include <filesystem>
#include <fstream>
#include <thread>

#include "gtest/gtest.h"

namespace storpool::server {
namespace {

void Write(const std::filesystem::path& path, const std::string& text) {
  std::filesystem::create_directories(path.parent_path());
  std::ofstream(path) << text;
}

TEST(ReactorCountTest, ParsesAutoAndNumbers) {
  EXPECT_EQ(*ParseReactors("auto"), 0u);
  EXPECT_EQ(*ParseReactors("16"), 16u);
  for (const char* bad : {"", "0", "17", "-1", "two"}) EXPECT_FALSE(ParseReactors(bad).ok()) << bad;
}

TEST(ReactorCountTest, TheLowestQuotaOfAllAncestorsCounts) {
  const std::string root = ::testing::TempDir() + "/v2";
  Write(root + "/proc/self/cgroup", "0::/storage.slice/node.service\n");
  Write(root + "/sys/fs/cgroup/storage.slice/node.service/cpu.max", "max 100000\n");
  EXPECT_EQ(CgroupCores(root), std::nullopt);
  Write(root + "/sys/fs/cgroup/storage.slice/node.service/cpu.max", "800000 100000\n");
  EXPECT_EQ(CgroupCores(root), 8u);
  Write(root + "/sys/fs/cgroup/storage.slice/cpu.max", "450000 100000\n");
  EXPECT_EQ(CgroupCores(root), 4u);
  Write(root + "/sys/fs/cgroup/cpu.max", "20000 100000\n");
  EXPECT_EQ(CgroupCores(root), 1u);
}

TEST(ReactorCountTest, ReadsCgroupVersion1) {
  const std::string root = ::testing::TempDir() + "/v1";
  Write(root + "/proc/self/cgroup", "5:memory:/box\n3:cpu,cpuacct:/box\n");
  Write(root + "/sys/fs/cgroup/cpu,cpuacct/box/cpu.cfs_period_us", "100000\n");
  Write(root + "/sys/fs/cgroup/cpu,cpuacct/box/cpu.cfs_quota_us", "-1\n");
  EXPECT_EQ(CgroupCores(root), std::nullopt);
  Write(root + "/sys/fs/cgroup/cpu,cpuacct/box/cpu.cfs_quota_us", "300000\n");
  EXPECT_EQ(CgroupCores(root), 3u);
}

TEST(ReactorCountTest, FollowsTheAffinity) {
  std::thread([] {
    cpu_set_t one;
    CPU_ZERO(&one);
    CPU_SET(sched_getcpu(), &one);
    ASSERT_EQ(sched_setaffinity(0, sizeof one, &one), 0);
    EXPECT_EQ(AllowedCores(), 1u);
  }).join();
}

}  // namespace
}  // namespace storpool::server
