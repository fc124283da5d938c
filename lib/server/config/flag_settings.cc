#include "lib/server/config/flag_settings.h"

#include <unistd.h>

#include <algorithm>
#include <iostream>

#include "absl/flags/reflection.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace storpool::server {

std::string SettingOf(std::string_view program, std::string_view flag) {
  return absl::AsciiStrToUpper(absl::StrCat(std::string(program), "_", std::string(flag)));
}

std::string_view SharedSettingOf(std::string_view flag) {
  if (flag == "id") return "SP_OURID";
  if (flag == "host") return "STORPOOL_HOST";
  if (flag == "state_folder") return "STORPOOL_STATE_FOLDER";
  if (flag == "metadata") return "STORPOOL_METADATA";
  if (flag == "cluster") return "STORPOOL_CLUSTER";
  if (flag == "authority") return "STORPOOL_AUTHORITY";
  if (flag == "encryption") return "STORPOOL_ENCRYPTION";
  return "";
}

std::optional<Settings::value_type> FindSetting(std::string_view program, std::string_view flag,
                                                const std::vector<const Settings*>& sources) {
  std::optional<Settings::value_type> found;
  for (const Settings* const source : sources) {
    for (const std::string& name : {std::string(SharedSettingOf(flag)), SettingOf(program, flag)}) {
      if (const auto it = source->find(name); it != source->end()) found.emplace(*it);
    }
  }
  return found;
}

absl::Status CheckNames(std::string_view program, const std::vector<std::string>& flags,
                        FileSettings& settings) {
  std::vector<std::string> known;
  for (const std::string& flag : flags) known.push_back(SettingOf(program, flag));
  for (const auto& [name, value] : settings.values) {
    if (!name.starts_with(SettingOf(program, "")) ||
        std::ranges::find(known, name) != known.end()) {
      continue;
    }
    const std::string of(program);
    return absl::InvalidArgumentError(absl::StrCat(settings.places[name], ": the setting ", name,
                                                   " is not an option of ", of, "; ", of,
                                                   " --help lists the options"));
  }
  const std::vector<std::string> shared = SharedSettings();
  known.insert(known.end(), shared.begin(), shared.end());
  DoubtNames(known, settings);
  return absl::OkStatus();
}

std::map<std::string, absl::CommandLineFlag*> FlagsOfDaemon() {
  std::map<std::string, absl::CommandLineFlag*> flags;
  for (const auto& [name, flag] : absl::GetAllFlags()) {
    if (absl::StrContains(flag->Filename(), "daemons/")) flags.emplace(std::string(name), flag);
  }
  return flags;
}

absl::Status SetFlags(std::string_view program) {
  absl::StatusOr<FileSettings> files = LoadSettings(SettingsPath(), HostName());
  if (!files.ok()) return files.status();
  const std::map<std::string, absl::CommandLineFlag*> flags = FlagsOfDaemon();
  std::vector<std::string> names;
  for (const auto& [name, flag] : flags) names.push_back(name);
  // Not those of the environment, where a container's host may put names of its own, such as
  // STORPOOL_NODE_PORT.
  const absl::Status checked = CheckNames(program, names, *files);
  for (const std::string& doubt : files->doubts) std::cerr << program << ": " << doubt << "\n";
  if (!checked.ok()) return checked;
  Settings environment;
  AddEnvironment(environ, environment);
  for (const auto& [name, flag] : flags) {
    const auto setting = FindSetting(program, name, {&files->values, &environment});
    std::string why;
    if (!setting.has_value() || flag->ParseFrom(setting->second, &why)) continue;
    return absl::InvalidArgumentError(absl::StrCat("the setting ", setting->first, "=",
                                                   setting->second, " is not understood: ", why));
  }
  return absl::OkStatus();
}

std::function<std::string()> FollowSetting(std::string_view program, std::string_view flag,
                                           const std::string& now) {
  Settings environment;
  AddEnvironment(environ, environment);
  const auto read = [program = std::string(program), flag = std::string(flag), now, environment,
                     path = SettingsPath()] {
    const absl::StatusOr<FileSettings> files = LoadSettings(path, HostName());
    if (!files.ok()) return now;
    const auto setting = FindSetting(program, flag, {&files->values, &environment});
    return setting ? setting->second : "";
  };
  if (read() != now) return nullptr;
  return read;
}

}  // namespace storpool::server
