#include "cli/commands/topics.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>

#include "cli/commands/commands.h"
#include "cli/words/help.h"

namespace storpool::cli {
namespace {

TEST(Topics, CommonTermsLeadToTheirCommand) {
  const std::map<std::string, std::string> commands = {{"health", "status"},
                                                       {"df", "capacity"},
                                                       {"free space", "capacity"},
                                                       {"thin provisioning", "capacity"},
                                                       {"drain", "host NAME remove"},
                                                       {"decommission", "host NAME remove"},
                                                       {"rebalance", "relocator status"},
                                                       {"racks", "host NAME rack"},
                                                       {"failure-domain", "host NAME rack"},
                                                       {"high availability", "metadata status"},
                                                       {"quorum", "metadata status"},
                                                       {"failover", "metadata status"},
                                                       {"latency", "disk list performance"},
                                                       {"throughput", "disk list performance"},
                                                       {"rollback", "volume NAME revert"},
                                                       {"QoS", "volume NAME update"},
                                                       {"monitoring", "dashboard"},
                                                       {"authentication", "access status"},
                                                       {"firewall", "doctor"},
                                                       {"requirements", "doctor"},
                                                       {"shut down", "cluster shutdown"},
                                                       {"fstrim", "volume usedSpace"},
                                                       {"upgrade", "metadata level"},
                                                       {"Ceph", "disk list"}};
  for (const auto& [term, command] : commands) {
    const std::string help =
        TopicHelp(FindTopic(SplitWords({term})).value_or(Topic()), AllCommands());
    EXPECT_NE(help.find("\n\n  " + command), std::string::npos) << term << ": " << help;
  }
}

TEST(Topics, NameRealCommandsAndHideNoOtherHelp) {
  const std::vector<Command> commands = AllCommands();
  for (const Topic& topic : AllTopics()) {
    for (const std::string_view pattern : topic.patterns) {
      EXPECT_EQ(std::ranges::count(commands, pattern, &Command::pattern), 1) << pattern;
    }
    for (const std::string_view term : topic.terms) {
      const std::vector<Word> words = SplitWords({std::string(term)});
      EXPECT_EQ(HelpFor(commands, words), "") << term;
      EXPECT_EQ(FindTopic(words).value_or(Topic()).terms, topic.terms) << term;
    }
  }
}

}  // namespace
}  // namespace storpool::cli
