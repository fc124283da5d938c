// Maps common storage terms ("drain", "df") to the commands that cover them. A term is only a
// pointer in help and usage errors: it never runs a command.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cli/words/command.h"
#include "cli/words/words.h"

namespace storpool::cli {

struct Topic {
  std::vector<std::string_view> terms;  // lower case; the first names the topic
  std::string_view introduction;
  std::vector<std::string_view> patterns;  // Command::pattern, the most useful first
};

std::vector<Topic> AllTopics();

// The topic with a term that `words` begin with. Case is ignored, and a hyphen counts as a space.
std::optional<Topic> FindTopic(const std::vector<Word>& words);

std::string TopicHelp(const Topic& topic, const std::vector<Command>& commands);

// Two features share the word "site": sites of one cluster, and a second cluster with backups.
std::string SiteHelp(const std::vector<Command>& commands);

// The names of all topics, as the last paragraph of `help`.
std::string TopicIndex();

}  // namespace storpool::cli
