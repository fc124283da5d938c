#include "cli/words/words.h"

#include "lib/base/saved_text.h"

namespace storpool::cli {
namespace {

std::vector<std::string> PiecesOf(std::string_view argument) {
  std::vector<std::string> pieces;
  bool begins = true;
  while (!argument.empty()) {
    const size_t blank = BlankBytes(argument);
    if (blank == 0) {
      if (begins) pieces.emplace_back();
      pieces.back() += argument[0];
    }
    begins = blank > 0;
    argument.remove_prefix(begins ? blank : 1);
  }
  return pieces;
}

}  // namespace

std::vector<Word> SplitWords(const std::vector<std::string>& arguments) {
  std::vector<Word> words;
  for (const std::string& argument : arguments) {
    const std::vector<std::string> pieces = PiecesOf(argument);
    for (const std::string& piece : pieces) words.push_back({piece, piece, 1});
    if (pieces.empty()) continue;
    Word& first = words[words.size() - pieces.size()];
    first.argument = argument.substr(argument.find(pieces[0]));
    first.words_of_argument = pieces.size();
  }
  return words;
}

}  // namespace storpool::cli
