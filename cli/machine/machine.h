// What Linux says of this machine in /proc and /sys.
//
// Always holds: it only reads; what is not there is empty, or 0.
#pragma once

#include <cstdint>
#include <filesystem>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace storpool::cli {

using Cpus = std::set<uint32_t>;

// "0-3,8"; what is no such list is empty.
Cpus ParseCpus(const std::string& text);
std::string FormatCpus(const Cpus& cpus);

class Machine {
 public:
  explicit Machine(std::filesystem::path root = "/") : root_(std::move(root)) {}

  // Paths are relative to the root. Without blanks at its ends.
  std::string Text(const std::string& path) const;
  uint64_t Number(const std::string& path) const;
  // Of a folder, those that begin with `prefix`; as paths, sorted.
  std::vector<std::string> Entries(const std::string& folder, const std::string& prefix) const;
  const std::filesystem::path& root() const { return root_; }

  // A line of /proc/meminfo: "MemTotal".
  uint64_t MemoryBytes(const std::string& name) const;
  // The threads of each, in the order of their first.
  std::vector<Cpus> Cores() const;
  bool has_cgroup_v2() const;

 private:
  std::filesystem::path root_;
};

}  // namespace storpool::cli
