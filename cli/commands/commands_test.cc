// Rules for the whole table of commands, and the pages that are made of it.
#include "cli/commands/commands.h"

#include <gtest/gtest.h>

#include <map>
#include <string>

#include "cli/testing/golden.h"
#include "cli/words/help.h"

namespace storpool::cli {
namespace {

TEST(ManPage, IsWhatTheTableOfCommandsSays) {
  ExpectGolden("docs/man/storpoolctl.8", ManPage(AllCommands()));
}

TEST(Guide, NamesEveryCommand) {
  const std::string guide = GoldenText("docs/reference/cli.md");
  for (const Command& command : AllCommands()) {
    EXPECT_NE(guide.find(std::string(command.pattern)), std::string::npos)
        << "docs/reference/cli.md lacks " << command.pattern;
  }
}

// The walk takes the first candidate's word for what a parameter is.
TEST(Commands, OfOneObjectAgreeOnTheirParameters) {
  std::map<std::string, Parameter> known;
  for (const Command& command : AllCommands()) {
    const std::string object(PatternWords(command)[0]);
    for (const Parameter& parameter : command.parameters) {
      const auto [it, is_new] =
          known.emplace(object + " " + std::string(parameter.word), parameter);
      EXPECT_EQ(it->second.kind, parameter.kind) << command.pattern << ": " << parameter.word;
      EXPECT_EQ(it->second.choices, parameter.choices) << command.pattern;
      EXPECT_EQ(it->second.max, parameter.max) << command.pattern;
      EXPECT_EQ(it->second.repeated, parameter.repeated) << command.pattern;
    }
  }
}

TEST(Commands, EachHasHelp) {
  for (const Command& command : AllCommands()) {
    EXPECT_FALSE(command.summary.empty()) << command.pattern;
    EXPECT_NE(command.summary.back(), '.') << command.pattern;
    for (const Parameter& parameter : command.parameters) {
      EXPECT_FALSE(parameter.help.empty()) << command.pattern << ": " << parameter.word;
    }
  }
}

}  // namespace
}  // namespace storpool::cli
