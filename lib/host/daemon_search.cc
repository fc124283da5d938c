#include "lib/host/daemon_search.h"

#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>
#include <optional>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "lib/host/layout.h"
#include "lib/remedy/remedy.h"
#include "lib/server/config/flag_settings.h"
#include "lib/server/metadata_store/metadata_folder.h"

namespace storpool::host {
namespace {

namespace fs = std::filesystem;

constexpr std::array<const char*, 4> kDaemonPrograms = {remedy::kMetadata, remedy::kNode,
                                                        remedy::kClient, remedy::kBridge};

bool IsUnitEnabled(const FoundDaemon& daemon) {
  return daemon.config == server::kSettingsPath &&
         PathExists("/etc/systemd/system/multi-user.target.wants/" + daemon.program + ".service");
}

// Why the host is taken to have this daemon. None: it does not.
std::optional<std::string> FindEvidence(const FoundDaemon& daemon,
                                        const server::FileSettings& files) {
  const auto line_of = [&](std::string_view flag) -> std::optional<std::string> {
    const auto setting = server::FindSetting(daemon.program, flag, {&files.values});
    if (!setting || setting->second.empty()) return std::nullopt;
    const auto place = files.places.find(setting->first);
    return place == files.places.end() ? "" : place->second + " sets " + setting->first;
  };
  if (daemon.program == remedy::kMetadata) {
    const std::string folder = daemon.Flag("folder");
    const bool has_store = !folder.empty() && !embed::CheckNoStore(folder).ok();
    return line_of("standby") || has_store ? std::optional("") : std::nullopt;
  }
  const std::optional<std::string> file = line_of("cluster");
  if (!file) return std::nullopt;
  if (daemon.program == remedy::kBridge) {
    if (IsUnitEnabled(daemon)) return "its unit is enabled";
    const bool is_packaged = file->starts_with(std::string(server::kSettingsPath) + ":");
    return is_packaged || !file->ends_with("_BRIDGE_CLUSTER") ? std::nullopt : file;
  }
  if (daemon.program == remedy::kClient) return "";
  const bool has_disks = line_of("disks") || (line_of("disk_folder") && IsUnitEnabled(daemon));
  return has_disks && line_of("id") ? std::optional("") : std::nullopt;
}

std::vector<std::string> ReadWords(const fs::path& path) {
  std::ifstream file(path);
  std::vector<std::string> words;
  for (std::string word; std::getline(file, word, '\0');) words.push_back(word);
  return words;
}

// The owner of /proc/PID says nothing: any process can make that root.
std::optional<uid_t> UserOfProcess(const fs::path& process) {
  std::ifstream status(process / "status");
  uid_t user = 0;
  for (std::string line; std::getline(status, line);) {
    const std::vector<std::string> fields = absl::StrSplit(line, '\t');
    if (fields.size() > 1 && fields[0] == "Uid:" && absl::SimpleAtoi(fields[1], &user)) return user;
  }
  return std::nullopt;
}

// Gives the flags in `words` as settings. Those without a value are switches, which cannot be
// wrong.
server::Settings SettingsOfFlags(const std::string& program,
                                 const std::vector<std::string>& words) {
  server::Settings settings;
  for (size_t i = 1; i < words.size(); ++i) {
    const size_t start = words[i].find_first_not_of('-'), equals = words[i].find('=');
    if (start == 0 || start == std::string::npos) continue;
    const std::string key = server::SettingOf(program, words[i].substr(start, equals - start));
    if (equals != std::string::npos) {
      settings[key] = words[i].substr(equals + 1);
    } else if (i + 1 < words.size() && !words[i + 1].starts_with('-')) {
      settings[key] = words[i + 1];
    }
  }
  return settings;
}

std::optional<FoundDaemon> InspectProcess(const fs::path& process, uid_t owner) {
  const std::vector<std::string> words = ReadWords(process / "cmdline");
  if (words.empty()) return std::nullopt;
  const std::string program = fs::path(words[0]).filename();
  const bool is_subcommand = words.size() > 1 && !words[1].starts_with('-');
  if (std::ranges::count(kDaemonPrograms, program) == 0 || is_subcommand) return std::nullopt;
  const std::optional<uid_t> user = UserOfProcess(process);
  std::error_code error;
  // The paths of a container mean nothing here.
  if ((user != owner && user != 0u) || !fs::equivalent(process / "root", "/", error)) {
    return std::nullopt;
  }
  const fs::path directory = fs::read_symlink(process / "cwd", error);
  server::Settings flags = SettingsOfFlags(program, words), environment;
  for (const std::string& variable : ReadWords(process / "environ")) {
    server::AddEnvironment(std::array<const char*, 2>{variable.c_str(), nullptr}.data(),
                           environment);
  }
  const auto take = [](server::Settings& from, const std::string& key) {
    const auto taken = from.extract(key);
    return taken.empty() ? "" : taken.mapped();
  };
  const std::string of_environment = take(environment, server::kSettingsVariable);
  std::string config = take(flags, server::SettingOf(program, "config"));
  if (config.empty()) config = of_environment;
  config = directory / (config.empty() ? server::kSettingsPath : config);
  FoundDaemon daemon = {program, "process " + process.filename().string(), config, flags,
                        directory};
  const auto files = server::LoadSettings(config, server::HostName());
  server::Settings from_files = files.ok() ? files->values : server::Settings();
  // A shared setting of the environment wins over the program's own one in a file.
  for (const char* flag : {"id", "host", "metadata", "cluster", "authority", "encryption"}) {
    if (environment.contains(std::string(server::SharedSettingOf(flag))))
      from_files.erase(server::SettingOf(program, flag));
  }
  daemon.settings.merge(environment);
  daemon.settings.merge(from_files);
  return daemon;
}

}  // namespace

std::string FoundDaemon::Flag(std::string_view flag) const {
  const auto setting = server::FindSetting(program, flag, {&settings});
  return setting ? setting->second : "";
}

std::string_view FoundDaemon::file_flag() const {
  return program == remedy::kMetadata ? "standby" : "cluster";
}

bool FoundDaemon::Names(const std::string& path) const {
  const auto resolved = [](const fs::path& one) {
    std::error_code ignored;
    return fs::weakly_canonical(fs::absolute(one, ignored), ignored);
  };
  const std::string named = Flag(file_flag());
  return !named.empty() && !resolved(path).empty() &&
         resolved(fs::path(directory) / named) == resolved(path);
}

std::vector<FoundDaemon> ConfiguredDaemons(const std::string& config,
                                           const server::FileSettings& files) {
  std::vector<FoundDaemon> daemons;
  for (const char* program : kDaemonPrograms) {
    FoundDaemon daemon = {program, "", config, files.values};
    const std::optional<std::string> evidence = FindEvidence(daemon, files);
    if (!evidence) continue;
    daemon.evidence = *evidence;
    daemons.push_back(daemon);
  }
  return daemons;
}

std::vector<FoundDaemon> RunningDaemons(const std::string& cluster_file) {
  std::vector<FoundDaemon> daemons;
  struct stat file = {};
  if (stat(cluster_file.c_str(), &file) != 0) return daemons;
  std::error_code error, unseen;
  const fs::path from_root = fs::canonical(cluster_file, error).relative_path();
  for (fs::directory_iterator it("/proc", error), end; !error && it != end; it.increment(error)) {
    const std::optional<FoundDaemon> daemon = InspectProcess(it->path(), file.st_uid);
    // In its mount namespace the same path may be another file.
    if (daemon && daemon->Names(cluster_file) &&
        fs::equivalent(it->path() / "root" / from_root, cluster_file, unseen)) {
      daemons.push_back(*daemon);
    }
  }
  return daemons;
}

}  // namespace storpool::host
