#include "lib/base/hex.h"

#include <optional>
#include <string>

#include "gtest/gtest.h"

namespace storpool {
namespace {

TEST(HexTest, ParsesPairsOfDigitsInEitherCase) {
  EXPECT_EQ(ParseHex(""), "");
  EXPECT_EQ(ParseHex("00fF7a"), std::string("\x00\xff\x7a", 3));
}

TEST(HexTest, RejectsAnythingElse) {
  for (const char* text : {"0", "abc", "0g", "g0", "0x10", "-1", "+1", " 1", "1 "}) {
    EXPECT_EQ(ParseHex(text), std::nullopt) << text;
  }
}

}  // namespace
}  // namespace storpool
