// Help and man page, made from the table of commands.
#pragma once

#include <string>
#include <vector>

#include "cli/words/command.h"
#include "cli/words/words.h"

namespace storpool::cli {

// `text` wrapped to the width of a terminal.
std::string Indented(const std::string& text, size_t indent);
// The pattern and summary of each command, in two columns.
std::string SummaryLines(const std::vector<const Command*>& commands);

// "volume NAME create size SIZE template TEMPLATE": optional parts in brackets.
std::string Usage(const Command& command);

// What exists, one line a command, and the options.
std::string Overview(const std::vector<Command>& commands);
// The commands that begin with these words, values given or left out ("volume create",
// "volume v1 create"); whole pages for few, lines for many. Empty if there is none.
std::string HelpFor(const std::vector<Command>& commands, const std::vector<Word>& words);

// storpoolctl(8), in roff.
std::string ManPage(const std::vector<Command>& commands);

}  // namespace storpool::cli
