#include "cli/machine/machine.h"

#include <algorithm>
#include <fstream>
#include <iterator>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace storpool::cli {

Cpus ParseCpus(const std::string& text) {
  constexpr uint32_t kCpusMax = 1u << 16;
  Cpus cpus;
  for (const absl::string_view range : absl::StrSplit(text, ',', absl::SkipEmpty())) {
    const std::pair<std::string, std::string> ends = absl::StrSplit(range, '-');
    uint32_t first = 0, last = 0;
    if (!absl::SimpleAtoi(ends.first, &first) ||
        !absl::SimpleAtoi(ends.second.empty() ? ends.first : ends.second, &last) ||
        last >= kCpusMax) {
      return {};
    }
    for (uint32_t cpu = first; cpu <= last; ++cpu) cpus.insert(cpu);
  }
  return cpus;
}

std::string FormatCpus(const Cpus& cpus) {
  std::string text;
  for (const uint32_t cpu : cpus) {
    if (cpu == 0 || !cpus.contains(cpu - 1)) {
      absl::StrAppend(&text, text.empty() ? "" : ",", cpu);
    } else if (!cpus.contains(cpu + 1)) {
      absl::StrAppend(&text, "-", cpu);
    }
  }
  return text;
}

// Line by line: a file of sysfs may open, and answer a read with an error.
std::string Machine::Text(const std::string& path) const {
  std::ifstream file(root_ / path);
  std::string text;
  for (std::string line; std::getline(file, line);) absl::StrAppend(&text, line, "\n");
  absl::StripAsciiWhitespace(&text);
  return text;
}

uint64_t Machine::Number(const std::string& path) const {
  uint64_t number = 0;
  return absl::SimpleAtoi(Text(path), &number) ? number : 0;
}

std::vector<std::string> Machine::Entries(const std::string& folder,
                                          const std::string& prefix) const {
  std::vector<std::string> paths;
  std::error_code error;
  for (std::filesystem::directory_iterator it(root_ / folder, error), end; !error && it != end;
       it.increment(error)) {
    const std::string name = it->path().filename();
    if (name.starts_with(prefix)) paths.push_back(absl::StrCat(folder, "/", name));
  }
  std::ranges::sort(paths);
  return paths;
}

uint64_t Machine::MemoryBytes(const std::string& name) const {
  const std::string text = Text("proc/meminfo");
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    const std::vector<std::string> words = absl::StrSplit(line, ' ', absl::SkipEmpty());
    uint64_t kib = 0;
    if (words.size() > 1 && words[0] == name + ":" && absl::SimpleAtoi(words[1], &kib))
      return kib << 10;
  }
  return 0;
}

std::vector<Cpus> Machine::Cores() const {
  std::set<Cpus> cores;
  for (const uint32_t cpu : ParseCpus(Text("sys/devices/system/cpu/online"))) {
    const Cpus threads = ParseCpus(
        Text(absl::StrCat("sys/devices/system/cpu/cpu", cpu, "/topology/thread_siblings_list")));
    cores.insert(threads.empty() ? Cpus{cpu} : threads);
  }
  return {cores.begin(), cores.end()};
}

bool Machine::has_cgroup_v2() const { return !Text("sys/fs/cgroup/cgroup.controllers").empty(); }

}  // namespace storpool::cli
