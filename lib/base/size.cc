#include "lib/base/size.h"

#include <algorithm>
#include <cstddef>
#include <limits>

#include "absl/numeric/int128.h"
#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"

namespace storpool {
namespace {

constexpr std::string_view kUnits = "KMGTP";
constexpr uint64_t kRoundedToBytes = 512;
constexpr size_t kDecimalsMax = 9;  // more say nothing about a size

absl::Status NotASize(std::string_view text, const char* why) {
  return absl::InvalidArgumentError(absl::StrCat(
      "\"", std::string(text), "\" is not a valid size: ", why,
      "; write a number of bytes, or one with K, M, G, T or P (binary units), such as 100G or "
      "1.5T"));
}

// Takes the digits that `text` begins with.
std::string TakeDigits(std::string_view& text) {
  const size_t count = std::min(text.find_first_not_of("0123456789"), text.size());
  const std::string digits(text.substr(0, count));
  text.remove_prefix(count);
  return digits;
}

// The bytes of a unit; 0: it is none.
uint64_t FactorOf(std::string_view text) {
  std::string unit = absl::AsciiStrToUpper({text.data(), text.size()});
  if (unit.ends_with('B')) unit.pop_back();
  if (unit.empty()) return 1;
  if (unit.size() == 2 && unit[1] == 'I') unit.pop_back();
  const size_t power = kUnits.find(unit[0]);
  if (unit.size() != 1 || power == std::string_view::npos) return 0;
  return uint64_t{1} << (10 * (power + 1));
}

}  // namespace

absl::StatusOr<uint64_t> ParseSize(std::string_view text) {
  std::string_view rest = text;
  const std::string whole = TakeDigits(rest);
  if (whole.empty()) return NotASize(text, "it does not begin with a digit");
  std::string decimals;
  if (rest.starts_with('.')) {
    rest.remove_prefix(1);
    decimals = TakeDigits(rest);
    if (decimals.empty() || decimals.size() > kDecimalsMax) {
      return NotASize(text, "the decimal point must be followed by 1 to 9 digits");
    }
  }
  if (rest.starts_with(',')) return NotASize(text, "commas are not allowed");
  if (rest.starts_with(' ') && rest.size() > 1) rest.remove_prefix(1);
  const uint64_t factor = FactorOf(rest);
  if (factor == 0) return NotASize(text, "unknown unit");
  if (factor == 1 && !decimals.empty()) return NotASize(text, "it is not a whole number of bytes");

  uint64_t number = 0;
  if (!absl::SimpleAtoi(whole, &number) || number > std::numeric_limits<uint64_t>::max() / factor) {
    return NotASize(text, "it is too large");
  }
  uint64_t size_bytes = number * factor;
  uint64_t fraction = 0;
  if (!absl::SimpleAtoi(decimals, &fraction) || fraction == 0) return size_bytes;
  absl::uint128 part = absl::uint128(factor) * fraction;
  absl::uint128 divisor = kRoundedToBytes;
  for (size_t i = 0; i < decimals.size(); ++i) divisor *= 10;
  part = (part + divisor - 1) / divisor * kRoundedToBytes;
  if (absl::Uint128Low64(part) > std::numeric_limits<uint64_t>::max() - size_bytes) {
    return NotASize(text, "it is too large");
  }
  return size_bytes + absl::Uint128Low64(part);
}

std::string FormatSize(uint64_t size_bytes) {
  if (size_bytes < 1024) return absl::StrCat(size_bytes, " B");
  size_t power = 1;
  while (power < kUnits.size() && size_bytes >> (10 * (power + 1)) != 0) ++power;
  // 1023.96 of a unit rounds to 1024 of it: that is one of the next.
  double value = static_cast<double>(size_bytes) / static_cast<double>(uint64_t{1} << (10 * power));
  if (value >= 1023.5 && power < kUnits.size()) {
    value /= 1024;
    ++power;
  }
  const bool exact = size_bytes % (uint64_t{1} << (10 * power)) == 0;
  const int decimals = exact || value >= 99.95 ? 0 : 1;
  return absl::StrFormat("%.*f %ciB", decimals, value, kUnits[power - 1]);
}

std::string FormatSeconds(uint64_t seconds) {
  const auto two = [](uint64_t large, const char* unit, uint64_t small, const char* small_unit) {
    return absl::StrCat(large, unit, small == 0 ? "" : absl::StrCat(" ", small, small_unit));
  };
  if (seconds < 60) return absl::StrCat(seconds, " s");
  if (seconds < 3600) return two(seconds / 60, " min", seconds % 60, " s");
  if (seconds < 86400) return two(seconds / 3600, " h", seconds / 60 % 60, " min");
  return two(seconds / 86400, " d", seconds / 3600 % 24, " h");
}

}  // namespace storpool
