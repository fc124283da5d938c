// Links in a folder that looks like /dev of a machine without udev.
#include "lib/frontends/kernel/linux/links.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <map>

namespace storpool::kernel {
namespace {

namespace fs = std::filesystem;

DeviceOrder Volume(const std::string& name, const std::string& global_id, uint32_t position = 0) {
  return {.global_id = global_id, .name = name, .position = position};
}

class LinksTest : public testing::Test {
 protected:
  // {link: where it leads}
  std::map<std::string, std::string> All() const {
    std::map<std::string, std::string> all;
    for (const auto& entry : fs::recursive_directory_iterator(root_ / "dev")) {
      if (!entry.is_symlink()) continue;
      all[fs::relative(entry.path(), root_ / "dev")] = fs::read_symlink(entry.path());
    }
    return all;
  }

  const fs::path root_ =
      fs::path(testing::TempDir()) / testing::UnitTest::GetInstance()->current_test_info()->name();
  const Links links_{{root_ / "dev", root_ / "sys", root_ / "run"}};
};

TEST_F(LinksTest, ADeviceIsFoundByNameAndById) {
  ASSERT_TRUE(links_.Announce("nbd0", Volume("db1", "a.b.1")).ok());
  EXPECT_EQ(links_.FileNameOf("nbd0"), "") << "it is only announced";
  ASSERT_TRUE(links_.Name("nbd0", Volume("db1", "a.b.1")).ok());
  const std::map<std::string, std::string> by_id = {{"storpool-byid/a.b.1", "../nbd0"},
                                                    {"sp-0", "nbd0"}};
  auto wanted = by_id;
  wanted["storpool/db1"] = "../nbd0";
  EXPECT_EQ(All(), wanted);
  EXPECT_EQ(links_.FileNameOf("nbd0"), "db1");

  ASSERT_TRUE(links_.Name("nbd0", Volume("..", "a.b.1")).ok());
  wanted = by_id;
  wanted["storpool/\\x2e\\x2e"] = "../nbd0";
  EXPECT_EQ(All(), wanted);
  links_.Forget("nbd0");
  EXPECT_TRUE(All().empty());
}

TEST_F(LinksTest, VolumesMayExchangeTheirNames) {
  ASSERT_TRUE(links_.Name("nbd0", Volume("a", "x.y.1")).ok());
  ASSERT_TRUE(links_.Name("nbd1", Volume("b", "x.y.2")).ok());
  ASSERT_TRUE(links_.Name("nbd0", Volume("b", "x.y.1")).ok());
  EXPECT_EQ(links_.FileNameOf("nbd1"), "") << "the name is the other's now";
  ASSERT_TRUE(links_.Name("nbd1", Volume("a", "x.y.2")).ok());
  links_.Forget("nbd5");
  EXPECT_EQ(All()["storpool/a"], "../nbd1");
  EXPECT_EQ(All()["storpool/b"], "../nbd0");
}

TEST_F(LinksTest, ADeviceIsFoundByItsPositionUnlessThatIsTaken) {
  ASSERT_TRUE(links_.Name("nbd0", Volume("a", "x.y.1", 3)).ok());
  EXPECT_EQ(All()["sp-3"], "nbd0");
  EXPECT_EQ(links_.PositionOf("nbd0"), 3u);
  std::ofstream(root_ / "dev/sp-4") << "a device of StorPool's driver";
  ASSERT_TRUE(links_.Name("nbd0", Volume("a", "x.y.1", 4)).ok());
  EXPECT_FALSE(All().contains("sp-3"));
  EXPECT_FALSE(All().contains("sp-4"));
  EXPECT_EQ(links_.PositionOf("nbd0"), std::nullopt);
  links_.Forget("nbd0");
  EXPECT_TRUE(fs::exists(root_ / "dev/sp-4"));
}

TEST_F(LinksTest, WhatIsNoLinkStays) {
  fs::create_directories(root_ / "dev/storpool");
  std::ofstream(root_ / "dev/storpool/db1") << "precious";
  const absl::Status status = links_.Name("nbd0", Volume("db1", "a.b.1"));
  EXPECT_EQ(status.message(),
            (root_ / "dev/storpool/db1").string() + " is not a symbolic link: remove it");
  links_.Forget("nbd0");
  EXPECT_EQ(fs::file_size(root_ / "dev/storpool/db1"), 8u);
}

}  // namespace
}  // namespace storpool::kernel
