#include "lib/embed/disks/disk_key.h"

#include <gtest/gtest.h>

#include <string>

#include "lib/env/posix/durable_file.h"

namespace storpool::embed {
namespace {

absl::StatusOr<Digest> KeyOfFile(const std::string& content) {
  const std::string path = testing::TempDir() + "/key";
  EXPECT_EQ(env::WriteFileDurably(path, content), absl::OkStatus());
  return ReadDiskKey(path, {});
}

Digest Expected(const std::string& key) {
  return KeyedDigest({reinterpret_cast<const uint8_t*>(key.data()), key.size()},
                     "libstorpool key-encryption key");
}

TEST(DiskKeyTest, ATextKeyFitsHoweverItWasSaved) {
  const std::string key = "0123456789abcdef0123456789ABCDEF";
  std::string utf16 = "\xff\xfe";
  for (const char c : key + "\r\n") utf16 += {c, '\0'};
  for (const std::string& saved :
       {key, key + "\n", "\xef\xbb\xbf" + key + "\r\n", "\n " + key + "\xc2\xa0\n\n", utf16}) {
    EXPECT_EQ(KeyOfFile(saved).value_or(Digest()), Expected(key)) << saved;
  }
}

TEST(DiskKeyTest, ABinaryKeyIsUsedAsItIs) {
  const std::string key = " \r" + std::string(29, '\x81') + "\n";
  EXPECT_EQ(KeyOfFile(key).value_or(Digest()), Expected(key));
}

TEST(DiskKeyTest, BlanksDoNotCountTowardsTheLength) {
  for (const std::string& saved :
       {std::string(40, ' '), std::string(31, 'a') + "\n", std::string(4097, 'a')}) {
    EXPECT_TRUE(absl::IsInvalidArgument(KeyOfFile(saved).status())) << saved;
  }
}

TEST(DiskKeyCommandTest, AProgramThatPrintsWithoutEndIsRefusedForItsSize) {
  EXPECT_TRUE(absl::IsInvalidArgument(ReadDiskKey("command:/usr/bin/yes", {}).status()));
}

}  // namespace
}  // namespace storpool::embed
