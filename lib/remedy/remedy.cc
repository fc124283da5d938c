#include "lib/remedy/remedy.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"

namespace storpool::remedy {
namespace {

bool IsPlaceholder(absl::string_view word) {
  return word.size() > 1 && std::ranges::all_of(word.substr(0, 2), absl::ascii_isupper);
}

}  // namespace

Step::Step(RemedyStep::Action action, const std::vector<std::string>& words) {
  message.set_action(action);
  for (const std::string& word : words) {
    if (IsPlaceholder(word)) message.add_placeholders(static_cast<uint32_t>(message.words_size()));
    message.add_words(word);
  }
}

void Step::Parse(const char* pattern, const std::vector<std::string>& values) {
  std::vector<std::pair<std::string, std::string>> slots;
  slots.reserve(values.size());
  for (const std::string& value : values) {
    slots.emplace_back(absl::StrCat("$", slots.size()), value);
  }
  absl::string_view rest = pattern;
  message.set_action(absl::ConsumePrefix(&rest, "storpoolctl ") ? RemedyStep::STORPOOLCTL
                                                                : RemedyStep::PROGRAM);
  for (const absl::string_view word : absl::StrSplit(rest, ' ')) {
    if (IsPlaceholder(word)) message.add_placeholders(static_cast<uint32_t>(message.words_size()));
    message.add_words(absl::StrReplaceAll(word, slots));
  }
}

Remedy Make(std::string text, const Steps& steps, const std::string& machine) {
  Remedy remedy;
  remedy.set_pattern(std::move(text));
  remedy.set_machine(machine);
  for (const Step& step : steps) *remedy.add_steps() = step.message;
  if (steps.empty()) remedy.add_steps();
  for (RemedyStep& step : *remedy.mutable_steps()) step.set_machine(machine);
  Render(Runner(), "", remedy);
  return remedy;
}

Remedy AtNode(uint32_t id, Do::Action action, std::string text) {
  return Make(std::move(text), {{action, {kNode}}}, absl::StrCat("node ", id));
}

Remedy AtClient(uint32_t id, Do::Action action, std::string text) {
  return Make(std::move(text), {{action, {kClient}}}, absl::StrCat("client ", id));
}

Remedy Option(std::string text, const std::vector<std::string>& words) {
  return Make(std::move(text), {{Do::SET_OPTION, words}});
}

std::string Format(const Remedy& remedy, const std::string& indent) {
  const bool names_host = remedy.host().empty() || remedy.machine().starts_with("host ");
  std::string text = remedy.text();
  if (!remedy.machine().empty()) {
    text =
        absl::StrCat("at ", remedy.machine(), names_host ? "" : " on " + remedy.host(), ", ", text);
  }
  for (const std::string& command : remedy.commands())
    absl::StrAppend(&text, "\n", indent, command);
  return text;
}

bool IsPod(const Runner& runner) {
  return runner.kind() == Runner::STORAGE_POD || runner.kind() == Runner::CLIENT_POD;
}

Runner& RunnerOfProcess() {
  static Runner* const runner = [] {
    auto* library = new Runner;
    library->set_kind(Runner::LIBRARY);
    return library;
  }();
  return *runner;
}

std::string ShellWord(std::string_view text) {
  const auto is_plain = [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) || absl::StrContains("/._-:=@", c);
  };
  std::string word(text);
  // zsh expands a leading "=".
  if (!word.empty() && word[0] != '=' && std::ranges::all_of(word, is_plain)) return word;
  if (std::ranges::none_of(word, absl::ascii_iscntrl)) {
    return absl::StrCat("'", absl::StrReplaceAll(word, {{"'", R"('\'')"}}), "'");
  }
  word = "$'";  // A line break must not end the command, nor an escape sequence reach the terminal.
  for (const char c : text) {
    word += is_plain(c) ? std::string(1, c) : absl::StrFormat("\\%03o", static_cast<uint8_t>(c));
  }
  return word + "'";
}

}  // namespace storpool::remedy
