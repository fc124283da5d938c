#include "lib/server/config/settings_text.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "lib/base/nearest_word.h"
#include "lib/base/saved_text.h"

namespace storpool::server {
namespace {

bool HasBlank(std::string_view text) {
  for (; !text.empty(); text.remove_prefix(1)) {
    if (BlankBytes(text) > 0) return true;
  }
  return false;
}

bool IsComment(std::string_view text) { return text.starts_with('#') || text.starts_with(';'); }

std::string_view Behind(std::string_view text) {
  while (const size_t bytes = BlankBytes(text)) text.remove_prefix(bytes);
  return text;
}

// What stands behind the end of a value: nothing, or a comment with a blank before it.
bool EndsValue(std::string_view rest) {
  return Behind(rest).empty() || (BlankBytes(rest) > 0 && IsComment(Behind(rest)));
}

struct Value {
  std::string text;
  bool has_comment = false;
  bool quote_is_open = false;
};

// `text` begins with a quote. A ' within such quotes is '\'', as shells have it and as
// storpool_confget -S prints it.
std::optional<Value> QuotedValue(std::string_view text) {
  const char quote = text[0];
  Value value;
  for (size_t at = 1; at < text.size(); ++at) {
    if (quote == '\'' && text.substr(at).starts_with("'\\''")) {
      value.text += quote;
      at += 3;
    } else if (text[at] == quote && EndsValue(text.substr(at + 1))) {
      value.has_comment = !Behind(text.substr(at + 1)).empty();
      return value;
    } else {
      value.text += text[at];
    }
  }
  return std::nullopt;
}

// Without the quotes that word processors make of plain ones.
std::string_view WithoutCurlyQuotes(std::string_view text) {
  static constexpr std::array<std::string_view, 6> kQuotes = {"\u201c", "\u201d", "\u201e",
                                                              "\u2018", "\u2019", "\u201a"};
  const auto begins = [&](std::string_view quote) { return text.starts_with(quote); };
  const auto ends = [&](std::string_view quote) { return text.ends_with(quote); };
  const size_t bytes = kQuotes[0].size();
  const bool quoted = text.size() >= 2 * bytes && std::ranges::any_of(kQuotes, begins) &&
                      std::ranges::any_of(kQuotes, ends);
  return quoted ? text.substr(bytes, text.size() - 2 * bytes) : text;
}

// Of what stands behind "KEY=".
Value ReadValue(std::string_view rest) {
  const std::string_view said = StripBlanks(rest);
  if (said.starts_with('"') || said.starts_with('\'')) {
    if (std::optional<Value> quoted = QuotedValue(said)) return *std::move(quoted);
    return {.text = std::string(said), .quote_is_open = true};
  }
  // The name of a volume may begin with #: no comment unless the # stands alone.
  const bool only_comment = IsComment(said) && BlankBytes(said.substr(1)) > 0;
  size_t end = only_comment ? 0 : said.size();
  for (size_t at = 1; at < end; ++at) {
    const std::string_view behind = said.substr(at);
    if (BlankBytes(behind) == 0) continue;
    if (EndsValue(behind)) end = at;
    at = said.size() - Behind(behind).size();
  }
  return {.text = std::string(WithoutCurlyQuotes(said.substr(0, end))),
          .has_comment = end < said.size()};
}

// "export KEY", as in a file that a shell reads too.
std::string_view WithoutExport(std::string_view text) {
  constexpr std::string_view kExport = "export";
  if (!text.starts_with(kExport)) return text;
  const std::string_view key = StripBlanks(text.substr(kExport.size()));
  return key.empty() || BlankBytes(text.substr(kExport.size())) == 0 ? text : key;
}

// The host of "[HOST]"; a comment may follow.
std::optional<std::string_view> SectionOf(std::string_view said) {
  if (!said.starts_with('[')) return std::nullopt;
  size_t end = said.find(']');
  if (end != std::string_view::npos && !EndsValue(said.substr(end + 1))) end = said.rfind(']');
  if (end == std::string_view::npos || !EndsValue(said.substr(end + 1))) return std::nullopt;
  return StripBlanks(said.substr(1, end - 1));
}

// Hosts are the same in capitals and small letters; a dot at the end says that a name is whole.
std::string HostKey(std::string_view host) {
  if (host.ends_with('.')) host.remove_suffix(1);
  return absl::AsciiStrToLower({host.data(), host.size()});
}

// "host2" and "host2.example.com" may be one machine, two with a domain are not.
bool MayBeSame(std::string_view a, std::string_view b) {
  const size_t dot_a = a.find('.'), dot_b = b.find('.');
  const bool one_is_short = dot_a == std::string_view::npos || dot_b == std::string_view::npos;
  return one_is_short && a.substr(0, dot_a) == b.substr(0, dot_b);
}

class Reader {
 public:
  Reader(std::string path, std::string_view host, FileSettings& settings)
      : path_(std::move(path)), host_(HostKey(host)), settings_(settings) {}

  absl::Status Read(std::string_view text);

 private:
  struct Said {
    std::string key, value, place;
  };

  // Whether the line goes on in the next one.
  static bool GoesOn(std::string_view line);
  absl::Status TakeLine(std::string_view said);
  void TakeSection(std::string_view name);
  void TakeKey(std::string_view key, std::string_view rest);
  const std::vector<Said>* SectionOfHost();
  void Count(const std::vector<Said>& all);
  void Doubt(const std::string& why) {
    settings_.doubts.push_back(absl::StrCat(Place(), ": ", why));
  }
  std::string Place() const { return absl::StrCat(path_, ": line ", line_); }

  const std::string path_;
  const std::string host_;
  FileSettings& settings_;
  size_t line_ = 0;
  bool after_comment_ = false;  // the line before was a comment that ends with a backslash
  std::string section_;
  std::map<std::string, std::vector<Said>> sections_;  // "": of all hosts
};

bool Reader::GoesOn(std::string_view line) {
  if (!line.ends_with('\\') || IsComment(Behind(line))) return false;
  const size_t equals = line.find('=');
  return equals == std::string_view::npos || !ReadValue(line.substr(equals + 1)).has_comment;
}

absl::Status Reader::Read(std::string_view text) {
  const std::vector<std::string> lines = absl::StrSplit(PlainText(text), '\n');
  std::string line;
  for (size_t i = 0; i < lines.size(); ++i) {
    if (line.empty()) line_ = i + 1;
    line += lines[i];
    if (GoesOn(line)) {
      line.pop_back();
      if (i + 1 < lines.size()) continue;
    }
    if (absl::Status s = TakeLine(StripBlanks(line)); !s.ok()) return s;
    line.clear();
  }
  Count(sections_[""]);
  if (const std::vector<Said>* const own = SectionOfHost()) Count(*own);
  return absl::OkStatus();
}

absl::Status Reader::TakeLine(std::string_view said) {
  const bool after_comment = std::exchange(after_comment_, IsComment(said) && said.ends_with('\\'));
  if (said.empty() || IsComment(said)) return absl::OkStatus();
  if (said.find('\0') != std::string_view::npos) {
    return absl::InvalidArgumentError(
        absl::StrCat(Place(), " is damaged: it contains NUL bytes; recreate the file"));
  }
  if (const auto section = SectionOf(said)) {
    TakeSection(*section);
    return absl::OkStatus();
  }
  const size_t equals = said.find('=');
  if (equals != std::string_view::npos && equals > 0) {
    TakeKey(StripBlanks(WithoutExport(said.substr(0, equals))), said.substr(equals + 1));
    return absl::OkStatus();
  }
  if (after_comment) return absl::OkStatus();  // it goes on, and has nothing else to say
  return absl::InvalidArgumentError(
      absl::StrCat(Place(), " is not understood: KEY=VALUE, [HOST], or a # and a comment"));
}

void Reader::TakeSection(std::string_view name) {
  static constexpr std::array<std::string_view, 5> kOfNoHost = {"all", "common", "default",
                                                                "general", "global"};
  section_ = HostKey(name);
  sections_[section_];  // is there, though it may say nothing
  if (section_ != host_ && std::ranges::find(kOfNoHost, section_) != kOfNoHost.end()) {
    Doubt(absl::StrCat(
        "[", std::string(name),
        "] applies to a host of that name; put global settings above the first [HOST]"));
  }
}

void Reader::TakeKey(std::string_view key, std::string_view rest) {
  const Value value = ReadValue(rest);
  const std::string name(key);
  if (name[0] == '[' || HasBlank(name)) {
    Doubt(absl::StrCat("\"", name, "\" is not a valid setting name; write KEY=VALUE"));
  }
  if (value.quote_is_open) {
    Doubt(
        absl::StrCat("the quote of ", name, " is not closed; it is treated as part of the value"));
  }
  sections_[section_].push_back({name, value.text, Place()});
}

const std::vector<Reader::Said>* Reader::SectionOfHost() {
  if (const auto it = sections_.find(host_); it != sections_.end()) return &it->second;
  std::vector<std::string> names;
  for (const auto& [name, said] : sections_) {
    if (!name.empty() && MayBeSame(name, host_)) names.push_back(name);
  }
  if (names.size() == 1) return &sections_.at(names[0]);
  if (names.size() > 1) {
    settings_.doubts.push_back(absl::StrCat(path_, ": this host is ", host_, ", which may be [",
                                            absl::StrJoin(names, "] or ["),
                                            "]: all of them are ignored; write [", host_, "]"));
  }
  return nullptr;
}

void Reader::Count(const std::vector<Said>& all) {
  for (const Said& said : all) {
    settings_.values[said.key] = said.value;
    settings_.places[said.key] = said.place;
  }
}

}  // namespace

absl::Status AddSettings(std::string_view text, const std::string& path, std::string_view host,
                         FileSettings& settings) {
  return Reader(path, host, settings).Read(text);
}

void DoubtNames(const std::vector<std::string>& known, FileSettings& settings) {
  const std::vector<std::string_view> names(known.begin(), known.end());
  for (const auto& [key, place] : settings.places) {
    if (std::ranges::find(known, key) != known.end()) continue;
    const std::string_view nearest = NearestWord(key, names);
    // The beginning of a name is another name.
    if (nearest.empty() || nearest.size() > key.size() + 2) continue;
    settings.doubts.push_back(absl::StrCat(place, ": ", key, " is not a setting; did you mean ",
                                           std::string(nearest), "?"));
  }
}

}  // namespace storpool::server
