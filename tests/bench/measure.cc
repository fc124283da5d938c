#include "tests/bench/measure.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>

#include "lib/env/posix/posix_clock.h"

namespace storpool::bench {
namespace {

void Sleep(double seconds) { std::this_thread::sleep_for(std::chrono::duration<double>(seconds)); }

double NowSeconds() {
  return std::chrono::duration<double>(std::chrono::steady_clock::now().time_since_epoch()).count();
}

const env::Clock& RealClock() {
  static const env::PosixClock clock;
  return clock;
}

}  // namespace

Measurement::Measurement(BenchCluster& cluster, std::string probe_folder, OnDevice on_device,
                         const Layout& layout)
    : cluster_(cluster),
      probe_folder_(std::move(probe_folder)),
      on_device_(on_device != nullptr ? std::move(on_device)
                                      : [&cluster](const auto& fn) { cluster.OnReactor(fn); }),
      layout_(layout) {
  on_device_([this](block::BlockDevice& device) {
    content_ = std::make_unique<Content>(device.pool(), layout_.DataBytesOn(device), 20240607);
  });
}

Measurement::~Measurement() {
  on_device_([this](block::BlockDevice&) {
    load_.reset();
    content_.reset();
  });
}

void Measurement::Start(LoadOptions options) {
  options.layout = layout_;
  on_device_([&](block::BlockDevice& device) {
    load_ = std::make_unique<Load>(device, RealClock(), *content_, options);
    load_->Start();
  });
}

void Measurement::SetMeasuring(bool measuring) {
  on_device_([&](block::BlockDevice&) { load_->SetMeasuring(measuring); });
}

absl::Status Measurement::Finish(double limit_seconds) {
  const double end = NowSeconds() + limit_seconds;
  for (bool done = false; !done; Sleep(0.002)) {
    on_device_([&](block::BlockDevice&) { done = load_->done(); });
    const absl::Status running = cluster_.Check();
    if (!running.ok()) return running;
    if (!done && NowSeconds() > end) {
      return absl::DeadlineExceededError("requests do not end; the daemons' logs may say why");
    }
  }
  return load_->status();
}

// A virtual disk may stand still for longer than a round: that makes a slow round, not a failure.
void Measurement::AwaitOneMeasured(double limit_seconds) {
  for (const double end = NowSeconds() + limit_seconds; NowSeconds() < end; Sleep(0.01)) {
    bool has_one = false;
    on_device_([&](block::BlockDevice&) { has_one = load_->latencies().count() > 0; });
    if (has_one) return;
  }
}

absl::Status Measurement::Fill() {
  const bool has_lone_blocks = layout_.run_bytes == kBlockBytes;
  Start({.sequential = true,
         .block_bytes = has_lone_blocks ? kBlockBytes : kRequestBytesMax,
         .depth = has_lone_blocks ? 128u : 8u});
  return Finish(1800);
}

double Measurement::IdleShare(double seconds) {
  Sleep(1);
  const std::vector<pid_t> daemons = cluster_.metadata_and_nodes();
  const double began = NowSeconds();
  const uint64_t before = CpuNanos(daemons);
  Sleep(seconds);
  return static_cast<double>(CpuNanos(daemons) - before) / 1e9 / (NowSeconds() - began);
}

absl::Status Measurement::AwaitRest() {
  for (const double end = NowSeconds() + 60; NowSeconds() < end;) {
    if (RestDuring(cluster_.nodes(), [] { Sleep(0.2); })) return absl::OkStatus();
  }
  return absl::DeadlineExceededError("the nodes still work a minute after the load");
}

Measurement::Reading Measurement::Read() const {
  std::vector<pid_t> all = cluster_.metadata_and_nodes();
  all.push_back(getpid());
  for (const pid_t pid : cluster_.client_daemons()) all.push_back(pid);
  Reading reading{.seconds = NowSeconds(),
                  .cpu_nanos = static_cast<double>(CpuNanos(all)),
                  .sleeps = static_cast<double>(Sleeps(all)),
                  .client = {},
                  .nodes = {},
                  .devices = DeviceBytesOf(cluster_.nodes()),
                  .node_threads = ThreadCpuNanos(cluster_.nodes()),
                  .client_cpu_nanos = static_cast<double>(CpuNanos(cluster_.client_daemons()))};
  if (probe_folder_.empty()) return reading;
  const pid_t self = getpid();
  reading.client = ReadProbes(probe_folder_, {&self, 1});
  reading.nodes = ReadProbes(probe_folder_, cluster_.nodes());
  return reading;
}

void Measurement::Begin(const Case& what, uint64_t seed) {
  Start({.read = what.read,
         .sequential = false,
         .block_bytes = what.block_bytes,
         .depth = what.depth,
         .seed = seed});
}

absl::Status Measurement::End() {
  on_device_([&](block::BlockDevice&) {
    load_->SetMeasuring(false);
    load_->Stop();
  });
  return Finish(60);
}

absl::StatusOr<Round> Measurement::Run(const Case& what, double seconds, uint64_t seed) {
  Begin(what, seed);
  Sleep(std::min(kWarmUpSeconds, seconds / 4));
  // Reading /proc takes time, in which no request may count.
  const Reading before = Read();
  const double began = NowSeconds();
  SetMeasuring(true);
  Sleep(seconds);
  AwaitOneMeasured(60);
  SetMeasuring(false);
  const Reading after = Read();
  const absl::Status finished = End();
  if (!finished.ok()) return finished;
  Latencies& latencies = load_->latencies();
  if (latencies.count() == 0) return absl::DeadlineExceededError("nothing ended within the time");
  const auto operations = static_cast<double>(latencies.count());
  Round round;
  round.result = {.iops = operations / (after.seconds - began),
                  .mean_us = latencies.mean_us(),
                  .p50_us = latencies.Percentile(0.5),
                  .p99_us = latencies.Percentile(0.99),
                  .p999_us = latencies.Percentile(0.999),
                  .cpu_us_per_op = (after.cpu_nanos - before.cpu_nanos) / 1e3 / operations};
  for (const auto& [thread, nanos] : after.node_threads) {
    const auto then = before.node_threads.find(thread);
    if (then == before.node_threads.end() || nanos < then->second) continue;
    const double cpu_us = static_cast<double>(nanos - then->second) / 1e3 / operations;
    round.nodes_cpu_us += cpu_us;
    round.busiest_cpu_us = std::max(round.busiest_cpu_us, cpu_us);
  }
  round.client_cpu_us = (after.client_cpu_nanos - before.client_cpu_nanos) / 1e3 / operations;
  round.costs.sleeps = (after.sleeps - before.sleeps) / operations;
  round.costs.client = after.client.Since(before.client).Each(operations);
  round.costs.nodes = after.nodes.Since(before.nodes).Each(operations);
  const double asked_bytes = operations * what.block_bytes * (what.read ? 1 : what.replicas);
  round.bytes_read = static_cast<double>(after.devices.read - before.devices.read) / asked_bytes;
  round.bytes_written =
      static_cast<double>(after.devices.written - before.devices.written) / asked_bytes;
  return round;
}

}  // namespace storpool::bench
