// What the public API cannot set up; bindings/cpp/appliance_test.cc has the rest.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <map>

#include "lib/appliance/appliance.h"
#include "lib/embed/metadata_store.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/model/cluster_level.h"

namespace storpool::appliance {
namespace {

auto ModificationTimes(const std::string& directory) {
  std::map<std::string, std::filesystem::file_time_type> times;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(directory)) {
    times[entry.path()] = entry.last_write_time();
  }
  return times;
}

TEST(ApplianceTest, LeavesADirectoryOfANewerReleaseUntouched) {
  const auto log = env::FileLog::ToStderr(env::LogLevel::kError);
  ApplianceOptions options;
  options.directory = testing::TempDir() + "newer";
  options.disks = {{options.directory + "/disk", 128 << 20}};
  options.log = log.get();
  ASSERT_EQ(Appliance::Open(options).status(), absl::OkStatus());
  env::PosixReactor reactor;
  ASSERT_TRUE(embed::OpenMetadataStore(options.directory + "/appliance", reactor)
                  .value()
                  ->RequireLevel(model::kClusterLevelMax + 1)
                  .ok());

  const auto before = ModificationTimes(options.directory);
  EXPECT_THAT(Appliance::Open(options).status().ToString(),
              AllOf(testing::HasSubstr(options.directory), testing::HasSubstr("newer release")));
  EXPECT_TRUE(ModificationTimes(options.directory) == before);
}

}  // namespace
}  // namespace storpool::appliance
