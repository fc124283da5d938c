#include "cli/commands/script.h"

#include <deque>
#include <iterator>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cli/commands/execute.h"
#include "lib/base/saved_text.h"

namespace storpool::cli {
namespace {

// Takes one argument that begins at line[at].
absl::StatusOr<std::string> TakeArgument(std::string_view line, size_t& at) {
  std::string argument;
  char quote = 0;
  for (; at < line.size() && (quote != 0 || BlankBytes(line.substr(at)) == 0); ++at) {
    const char c = line[at];
    if (quote == 0 && (c == '\'' || c == '"')) {
      quote = c;
    } else if (c == quote && quote != 0) {
      quote = 0;
    } else if (c == '\\' && quote != '\'' && at + 1 < line.size()) {
      argument += line[++at];
    } else {
      argument += c;
    }
  }
  if (quote != 0) {
    return absl::InvalidArgumentError(
        absl::StrCat("the quote ", std::string(1, quote), " is not closed"));
  }
  return argument;
}

// The lines of a stream, each as soon as it is there, however they were saved.
class Lines {
 public:
  explicit Lines(std::istream& stream) : stream_(&stream) {}

  // False if there are no more.
  bool Next(std::string& line) {
    while (ready_.empty()) {
      if (!std::getline(*stream_, line)) return false;
      if (first_ && IsUtf16(line) && !stream_->eof()) {
        // Line ends have two bytes: the rest is needed to find them.
        line += '\n';
        line.append(std::istreambuf_iterator<char>(*stream_), {});
      }
      std::string text = PlainText(line);
      if (text.ends_with('\n')) text.pop_back();
      const std::vector<std::string> lines = absl::StrSplit(text, '\n');
      ready_.assign(lines.begin(), lines.end());
      first_ = false;
    }
    line = ready_.front();
    ready_.pop_front();
    return true;
  }

 private:
  std::istream* const stream_;
  std::deque<std::string> ready_;
  bool first_ = true;
};

}  // namespace

absl::StatusOr<std::vector<std::string>> SplitLine(std::string_view line) {
  std::vector<std::string> arguments;
  size_t at = 0;
  for (;;) {
    while (const size_t blank = BlankBytes(line.substr(at))) at += blank;
    if (at == line.size()) return arguments;
    // Names of volumes may begin with #: only where none can stand it begins a comment.
    const bool alone = at + 1 == line.size() || BlankBytes(line.substr(at + 1)) > 0;
    if (line[at] == '#' && (arguments.empty() || alone)) return arguments;
    absl::StatusOr<std::string> argument = TakeArgument(line, at);
    if (!argument.ok()) return argument.status();
    const bool is_program = *argument == "storpoolctl" || *argument == "storpool";
    // What is copied from a guide names the program too.
    if (!is_program || !arguments.empty()) arguments.push_back(*std::move(argument));
  }
}

int ExecuteLine(std::string_view line, const Options& options, const std::vector<Command>& commands,
                World& world, const std::string& where) {
  const absl::StatusOr<std::vector<std::string>> arguments = SplitLine(line);
  if (!arguments.ok()) return ReportUsage(arguments.status(), {}, options.form, world, where);
  if (arguments->empty()) return kOk;
  const absl::StatusOr<Options> own = ParseOptions(*arguments, options);
  if (!own.ok()) return ReportUsage(own.status(), {}, options.form, world, where);
  return Execute(*own, commands, SplitWords(own->words), world, where);
}

int RunScript(std::istream& stream, const std::string& name, const Options& options,
              const std::vector<Command>& commands, World& world) {
  int result = kOk;
  std::string line;
  Lines lines(stream);
  for (size_t number = 1; lines.Next(line); ++number) {
    const std::string where = absl::StrCat(name, name.empty() ? "" : ": ", "line ", number, ": ");
    const int code = ExecuteLine(line, options, commands, world, where);
    if (code == kOk) continue;
    if (result == kOk) result = code;
    if (options.batch) break;
  }
  return result;
}

}  // namespace storpool::cli
