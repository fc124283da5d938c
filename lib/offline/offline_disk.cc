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
  if (flash_overlay_ != nullptr) flash_overlay_->Stop();
  loop_.run_until(
      [this] { return overlay_->idle() && (flash_overlay_ == nullptr || flash_overlay_->idle()); });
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
  if (newer->has_journal()) disk->UseJournal(absl::NotFoundError("it was not opened"));
  return disk;
}

void OfflineDisk::UseJournal(absl::StatusOr<env::Device*> flash) {
  const absl::StatusOr<chunkstore::JournalTable> table =
      flash.ok() ? ReadJournalTable(**flash)
                 : chunkstore::JournalMissing(superblock_.journal.path(), flash.status());
  journal_status_ = table.status();
  if (!table.ok()) return;
  flash_ = *flash;
  for (uint32_t slot = 0; slot < table->header.slots; ++slot) {
    if (table->segments[slot] == chunkstore::kNoSegment) continue;
    journal_offsets_[table->segments[slot]] = table->header.OffsetOf(slot);
  }
}

absl::StatusOr<chunkstore::JournalTable> OfflineDisk::ReadJournalTable(env::Device& flash) {
  constexpr size_t kCopyBytes = chunkstore::kJournalCopyBytes;
  std::vector<uint8_t> copies(2 * kCopyBytes);
  for (size_t at = 0; at < copies.size() && flash.info().size_bytes >= copies.size();
       at += kCopyBytes) {
    const absl::StatusOr<Buffer> copy = ReadFrom(flash, at, kCopyBytes);
    if (copy.ok()) std::ranges::copy(copy->span(), copies.data() + at);
  }
  return chunkstore::DecodeJournalTable(copies, superblock_, flash.info());
}

OfflineDisk::SuperblockCopy OfflineDisk::ReadCopy(uint64_t offset_bytes) {
  const absl::StatusOr<Buffer> bytes =
      ReadFrom(device_, offset_bytes, chunkstore::kSuperblockBytes);
  if (!bytes.ok()) return {offset_bytes, bytes.status()};
  Superblock superblock;
  const absl::Status decoded = chunkstore::DecodeSuperblock(bytes->span(), &superblock);
  if (!decoded.ok()) return {offset_bytes, decoded};
  return {offset_bytes, superblock};
}

absl::StatusOr<Buffer> OfflineDisk::ReadBytes(uint64_t offset_bytes, size_t size_bytes) {
  SP_RETURN_IF_ERROR(journal_status_);
  const uint64_t in_segments = offset_bytes - chunkstore::kAreaBytes;
  const auto slot = journal_offsets_.find(in_segments / superblock_.segment_bytes);
  if (slot == journal_offsets_.end()) return ReadFrom(device_, offset_bytes, size_bytes);
  return ReadFrom(*flash_, slot->second + in_segments % superblock_.segment_bytes, size_bytes);
}

absl::StatusOr<Buffer> OfflineDisk::ReadFrom(env::Device& device, uint64_t offset_bytes,
                                             size_t size_bytes) {
  Buffer bytes = loop_.pool.Allocate(size_bytes);
  const env::IoSlice slice{bytes.data(), bytes.size()};
  Awaited<env::DeviceIo> read;
  read.offset_bytes = offset_bytes;
  read.slices = {&slice, 1};
  device.Queue(&read);
  SP_RETURN_IF_ERROR(read.Wait(loop_));
  return bytes;
}

absl::Status OfflineDisk::Recover(chunkstore::Repair repair) {
  SP_RETURN_IF_ERROR(journal_status_);
  auto overlay = std::make_unique<OverlayDevice>(device_, loop_.reactor);
  auto flash =
      flash_ == nullptr ? nullptr : std::make_unique<OverlayDevice>(*flash_, loop_.reactor);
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
                                .repair = repair,
                                .journal = flash.get()},
                               cluster, [&](auto store) {
                                 has_ended = true;
                                 status = store.status();
                                 if (store.ok()) opened = *std::move(store);
                               });
  loop_.run_until([&] { return has_ended; });
  SP_RETURN_IF_ERROR(status);
  DropStore();
  overlay_ = std::move(overlay);
  flash_overlay_ = std::move(flash);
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
