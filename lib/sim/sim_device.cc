#include "lib/sim/sim_device.h"

#include <utility>

#include "lib/base/crc32c.h"
#include "lib/chunkstore/format/format.h"

namespace storpool::sim {
namespace {

constexpr size_t kBatchesKept = 64;
constexpr Duration kLookAtDevice = Duration::Millis(10);
constexpr Duration kMediaErrorTime = Duration::Seconds(7);

std::vector<std::pair<ChainId, Version>> PendingIn(std::span<const uint8_t> descriptor,
                                                   const chunkstore::BatchHeader& header) {
  std::vector<std::pair<ChainId, Version>> pending;
  if (header.descriptor_bytes > descriptor.size()) return pending;
  chunkstore::RecordReader reader(descriptor, header);
  for (chunkstore::Record record; reader.Next(&record);) {
    const chunkstore::EntryRecord& entry = record.entry;
    if (record.kind != chunkstore::RecordKind::kEntry ||
        entry.arrival != static_cast<uint8_t>(Arrival::kPending)) {
      continue;
    }
    pending.emplace_back(ChainId::FromRaw(entry.chain), Version::FromRaw(entry.version));
  }
  return pending;
}

std::vector<uint64_t> CellsOf(std::span<const uint8_t> descriptor,
                              const chunkstore::BatchHeader& header) {
  std::vector<uint64_t> cells;
  if (header.cells == 0 || header.descriptor_bytes > descriptor.size()) return cells;
  chunkstore::RecordReader reader(descriptor, header);
  for (chunkstore::Record record; reader.Next(&record);) {
    for (const chunkstore::CellPlace& cell : record.cells) cells.push_back(cell.location);
  }
  return cells;
}

}  // namespace

struct SimDevice::Wrapped final : env::DeviceIo {
  void OnDone(const absl::Status& status) override { device->Done(this, status); }
  SimDevice* device = nullptr;
  env::DeviceIo* io = nullptr;
};

SimDevice::SimDevice(Site& site, env::Reactor& reactor, env::MemoryDisk* disk, DiskId id)
    : site_(site),
      reactor_(reactor),
      disk_(disk),
      id_(id),
      inner_(std::make_unique<env::MemoryDevice>(reactor, disk)),
      go_on_(reactor, [this] { GoOn(); }),
      fail_(reactor, [this] { FailDueReads(); }) {}

SimDevice::~SimDevice() = default;

void SimDevice::Queue(env::DeviceIo* io) {
  if (dead_) {
    return reactor_.Post([io] { io->OnDone(absl::UnavailableError("the process is dead")); });
  }
  if (io->op == env::DeviceIo::Op::kWrite) {
    uint32_t crc = 0;
    for (const env::IoSlice& slice : io->slices) {
      crc = Crc32c({slice.data, slice.size_bytes}, crc);
      site_.traffic.device_bytes += slice.size_bytes;
    }
    ++site_.traffic.device_writes;
    site_.work[Feature::kJournals] += IsJournal(id_);
    site_.world.trace().Add(io->offset_bytes << 1 | (io->durable ? 1 : 0));
    site_.world.trace().Add(uint64_t{crc});
  }
  site_.traffic.device_reads += io->op == env::DeviceIo::Op::kRead;
  DiskState& state = site_.disks[id_];
  if (state.fail_next > 0) {
    --state.fail_next;
    state.has_failed = true;
    return reactor_.Post([io] { io->OnDone(absl::DataLossError("input/output error")); });
  }
  if (io->op == env::DeviceIo::Op::kWrite) Note(*io);
  auto wrapped = std::make_unique<Wrapped>();
  wrapped->device = this;
  wrapped->io = io;
  wrapped->op = io->op;
  wrapped->durable = io->durable;
  wrapped->offset_bytes = io->offset_bytes;
  wrapped->discard_bytes = io->discard_bytes;
  wrapped->slices = io->slices;
  Wrapped* raw = wrapped.get();
  open_.push_back(std::move(wrapped));
  if (site_.seams.on_device && site_.seams.on_device(id_, *raw)) {
    return reactor_.Post([raw] { raw->OnDone(absl::OkStatus()); });
  }
  if (MeetsBadSector(*io)) {
    ++site_.traffic.media_errors;
    failing_.emplace_back(reactor_.Now() + kMediaErrorTime, raw);
    if (!fail_.active()) fail_.StartIn(kLookAtDevice);
    return;
  }
  if (!state.silent) return inner_->Queue(raw);
  held_.push_back(raw);
  if (!go_on_.active()) go_on_.StartIn(kLookAtDevice);
}

void SimDevice::GoOn() {
  if (site_.disks[id_].silent) return go_on_.StartIn(kLookAtDevice);
  for (Wrapped* held : std::exchange(held_, {})) inner_->Queue(held);
}

bool SimDevice::MeetsBadSector(const env::DeviceIo& io) {
  std::set<uint64_t>& bad = site_.disks[id_].bad_sectors;
  const bool is_read = io.op == env::DeviceIo::Op::kRead;
  if (bad.empty() || (!is_read && io.op != env::DeviceIo::Op::kWrite)) return false;
  uint64_t end = io.offset_bytes;
  for (const env::IoSlice& slice : io.slices) end += slice.size_bytes;
  if (is_read) return bad.lower_bound(io.offset_bytes) != bad.lower_bound(end);
  bad.erase(bad.lower_bound(io.offset_bytes), bad.lower_bound(end));
  return false;
}

void SimDevice::FailDueReads() {
  while (!failing_.empty()) {
    const auto [due, read] = failing_.front();
    const bool is_bad = MeetsBadSector(*read);
    if (is_bad && reactor_.Now() < due) return fail_.StartIn(kLookAtDevice);
    failing_.pop_front();
    if (is_bad) {
      read->OnDone(absl::DataLossError("unrecovered read error"));
    } else {
      inner_->Queue(read);
    }
  }
}

// Remembers where the payload of a batch of the log lies.
void SimDevice::Note(const env::DeviceIo& io) {
  uint64_t at = io.offset_bytes;
  // A journal's slots and cells are soon reused.
  uint64_t end = at;
  for (const env::IoSlice& slice : io.slices) end += slice.size_bytes;
  std::erase_if(site_.disks[id_].written, [&](const BatchWritten& batch) {
    return batch.payload_at_bytes < end &&
           at < batch.payload_at_bytes + uint64_t{batch.payload_blocks} * kBlockBytes;
  });
  for (const env::IoSlice& slice : io.slices) {
    chunkstore::BatchHeader header;
    const std::span<const uint8_t> bytes(slice.data, slice.size_bytes);
    if (chunkstore::LooksLikeBatch(bytes, &header) && header.stream == 0) {
      std::deque<BatchWritten>& written = site_.disks[id_].written;
      const uint64_t descriptor =
          chunkstore::RoundUp(header.descriptor_bytes, disk_->info().sector_bytes);
      written.push_back({header.number, header.mark, at + descriptor, header.payload_blocks,
                         PendingIn(bytes, header)});
      const BatchWritten batch = written.back();
      for (const uint64_t location : CellsOf(bytes, header)) {
        written.push_back({batch.number, batch.mark, location * chunkstore::kLocationUnitBytes,
                           chunkstore::kCellBlocks, batch.pending});
      }
      while (written.size() > kBatchesKept) written.pop_front();
      return;
    }
    at += slice.size_bytes;
  }
}

void SimDevice::Done(Wrapped* wrapped, const absl::Status& status) {
  env::DeviceIo* io = wrapped->io;
  std::erase_if(open_, [wrapped](const auto& w) { return w.get() == wrapped; });
  io->OnDone(status);
}

void SimDevice::Die() {
  dead_ = true;
  inner_.reset();
  held_.clear();
  go_on_.Stop();
  failing_.clear();
  fail_.Stop();
  while (!open_.empty()) {
    const std::unique_ptr<Wrapped> wrapped = std::move(open_.back());
    open_.pop_back();
    wrapped->io->OnDone(absl::UnavailableError("the process is dead"));
  }
}

}  // namespace storpool::sim
