#include "lib/offline/offline_disk.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/offline/awaited.h"

namespace storpool::offline {

using chunkstore::Superblock;

OfflineDisk::OfflineDisk(const Loop& loop, env::Device& device, std::string name)
    : loop_(loop), device_(device), name_(std::move(name)) {}

OfflineDisk::~OfflineDisk() { DropStore(); }

void OfflineDisk::DropStore() {
  if (overlay_ == nullptr) return;
  overlay_->Stop();
  loop_.run_until([this] { return overlay_->idle(); });
  store_ = nullptr;
}

absl::StatusOr<std::unique_ptr<OfflineDisk>> OfflineDisk::Identify(const Loop& loop,
                                                                   env::Device& device,
                                                                   std::string name) {
  std::unique_ptr<OfflineDisk> disk(new OfflineDisk(loop, device, std::move(name)));
  uint64_t end = device.info().size_bytes;
  const absl::Status foreign = absl::NotFoundError(disk->name_ + " is not a disk of any cluster");
  if (end < 3 * chunkstore::kAreaBytes) return foreign;
  auto& [first, second] = disk->copies_;
  first = disk->ReadCopy(chunkstore::SuperblockOffset(end, 0));
  // The device may have been enlarged.
  if (first.read.ok()) end = std::clamp(first.read->size_bytes, 3 * chunkstore::kAreaBytes, end);
  second = disk->ReadCopy(chunkstore::SuperblockOffset(end, 1));
  const bool takes_second =
      first.read.ok() ? second.read.ok() && second.read->generation > first.read->generation
                      : second.read.ok() || absl::IsNotFound(first.read.status());
  const absl::StatusOr<Superblock>& newer = takes_second ? second.read : first.read;
  const absl::Status status =
      newer.ok() ? chunkstore::CheckGeometry(*newer, device.info()) : newer.status();
  if (absl::IsNotFound(status)) return foreign;
  if (!status.ok()) {
    return absl::Status(status.code(), absl::StrCat(disk->name_, ": ", status.message()));
  }
  disk->superblock_ = *newer;
  return disk;
}

OfflineDisk::SuperblockCopy OfflineDisk::ReadCopy(uint64_t offset_bytes) {
  const absl::StatusOr<Buffer> bytes = ReadBytes(offset_bytes, chunkstore::kSuperblockBytes);
  if (!bytes.ok()) return {offset_bytes, bytes.status()};
  Superblock superblock;
  const absl::Status decoded = chunkstore::DecodeSuperblock(bytes->span(), &superblock);
  if (!decoded.ok()) return {offset_bytes, decoded};
  return {offset_bytes, superblock};
}

absl::StatusOr<Buffer> OfflineDisk::ReadBytes(uint64_t offset_bytes, size_t size_bytes) {
  Buffer bytes = loop_.pool.Allocate(size_bytes);
  const env::IoSlice slice{bytes.data(), bytes.size()};
  Awaited<env::DeviceIo> read;
  read.offset_bytes = offset_bytes;
  read.slices = {&slice, 1};
  device_.Queue(&read);
  SP_RETURN_IF_ERROR(read.Wait(loop_));
  return bytes;
}

absl::Status OfflineDisk::Recover(chunkstore::Repair repair) {
  auto overlay = std::make_unique<OverlayDevice>(device_, loop_.reactor);
  std::unique_ptr<chunkstore::ChunkStore> opened;
  chunkstore::ClusterUuid cluster;
  std::ranges::copy(superblock_.cluster, cluster.begin());
  bool has_ended = false;
  absl::Status status;
  chunkstore::ChunkStore::Open({.device = *overlay,
                                .reactor = loop_.reactor,
                                .pool = loop_.pool,
                                .log = *this,
                                .budget_bytes = chunkstore::kBudgetBytesMin,
                                .is_only_read = true,
                                .repair = repair},
                               cluster, [&](auto store) {
                                 has_ended = true;
                                 status = store.status();
                                 if (store.ok()) opened = *std::move(store);
                               });
  loop_.run_until([&] { return has_ended; });
  SP_RETURN_IF_ERROR(status);
  DropStore();
  overlay_ = std::move(overlay);
  store_ = std::move(opened);
  chains_ = store_->TakeChains();
  return status;
}

bool OfflineDisk::Has(const ChunkKey& chunk) const {
  const auto next = store_->NextChunk(chunk);
  return next && next->first == chunk;
}

absl::Status OfflineDisk::ReadBlocks(const model::Line& line, LayerId layer, ChunkIndex chunk,
                                     uint32_t first_block, std::span<BlockResult> results,
                                     uint8_t* target) {
  Awaited<chunkstore::ReadOp> read;
  read.chunk = {line.lineage, chunk};
  read.line = line.view;
  read.layer = layer;
  read.blocks = {first_block, static_cast<uint32_t>(results.size())};
  read.include_pending = true;
  read.results = results;
  read.target = target;
  store_->Read(&read);
  absl::Status status = read.Wait(loop_);
  if (!chunkstore::NeedsIndexRepair(status) || std::exchange(has_tried_repair_, true))
    return status;
  SP_RETURN_IF_ERROR(Recover(chunkstore::Repair::kIndex));
  store_->Read(&read);
  return read.Wait(loop_);
}

}  // namespace storpool::offline
