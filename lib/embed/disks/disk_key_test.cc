#include "lib/embed/disks/disk_key.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/posix_entropy.h"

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

TEST(DiskKeyTest, ThePublicHalfOfARecoveryKeySealsAndOpensNothing) {
  const std::string path = testing::TempDir() + "/key";
  const std::string half =
      PublicKeySource(AsText(PublicHalfOf(KeyOfFile(std::string(32, 'r')).value())));
  env::PosixEntropy entropy;
  env::XtsKey disk_key;
  entropy.Fill(disk_key);
  chunkstore::KeyHeader header{.size_bytes = 1 << 30};
  ASSERT_EQ(SealDiskKey(disk_key, half, chunkstore::KeySlot::kRecovery, header, entropy),
            absl::OkStatus());
  std::vector<uint8_t> block(chunkstore::kSuperblockBytes);
  chunkstore::EncodeKeyHeader(header, block);
  const chunkstore::KeyArea area{{chunkstore::DecodeKeyHeader(block).value(), std::nullopt}};
  EXPECT_EQ(UnsealDiskKey(area, path).value_or(env::XtsKey()), disk_key);
  EXPECT_FALSE(UnsealDiskKey(area, half).ok());
  ASSERT_TRUE(KeyOfFile(std::string(32, 's')).ok());
  EXPECT_FALSE(UnsealDiskKey(area, path).ok());
  EXPECT_FALSE(SealDiskKey(disk_key, half, chunkstore::KeySlot::kNode, header, entropy).ok());
  for (const std::string& bad : {std::string("public:12"), "public:" + std::string(64, '0')}) {
    EXPECT_FALSE(ReadPublicHalf(bad, {}).ok()) << bad;
    EXPECT_FALSE(SealDiskKey(disk_key, bad, chunkstore::KeySlot::kRecovery, header, entropy).ok());
  }
}

TEST(DiskKeyCommandTest, AProgramThatPrintsWithoutEndIsRefusedForItsSize) {
  EXPECT_TRUE(absl::IsInvalidArgument(ReadDiskKey("command:/usr/bin/yes", {}).status()));
}

}  // namespace
}  // namespace storpool::embed
