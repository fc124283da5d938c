#include "tests/bench/process_cpu.h"

#include <filesystem>
#include <fstream>
#include <string>
#include <system_error>

namespace storpool::bench {
namespace {

// Sums value(folder of a thread in /proc) over all threads of the processes.
template <class Value>
uint64_t SumOverThreads(std::span<const pid_t> pids, const Value& value) {
  uint64_t sum = 0;
  for (const pid_t pid : pids) {
    std::error_code error;
    const std::string tasks = "/proc/" + std::to_string(pid) + "/task";
    for (const auto& task : std::filesystem::directory_iterator(tasks, error)) {
      sum += value(task.path());
    }
  }
  return sum;
}

uint64_t CpuNanosOf(const std::filesystem::path& task) {
  std::ifstream file(task / "schedstat");
  uint64_t nanos = 0;
  return file >> nanos ? nanos : 0;
}

}  // namespace

uint64_t CpuNanos(std::span<const pid_t> pids) { return SumOverThreads(pids, CpuNanosOf); }

std::map<std::string, uint64_t> ThreadCpuNanos(std::span<const pid_t> pids) {
  std::map<std::string, uint64_t> threads;
  SumOverThreads(pids, [&](const std::filesystem::path& task) {
    return threads[task.filename()] = CpuNanosOf(task);
  });
  return threads;
}

uint64_t Sleeps(std::span<const pid_t> pids) {
  return SumOverThreads(pids, [](const std::filesystem::path& task) -> uint64_t {
    std::ifstream file(task / "status");
    for (std::string word; file >> word;) {
      uint64_t count = 0;
      if (word == "voluntary_ctxt_switches:") return file >> count ? count : 0;
    }
    return 0;
  });
}

DeviceBytes DeviceBytesOf(std::span<const pid_t> pids) {
  DeviceBytes sum;
  for (const pid_t pid : pids) {
    std::ifstream file("/proc/" + std::to_string(pid) + "/io");
    std::string name;
    for (uint64_t bytes = 0; file >> name >> bytes;) {
      if (name == "read_bytes:") sum.read += bytes;
      if (name == "write_bytes:") sum.written += bytes;
    }
  }
  return sum;
}

bool RestDuring(std::span<const pid_t> pids, const std::function<void()>& wait) {
  const DeviceBytes bytes = DeviceBytesOf(pids);
  const uint64_t cpu_nanos = CpuNanos(pids);
  wait();
  return DeviceBytesOf(pids) == bytes && CpuNanos(pids) < cpu_nanos + kRestCpuNanos;
}

}  // namespace storpool::bench
