// The settings of a machine, in StorPool's files: /etc/storpool.conf, then
// /etc/storpool.conf.d/*.conf in order of their names (not those that begin with a dot); later ones
// win, and the environment's SP_* and STORPOOL_* over all. What may stand in a file:
// settings_text.h.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/server/config/settings_text.h"

namespace storpool::server {

inline constexpr std::string_view kSettingsPath = "/etc/storpool.conf";
// With this appended: the file that `storpoolctl cluster create` and `cluster join` write.
inline constexpr char kHostSettingsSuffix[] = ".d/00-host.conf";
// The environment variable that names another file in its place.
inline constexpr char kSettingsVariable[] = "STORPOOL_CONFIG";
std::string SettingsPath();

// The names that all programs share; of the others ours are those of the daemons' flags
// (flag_settings.h).
std::vector<std::string> SharedSettings();

// Those of `path` and `path`.d that exist, in the order in which they are read.
std::vector<std::string> SettingsFiles(const std::string& path);

// `path` and `path`.d. Files that are not there, or that this user may not read, say nothing.
// kInvalidArgument names the file and the line that is not understood.
absl::StatusOr<FileSettings> LoadSettings(const std::string& path, std::string_view host);

// What environment variables say; `environment` ends with a null.
void AddEnvironment(const char* const* environment, Settings& settings);

// This machine's name, as sections have it.
std::string HostName();

}  // namespace storpool::server
