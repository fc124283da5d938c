// One round of a case on a running cluster, and the fill before the first.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cli/bench/load.h"
#include "tests/bench/bench_cluster.h"
#include "tests/bench/cases.h"
#include "tests/bench/probe.h"
#include "tests/bench/process_cpu.h"
#include "tests/bench/report.h"

namespace storpool::bench {

// Before each round; at most a quarter of its length.
inline constexpr double kWarmUpSeconds = 0.5;

struct Round {
  CaseResult result;
  OperationCosts costs;  // without the probe only the sleeps
  // By the nodes, from and to devices, for each byte that the mirrors were asked for.
  double bytes_read = 0;
  double bytes_written = 0;
  // CPU per request, in microseconds.
  double nodes_cpu_us = 0;
  double busiest_cpu_us = 0;  // the busiest thread of any node
  double client_cpu_us = 0;   // the client daemon; 0 without one
};

class Measurement {
 public:
  // Runs a function with the device that is measured, on its thread, and waits for it.
  using OnDevice = std::function<void(const std::function<void(block::BlockDevice&)>&)>;

  // `probe_folder` is empty without the probe. The cluster outlives it. Without `on_device` the
  // first volume of the cluster's client is measured.
  Measurement(BenchCluster& cluster, std::string probe_folder, OnDevice on_device = nullptr,
              const Layout& layout = {});
  ~Measurement();

  // Writes every block of the volume once.
  absl::Status Fill();
  // The share of one core that the daemons use while nobody asks for anything.
  double IdleShare(double seconds);
  // Until the nodes have nothing to do. Cleaning outlasts the load that has caused it.
  absl::Status AwaitRest();
  // `seed` chooses the places; every round has its own.
  absl::StatusOr<Round> Run(const Case& what, double seconds, uint64_t seed);
  // A load that runs beside another measurement, until End.
  void Begin(const Case& what, uint64_t seed);
  absl::Status End();
  // Later loads use only the first bytes of the layout's data.
  void set_data_bytes(uint64_t data_bytes) { layout_.data_bytes = data_bytes; }

 private:
  struct Reading {  // totals so far
    double seconds = 0, cpu_nanos = 0, sleeps = 0;
    ProbeCounts client, nodes;
    DeviceBytes devices;
    std::map<std::string, uint64_t> node_threads;  // CPU nanoseconds
    double client_cpu_nanos = 0;
  };
  Reading Read() const;
  void Start(LoadOptions options);
  void SetMeasuring(bool measuring);
  void AwaitOneMeasured(double limit_seconds);
  // Waits until all that is under way has ended.
  absl::Status Finish(double limit_seconds);

  BenchCluster& cluster_;
  const std::string probe_folder_;
  const OnDevice on_device_;
  Layout layout_;
  std::unique_ptr<Content> content_;  // both on the device's thread
  std::unique_ptr<Load> load_;
};

}  // namespace storpool::bench
