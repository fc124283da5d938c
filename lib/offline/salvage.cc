#include "lib/offline/salvage.h"

#include <algorithm>
#include <cstring>
#include <memory>
#include <utility>

#include "lib/base/check.h"
#include "lib/offline/awaited.h"

namespace storpool::offline {
namespace {

using chunkstore::ChunkStore;
using DeviceOp = env::DeviceIo::Op;

constexpr uint64_t kCopyPieceBytes = 1u << 20;

// The report has all that the store would log.
class SilentLog : public env::LogSink {
 public:
  bool Enabled(env::LogLevel) const override { return false; }
  void Log(env::LogLevel, std::string_view, std::string_view) override {}
};

bool IsAllZero(const Buffer& bytes) {
  return bytes.data()[0] == 0 && std::memcmp(bytes.data(), bytes.data() + 1, bytes.size() - 1) == 0;
}

absl::Status Transfer(const Loop& loop, env::Device& device, DeviceOp op, uint64_t at,
                      const Buffer& bytes) {
  const env::IoSlice slice{bytes.data(), bytes.size()};
  Awaited<env::DeviceIo> io;
  io.op = op;
  io.offset_bytes = at;
  if (!bytes.empty()) io.slices = {&slice, 1};
  device.Queue(&io);
  return io.Wait(loop);
}

// Unreadable sectors become zeroes, which the checksums then reject.
absl::StatusOr<Buffer> ReadAroundErrors(OfflineDisk& source, uint64_t at, size_t size_bytes,
                                        SalvageReport& report) {
  absl::StatusOr<Buffer> whole = source.ReadBytes(at, size_bytes);
  if (!absl::IsDataLoss(whole.status())) return whole;
  const uint32_t sector = source.superblock().sector_bytes;
  Buffer bytes = source.loop().pool.AllocateZeroed(size_bytes);
  for (size_t done = 0; done < size_bytes; done += sector) {
    const absl::StatusOr<Buffer> part = source.ReadBytes(at + done, sector);
    if (part.ok()) {
      std::memcpy(bytes.data() + done, part->data(), sector);
    } else if (absl::IsDataLoss(part.status())) {
      report.unreadable_bytes += sector;
    } else {
      return part.status();
    }
  }
  return bytes;
}

absl::Status CopyDisk(OfflineDisk& source, env::Device& target, bool is_zeroed,
                      const Progress& progress, SalvageReport& report) {
  const Loop& loop = source.loop();
  chunkstore::Superblock super = source.superblock();
  super.extension.features &= ~chunkstore::SuperblockExtension::kJournal;  // The copy has it all.
  const uint64_t end = chunkstore::SegmentOffset(super, super.segments);
  for (uint64_t at = chunkstore::kAreaBytes; at < end;) {
    const uint64_t left = super.segment_bytes - (at - chunkstore::kAreaBytes) % super.segment_bytes;
    const absl::StatusOr<Buffer> bytes =
        ReadAroundErrors(source, at, std::min(kCopyPieceBytes, left), report);
    SP_RETURN_IF_ERROR(bytes.status());
    if (!is_zeroed || !IsAllZero(*bytes)) {
      SP_RETURN_IF_ERROR(Transfer(loop, target, DeviceOp::kWrite, at, *bytes));
    }
    at += bytes->size();
    progress(at, end);
  }
  SP_RETURN_IF_ERROR(Transfer(loop, target, DeviceOp::kFlush, 0, Buffer()));
  const Buffer block = loop.pool.Allocate(chunkstore::kSuperblockBytes);
  chunkstore::EncodeSuperblock(super, block.span());
  for (const int copy : {1, 0}) {
    SP_RETURN_IF_ERROR(Transfer(loop, target, DeviceOp::kWrite,
                                chunkstore::SuperblockOffset(super.size_bytes, copy), block));
  }
  return absl::OkStatus();
}

void Describe(ChunkStore& store, SalvageReport& report) {
  report.stored_bytes = store.usage().stored_bytes;
  report.repairs = store.repairs();
  for (const auto& [chain, record] : store.TakeChains())
    report.damaged_chains += record.damaged ? 1 : 0;
  for (const chunkstore::UncertainRange& range : store.Uncertain(SIZE_MAX)) {
    const auto line = store.lines().find(range.chunk.lineage);
    const VolumeId volume = line == store.lines().end() ? VolumeId() : line->second.volume;
    report.uncertain.push_back(
        {range.chunk.lineage, volume, range.offset_bytes(), range.size_bytes()});
  }
}

absl::Status RepairCopy(const OfflineDisk& source, env::Device& target, SalvageReport& report) {
  const Loop& loop = source.loop();
  chunkstore::ClusterUuid cluster;
  std::ranges::copy(source.superblock().cluster, cluster.begin());
  SilentLog log;
  absl::StatusOr<std::unique_ptr<ChunkStore>> store;
  bool has_ended = false;
  ChunkStore::Open({.device = target,
                    .reactor = loop.reactor,
                    .pool = loop.pool,
                    .log = log,
                    .repair = chunkstore::Repair::kSalvage},
                   cluster, [&](auto opened) {
                     store = std::move(opened);
                     has_ended = true;
                   });
  loop.run_until([&] { return has_ended; });
  SP_RETURN_IF_ERROR(store.status());
  absl::Status closed;
  has_ended = false;
  (*store)->Close([&](const absl::Status& status) {
    closed = status;
    has_ended = true;
  });
  loop.run_until([&] { return has_ended; });
  Describe(**store, report);
  return closed;
}

}  // namespace

absl::StatusOr<SalvageReport> Salvage(OfflineDisk& source, env::Device& target, bool is_zeroed,
                                      const Progress& progress) {
  if (target.info().size_bytes < source.superblock().size_bytes) {
    return absl::FailedPreconditionError("the target is too small: it needs " +
                                         std::to_string(source.superblock().size_bytes) + " bytes");
  }
  SP_RETURN_IF_ERROR(chunkstore::CheckGeometry(source.superblock(), target.info()));
  SalvageReport report;
  SP_RETURN_IF_ERROR(CopyDisk(source, target, is_zeroed, progress, report));
  SP_RETURN_IF_ERROR(RepairCopy(source, target, report));
  return report;
}

}  // namespace storpool::offline
