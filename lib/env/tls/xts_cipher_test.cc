#include "lib/env/tls/xts_cipher.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "gtest/gtest.h"
#include "lib/base/hex.h"

namespace storpool::env {
namespace {

constexpr size_t kUnit = SectorCipher::kUnitBytes;

std::unique_ptr<SectorCipher> CipherOfTheStandard() {
  XtsKey key;
  std::ranges::copy(ParseHex("2718281828459045235360287471352662497757247093699959574966967627"
                             "3141592653589793238462643383279502884197169399375105820974944592")
                        .value_or(""),
                    key.begin());
  return MakeXtsCipher(key);
}

std::vector<uint8_t> Counting(size_t size_bytes) {
  std::vector<uint8_t> bytes(size_bytes);
  for (size_t i = 0; i < bytes.size(); ++i) bytes[i] = static_cast<uint8_t>(i);
  return bytes;
}

std::string BlockAt(const std::vector<uint8_t>& bytes, size_t at) {
  return absl::BytesToHexString({reinterpret_cast<const char*>(bytes.data() + at), 16});
}

// IEEE 1619, vectors 10 to 14. Their units of 512 bytes are the start of ours.
TEST(XtsCipherTest, GivesTheVectorsOfTheStandard) {
  const std::vector<std::pair<uint64_t, std::string>> vectors = {
      {0xff, "1c3b3a102f770386e4836c99e370cf9b"},
      {0xffff, "77a31251618a15e6b92d1d66dffe7b50"},
      {0xffffff, "e387aaa58ba483afa7e8eb469778317e"},
      {0xffffffff, "bf53d2dade78e822a4d949a9bc6766b0"},
      {0xffffffffff, "64497e5a831e4a932c09be3e5393376d"}};
  const auto cipher = CipherOfTheStandard();
  const std::vector<uint8_t> plain = Counting(kUnit);
  for (const auto& [unit, first_block] : vectors) {
    std::vector<uint8_t> bytes(kUnit);
    cipher->Encrypt(unit, plain, bytes.data());
    EXPECT_EQ(BlockAt(bytes, 0), first_block);
    if (unit == 0xff) {
      EXPECT_EQ(BlockAt(bytes, 496), "c4f36ffda9fcea70b9c6e693e148c151");
    }
    cipher->Decrypt(unit, bytes, bytes.data());
    EXPECT_EQ(bytes, plain);
  }
}

TEST(XtsCipherTest, EachUnitOfARunHasItsOwnNumber) {
  std::vector<uint8_t> bytes = Counting(3 * kUnit);
  CipherOfTheStandard()->Encrypt(0xfd, bytes, bytes.data());
  EXPECT_EQ(BlockAt(bytes, 2 * kUnit), "1c3b3a102f770386e4836c99e370cf9b");
  EXPECT_NE(BlockAt(bytes, 0), BlockAt(bytes, kUnit));
}

}  // namespace
}  // namespace storpool::env
