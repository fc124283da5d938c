// Gives remedies_test.py the real renderers and the real parser. Each line of input has one line of
// output. Tabs separate the fields.
//   runners                      -> their names
//   parse ARGUMENT...            -> why storpoolctl refuses them; empty if it does not
//   RUNNER MACHINE TEXT STEP...  -> the text, then the commands
// A step is the pattern of a command, or an action and its words.
#include <iostream>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "cli/commands/commands.h"
#include "cli/words/options.h"
#include "cli/words/parser.h"
#include "lib/remedy/remedy.h"

namespace storpool {
namespace {

using Fields = std::vector<std::string>;

std::string WhyRefused(const Fields& arguments) {
  const absl::StatusOr<cli::Options> options = cli::ParseOptions(arguments, {});
  if (!options.ok()) return options.status().ToString();
  const std::vector<cli::Command> commands = cli::AllCommands();
  const absl::StatusOr<cli::Parsed> parsed = cli::Parse(commands, cli::SplitWords(options->words));
  if (!parsed.ok()) return parsed.status().ToString();
  return options->watch && !parsed->command->may_watch ? "it has no --watch" : "";
}

remedy::Step StepOf(const std::string& field) {
  const Fields words = absl::StrSplit(field, ' ');
  RemedyStep::Action action = RemedyStep::BY_HAND;
  if (RemedyStep::Action_Parse(words[0], &action))
    return {action, Fields(words.begin() + 1, words.end())};
  char pattern[256] = {};
  field.copy(pattern, sizeof pattern - 1);
  return pattern;
}

Fields Answer(const Fields& fields) {
  if (fields[0] == "parse") return {WhyRefused(Fields(fields.begin() + 1, fields.end()))};
  Fields answer;
  Runner::Kind kind = Runner::KIND_UNSPECIFIED;
  if (!Runner::Kind_Parse(fields[0], &kind)) {
    for (int i = Runner::Kind_MIN; i <= Runner::Kind_MAX; ++i)
      answer.push_back(Runner::Kind_Name(i));
    return answer;
  }
  Runner runner;
  runner.set_kind(kind);
  runner.set_directory("/srv/host");
  runner.set_kubernetes_namespace("ns");
  runner.set_kubernetes_node("n1");
  remedy::Steps steps;
  for (size_t i = 3; i < fields.size(); ++i) steps.push_back(StepOf(fields[i]));
  const remedy::Remedy rendered =
      remedy::RenderedFor(runner, remedy::Make(fields[2], steps, fields[1]));
  answer.push_back(rendered.text());
  answer.insert(answer.end(), rendered.commands().begin(), rendered.commands().end());
  return answer;
}

}  // namespace
}  // namespace storpool

int main() {
  for (std::string line; std::getline(std::cin, line);) {
    const storpool::Fields fields = absl::StrSplit(line, '\t');
    std::cout << absl::StrJoin(storpool::Answer(fields), "\t") << '\n' << std::flush;
  }
}
