#include "cli/words/options.h"

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/server/process/program.h"

namespace storpool::cli {
namespace {

absl::Status Unknown(const std::string& argument) {
  std::string known;
  for (const OptionText& option : OptionTexts()) {
    absl::StrAppend(&known, known.empty() ? "" : ", ", std::string(option.option));
  }
  return absl::InvalidArgumentError(
      absl::StrCat("option \"", argument, "\" is not understood; valid options are ", known));
}

absl::Status TakeAddresses(const std::string& text, Options& options) {
  const std::vector<std::string> before =
      std::exchange(options.metadata, server::SplitAddresses(text));
  options.names_metadata |= options.metadata != before;
  if (!options.metadata.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError("--metadata needs an address: HOST:PORT[,HOST:PORT]");
}

class Reader {
 public:
  Reader(const std::vector<std::string>& arguments, Options& options)
      : arguments_(arguments), options_(options) {}

  absl::Status Read() {
    for (; at_ < arguments_.size(); ++at_) {
      const std::string& argument = arguments_[at_];
      if (only_words_ || argument.size() < 2 || argument[0] != '-') {
        options_.words.push_back(argument);
        continue;
      }
      const bool is_long = argument[1] == '-';
      if (absl::Status s = is_long ? Long(argument) : Letters(argument); !s.ok()) return s;
    }
    return absl::OkStatus();
  }

 private:
  absl::Status Long(const std::string& argument) {
    const size_t equals = argument.find('=');
    const std::string name = argument.substr(0, equals);
    std::optional<std::string> value;
    if (equals != std::string::npos) value = argument.substr(equals + 1);
    if (name == "--metadata" || name == "--cluster" || name == "--file" || name == "--if-effects") {
      if (!value.has_value() && at_ + 1 < arguments_.size()) value = arguments_[++at_];
      if (name == "--metadata") return TakeAddresses(value.value_or(""), options_);
      if (name == "--if-effects") return TakeDigest(value.value_or(""));
      return name == "--cluster" ? TakeCluster(value.value_or("")) : TakeFile(value);
    }
    if (value.has_value()) return Unknown(argument);
    if (name == "--") {
      only_words_ = true;
    } else if (name == "--help") {
      options_.help = true;
    } else if (name == "--version") {
      options_.version = true;
    } else if (name == "--man") {
      options_.man = true;
    } else if (name == "--watch") {
      options_.watch = true;
    } else if (name == "--dry-run") {
      options_.dry_run = true;
    } else if (name == "--complete") {
      options_.complete = true;
      only_words_ = true;  // the words are being written, whatever they look like
    } else {
      return Unknown(argument);
    }
    return absl::OkStatus();
  }

  absl::Status Letters(const std::string& argument) {
    for (size_t i = 1; i < argument.size(); ++i) {
      switch (argument[i]) {
        case 'j':
          options_.form = Form::kJson;
          break;
        case 'c':
          options_.form = Form::kCsv;
          break;
        case 'r':
          options_.form = Form::kRaw;
          break;
        case 'B':
          options_.batch = true;
          break;
        case 'M':
          break;  // multi-cluster mode: with one cluster there is no difference
        case 'h':
          options_.help = true;
          break;
        case 'f': {
          if (i + 1 < argument.size()) return TakeFile(argument.substr(i + 1));
          if (at_ + 1 < arguments_.size()) return TakeFile(arguments_[++at_]);
          return TakeFile(std::nullopt);
        }
        default:
          return Unknown(argument);
      }
    }
    return absl::OkStatus();
  }

  absl::Status TakeCluster(const std::string& file) {
    if (file.empty()) return absl::InvalidArgumentError("--cluster needs the cluster file");
    options_.cluster = file;
    return absl::OkStatus();
  }

  absl::Status TakeDigest(const std::string& digest) {
    options_.if_effects = digest;
    if (!digest.empty()) return absl::OkStatus();
    return absl::InvalidArgumentError("--if-effects needs the digest that --dry-run has printed");
  }

  absl::Status TakeFile(const std::optional<std::string>& file) {
    if (!file.has_value() || file->empty()) {
      return absl::InvalidArgumentError("-f needs a file of commands, or - for standard input");
    }
    options_.file = *file;
    return absl::OkStatus();
  }

  const std::vector<std::string>& arguments_;
  Options& options_;
  size_t at_ = 0;
  bool only_words_ = false;
};

}  // namespace

absl::StatusOr<Options> ParseOptions(const std::vector<std::string>& arguments, Options base) {
  base.words.clear();
  if (absl::Status s = Reader(arguments, base).Read(); !s.ok()) return s;
  return base;
}

std::vector<std::string> ArgumentsOf(const Options& options) {
  std::vector<std::string> arguments;
  if (!options.metadata.empty()) {
    arguments.push_back("--metadata=" + absl::StrJoin(options.metadata, ","));
  }
  if (!options.cluster.empty()) arguments.push_back("--cluster=" + options.cluster);
  if (options.form == Form::kJson) arguments.emplace_back("-j");
  if (options.form == Form::kCsv) arguments.emplace_back("-c");
  if (options.form == Form::kRaw) arguments.emplace_back("-r");
  if (options.batch) arguments.emplace_back("-B");
  if (options.watch) arguments.emplace_back("--watch");
  if (options.dry_run) arguments.emplace_back("--dry-run");
  if (!options.if_effects.empty()) arguments.push_back("--if-effects=" + options.if_effects);
  return arguments;
}

const std::vector<OptionText>& OptionTexts() {
  static const std::vector<OptionText> texts = {
      {"--metadata=HOST:PORT[,HOST:PORT]",
       "Metadata addresses; default: STORPOOL_METADATA from the environment or /etc/storpool.conf, "
       "then 127.0.0.1:7480."},
      {"--cluster=FILE",
       "The cluster file, for authentication; default: STORPOOL_TOKEN, STORPOOL_CLUSTER, or the "
       "file of this machine's daemons if it is readable."},
      {"-j",
       "JSON: {\"generation\": N, \"data\": ...}, or {\"error\": {\"name\", \"descr\", "
       "\"transient\"}}."},
      {"-c", "CSV with a header line; sizes in bytes."},
      {"-r", "Raw: tab-separated rows; sizes in bytes."},
      {"-B",
       "Batch: retries transient errors after 1, 2, 4, 8 and 16 seconds, and stops a file of "
       "commands at its first error."},
      {"-f FILE", "Runs the commands in FILE, one per line; - is standard input."},
      {"--file=FILE", "As -f FILE."},
      {"-M", "Multi-cluster mode: accepted; there is one cluster."},
      {"--watch",
       "Refreshes a status until its work is finished: resync, relocation, deletion, fill."},
      {"--dry-run",
       "Changes nothing, and prints what the command would destroy, change and create, or its plan "
       "for this host."},
      {"--if-effects=DIGEST", "Makes a change only if it still has the effects of its dry run."},
      {"-h", "As --help."},
      {"--help", "Help for the given command or topic."},
      {"--version", "Prints the release."},
      {"--man", "Prints the man page."},
      {"--complete WORDS...", "Prints shell completions for the last word, one per line."},
  };
  return texts;
}

}  // namespace storpool::cli
