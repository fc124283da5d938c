#include "lib/remedy/remedy.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "lib/model/host_name.h"

namespace storpool::remedy {
namespace {

bool IsPlaceholder(absl::string_view word) {
  return word.size() > 1 && std::ranges::all_of(word.substr(0, 2), absl::ascii_isupper);
}

}  // namespace

Step::Step(RemedyStep::Action action, const std::vector<std::string>& words) {
  message.set_action(action);
  for (const std::string& word : words) {
    const auto index = static_cast<uint32_t>(message.words_size());
    if (index > 0 && IsPlaceholder(word)) message.add_placeholders(index);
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

Step Step::At(const std::string& machine) const {
  Step step = *this;
  step.message.set_machine(machine);
  step.has_machine = true;
  return step;
}

Remedy Make(std::string text, const Steps& steps, const std::string& machine) {
  Remedy remedy;
  remedy.set_pattern(std::move(text));
  remedy.set_machine(machine);
  for (const Step& step : steps)
    *remedy.add_steps() = step.has_machine ? step.message : step.At(machine).message;
  if (steps.empty()) remedy.add_steps()->set_machine(machine);
  return RenderedFor(Runner(), std::move(remedy));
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

bool IsPod(const Runner& runner) {
  return runner.kind() == Runner::STORAGE_POD || runner.kind() == Runner::CLIENT_POD;
}

Runner CheckedRunner(const Runner& reported, const std::string& restricted_host) {
  constexpr size_t kNameBytesMax = 253, kDirectoryBytesMax = 512;
  const auto is_name = [](const std::string& name) {
    const auto is_plain = [](unsigned char c) {
      return absl::ascii_isalnum(c) || c == '-' || c == '.';
    };
    return name.size() <= kNameBytesMax && !name.starts_with('-') &&
           std::ranges::all_of(name, is_plain);
  };
  Runner runner;
  if (!Runner::Kind_IsValid(reported.kind())) return runner;
  const bool is_restricted = !restricted_host.empty();
  runner.set_kind(is_restricted && IsPod(reported) ? Runner::CLIENT_POD : reported.kind());
  if (const std::string& directory = reported.directory(); !directory.empty()) {
    const bool is_path = directory.size() <= kDirectoryBytesMax && directory.starts_with('/') &&
                         std::ranges::none_of(directory, absl::ascii_iscntrl);
    runner.set_directory(is_path ? directory : "DIRECTORY");
  }
  if (is_name(reported.kubernetes_namespace()))
    runner.set_kubernetes_namespace(reported.kubernetes_namespace());
  const std::string& node = reported.kubernetes_node();
  const bool is_own = restricted_host == node || restricted_host == node + model::kClientHostSuffix;
  if (is_name(node) && (!is_restricted || is_own)) runner.set_kubernetes_node(node);
  return runner;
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
