// For benches and tests of large stores: a device in memory that keeps all but payload, which is
// zeroes here; and a store on it that is written as fast as it goes.
//
// Always holds: requests end in the turn in which they were queued, in their order.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "lib/base/check.h"
#include "lib/base/crc32c.h"
#include "lib/chunkstore/chunk_store.h"
#include "lib/chunkstore/format/format.h"
#include "lib/chunkstore/testing/packed_bytes.h"
#include "lib/env/memory/manual_reactor.h"

namespace storpool::chunkstore {

// What outlives a store: pieces of bytes that do not overlap, by where they begin.
class SparseMedium {
 public:
  explicit SparseMedium(const env::DeviceInfo& info) : info_(info) {}
  const env::DeviceInfo& info() const { return info_; }
  // Without the descriptors of data no log is replayed and nothing is cleaned, but a drive of
  // terabytes fits into memory.
  void set_keeps_descriptors(bool keeps) { keeps_descriptors_ = keeps; }
  uint64_t kept_bytes() const { return kept_bytes_; }

  void Write(uint64_t at, const env::IoSlice& slice) {
    Erase(at, at + slice.size_bytes);
    const std::span<const uint8_t> bytes(slice.data, slice.size_bytes);
    BatchHeader batch;
    const bool is_descriptor =
        LooksLikeBatch(bytes, &batch) || LooksLikeBatch(bytes, &batch, BatchHeader::kCellMagic);
    if (std::ranges::all_of(bytes.first(8), [](uint8_t byte) { return byte == 0; }) ||
        (!keeps_descriptors_ && is_descriptor &&
         batch.stream != static_cast<uint8_t>(StreamId::kIndex))) {
      return;
    }
    kept_bytes_ += kNodeBytes + pieces_.emplace(at, bytes).first->second.memory_bytes();
  }
  void Read(uint64_t at, const env::IoSlice& slice) const {
    std::memset(slice.data, 0, slice.size_bytes);
    const uint64_t end = at + slice.size_bytes;
    auto it = pieces_.upper_bound(at);
    if (it != pieces_.begin()) --it;
    for (; it != pieces_.end() && it->first < end; ++it) {
      const uint64_t from = std::max(at, it->first);
      const uint64_t to = std::min(end, it->first + it->second.size());
      if (from >= to) continue;
      it->second.Unpack(from - it->first, {slice.data + (from - at), to - from});
    }
  }
  // What is written over in part is dead as a whole, since segments are written from their begin.
  void Erase(uint64_t at, uint64_t end) {
    for (auto it = pieces_.lower_bound(at); it != pieces_.end() && it->first < end;) {
      kept_bytes_ -= kNodeBytes + it->second.memory_bytes();
      it = pieces_.erase(it);
    }
  }

 private:
  // Of the map. A full drive of 16 TB has half a million pieces, which the store must not pay for.
  static constexpr size_t kNodeBytes =
      HeapBytes(4 * sizeof(void*) + sizeof(uint64_t) + sizeof(PackedBytes));

  const env::DeviceInfo info_;
  std::map<uint64_t, PackedBytes> pieces_;
  uint64_t kept_bytes_ = 0;
  bool keeps_descriptors_ = true;
};

class SparseDevice : public env::Device, private env::PhaseHook {
 public:
  SparseDevice(env::Reactor& reactor, SparseMedium& medium) : reactor_(reactor), medium_(medium) {}
  ~SparseDevice() override { reactor_.Unschedule(this); }

  const env::DeviceInfo& info() const override { return medium_.info(); }
  Counters counters() const override { return counters_; }
  void Queue(env::DeviceIo* io) override { queued_.push_back(io); }
  // Does what is queued, so that a bench can leave the time of that out. False: there is nothing.
  bool Work() {
    for (const env::DeviceIo* io : queued_) Do(*io);
    done_.insert(done_.end(), queued_.begin(), queued_.end());
    queued_.clear();
    if (!done_.empty()) reactor_.Schedule(env::Phase::kSubmit, this);
    return !done_.empty();
  }
  // Requests that did not begin where the one before had ended.
  uint64_t seeks() const { return seeks_; }

 private:
  void Do(const env::DeviceIo& io) {
    using Op = env::DeviceIo::Op;
    if (io.op == Op::kDiscard) medium_.Erase(io.offset_bytes, io.offset_bytes + io.discard_bytes);
    if (io.slices.empty()) return;
    if (io.offset_bytes != head_) ++seeks_;
    head_ = io.offset_bytes;
    const bool reads = io.op == Op::kRead;
    ++(reads ? counters_.reads : counters_.writes);
    for (const env::IoSlice& slice : io.slices) {
      reads ? medium_.Read(head_, slice) : medium_.Write(head_, slice);
      (reads ? counters_.bytes_read : counters_.bytes_written) += slice.size_bytes;
      head_ += slice.size_bytes;
    }
  }
  void OnPhase(env::Phase) override {
    for (env::DeviceIo* io : std::exchange(done_, {})) io->OnDone(absl::OkStatus());
  }

  env::Reactor& reactor_;
  SparseMedium& medium_;
  std::vector<env::DeviceIo*> queued_, done_;
  Counters counters_;
  uint64_t head_ = 0;
  uint64_t seeks_ = 0;
};

// One life of a store; it ends as by SIGKILL.
class SparseStore : private StoreEvents, private env::LogSink {
 public:
  // Is called around each turn of the store, with whether it begins.
  using TurnWatch = absl::AnyInvocable<void(bool begins)>;

  explicit SparseStore(SparseMedium& medium, TurnWatch watch = nullptr)
      : device_(reactor_, medium), watch_(std::move(watch)) {
    payload_ = pool_.AllocateZeroed(kRequestBytesMax);
  }

  void Format() {
    bool done = false;
    chunkstore::Format(device_, reactor_, pool_, {.disk = DiskId(1), .store = StoreId(1)},
                       [&](const absl::Status& status) { done = Must(status); });
    while (!done) Turn();
  }
  // Versions are of `epoch` from now on.
  void Open(uint32_t epoch, uint64_t budget_bytes = kBudgetBytesDefault,
            std::shared_ptr<SharedBudget> shared = nullptr) {
    epoch_ = Epoch(epoch);
    ChunkStore::Options options{device_, reactor_, pool_, *this};
    options.budget_bytes = budget_bytes;
    options.shared_budget = std::move(shared);
    options.opened_percent = &opened_percent_;
    ChunkStore::Open(options, {}, [this](absl::StatusOr<std::unique_ptr<ChunkStore>> store) {
      if (Must(store.status())) store_ = *std::move(store);
    });
    while (store_ == nullptr) Turn();
    store_->SetEvents(this);
  }
  void Close() {
    bool done = false;
    store_->Close([&](const absl::Status& status) { done = Must(status); });
    while (!done) Turn();
  }
  // From now on, blocks have the checksums that the index keeps as zeroes. They cannot be read or
  // cleaned, but the index of a full drive of 16 TB takes the medium 4 GB, not 20.
  void set_spares_medium(bool spares) { spares_medium_ = spares; }
  // `block` counts through the volume; its chunks are on 256 chains in turn.
  void Write(uint64_t block, uint32_t count, LayerId layer = LayerId(1)) {
    Entry entry;
    const auto chunk = static_cast<uint32_t>(block / kBlocksPerChunk);
    entry.place = {LineageId(1),
                   ChunkIndex(chunk),
                   layer,
                   {static_cast<uint32_t>(block % kBlocksPerChunk), count}};
    entry.version = Version(epoch_, ++sequence_);
    entry.arrival = Arrival::kCommitted;
    entry.checksums = Checksums(count, pool_);
    for (uint32_t i = 0; i < count; ++i) {
      entry.checksums.span()[i] = spares_medium_
                                      ? ChecksumSeed(entry.place.lineage, entry.place.chunk,
                                                     entry.place.blocks.first + i, entry.version)
                                      : kZeroBlockCrc;
    }
    entry.payload = payload_.Slice(0, size_t{count} * kBlockBytes);
    store_->Overdraw(entry.payload.size());
    last_ = store_->AppendEntry(ChainId(TableId(1), chunk % 256), std::move(entry));
  }
  // Until what was written is durable. A store that rests before that would rest for ever.
  void Finish() {
    while (durable_ < last_) SP_CHECK(Turn());
  }
  // Until it has nothing to do.
  void Rest() {
    while (Turn()) {
    }
  }
  // The same after some time; unless told, so long that it takes its clients for resting.
  void Pause(Duration time = Duration::Millis(200)) {
    reactor_.AdvanceBy(time);
    Rest();
  }
  // Takes steps until nothing is left, or no space.
  void DefragmentAtRest() {
    struct Op : DefragmentOp {
      void OnDone() override { is_done = true; }
      bool is_done = false;
    } op;
    op.copy_bytes_max = 8u << 20;
    while (store_->usage().has_defragmenting_work && !op.lacks_space) {
      op.is_done = false;
      store_->Defragment(&op);
      while (!op.is_done) SP_CHECK(Turn());
    }
    Rest();
  }
  // Time passes for each seek of the device.
  void set_seek_time(Duration time) { seek_time_ = time; }
  bool Turn() {
    if (watch_ != nullptr) watch_(true);
    const bool worked = reactor_.RunTurn();
    if (watch_ != nullptr) watch_(false);
    const uint64_t seeks = device_.seeks();
    const bool device_worked = device_.Work();
    clock_.AdvanceTo(clock_.Now() + seek_time_ * static_cast<int64_t>(device_.seeks() - seeks));
    return device_worked || worked;
  }

  ChunkStore& store() { return *store_; }
  uint32_t opened_percent() const { return opened_percent_; }
  const SparseDevice& device() const { return device_; }

 private:
  static bool Must(const absl::Status& status) {
    if (!status.ok()) std::fprintf(stderr, "%s\n", status.ToString().c_str());
    SP_CHECK(status.ok());
    return true;
  }
  void OnDurable(uint64_t position) override { durable_ = position; }
  void OnFailed(const absl::Status& status) override { Must(status); }
  void OnRoom() override {}
  bool Enabled(env::LogLevel) const override { return false; }
  void Log(env::LogLevel, std::string_view, std::string_view) override {}

  env::VirtualClock clock_;
  env::ManualReactor reactor_{&clock_};
  Duration seek_time_;
  BufferPool pool_;
  SparseDevice device_;
  TurnWatch watch_;
  Buffer payload_;
  std::unique_ptr<ChunkStore> store_;
  uint32_t opened_percent_ = 0;
  Epoch epoch_;
  uint32_t sequence_ = 0;
  uint64_t last_ = 0;
  uint64_t durable_ = 0;
  bool spares_medium_ = false;
};

}  // namespace storpool::chunkstore
