// What a store costs on drives of real sizes: memory, the longest turn, opening, and bytes written
// beside cleaning. The drives are in memory and keep no payload; times are CPU time of the store's
// turns, and a drive's part is counted: 8 ms a seek and 150 MB/s if it rotates, else 0.1 ms and
// 1 GB/s.
// bazel run //lib/chunkstore:scale_bench [-- --benchmark_filter=Full]
#include <benchmark/benchmark.h>
#include <malloc.h>

#include <algorithm>
#include <cinttypes>
#include <cstdio>
#include <ctime>
#include <utility>
#include <vector>

#include "lib/base/random.h"
#include "lib/chunkstore/testing/sparse_device.h"

namespace storpool::chunkstore {
namespace {

constexpr double kMib = 1 << 20;
constexpr uint64_t kTerabyte = 1'000'000'000'000;
constexpr uint32_t kDepth = 32;

double ThreadSeconds() {
  timespec now = {};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
  return static_cast<double>(now.tv_sec) + static_cast<double>(now.tv_nsec) / 1e9;
}

// Of all turns of a store: their time, and all memory that the process has but for the medium.
class Watch {
 public:
  explicit Watch(const SparseMedium& medium) : medium_(medium) {}
  SparseStore::TurnWatch Hook() {
    return [this](bool begins) {
      const double now = ThreadSeconds();
      if (!begins) {
        seconds_ += now - began_;
        longest_ = std::max(longest_, now - began_);
        if (now - began_ > 0.005) ReportLongTurn(now - began_);
        if (++turns_ % 4096 == 0) Weigh();
      }
      began_ = now;
    };
  }
  void Weigh() {
    const struct mallinfo2 heap = mallinfo2();
    memory_bytes_ = std::max(memory_bytes_, heap.uordblks + heap.hblkhd - medium_.kept_bytes());
  }
  double seconds() const { return seconds_; }
  double longest_seconds() const { return longest_; }
  void BeginAnew() { longest_ = 0; }
  void Report(benchmark::State& state) {
    Weigh();
    state.counters["memory_mib"] = static_cast<double>(memory_bytes_) / kMib;
    state.counters["allowed_mib"] =
        static_cast<double>(MemoryBytesAllowed(kBudgetBytesDefault, medium_.info().size_bytes)) /
        kMib;
    state.counters["longest_turn_ms"] = longest_ * 1e3;
    state.counters["turns_over_5_ms"] = static_cast<double>(over_);
    state.counters["turns"] = static_cast<double>(turns_);
  }

 private:
  // Each run makes the same turns: one that is long in a single run was interrupted by the machine.
  void ReportLongTurn(double seconds) {
    ++over_;
    std::fprintf(stderr, "turn %" PRIu64 " took %.1f ms\n", turns_, seconds * 1e3);
  }

  const SparseMedium& medium_;
  double began_ = 0, seconds_ = 0, longest_ = 0;
  uint64_t turns_ = 0, over_ = 0, memory_bytes_ = 0;
};

env::DeviceInfo DriveOf(uint64_t size_bytes, bool rotational = false) {
  return {.size_bytes = size_bytes / 4096 * 4096,
          .sector_bytes = 4096,
          .rotational = rotational,
          .can_discard = true};
}

void Fill(SparseStore& store, uint64_t blocks) {
  for (uint64_t block = 0; block + kRequestBlocksMax <= blocks; block += kRequestBlocksMax) {
    store.Write(block, kRequestBlocksMax);
    if (block / kRequestBlocksMax % 2 == 1) store.Finish();
  }
  store.Finish();
}

template <class Place>
void WriteBlocks(SparseStore& store, uint64_t count, Place place) {
  for (uint64_t i = 0; i < count; ++i) {
    store.Write(place(), 1);
    if (i % kDepth == kDepth - 1) store.Finish();
  }
  store.Finish();
}

// A life is a new process. Here malloc would sort in its turns what the life before has freed, ten
// thousand pieces with each call.
void TidyHeap() {
  malloc_trim(0);
  for (int i = 0; i < 1000; ++i) {
    std::vector<uint8_t> piece(8192);
    benchmark::DoNotOptimize(piece.data());
  }
}

void ReportOpening(benchmark::State& state, const std::string& name, SparseMedium& medium) {
  TidyHeap();
  Watch watch(medium);
  SparseStore store(medium, watch.Hook());
  store.Open(100);
  const env::Device::Counters did = store.device().counters();
  const auto seeks = static_cast<double>(store.device().seeks());
  const auto bytes = static_cast<double>(did.bytes_read + did.bytes_written);
  const double drive =
      medium.info().rotational ? seeks * 8e-3 + bytes / 150e6 : seeks * 1e-4 + bytes / 1e9;
  state.counters[name + "_s"] = watch.seconds() + drive;
  state.counters[name + "_longest_turn_ms"] = watch.longest_seconds() * 1e3;
  state.counters[name + "_reads"] = static_cast<double>(did.reads);
  store.Close();
}

// It is killed when the next checkpoint is all but due, with writes of which nothing is in the
// cache afterwards; then stopped in order.
template <class Place>
void ReportOpenings(benchmark::State& state, SparseMedium& medium, Place place) {
  medium.set_keeps_descriptors(true);
  {
    SparseStore store(medium);
    store.Open(50);
    WriteBlocks(store, medium.info().rotational ? 53'000 : 230'000, place);
  }
  ReportOpening(state, "open_killed", medium);
  ReportOpening(state, "open_clean", medium);
}

// Terabytes; whether it rotates. Filled to 90 %, then a million blocks are written over.
void BM_Full(benchmark::State& state) {
  SparseMedium medium(DriveOf(state.range(0) * kTerabyte, state.range(1) != 0));
  const uint64_t blocks = medium.info().size_bytes / 10 * 9 / kBlockBytes;
  Random random(1);
  const auto anywhere = [&] { return random.Below(blocks); };
  medium.set_keeps_descriptors(false);
  for (auto _ : state) {
    Watch watch(medium);
    SparseStore store(medium, watch.Hook());
    store.Format();
    store.Open(1);
    if (!medium.info().rotational) store.store().AllowCells();
    store.Rest();
    store.set_spares_medium(true);
    Fill(store, blocks);
    WriteBlocks(store, 1'000'000, anywhere);
    store.Close();
    watch.Report(state);
    state.counters["index_mib"] = static_cast<double>(store.store().usage().index_bytes) / kMib;
  }
  ReportOpenings(state, medium, anywhere);
}
BENCHMARK(BM_Full)
    ->Iterations(1)
    ->Unit(benchmark::kSecond)
    ->Args({1, 1})
    ->Args({4, 0})
    ->Args({16, 0})
    ->Args({16, 1});

// Whether it rotates. A drive of 16 TB with a million chunks of two blocks, which are deleted in
// the end.
void BM_Thin(benchmark::State& state) {
  constexpr uint64_t kChunks = 1'000'000;
  SparseMedium medium(DriveOf(16 * kTerabyte, state.range(0) != 0));
  Random random(1);
  uint64_t next = 0;
  const auto scattered = [&] {
    return next++ * 7919 % kChunks * kBlocksPerChunk + random.Below(kBlocksPerChunk);
  };
  medium.set_keeps_descriptors(false);
  for (auto _ : state) {
    Watch watch(medium);
    SparseStore store(medium, watch.Hook());
    store.Format();
    store.Open(1);
    WriteBlocks(store, 2 * kChunks, scattered);
    store.Close();
    watch.Report(state);
  }
  ReportOpenings(state, medium, scattered);
  Watch watch(medium);
  SparseStore store(medium, watch.Hook());
  store.Open(200);
  store.Rest();
  watch.BeginAnew();
  store.store().AppendDropLineage(LineageId(1));
  store.Rest();
  state.counters["longest_turn_of_delete_ms"] = watch.longest_seconds() * 1e3;
}
BENCHMARK(BM_Thin)->Iterations(1)->Unit(benchmark::kSecond)->Arg(0)->Arg(1);

// GiB of the drive; per cent of its usable room that are filled; whether four of five writes go to
// a fifth of that. Blocks are written over at random until the cost is steady.
void BM_Cleaning(benchmark::State& state) {
  SparseMedium medium(DriveOf(static_cast<uint64_t>(state.range(0)) << 30));
  Watch watch(medium);
  SparseStore store(medium, watch.Hook());
  store.Format();
  store.Open(1);
  const uint64_t usable = store.store().usage().usable_bytes / kBlockBytes;
  const uint64_t blocks = usable / 100 * state.range(1);
  Random random(1);
  const auto place = [&] {
    if (state.range(2) == 0) return random.Below(blocks);
    return random.OneIn(4, 5) ? random.Below(blocks / 5)
                              : blocks / 5 + random.Below(blocks / 5 * 4);
  };
  Fill(store, blocks);
  // Blocks that are seldom written take a whole drive of writes and more to find their segments.
  const uint64_t drive_blocks = medium.info().size_bytes / kBlockBytes;
  WriteBlocks(store, 2 * drive_blocks, place);
  for (auto _ : state) {
    const env::Device::Counters before = store.device().counters();
    const double seconds = watch.seconds();
    WriteBlocks(store, drive_blocks, place);
    const auto written = static_cast<double>(drive_blocks * kBlockBytes);
    state.counters["written"] =
        static_cast<double>(store.device().counters().bytes_written - before.bytes_written) /
        written;
    state.counters["cpu_us"] =
        (watch.seconds() - seconds) * 1e6 / static_cast<double>(drive_blocks);
  }
  watch.Report(state);
}
BENCHMARK(BM_Cleaning)
    ->Iterations(1)
    ->Unit(benchmark::kSecond)
    ->ArgsProduct({{4}, {50, 70, 80, 90}, {0, 1}});

// Per cent of a drive with segments of 32 MiB that are filled; whether it has cells; whether random
// blocks age it first. Reports the bytes written per byte for each whole volume of random MiBs.
void BM_LargeWrites(benchmark::State& state) {
  SparseMedium medium(DriveOf(uint64_t{64} << 30));
  SparseStore store(medium);
  store.Format();
  store.Open(1);
  state.range(1) != 0 ? store.store().AllowCells() : store.store().UpgradeFormat();
  store.Rest();
  const uint64_t mibs = store.store().usage().usable_bytes / 100 * state.range(0) >> 20;
  const uint64_t blocks = mibs * kRequestBlocksMax;
  Random random(1);
  uint64_t before = 0;
  const auto cost = [&] {
    const uint64_t now = store.device().counters().bytes_written;
    return static_cast<double>(now - std::exchange(before, now)) / static_cast<double>(mibs << 20);
  };
  Fill(store, blocks);
  if (state.range(2) != 0) {
    WriteBlocks(store, blocks * 3 / 2, [&] { return random.Below(blocks); });
    cost();
    WriteBlocks(store, blocks, [&] { return random.Below(blocks); });
    state.counters["small"] = cost();
  }
  cost();
  for (auto _ : state) {
    for (const char* volume : {"1st", "2nd", "3rd"}) {
      for (uint64_t i = 0; i < mibs; ++i) {
        store.Write(random.Below(mibs) * kRequestBlocksMax, kRequestBlocksMax);
        store.Finish();
      }
      state.counters[volume] = cost();
    }
  }
}
BENCHMARK(BM_LargeWrites)
    ->Iterations(1)
    ->Unit(benchmark::kSecond)
    ->ArgsProduct({{70, 90}, {0, 1}, {0}})
    ->ArgsProduct({{70}, {0, 1}, {1}});

// Per cent that are filled; whether it has cells. After ageing by writes of 64 KiB, one GiB gets
// random MiBs. Reports the bytes written per byte for each 16 GiB of them.
void BM_LargeWritesToOneArea(benchmark::State& state) {
  SparseMedium medium(DriveOf(uint64_t{64} << 30));
  SparseStore store(medium);
  store.Format();
  store.Open(1);
  state.range(1) != 0 ? store.store().AllowCells() : store.store().UpgradeFormat();
  store.Rest();
  const uint64_t mibs = store.store().usage().usable_bytes / 100 * state.range(0) >> 20;
  Random random(1);
  const auto write = [&](uint32_t blocks, uint64_t area_mibs, uint64_t total_mibs) {
    const uint64_t before = store.device().counters().bytes_written;
    for (uint64_t done = 0; done < total_mibs * kRequestBlocksMax; done += blocks) {
      store.Write(random.Below(area_mibs * kRequestBlocksMax / blocks) * blocks, blocks);
      if (done % (8 * kRequestBlocksMax) == 0) store.Finish();
    }
    return static_cast<double>(store.device().counters().bytes_written - before) /
           static_cast<double>(total_mibs << 20);
  };
  Fill(store, mibs * kRequestBlocksMax);
  state.counters["ageing"] = write(16, mibs, mibs / 3);
  for (auto _ : state) {
    for (const char* part : {"1st", "2nd", "3rd"}) {
      state.counters[part] = write(kRequestBlocksMax, 1024, 16384);
    }
  }
}
BENCHMARK(BM_LargeWritesToOneArea)
    ->Iterations(1)
    ->Unit(benchmark::kSecond)
    ->ArgsProduct({{70, 90, 97}, {0, 1}});

// Returns the device requests for each MiB, from a sample of the volume.
double ReadsPerMib(SparseStore& store, uint64_t mibs) {
  constexpr int kSamples = 1000;
  struct Op : ReadOp {
    void OnDone(const absl::Status&) override {}
  } op;
  BufferPool pool;
  const Buffer memory = pool.Allocate(kRequestBytesMax);
  std::vector<BlockResult> results(kRequestBlocksMax);
  op.layer = LayerId(1);
  model::Line line;
  line.lineage = LineageId(1);
  line.layers.push_back({op.layer, mibs << 20, mibs << 20, false, {}});
  op.line = std::make_shared<const model::LineView>(line);
  op.results = results;
  op.target = memory.data();
  Random random(2);
  const uint64_t before = store.device().counters().reads;
  for (int i = 0; i < kSamples; ++i) {
    const uint64_t block = random.Below(mibs) * kRequestBlocksMax;
    op.chunk = {LineageId(1), ChunkIndex(static_cast<uint32_t>(block / kBlocksPerChunk))};
    op.blocks = {static_cast<uint32_t>(block % kBlocksPerChunk), kRequestBlocksMax};
    store.store().Read(&op);
    store.Rest();
  }
  return static_cast<double>(store.device().counters().reads - before) / kSamples;
}

// GiB of the drive, which has segments of 32 MiB from 64 on; per cent that are filled. The volume
// is aged by one and a half times its size in random blocks, and then rests.
void BM_Rest(benchmark::State& state) {
  SparseMedium medium(DriveOf(static_cast<uint64_t>(state.range(0)) << 30));
  SparseStore store(medium);
  store.Format();
  store.Open(1, uint64_t{1} << 30);  // The index is cached, so that only reads of data count.
  store.store().AllowCells();
  store.Rest();
  const uint64_t mibs = store.store().usage().usable_bytes / 100 * state.range(1) >> 20;
  const uint64_t blocks = mibs * kRequestBlocksMax;
  Random random(1);
  Fill(store, blocks);
  WriteBlocks(store, blocks * 3 / 2, [&] { return random.Below(blocks); });
  store.Pause();
  state.counters["reads_aged"] = ReadsPerMib(store, mibs);
  for (auto _ : state) {
    const uint64_t before = store.device().counters().bytes_written;
    store.DefragmentAtRest();
    state.counters["written"] =
        static_cast<double>(store.device().counters().bytes_written - before) /
        static_cast<double>(mibs << 20);
  }
  state.counters["reads_rested"] = ReadsPerMib(store, mibs);
}
BENCHMARK(BM_Rest)
    ->Iterations(1)
    ->Unit(benchmark::kSecond)
    ->Args({4, 70})
    ->Args({4, 90})
    ->Args({64, 70});

}  // namespace
}  // namespace storpool::chunkstore
