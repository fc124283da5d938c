// Finds the cgroups (v1 or v2) whose limits apply to this process.
#pragma once

#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

namespace storpool::server {

// The directories of its cgroups and all their ancestors, by proc and sys below `root`. Inside a
// container, some may not exist.
inline std::vector<std::filesystem::path> CgroupDirectories(const std::filesystem::path& root) {
  std::vector<std::filesystem::path> directories;
  std::ifstream groups(root / "proc/self/cgroup");
  for (std::string id, controllers, path; std::getline(groups, id, ':') &&
                                          std::getline(groups, controllers, ':') &&
                                          std::getline(groups, path);) {
    std::filesystem::path directory = root / "sys/fs/cgroup" / controllers;
    for (const std::filesystem::path& step : std::filesystem::path(path)) {
      directories.push_back(directory /= step.relative_path());
    }
  }
  return directories;
}

}  // namespace storpool::server
