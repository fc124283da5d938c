// Finds the daemons that a machine has, each with the settings that it takes.
//
// Invariant: the packaged storpool.conf alone, which names files for all daemons, stands for none.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "lib/server/config/settings_text.h"

namespace storpool::host {

struct FoundDaemon {
  // The value of one of its flags; empty if it is not set.
  std::string Flag(std::string_view flag) const;
  // The flag that names its cluster file.
  std::string_view file_flag() const;
  // Whether that flag names `path`, which need not exist.
  bool Names(const std::string& path) const;

  std::string program;
  std::string evidence;  // for people: "process 412", or the line of a setting
  std::string config;    // its settings file
  server::Settings settings;
  std::string directory = "";  // to which its paths are relative; empty: the caller's
};

// `files`: what `config` says, or will say.
std::vector<FoundDaemon> ConfiguredDaemons(const std::string& config,
                                           const server::FileSettings& files);

// Those that run with this cluster file, as its owner or as root, and that the caller may inspect.
std::vector<FoundDaemon> RunningDaemons(const std::string& cluster_file);

}  // namespace storpool::host
