#include "cli/words/values.h"

#include <algorithm>
#include <array>
#include <limits>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/time/time.h"
#include "cli/output/text.h"
#include "lib/base/size.h"

namespace storpool::cli {
namespace {

constexpr uint64_t kDurationSecondsMax = uint64_t{100} * 365 * 86400;

// "m" alone, for months begin so too, must be a small letter. 0: it is no unit.
uint64_t SecondsOf(std::string_view text) {
  static constexpr std::array<std::pair<std::string_view, uint64_t>, 12> kUnits = {
      {{"s", 1},
       {"sec", 1},
       {"second", 1},
       {"m", 60},
       {"min", 60},
       {"minute", 60},
       {"h", 3600},
       {"hour", 3600},
       {"d", 86400},
       {"day", 86400},
       {"w", 7 * 86400},
       {"week", 7 * 86400}}};
  if (text == "M") return 0;
  std::string unit = absl::AsciiStrToLower({text.data(), text.size()});
  if (unit.size() > 2 && unit.back() == 's') unit.pop_back();
  for (const auto& [name, seconds] : kUnits) {
    if (unit == name) return seconds;
  }
  return 0;
}

// How many words a value of this kind may have, as "10 GiB" and "2026-12-31 18:30:00 UTC".
size_t WordsMax(Kind kind) {
  if (kind == Kind::kMoment) return 3;
  return kind == Kind::kSize || kind == Kind::kBandwidth || kind == Kind::kDuration ? 2 : 1;
}

std::string Choices(const Parameter& parameter) {
  return absl::StrJoin(parameter.choices, ", ", [](std::string* out, std::string_view word) {
    out->append(word.data(), word.size());
  });
}

absl::Status NotUnderstood(const Parameter& parameter, std::string_view text,
                           const std::string& what) {
  return absl::InvalidArgumentError(absl::StrCat("\"", std::string(text),
                                                 "\" is not understood for ",
                                                 std::string(parameter.word), ": ", what));
}

absl::StatusOr<uint64_t> ParseNumber(const Parameter& parameter, std::string_view text) {
  uint64_t number = 0;
  if (absl::SimpleAtoi(absl::string_view(text.data(), text.size()), &number) &&
      number >= parameter.min && number <= parameter.max) {
    return number;
  }
  const bool bounded = parameter.max != std::numeric_limits<uint64_t>::max();
  return NotUnderstood(
      parameter, text,
      absl::StrCat("a number",
                   bounded ? absl::StrCat(" from ", parameter.min, " to ", parameter.max) : "",
                   parameter.choices.empty() ? "" : " or " + Choices(parameter)));
}

absl::StatusOr<uint64_t> NumberOf(const Parameter& parameter, std::string_view text) {
  switch (parameter.kind) {
    case Kind::kNumber:
      return ParseNumber(parameter, text);
    case Kind::kSize:
      return ParseSize(text);
    case Kind::kBandwidth:
      return ParseBandwidth(text);
    case Kind::kDuration:
      return ParseDuration(text);
    case Kind::kMoment:
      return ParseMoment(text);
    case Kind::kFlag:
    case Kind::kText:
    case Kind::kPath:
    case Kind::kPhrase:
    case Kind::kRest:
    case Kind::kTag:
    case Kind::kChoice:
      break;
  }
  return 0;
}

std::string Joined(const std::vector<Word>& words, size_t at, size_t count) {
  std::string text;
  for (size_t i = at; i < at + count; ++i) {
    absl::StrAppend(&text, text.empty() ? "" : " ", words[i].text);
  }
  return text;
}

// The number of a value with all its words.
absl::StatusOr<Arguments::Value> ReadNumber(const Parameter& parameter,
                                            const std::vector<Word>& words, size_t& at) {
  const size_t most = std::min(WordsMax(parameter.kind), words.size() - at);
  absl::StatusOr<uint64_t> number = uint64_t{0};
  for (size_t count = most; count > 0; --count) {
    const std::string text = Joined(words, at, count);
    // As tables show it. It is for both limits, so that one of them cannot say it alone.
    if (absl::EndsWithIgnoreCase(text, "/GiB")) {
      return NotUnderstood(parameter, text,
                           "omit /GiB and add limitType perGiB, which applies to iops and bw");
    }
    number = NumberOf(parameter, text);
    if (!number.ok()) continue;
    if (*number < parameter.min || *number > parameter.max) {
      return NotUnderstood(parameter, text,
                           absl::StrCat("from ", parameter.min, " to ", parameter.max));
    }
    at += count;
    return Arguments::Value{text, *number};
  }
  return number.status();
}

absl::StatusOr<Arguments::Value> ReadValue(const Parameter& parameter,
                                           const std::vector<Word>& words, size_t& at) {
  const Word& word = words[at];
  if (parameter.kind == Kind::kPhrase && word.argument == "?") {
    return NotUnderstood(parameter, word.text, "a lone ? asks for help");
  }
  const bool is_tag = parameter.kind == Kind::kTag && word.text.find('=', 1) != std::string::npos;
  if (is_tag && !IsUtf8(word.argument)) {
    return absl::InvalidArgumentError("the tag is not UTF-8: convert it, or use a UTF-8 locale");
  }
  if (is_tag || parameter.kind == Kind::kPath || parameter.kind == Kind::kPhrase) {
    at += word.words_of_argument;
    const bool keeps_blanks = word.words_of_argument > 1 || parameter.kind == Kind::kPath;
    return Arguments::Value{keeps_blanks ? word.argument : word.text};
  }
  if (parameter.kind == Kind::kRest) {
    const size_t from = std::exchange(at, words.size());
    return Arguments::Value{Joined(words, from, words.size() - from)};
  }
  if (const std::string_view choice = ChoiceOf(parameter, word.text); !choice.empty()) {
    ++at;
    return Arguments::Value{std::string(choice)};
  }
  if (parameter.kind == Kind::kChoice) {
    return NotUnderstood(parameter, word.text, "one of " + Choices(parameter));
  }
  if (parameter.kind == Kind::kTag) {
    return NotUnderstood(parameter, word.text, "NAME=VALUE, without spaces; NAME= removes the tag");
  }
  if (parameter.kind == Kind::kText && word.text == "?") {
    return NotUnderstood(parameter, word.text, "a name cannot contain ?");
  }
  if (parameter.kind != Kind::kText) {
    return ReadNumber(parameter, words, at);
  }
  ++at;
  return Arguments::Value{word.text};
}

}  // namespace

std::string_view ChoiceOf(const Parameter& parameter, std::string_view word) {
  for (const std::string_view choice : parameter.choices) {
    if (absl::EqualsIgnoreCase({choice.data(), choice.size()}, {word.data(), word.size()})) {
      return choice;
    }
  }
  return "";
}

absl::StatusOr<uint64_t> ParseDuration(std::string_view text) {
  const size_t digits = std::min(text.find_first_not_of("0123456789"), text.size());
  std::string_view rest = text.substr(digits);
  if (rest.starts_with(' ')) rest.remove_prefix(1);
  const uint64_t unit = digits == text.size() ? 1 : SecondsOf(rest);
  uint64_t number = 0;
  if (digits == 0 || unit == 0 ||
      !absl::SimpleAtoi(absl::string_view(text.data(), digits), &number) ||
      number > kDurationSecondsMax / unit) {
    return absl::InvalidArgumentError(
        absl::StrCat("\"", std::string(text),
                     "\" is not a duration: write a number of seconds, or one with s, m, h, d or "
                     "w, such as 7d; 100 years at most"));
  }
  return number * unit;
}

absl::StatusOr<uint64_t> ParseMoment(std::string_view text) {
  uint64_t seconds = 0;
  if (absl::SimpleAtoi(absl::string_view(text.data(), text.size()), &seconds)) return seconds;
  std::string_view said = text;
  if (said.ends_with(" UTC")) said.remove_suffix(4);
  if (said.ends_with('Z')) said.remove_suffix(1);
  for (const char* format :
       {"%Y-%m-%d", "%Y-%m-%dT%H:%M", "%Y-%m-%dT%H:%M:%S", "%Y-%m-%d %H:%M", "%Y-%m-%d %H:%M:%S"}) {
    absl::Time time;
    std::string why;
    if (absl::ParseTime(format, absl::string_view(said.data(), said.size()), absl::UTCTimeZone(),
                        &time, &why) &&
        time >= absl::UnixEpoch()) {
      return static_cast<uint64_t>(absl::ToUnixSeconds(time));
    }
  }
  return absl::InvalidArgumentError(absl::StrCat(
      "\"", std::string(text),
      "\" is not a date: write seconds since 1970, or a UTC time such as 2026-12-31T18:30"));
}

std::string FormatMoment(int64_t seconds) {
  if (seconds == 0) return "-";
  return absl::FormatTime("%Y-%m-%d %H:%M:%S", absl::FromUnixSeconds(seconds), absl::UTCTimeZone());
}

absl::StatusOr<uint64_t> ParseBandwidth(std::string_view text) {
  std::string_view size = text;
  if (size.ends_with("/s")) size.remove_suffix(2);
  const bool plain =
      !size.empty() && size.find_first_not_of("0123456789") == std::string_view::npos;
  absl::StatusOr<uint64_t> bytes = ParseSize(plain ? std::string(size) + "M" : std::string(size));
  if (bytes.ok()) return bytes;
  return absl::InvalidArgumentError(
      absl::StrCat("\"", std::string(text),
                   "\" is not a bandwidth: write a number of MB/s, or one with K, M or G, such as "
                   "50M; - for no limit"));
}

absl::StatusOr<std::vector<Arguments::Value>> ReadValues(const Parameter& parameter,
                                                         const std::vector<Word>& words,
                                                         size_t& at) {
  std::vector<Arguments::Value> values;
  const bool may_be_many = parameter.repeated && parameter.kind == Kind::kNumber;
  bool goes_on = true;  // "101, 201"
  while (goes_on && at < words.size()) {
    const std::string& text = words[at].text;
    goes_on = may_be_many && text.ends_with(',');
    if (!may_be_many || text.find(',') == std::string::npos) {
      absl::StatusOr<Arguments::Value> value = ReadValue(parameter, words, at);
      if (!value.ok()) return value.status();
      values.push_back(*std::move(value));
      continue;
    }
    const std::vector<std::string> pieces = absl::StrSplit(text, ',', absl::SkipEmpty());
    for (const std::string& piece : pieces) {
      size_t first = 0;
      absl::StatusOr<Arguments::Value> value = ReadValue(parameter, {Word{piece, piece, 1}}, first);
      if (!value.ok()) return value.status();
      values.push_back(*std::move(value));
    }
    ++at;
  }
  if (values.empty())
    return NotUnderstood(parameter, ",", "a number, or a comma-separated list of numbers");
  return values;
}

}  // namespace storpool::cli
