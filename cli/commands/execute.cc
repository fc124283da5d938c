#include "cli/commands/execute.h"

#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cli/commands/commands.h"
#include "cli/commands/dry_run.h"
#include "cli/commands/keys.h"
#include "cli/commands/topics.h"
#include "cli/commands/watch.h"
#include "cli/words/help.h"
#include "cli/words/parser.h"
#include "cli/words/rewording.h"
#include "cli/words/walk.h"
#include "lib/json/changes.h"
#include "lib/remedy/remedy.h"
#include "lib/server/process/program.h"

namespace storpool::cli {
namespace {

// As StorPool's clients do.
constexpr std::array<int64_t, 5> kRetrySeconds = {1, 2, 4, 8, 16};

// The error as a line for people on stderr, and with -j in the API's form on stdout.
void Report(const ApiError& error, Form form, World& world, const std::string& where) {
  world.err << where << "Error: " << error.name() << ": " << error.descr() << "\n";
  for (const Finding::Remedy& remedy : error.remedies()) {
    if (!remedy.commands().empty()) world.err << "  " << remedy::Format(remedy, "    ") << "\n";
  }
  if (form == Form::kJson) world.out << json::JsonText(json::JsonOf(error)) << "\n";
}

// Tables print global ids without the ~ that tells them from names: "there is no local.one.1".
std::string GlobalIdHint(const ApiError& error, const std::vector<Word>& words) {
  const auto is_part = [](const std::string& part) {
    return !part.empty() && std::ranges::all_of(part, absl::ascii_isalnum);
  };
  for (const Word& word : words) {
    const std::vector<std::string> parts = absl::StrSplit(word.text, '.');
    if (parts.size() != 3 || !std::ranges::all_of(parts, is_part)) continue;
    if (std::ranges::count(error.objects(), word.text, &ErrorObject::name) == 0) continue;
    return absl::StrCat("; if that is a global id, write ~", word.text);
  }
  return "";
}

int ReportFailure(const absl::Status& status, const std::vector<Word>& words, Form form,
                  World& world, const std::string& where) {
  if (IsUsageError(status)) return ReportUsage(status, words, form, world, where);
  if (IsDeclined(status)) {
    world.err << where << status.message() << "\n";
    return kFailed;
  }
  ApiError error = ApiErrorOf(status);
  const bool missing = error.name() == "objectDoesNotExist";
  if (missing) error.set_descr(error.descr() + GlobalIdHint(error, words));
  Report(error, form, world, where);
  return missing ? kDoesNotExist : kFailed;
}

// An error that names the command or topic that `words` probably mean, or else `parse_error`.
absl::Status WithSuggestion(const absl::Status& parse_error, const std::vector<Word>& words) {
  if (const std::string meant = Reworded(AllCommands(), words); !meant.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("unknown command; did you mean \"", meant, "\"?"));
  }
  const std::optional<Topic> topic = FindTopic(words);
  if (!topic) return parse_error;
  return absl::InvalidArgumentError(
      absl::StrCat("unknown command; see \"", std::string(topic->patterns.front()), "\" or \"help ",
                   std::string(topic->terms.front()), "\""));
}

// Then the mistake lies behind these words, as in a wrong value of a setting that exists.
bool BeginsACommand(const std::vector<Word>& words, size_t count) {
  if (words.size() < count) return false;
  const std::vector<Command>& commands = AllCommands();
  return Walk(commands).Take({words.begin(), words.begin() + static_cast<ptrdiff_t>(count)}).ok();
}

// Words that are no command, as `status` says: wrong ones, or StorPool's for what is not here.
int ReportUnknown(const absl::Status& status, const std::vector<Word>& words, Form form,
                  World& world, const std::string& where) {
  const std::vector<Command> absent = AbsentCommands();
  const absl::StatusOr<Parsed> parsed = Parse(absent, words);
  if (!parsed.ok() || BeginsACommand(words, PatternWords(*parsed->command).size()))
    return ReportUsage(WithSuggestion(status, words), words, form, world, where);
  const std::string why(parsed->command->summary);
  return ReportFailure(absl::UnimplementedError(why), words, form, world, where);
}

absl::StatusOr<Output> RunWithRetries(const Parsed& parsed, Session& session) {
  absl::StatusOr<Output> output = parsed.command->run(session, parsed.arguments);
  if (!session.options.batch) return output;
  for (const int64_t seconds : kRetrySeconds) {
    if (output.ok() || !ApiErrorOf(output.status()).transient()) break;
    session.world.sleep(seconds);
    output = parsed.command->run(session, parsed.arguments);
  }
  return output;
}

int Help(const Options& options, const std::vector<Command>& commands,
         const std::vector<Word>& words, World& world, const std::string& where) {
  if (words.empty()) {
    world.out << Overview(commands) << TopicIndex();
    return kOk;
  }
  if (words.size() == 1 && words[0].text == "site") {
    world.out << SiteHelp(commands);
    return kOk;
  }
  const std::optional<Topic> topic = FindTopic(words);
  const std::string text = topic ? TopicHelp(*topic, commands) : HelpFor(commands, words);
  if (text.empty()) {
    const absl::StatusOr<Parsed> parsed = Parse(commands, words);
    return ReportUnknown(
        parsed.ok() ? absl::NotFoundError("there is no help for this") : parsed.status(), words,
        options.form, world, where);
  }
  world.out << text;
  return kOk;
}

int Perform(const Options& options, const std::vector<Command>& commands,
            const std::vector<Word>& words, World& world, const std::string& where) {
  if (options.version) {
    world.out << "storpoolctl " << server::kVersion << "\n";
    return kOk;
  }
  const bool asks = !words.empty() && words[0].text == "help";
  if (asks || options.help) {
    return Help(options, commands, {words.begin() + (asks ? 1 : 0), words.end()}, world, where);
  }
  const absl::StatusOr<Parsed> parsed = Parse(commands, words);
  if (!parsed.ok() && !words.empty() && words.back().text == "?") {
    return Help(options, commands, {words.begin(), words.end() - 1}, world, where);
  }
  if (!parsed.ok()) return ReportUnknown(parsed.status(), words, options.form, world, where);
  AdminClient admin = AdminOf(options, world);
  Session session{world, admin, options};
  const auto run = [&] { return RunWithRetries(*parsed, session); };
  if (options.watch && !parsed->command->may_watch) {
    return ReportUsage(absl::InvalidArgumentError("this command does not support --watch"), words,
                       options.form, world, where);
  }
  if (const absl::Status usable = SetUpPreview(options, *parsed->command, admin); !usable.ok()) {
    return ReportUsage(usable, words, options.form, world, where);
  }
  absl::StatusOr<Output> output = options.watch ? Watch(run, session) : run();
  if (const std::optional<DryRunAnswer>& dry_run = admin.dry_run()) output = DryRunOutput(*dry_run);
  if (!admin.warning().empty()) {
    world.err << where << "Warning: " << admin.warning() << "\n";
    if (output.ok() && output->data.is_object()) output->data["warning"] = admin.warning();
  }
  if (!output.ok()) return ReportFailure(output.status(), words, options.form, world, where);
  if (options.watch) return output->all_well ? kOk : kNotWell;
  world.out << Rendered(*output, options.form, world.columns());
  const bool only_rows = options.form == Form::kCsv || options.form == Form::kRaw;
  if (only_rows && !output->missing.empty()) world.err << where << NotCounted(*output);
  if (output->then) {
    world.out.flush();
    return output->then();
  }
  return output->exit_code.value_or(output->code_tells && !output->all_well ? kNotWell : kOk);
}

}  // namespace

int Written(int code, World& world, const std::string& where) {
  if (world.out.flush()) return code;
  world.out.clear();  // the next line of a script may fail too, and say so
  world.err << where << "Error: internalError: the output cannot be written; is a disk full?\n";
  return code == kOk || code == kNotWell ? kFailed : code;
}

int ReportUsage(const absl::Status& status, const std::vector<Word>& words, Form form, World& world,
                const std::string& where) {
  std::string said;
  for (const Word& word : words) absl::StrAppend(&said, said.empty() ? "" : " ", word.text);
  ApiError error;
  error.set_name("invalidParam");
  error.set_descr(said.empty() ? std::string(status.message())
                               : absl::StrCat(said, ": ", status.message()));
  Report(error, form, world, where);
  return kUsage;
}

int Execute(const Options& options, const std::vector<Command>& commands,
            const std::vector<Word>& words, World& world, const std::string& where) {
  return Written(Perform(options, commands, words, world, where), world, where);
}

}  // namespace storpool::cli
