// The flags of a daemon as settings of its machine (settings.h). The name of a setting follows from
// program and flag, so that no flag is without one: --fault_set of storpool_node is
// STORPOOL_NODE_FAULT_SET. Two are shared by all programs, in StorPool's words: SP_OURID stands for
// --id, STORPOOL_METADATA for --metadata. The environment wins over the files, and within each of
// them the program's own setting over the shared one.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/flags/commandlineflag.h"
#include "absl/status/status.h"
#include "lib/server/config/settings.h"

namespace storpool::server {

// "STORPOOL_NODE_FAULT_SET" of "storpool_node" and "fault_set".
std::string SettingOf(std::string_view program, std::string_view flag);

// "SP_OURID" of "id"; "" if there is none.
std::string_view SharedSettingOf(std::string_view flag);

// The setting, with its value, that counts for a flag: that of the last source that has one.
std::optional<Settings::value_type> FindSetting(std::string_view program, std::string_view flag,
                                                const std::vector<const Settings*>& sources);

// kInvalidArgument names a setting that looks like the program's and belongs to none of `flags`.
// One that looks nearly so becomes a doubt.
absl::Status CheckNames(std::string_view program, const std::vector<std::string>& flags,
                        FileSettings& settings);

// The flags that the source of this program, in daemons/, defines.
std::map<std::string, absl::CommandLineFlag*> FlagsOfDaemon();

// Sets them as the machine's settings say; before the command line is parsed, which wins. Doubts
// about the files go to standard error. kInvalidArgument names a setting that is not understood.
absl::Status SetFlags(std::string_view program);

// For a flag that has the value `now`: what gives its value as the settings change. Null if the
// command line has set another. Any thread; blocks.
std::function<std::string()> FollowSetting(std::string_view program, std::string_view flag,
                                           const std::string& now);

}  // namespace storpool::server
