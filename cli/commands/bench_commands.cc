// bench: measures the cluster from this machine, on a scratch volume.
#include <algorithm>
#include <bit>
#include <chrono>
#include <cmath>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "cli/bench/load.h"
#include "cli/commands/commands.h"
#include "cli/commands/leased_client.h"
#include "cli/commands/policy.h"
#include "cli/image/interrupt_guard.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/base/size.h"
#include "lib/env/posix/posix_clock.h"

namespace storpool::cli {
namespace {

constexpr uint64_t kBenchBytesDefault = uint64_t{1} << 30;
constexpr uint64_t kBenchBytesMax = uint64_t{64} << 30;
constexpr uint64_t kBenchChunks = 256;  // over which the data is spread, if there is enough
constexpr Duration kBenchStall = Duration::Seconds(30);

struct BenchPlan {
  bench::Layout layout;
  Duration duration;  // of each workload
  std::vector<bench::LoadOptions> workloads;
};

struct BenchResult {
  bench::LoadOptions workload;
  double iops = 0, mean_us = 0, p99_us = 0;
};

absl::StatusOr<BenchPlan> PlanBench(const Arguments& arguments) {
  const auto given_or = [&](const char* word, uint64_t usual) {
    return arguments.Has(word) ? arguments.Number(word) : usual;
  };
  std::vector<std::pair<uint64_t, uint64_t>> shapes = {{4096, 1}, {4096, 32}, {1 << 20, 8}};
  if (arguments.Has("blockSize") || arguments.Has("depth")) {
    shapes = {{given_or("blockSize", 4096), given_or("depth", 32)}};
  }
  const auto [largest_bytes, its_depth] = shapes.back();
  if (!std::has_single_bit(largest_bytes) || largest_bytes < kBlockBytes ||
      largest_bytes > kRequestBytesMax) {
    return UsageError("blockSize must be a power of two from 4K to 1M");
  }
  const uint64_t size_bytes = given_or("size", kBenchBytesDefault) >> 20 << 20;
  const uint64_t least_mib =
      std::max<uint64_t>(16, ((2 * largest_bytes * its_depth - 1) >> 20) + 1);
  if (size_bytes >> 20 < least_mib || size_bytes > kBenchBytesMax) {
    return UsageError(absl::StrCat("size must be from ", least_mib, "M to ", kBenchBytesMax >> 30,
                                   "G for this workload"));
  }
  const uint64_t run_bytes = std::clamp<uint64_t>(std::bit_floor(size_bytes / kBenchChunks),
                                                  kRequestBytesMax, kChunkBytes);
  BenchPlan plan{{size_bytes, run_bytes, kChunkBytes},
                 Duration::Seconds(static_cast<int64_t>(given_or("seconds", 5))),
                 {}};
  // Reads come first, because small writes fragment the data.
  for (const bool read : {true, false}) {
    if (arguments.Has("only") && read != (arguments.Text("only") == "read")) continue;
    for (const auto& [block_bytes, depth] : shapes) {
      plan.workloads.push_back({.read = read,
                                .block_bytes = static_cast<uint32_t>(block_bytes),
                                .depth = static_cast<uint32_t>(depth),
                                .seed = plan.workloads.size() + 2,
                                .layout = plan.layout});
    }
  }
  return plan;
}

// Runs one load at a time on the client's reactor, and watches it from the calling thread.
class BenchRunner {
 public:
  BenchRunner(Session& session, embed::ClientServer& server, std::string volume)
      : session_(session), server_(server), volume_(std::move(volume)) {}
  ~BenchRunner() {
    server_.Run([this] { load_.reset(), content_.reset(), device_.reset(); });
    Show("");
  }

  absl::Status Fill(const bench::Layout& layout) {
    SP_RETURN_IF_ERROR(
        server_.AwaitDevice(volume_, kBenchStall, [&](embed::ClientServer::Device device) {
          device_ = std::move(device);
          content_ =
              std::make_unique<bench::Content>(device_->pool(), layout.data_bytes, /*seed=*/1);
        }));
    return Drive(
        {.sequential = true, .block_bytes = kRequestBytesMax, .depth = 8, .layout = layout},
        Instant::Max());
  }

  absl::StatusOr<BenchResult> Measure(const bench::LoadOptions& workload, Duration duration) {
    const Instant began = clock_.Now();
    SP_RETURN_IF_ERROR(Drive(workload, began + duration));
    const double seconds = static_cast<double>((clock_.Now() - began).nanos()) / 1e9;
    bench::Latencies& latencies = load_->latencies();
    return BenchResult{workload, static_cast<double>(latencies.count()) / seconds,
                       latencies.mean_us(), latencies.Percentile(0.99)};
  }

 private:
  // Returns when no request is in flight any more.
  absl::Status Drive(const bench::LoadOptions& workload, Instant until) {
    server_.Run([&] {
      load_ = std::make_unique<bench::Load>(*device_, clock_, *content_, workload);
      load_->SetMeasuring(true);
      load_->Start();
    });
    absl::Status status;
    size_t requests = 0;
    Instant answered_at = clock_.Now();
    for (bool is_done = false; !is_done;) {
      std::this_thread::sleep_for(std::chrono::milliseconds(5));
      const Instant now = clock_.Now();
      if (InterruptGuard::interrupted()) status.Update(absl::CancelledError("interrupted"));
      server_.Run([&] {
        if (now >= until || !status.ok()) load_->Stop();
        if (load_->latencies().count() > requests) answered_at = now;
        requests = load_->latencies().count();
        is_done = load_->done();
      });
      if (now - answered_at > (status.ok() ? kBenchStall : Duration::Seconds(2))) {
        status.Update(
            absl::InternalError("requests are not being answered; run 'explain' and 'doctor'"));
        AbortRequests();
        answered_at = clock_.Now();
      }
      Show(workload.sequential
               ? absl::StrCat("filling: ",
                              100 * requests * workload.block_bytes / workload.layout.data_bytes,
                              " %")
               : absl::StrCat("measuring ", FormatSize(workload.block_bytes),
                              workload.read ? " reads" : " writes", " at depth ", workload.depth));
    }
    return status.ok() ? load_->status() : status;
  }

  // A client retries forever, unless its attachment is taken away.
  void AbortRequests() {
    DetachRequest request;
    request.set_volume(volume_);
    request.set_client(server_.id().value());
    request.set_lease(server_.lease());
    request.set_force(true);
    request.set_timeout_seconds(1);
    session_.admin.Call(request).IgnoreError();  // Drive repeats it.
  }

  void Show(const std::string& progress) {
    if (!session_.world.err_is_terminal || std::exchange(shown_, progress) == progress) return;
    session_.world.err << "\r" << progress << "\x1b[K" << std::flush;
  }

  Session& session_;
  embed::ClientServer& server_;
  const std::string volume_;
  const env::PosixClock clock_;
  std::string shown_;
  embed::ClientServer::Device device_;
  std::unique_ptr<bench::Content> content_;
  std::unique_ptr<bench::Load> load_;
};

Output BenchOutput(const std::vector<BenchResult>& results) {
  constexpr Table::Align kRight = Table::Align::kRight;
  Table table({{"operation"},
               {"block size", kRight},
               {"depth", kRight},
               {"IOPS", kRight},
               {"MiB/s", kRight},
               {"mean ms", kRight},
               {"p99 ms", kRight}});
  json::Json data = json::Json::array();
  for (const auto& [workload, iops, mean_us, p99_us] : results) {
    const char* operation = workload.read ? "read" : "write";
    const double bytes_per_second = iops * workload.block_bytes;
    data.push_back({{"operation", operation},
                    {"blockSize", workload.block_bytes},
                    {"depth", workload.depth},
                    {"iops", std::round(iops * 10) / 10},
                    {"bytesPerSecond", std::lround(bytes_per_second)},
                    {"meanMicroseconds", std::lround(mean_us)},
                    {"p99Microseconds", std::lround(p99_us)}});
    table.AddRow({operation, SizeCell(workload.block_bytes), absl::StrCat(workload.depth),
                  absl::StrFormat("%.0f", iops),
                  absl::StrFormat("%.1f", bytes_per_second / (1 << 20)),
                  absl::StrFormat("%.3f", mean_us / 1e3), absl::StrFormat("%.3f", p99_us / 1e3)});
  }
  return {.data = data, .table = table};
}

// A benchmark must not make the writes of other volumes fail.
absl::Status CheckBenchSpace(Session& session, uint64_t size_bytes) {
  const absl::StatusOr<StatusAnswer> status = session.admin.Call(StatusRequest());
  if (!status.ok()) return status.status();
  const uint64_t free_bytes = status->capacity().free_bytes();
  const uint64_t most_bytes = free_bytes / 2 / kReplicationMax;
  if (size_bytes <= most_bytes) return absl::OkStatus();
  return absl::ResourceExhaustedError(absl::StrCat(
      "three copies of ", FormatSize(size_bytes), " would take over half of the ",
      FormatSize(free_bytes), " that are free: specify 'size ", most_bytes >> 20, "M' or less"));
}

// Ends the client, so that the volume is detached afterwards.
absl::StatusOr<Output> RunBenchPlan(Session& session, std::unique_ptr<LeasedClient> client,
                                    const std::string& volume, const BenchPlan& plan) {
  SP_RETURN_IF_ERROR(client->Open(volume, READ_WRITE).status());
  BenchRunner runner(session, client->server(), volume);
  SP_RETURN_IF_ERROR(runner.Fill(plan.layout));
  std::vector<BenchResult> results;
  for (const bench::LoadOptions& workload : plan.workloads) {
    const absl::StatusOr<BenchResult> result = runner.Measure(workload, plan.duration);
    if (!result.ok()) return result.status();
    results.push_back(*result);
  }
  return BenchOutput(results);
}

absl::StatusOr<Output> RunBench(Session& session, const Arguments& arguments) {
  const absl::StatusOr<BenchPlan> plan = PlanBench(arguments);
  if (!plan.ok()) return plan.status();
  auto client = LeasedClient::Start(session);
  if (!client.ok()) return client.status();
  SP_RETURN_IF_ERROR(CheckBenchSpace(session, plan->layout.data_bytes));

  const InterruptGuard guard;
  VolumeCreateRequest create;
  create.set_name(absl::StrFormat("bench-%016x", session.world.entropy.Next()));
  create.set_size_bytes(plan->layout.OffsetOf(plan->layout.data_bytes));
  create.set_template_name(arguments.Text("template"));
  create.set_replication(arguments.Id("replication"));
  create.set_place_all(arguments.Text("placeAll"));
  create.set_place_head(arguments.Text("placeHead"));
  create.set_place_tail(arguments.Text("placeTail"));
  create.mutable_limits()->set_iops(0);
  create.mutable_limits()->set_bandwidth_bytes(0);
  const absl::StatusOr<VolumeCreateAnswer> created = session.admin.Call(create);
  if (!created.ok()) return created.status();

  VolumeDeleteRequest remove;
  remove.set_name("~" + created->global_id());
  remove.set_skip_trash(true);
  absl::StatusOr<Output> output = RunBenchPlan(session, *std::move(client), remove.name(), *plan);
  if (const absl::Status removed = session.admin.Call(remove).status(); !removed.ok()) {
    session.world.err << "storpoolctl: the scratch volume remains (" << removed.message()
                      << "); run 'volume " << create.name() << " delete " << create.name() << "'\n";
  }
  return output;
}

}  // namespace

std::vector<Command> BenchCommands() {
  const std::vector<Parameter> own = {
      {.word = "size",
       .value = "SIZE",
       .kind = Kind::kSize,
       .help = "How much data to write first and then use; default: 1G."},
      {.word = "seconds",
       .value = "N",
       .kind = Kind::kNumber,
       .help = "Duration of each workload; default: 5.",
       .min = 1,
       .max = 300},
      {.word = "blockSize",
       .value = "SIZE",
       .kind = Kind::kSize,
       .help = "Measure only this request size, from 4K to 1M; by default at depth 32."},
      {.word = "depth",
       .value = "N",
       .kind = Kind::kNumber,
       .help = "Measure only this queue depth; by default with 4K requests.",
       .min = 1,
       .max = 256},
      {.word = "only",
       .value = "read|write",
       .kind = Kind::kChoice,
       .help = "Default: both.",
       .choices = {"read", "write"}},
      {.word = "template",
       .value = "NAME",
       .help = "The template of the scratch volume. Its QoS limits are not applied."}};
  return {{.pattern = "bench",
           .summary = "Measure IOPS, throughput and latency from this machine",
           .parameters = Joined({own, PlacementParameters(kOfNewVolume)}),
           .details =
               "Fills a scratch volume, measures random reads and durable writes (4K at depths "
               "1 and 32, 1M at depth 8), verifies every read, and deletes the volume. The load "
               "slows other volumes down. Needs the cluster file and feature level 4.",
           .example = "bench template three blockSize 64K depth 16",
           .run = RunBench}};
}

}  // namespace storpool::cli
