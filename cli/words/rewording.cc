#include "cli/words/rewording.h"

#include <algorithm>
#include <array>
#include <string_view>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "cli/words/parser.h"

namespace storpool::cli {
namespace {

using Texts = std::vector<std::string>;

constexpr size_t kWordsMax = 32;  // of a command that somebody types

struct Synonym {
  std::string_view theirs, ours;
};

// Of objects, the plural too.
constexpr std::array<Synonym, 23> kSynonyms = {{
    {"show", "info"},          {"show", "list"},       {"get", "info"},
    {"get", "list"},           {"ls", "list"},         {"remove", "delete"},
    {"rm", "delete"},          {"del", "delete"},      {"destroy", "delete"},
    {"add", "create"},         {"make", "create"},     {"new", "create"},
    {"resize", "size"},        {"volumes", "volume"},  {"disks", "disk"},
    {"snapshots", "snapshot"}, {"clients", "client"},  {"services", "service"},
    {"server", "node"},        {"tasks", "task"},      {"templates", "template"},
    {"drain", "softEject"},    {"rollback", "revert"},
}};

// The ways to say one word.
Texts WaysToSay(const std::string& word) {
  const std::string lower = absl::AsciiStrToLower(word);
  Texts ways = {word};
  for (const Synonym& synonym : kSynonyms) {
    if (synonym.theirs == lower) ways.emplace_back(synonym.ours);
  }
  return ways;
}

bool IsCommand(const std::vector<Command>& commands, const Texts& texts) {
  return Parse(commands, SplitWords(texts)).ok();
}

// As it is, or with the name that a deletion wants a second time.
std::string CommandOf(const std::vector<Command>& commands, Texts texts) {
  if (IsCommand(commands, texts)) return absl::StrJoin(texts, " ");
  if (texts.size() != 3 || texts[2] != "delete") return "";
  texts.push_back(texts[1]);
  return IsCommand(commands, texts) ? absl::StrJoin(texts, " ") : "";
}

// The first words are object, name and verb, in whatever order.
std::string InOrder(const std::vector<Command>& commands, const Texts& texts) {
  static constexpr std::array<std::array<size_t, 3>, 4> kOrders = {
      {{0, 1, 2}, {0, 2, 1}, {1, 2, 0}, {1, 0, 2}}};
  const size_t count = std::min<size_t>(texts.size(), 3);
  for (const auto& order : kOrders) {
    // Of two words only those orders that leave the third place alone.
    if (count < 3 && order[2] != 2) continue;
    Texts ordered = texts;
    for (size_t i = 0; i < count; ++i) ordered[i] = texts[order[i]];
    std::string command = CommandOf(commands, ordered);
    if (!command.empty()) return command;
  }
  return "";
}

// Tries all ways to say the first three words.
std::string Search(const std::vector<Command>& commands, Texts& texts, size_t at) {
  if (at == std::min<size_t>(texts.size(), 3)) return InOrder(commands, texts);
  const std::string said = texts[at];
  for (const std::string& way : WaysToSay(said)) {
    texts[at] = way;
    std::string command = Search(commands, texts, at + 1);
    if (!command.empty()) return command;
  }
  texts[at] = said;
  return "";
}

}  // namespace

std::string Reworded(const std::vector<Command>& commands, const std::vector<Word>& words) {
  if (words.size() < 2 || words.size() > kWordsMax) return "";
  Texts texts;
  for (const Word& word : words) {
    // A suggestion has no quotes: pasted, it would turn quoted text into parameters.
    if (word.words_of_argument > 1 && !texts.empty()) return "";
    texts.push_back(word.text);
  }
  return Search(commands, texts, 0);
}

}  // namespace storpool::cli
