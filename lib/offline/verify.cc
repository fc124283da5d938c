#include "lib/offline/verify.h"

#include <set>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/chunkstore/copy_layout.h"
#include "lib/offline/awaited.h"

namespace storpool::offline {
namespace {

using Tell = std::function<void(const Damage&)>;

// The first copy is written first, so a crash may leave the second one a generation behind.
void VerifySuperblocks(const OfflineDisk& disk, const Tell& tell) {
  uint64_t may_lag = 0;
  for (const OfflineDisk::SuperblockCopy& copy : disk.copies()) {
    if (!copy.read.ok()) {
      tell({"superblock", copy.offset_bytes, "it is not valid; the other copy is used"});
    } else if (copy.read->store != disk.superblock().store ||
               copy.read->generation + may_lag < disk.superblock().generation) {
      tell({"superblock", copy.offset_bytes, "it is stale; the other copy is used"});
    }
    may_lag = 1;
  }
}

void TellRepairs(const chunkstore::ChunkStore& store, const Tell& tell) {
  const chunkstore::RepairReport repairs = store.repairs();
  for (const uint64_t at : repairs.checkpoints) {
    tell({"checkpoint", at, "it is invalid; the other copy is used"});
  }
  for (const uint64_t at : repairs.lost_pages) {
    tell({"page", at, "an index page is invalid, and its table must be rebuilt"});
  }
  for (const chunkstore::UncertainRange& range : store.Uncertain(SIZE_MAX)) {
    tell({"range", std::nullopt,
          absl::StrCat(range.size_bytes() / 1024, " KiB at offset ", range.offset_bytes(),
                       " of the images ", range.chunk.lineage.value(), "@* are uncertain")});
  }
}

absl::Status VerifyRecovery(OfflineDisk& disk, const Tell& tell) {
  const absl::Status recovered = disk.Recover();
  const chunkstore::Superblock& super = disk.superblock();
  if (absl::IsDataLoss(recovered)) {
    const bool is_page = chunkstore::NeedsIndexRepair(recovered);
    const chunkstore::StreamPosition& contents =
        super.root.streams[static_cast<int>(chunkstore::StreamId::kIndex)];
    const uint32_t segment = super.root.index_segment;
    const uint64_t begin = chunkstore::SegmentOffset(super, segment) +
                           (contents.segment == segment ? contents.offset_bytes : 0);
    tell({is_page ? "page" : "checkpoint", is_page ? std::nullopt : std::optional(begin),
          std::string(recovered.message())});
  }
  SP_RETURN_IF_ERROR(recovered);
  TellRepairs(disk.store(), tell);
  if (disk.store().damaged()) {
    tell({"log", std::nullopt,
          disk.complaints().empty()
              ? "records were lost earlier, and not all chains have been rebuilt"
              : disk.complaints().front()});
  }
  for (const auto& [chain, record] : disk.chains()) {
    if (record.pending.empty()) continue;
    std::optional<absl::Status> read;
    disk.store().PendingAbove(chain, Version(), [&](const auto& all) { read = all.status(); });
    disk.loop().run_until([&] { return read.has_value(); });
    const absl::Status status = read.value_or(absl::OkStatus());
    if (!absl::IsDataLoss(status)) SP_RETURN_IF_ERROR(status);
    if (!status.ok()) tell({"block", std::nullopt, std::string(status.message())});
  }
  return absl::OkStatus();
}

// A segment may be walked twice.
void TellFlaws(OfflineDisk& disk, const chunkstore::InspectOp& step, std::set<uint64_t>& told,
               const Tell& tell) {
  const auto& lines = disk.store().lines();
  for (const chunkstore::InspectOp::Flaw& flaw : step.flaws) {
    if (!told.insert(flaw.location).second) continue;
    const auto line = lines.find(flaw.chunk.lineage);
    const std::string whose = absl::StrCat(
        "4 KiB at offset ",
        uint64_t{flaw.chunk.chunk.value()} * kChunkBytes + uint64_t{flaw.block} * kBlockBytes,
        " of ", flaw.chunk.lineage.value(), "@", flaw.layer.value(),
        line == lines.end() ? "" : absl::StrCat(" (volume ", line->second.volume.value(), ")"));
    const uint64_t at = flaw.location * chunkstore::kLocationUnitBytes;
    if (flaw.is_readable) {
      tell({"record", at, whose + " are right, but a record before them is not"});
    } else {
      tell({"block", at, whose + " are not what was written"});
    }
  }
}

// After the inspection, which notes what it finds there.
void TellCopyDamage(const chunkstore::ChunkStore& store, const Tell& tell) {
  const absl::StatusOr<chunkstore::StoredStream> stream = chunkstore::LoadStoredStream(store);
  if (stream.ok() ? chunkstore::LoadCopyDamage(store).contains(stream->lineage)
                  : absl::IsDataLoss(stream.status())) {
    tell({"block", std::nullopt, "the metadata copy is damaged; use that of another disk"});
  }
}

}  // namespace

absl::StatusOr<uint64_t> Verify(OfflineDisk& disk, const Tell& tell, const Progress& progress) {
  VerifySuperblocks(disk, tell);
  SP_RETURN_IF_ERROR(VerifyRecovery(disk, tell));
  uint64_t done_bytes = 0;
  std::set<uint64_t> told;
  for (Awaited<chunkstore::InspectOp> step; !step.at_end;) {
    disk.store().Inspect(&step);
    SP_RETURN_IF_ERROR(step.Wait(disk.loop()));
    for (const uint64_t at : step.mended_pages) {
      tell({"page", at, "a page of the index is not valid; it can be rebuilt from parity"});
    }
    for (const uint64_t at : step.lost_pages) {
      tell({"page", at, "a page of the index is not valid, and lost"});
    }
    if (!step.lost_pages.empty()) return absl::DataLossError("its blocks cannot all be looked up");
    TellFlaws(disk, step, told, tell);
    done_bytes += step.live_bytes;
    progress(done_bytes, disk.store().usage().stored_bytes);
  }
  TellCopyDamage(disk.store(), tell);
  return done_bytes;
}

}  // namespace storpool::offline
