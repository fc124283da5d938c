// The rows of the benchmark, as data. Each is a ratio of two sides under the same workload.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "tests/bench/cases.h"

namespace storpool::bench {

// How a cluster differs from three fresh single-disk nodes with default settings.
struct Setup {
  enum class Data : uint8_t {
    kFresh,      // a tenth of each disk
    kAged,       // 70% of the usable space, then a disk's worth of random 4 KiB writes
    kScattered,  // one copy of isolated blocks, whose index exceeds the smallest --disk_memory
  };
  Data data = Data::kFresh;
  bool has_leases = false;  // also in a virtual machine
  bool has_tls = false;
  bool encrypts_disks = false;
  int reactors = 0;  // 0: the default; otherwise each node also has four disks
  bool is_other_build = false;
  bool is_restricted = false;  // the in-process client

  auto operator<=>(const Setup&) const = default;
};

// How requests reach the cluster. kBaseline bypasses it, and kClient is a client in this process.
enum class Route : uint8_t { kBaseline, kClient, kLibrary, kNbd, kIscsi, kVhost };

struct Side {
  std::string name;
  Setup setup;
  Route route = Route::kClient;
  bool has_neighbor = false;  // another volume reads 1 MiB at depth 16 by the same route
  uint32_t data_divisor = 1;  // only the first such part of the data is used
};

enum class Metric : uint8_t {
  kIops,
  kMeanLatency,
  kP99Latency,
  kPerBusiestThread,  // requests per CPU second of the busiest thread of any node
};

struct Row {
  std::string workload;  // "read-4k-qd32"
  double target = 0;     // 0: none. An upper bound for latencies, otherwise a lower one.
};

// Rows that share their clusters. Reads come first, because writes fragment the data.
struct Group {
  std::string name;
  Side measured, reference;
  std::vector<Row> rows;
  Metric metric = Metric::kIops;
  Place place = Place::kTmpfs;
};

struct RowOptions {
  BenchOptions bench;
  std::vector<Group> groups;  // with the selected rows
  std::string other_programs;
};

absl::StatusOr<Case> CaseOf(const Row& row, Place place);
bool MeetsTarget(const Row& row, Metric metric, double ratio);

std::string RowUsage();
absl::StatusOr<RowOptions> ParseRowOptions(const std::vector<std::string>& arguments);

}  // namespace storpool::bench
