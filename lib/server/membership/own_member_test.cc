#include "lib/server/membership/own_member.h"

#include <sys/stat.h>

#include <filesystem>

#include "gtest/gtest.h"

namespace storpool::server {
namespace {

TEST(OwnMemberTest, IsWhereOthersFindIt) {
  EXPECT_EQ(*OwnMemberAt("10.0.0.1"), (OwnMember{"10.0.0.1:7488", "10.0.0.1:7489"}));
  EXPECT_EQ(*OwnMemberAt("fd00::1", 10), (OwnMember{"[fd00::1]:10", "[fd00::1]:11"}));
  EXPECT_EQ(*OwnMemberAt("[fd00::1]", 10), (OwnMember{"[fd00::1]:10", "[fd00::1]:11"}));
  for (const char* host : {"", "0.0.0.0", "::", "[::]"}) {
    EXPECT_TRUE(absl::IsInvalidArgument(OwnMemberAt(host).status())) << host;
  }
}

TEST(OwnMemberTest, ItsKeyIsNobodyElses) {
  const std::string folder = testing::TempDir() + "/own_member";
  std::filesystem::create_directory(folder);
  MetadataLogFile file;
  file.daemon = "a";
  file.etcd.own = *OwnMemberAt("host1");
  const auto kept = PrepareOwnMember(folder, file, {{SecretKey("secret")}});
  ASSERT_TRUE(kept.ok()) << kept.status();
  struct stat key = {};
  ASSERT_EQ(stat(kept->key_path.c_str(), &key), 0);
  EXPECT_EQ(key.st_mode & 0777, 0600u);
  const EtcdPlace place = PlaceWithOwnMember(*kept, {"host2:7488", "host1:7488"});
  EXPECT_EQ(place.members, (std::vector<std::string>{"host1:7488", "host2:7488"}));
  std::filesystem::remove_all(folder);
}

}  // namespace
}  // namespace storpool::server
