// storpool_confget and storpool_confshow: print the settings of this machine
// (lib/server/config/settings.h), as StorPool's tools of those names do for scripts and plug-ins.
// They are one program, which follows the name that it is called by.
//
// Invariant: a shell that evaluates the output of storpool_confget -S, or of storpool_confshow
// without -n, only assigns variables.
#include <getopt.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <iostream>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "lib/server/config/settings.h"

namespace {

namespace server = storpool::server;

constexpr char kConfgetUsage[] = R"(Usage: storpool_confget [-S] [-s HOST] [-f FILE] [KEY...]
Prints all settings, or the named ones, as KEY=VALUE lines.
  -S       quote the values for a shell
)";
constexpr char kConfshowUsage[] = R"(Usage: storpool_confshow [-e] [-n] [-s HOST] [-f FILE] [KEY...]
Prints all settings, or those whose names contain a KEY, as KEY=VALUE lines for a shell.
  -e       match whole names only
  -n       print only the values, unquoted
)";
constexpr char kSharedUsage[] = R"(  -s HOST  print the settings of another host
  -f FILE  read FILE and FILE.d instead of /etc/storpool.conf
Exit status: 1 if a KEY is not set, 2 on an error.
)";

enum class Format { kPlain, kQuoted, kQuotedIfNeeded, kValues };

struct Options {
  std::string program;
  Format format = Format::kPlain;
  bool whole_names = true;
  std::string host = server::HostName();
  std::string path = server::SettingsPath();
  std::vector<std::string> keys;
};

// Returns an exit code if there is nothing more to do.
std::optional<int> ParseOptions(int argc, char** argv, Options& options) {
  const bool shows = argc > 0 && std::string_view(argv[0]).ends_with("confshow");
  options.program = shows ? "storpool_confshow" : "storpool_confget";
  options.format = shows ? Format::kQuotedIfNeeded : Format::kPlain;
  options.whole_names = !shows;
  const std::array<option, 2> long_options = {{{"help", no_argument, nullptr, 'h'}, {}}};
  const char* const letters = shows ? "enhs:f:" : "Shs:f:";
  for (int letter;
       (letter = getopt_long(argc, argv, letters, long_options.data(), nullptr)) != -1;) {
    if (letter == 'S') options.format = Format::kQuoted;
    if (letter == 'n') options.format = Format::kValues;
    if (letter == 'e') options.whole_names = true;
    if (letter == 's') options.host = optarg;
    if (letter == 'f') options.path = optarg;
    if (letter != 'h' && letter != '?') continue;
    (letter == 'h' ? std::cout : std::cerr)
        << (shows ? kConfshowUsage : kConfgetUsage) << kSharedUsage;
    return letter == 'h' ? 0 : 2;
  }
  for (int i = optind; i < argc; ++i) options.keys.emplace_back(argv[i]);
  return std::nullopt;
}

// In any letter case, and with or without the domain.
bool IsSameHost(const std::string& a, const std::string& b) {
  return absl::StartsWithIgnoreCase(a + ".", b + ".") ||
         absl::StartsWithIgnoreCase(b + ".", a + ".");
}

// "storpoolctl cluster join" writes this host's name and id outside any section. OpenNebula asks
// here for the id of a hypervisor, and given ours would attach its disks to this host instead.
void DropOwnIdentity(const Options& options, server::FileSettings& files) {
  absl::StatusOr<server::FileSettings> shared = server::LoadSettings(options.path, "");
  if (!shared.ok() || !shared->values.contains("STORPOOL_HOST") ||
      IsSameHost(options.host, shared->values["STORPOOL_HOST"]) ||
      IsSameHost(options.host, server::HostName())) {
    return;
  }
  for (const char* key : {"SP_OURID", "STORPOOL_HOST"}) {
    if (files.places[key] == shared->places[key]) files.values.erase(key);
  }
}

// 'it'\''s'
std::string Quoted(const std::string& value) {
  std::string text = "'";
  for (const char c : value) text += c == '\'' ? std::string("'\\''") : std::string(1, c);
  return text + "'";
}

bool HasOnlyAlphanumericsAnd(std::string_view others, const std::string& text) {
  return std::ranges::all_of(
      text, [others](char c) { return absl::ascii_isalnum(c) || others.find(c) != others.npos; });
}

void Print(const Options& options, const std::string& key, const std::string& value) {
  if (options.format == Format::kValues) {
    std::cout << value << '\n';
  } else if (options.format == Format::kPlain) {
    std::cout << key << '=' << value << '\n';
  } else if (!HasOnlyAlphanumericsAnd("_", key) || absl::ascii_isdigit(key[0])) {
    std::cerr << options.program << ": " << key << " is left out: a shell would run it\n";
  } else {
    const bool quote =
        options.format == Format::kQuoted || !HasOnlyAlphanumericsAnd("_-.,:/@+", value);
    std::cout << key << '=' << (quote ? Quoted(value) : value) << '\n';
  }
}

// Returns whether each key that was asked for is set.
bool PrintSettings(const Options& options, const server::Settings& settings) {
  if (options.keys.empty()) {
    for (const auto& [key, value] : settings) Print(options, key, value);
  }
  bool all_set = true;
  for (const std::string& wanted : options.keys) {
    bool is_set = false;
    for (const auto& [key, value] : settings) {
      if (options.whole_names ? key != wanted : !absl::StrContains(key, wanted)) continue;
      Print(options, key, value);
      is_set = true;
    }
    all_set = all_set && is_set;
  }
  return all_set;
}

}  // namespace

int main(int argc, char** argv) {
  Options options;
  if (const std::optional<int> code = ParseOptions(argc, argv, options)) return *code;
  absl::StatusOr<server::FileSettings> files = server::LoadSettings(options.path, options.host);
  if (!files.ok()) {
    std::cerr << options.program << ": " << files.status().message() << "\n";
    return 2;
  }
  server::DoubtNames(server::SharedSettings(), *files);
  for (const std::string& doubt : files->doubts) {
    std::cerr << options.program << ": " << doubt << "\n";
  }
  DropOwnIdentity(options, *files);
  server::Settings settings = std::move(files->values);
  server::AddEnvironment(environ, settings);
  return PrintSettings(options, settings) ? 0 : 1;
}
