#include "lib/base/size.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace storpool {
namespace {

TEST(Size, IsReadInBinaryUnits) {
  const std::vector<std::pair<std::string, uint64_t>> good = {
      {"0", 0},
      {"512", 512},
      {"1K", 1024},
      {"2m", 2 << 20},
      {"3G", 3ull << 30},
      {"4TiB", 4ull << 40},
      {"5GB", 5ull << 30},
      {"16383P", 16383ull << 50},
      {"7B", 7},
      {"10Gi", 10ull << 30},
      {"10 GiB", 10ull << 30},
      {"512 B", 512},
      {"1.5T", 3ull << 39},
      {"2.50 k", 2560},
      {"2.0G", 2ull << 30},
  };
  for (const auto& [text, bytes] : good) {
    const absl::StatusOr<uint64_t> size = ParseSize(text);
    ASSERT_TRUE(size.ok()) << text << ": " << size.status();
    EXPECT_EQ(*size, bytes) << text;
  }
  for (const char* text : {"",
                           "G",
                           "-1",
                           "2X",
                           "2GG",
                           "2iB",
                           "2i",
                           "1  G",
                           "1 ",
                           "16384P",
                           "16383.9999999999P",
                           "18446744073709551616",
                           ".5G",
                           "1.G",
                           "1.5",
                           "1.5B",
                           "1.5.5G",
                           "1,5G",
                           "1 000",
                           "1e9"}) {
    EXPECT_FALSE(ParseSize(text).ok()) << text;
  }
  EXPECT_EQ(ParseSize("2X").status().message(),
            "\"2X\" is not a valid size: unknown unit; write a number of bytes, or one with K, M, "
            "G, T or P (binary units), such as 100G or 1.5T");
}

TEST(Size, OfAPartIsRoundedUpToSectors) {
  EXPECT_EQ(ParseSize("0.1K").value(), 512u);
  EXPECT_EQ(ParseSize("1.1T").value(), 1209462790656u);  // 0.1 T are 109951162777.6 bytes
  EXPECT_EQ(ParseSize("1.000000001K").value(), 1536u);
  EXPECT_EQ(ParseSize("16383.999999999P").value(), 18446744073708425728u);
}

TEST(Size, ThatIsWrittenIsReadAgain) {
  for (uint64_t bytes = 1; bytes < uint64_t{1} << 60; bytes = bytes * 3 + 512) {
    const std::string text = FormatSize(bytes);
    const absl::StatusOr<uint64_t> read = ParseSize(text);
    ASSERT_TRUE(read.ok()) << read.status();
    EXPECT_NEAR(static_cast<double>(*read), static_cast<double>(bytes),
                512 + static_cast<double>(bytes) / 20)
        << text;
  }
}

TEST(Size, IsWrittenWithOneDecimalWhereItMatters) {
  const std::vector<std::pair<uint64_t, std::string>> cases = {
      {0, "0 B"},
      {1023, "1023 B"},
      {1024, "1 KiB"},
      {1536, "1.5 KiB"},
      {2ull << 30, "2 GiB"},
      {(1ull << 40) - 1, "1.0 TiB"},
      {150ull << 20 | 1, "150 MiB"},
      {100ull << 40, "100 TiB"},
      {~0ull, "16384 PiB"},
  };
  for (const auto& [bytes, text] : cases) EXPECT_EQ(FormatSize(bytes), text) << bytes;
}

TEST(FormatSeconds, SaysTheTwoLargestUnits) {
  EXPECT_EQ(FormatSeconds(0), "0 s");
  EXPECT_EQ(FormatSeconds(598), "9 min 58 s");
  EXPECT_EQ(FormatSeconds(3601), "1 h");
  EXPECT_EQ(FormatSeconds(90000), "1 d 1 h");
}

}  // namespace
}  // namespace storpool
