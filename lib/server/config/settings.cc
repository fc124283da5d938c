#include "lib/server/config/settings.h"

#include <dirent.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <memory>

#include "absl/strings/str_cat.h"
#include "lib/env/posix/host.h"

namespace storpool::server {
namespace {

std::vector<std::string> ConfFilesOf(const std::string& folder) {
  std::vector<std::string> paths;
  const std::unique_ptr<DIR, int (*)(DIR*)> entries(opendir(folder.c_str()), closedir);
  if (entries == nullptr) return paths;
  while (const dirent* entry = readdir(entries.get())) {
    const std::string name = entry->d_name;
    if (name[0] != '.' && name.ends_with(".conf")) paths.push_back(folder + "/" + name);
  }
  std::ranges::sort(paths);
  return paths;
}

}  // namespace

std::string SettingsPath() {
  const char* const path = secure_getenv(kSettingsVariable);
  return path != nullptr && *path != '\0' ? path : std::string(kSettingsPath);
}

std::vector<std::string> SharedSettings() {
  return {"SP_OURID",
          "STORPOOL_METADATA",
          "SP_CLI_PROMPT",
          "STORPOOL_CLUSTER",
          "STORPOOL_TOKEN",
          "STORPOOL_AUTHORITY",
          "STORPOOL_ENCRYPTION",
          "STORPOOL_HOST",
          "STORPOOL_STATE_FOLDER"};
}

std::vector<std::string> SettingsFiles(const std::string& path) {
  std::vector<std::string> paths = ConfFilesOf(path + ".d");
  if (std::ifstream(path)) paths.insert(paths.begin(), path);
  return paths;
}

absl::StatusOr<FileSettings> LoadSettings(const std::string& path, std::string_view host) {
  const std::vector<std::string> paths = SettingsFiles(path);
  // Otherwise a mistyped name would lead to the cluster at the default address.
  if (path != kSettingsPath && path == SettingsPath() && paths.empty()) {
    return absl::InvalidArgumentError("cannot read " + path + "; correct or unset " +
                                      kSettingsVariable);
  }
  FileSettings settings;
  for (const std::string& one : paths) {
    std::ifstream file(one, std::ios::binary);
    if (!file) continue;
    std::string text;
    for (char c = 0; file.get(c);) text += c;  // an iterator would throw on a read error
    if (file.bad()) return absl::InvalidArgumentError("cannot read the settings file " + one);
    const FileSettings before = one.ends_with(kHostSettingsSuffix) ? settings : FileSettings();
    if (absl::Status s = AddSettings(text, one, host, settings); !s.ok()) return s;
    // A program has written that file, so its reader does not expect it.
    for (const auto& [key, value] : before.values) {
      if (settings.values[key] == value) continue;
      settings.doubts.push_back(absl::StrCat(
          before.places.at(key), ": ", key, " has no effect; change it at ", settings.places[key]));
    }
  }
  return settings;
}

void AddEnvironment(const char* const* environment, Settings& settings) {
  for (; *environment != nullptr; ++environment) {
    const std::string variable = *environment;
    const size_t equals = variable.find('=');
    const bool ours = variable.starts_with("SP_") || variable.starts_with("STORPOOL_");
    if (!ours || equals == std::string::npos) continue;
    settings[variable.substr(0, equals)] = variable.substr(equals + 1);
  }
}

std::string HostName() { return env::NameHere(); }

}  // namespace storpool::server
