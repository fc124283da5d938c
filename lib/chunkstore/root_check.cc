#include "lib/chunkstore/root_check.h"

#include <cstring>
#include <vector>

#include "lib/chunkstore/device_window.h"

namespace storpool::chunkstore {
namespace {

// What cannot be read comes back empty.
Task ReadOrNothing(StoreCore& core, uint64_t at, size_t size_bytes, Buffer* bytes) {
  *bytes = core.pool.Allocate(size_bytes);
  const absl::Status read = co_await ReadDevice(core.device, at, bytes->span());
  if (!absl::IsDataLoss(read)) co_return read;
  *bytes = Buffer();
  co_return absl::OkStatus();
}

Task CheckHeader(StoreCore& core, uint32_t segment, bool* is_whole) {
  const uint64_t sequence = core.segments[segment].sequence;
  Buffer bytes;
  SP_RETURN_CO(co_await ReadOrNothing(core, core.segments.OffsetOf(segment),
                                      core.superblock.sector_bytes, &bytes));
  SegmentHeader header;
  if (!bytes.empty()) std::memcpy(&header, bytes.data(), sizeof header);
  *is_whole = IsValid(header, core.superblock.store) && header.segment_sequence == sequence;
  co_return absl::OkStatus();
}

// Contents have no payload. `last` becomes the last batch that follows it from `offset` on.
Task FollowContents(StoreCore& core, uint32_t segment, uint64_t offset, const BatchName& end,
                    BatchName* last) {
  DeviceWindow window(core.device, core.pool);
  const uint64_t limit = core.segments.OffsetOf(segment + 1);
  for (uint64_t at = core.segments.OffsetOf(segment) + offset; at < limit && !(*last == end);) {
    const absl::Status read = co_await window.Load(at, kDescriptorBytesMax, limit);
    if (absl::IsDataLoss(read)) break;
    SP_RETURN_CO(read);
    BatchHeader h;
    if (!ParseBatchHeader(window.At(at), &h).ok() || h.number != last->number + 1 ||
        h.before_crc != last->crc) {
      break;
    }
    *last = {h.number, h.crc, 0};
    at += RoundUp(h.descriptor_bytes, core.superblock.sector_bytes);
    co_await core.Pace(h.descriptor_bytes / 256);
  }
  co_return absl::OkStatus();
}

Task CheckContents(StoreCore& core, ContentsPlace place, std::vector<uint32_t> segments,
                   bool* is_whole) {
  const StreamPosition before = place.before;
  BatchName last = before.last;
  for (const uint32_t segment : segments) {
    SP_RETURN_CO(co_await CheckHeader(core, segment, is_whole));
    if (!*is_whole) co_return absl::OkStatus();
    const uint64_t offset =
        segment == before.segment ? before.offset_bytes : core.superblock.sector_bytes;
    SP_RETURN_CO(co_await FollowContents(core, segment, offset, place.last, &last));
  }
  *is_whole = place.batches == 0 || last == place.last;
  co_return absl::OkStatus();
}

Task ReadEither(StoreCore& core, env::Device& device, uint64_t first, uint64_t second) {
  Buffer bytes = core.pool.Allocate(kBlockBytes);
  const absl::Status read = co_await ReadDevice(device, first, bytes.span());
  if (!absl::IsDataLoss(read)) co_return read;
  co_return co_await ReadDevice(device, second, bytes.span());
}

}  // namespace

Task CheckDrivesRead(StoreCore& core) {
  const uint64_t size_bytes = core.superblock.size_bytes;
  SP_RETURN_CO(co_await ReadEither(core, core.device, SuperblockOffset(size_bytes, 0),
                                   SuperblockOffset(size_bytes, 1)));
  if (core.journal == nullptr) co_return absl::OkStatus();
  co_return co_await ReadEither(core, core.journal->flash(), 0, kJournalCopyBytes);
}

Task CheckRoot(StoreCore& core, RootDamage* damage) {
  *damage = {};
  const Superblock expected = core.superblock;
  bool is_whole = true;
  SP_RETURN_CO(
      co_await CheckContents(core, ContentsOf(expected.root), core.contents_segments, &is_whole));
  if (!is_whole) ++damage->contents;
  SP_RETURN_CO(
      co_await CheckContents(core, expected.extension.copy, core.copy_segments, &is_whole));
  if (!is_whole) ++damage->contents;
  for (int copy = 0; copy < 2; ++copy) {
    Buffer bytes;
    SP_RETURN_CO(co_await ReadOrNothing(core, SuperblockOffset(expected.size_bytes, copy),
                                        kSuperblockBytes, &bytes));
    Superblock found;
    if (bytes.empty() || !DecodeSuperblock(bytes.span(), &found).ok() ||
        found.store != expected.store || found.generation != expected.generation) {
      ++damage->superblocks;
    }
  }
  // A header is written with the first batch of its segment, which may be under way.
  const uint32_t segment = core.log().segment();
  SP_RETURN_CO(co_await core.AwaitSealedLog());
  if (segment != kNoSegment) {
    SP_RETURN_CO(co_await CheckHeader(core, segment, &is_whole));
    damage->log_header = !is_whole && core.log().segment() == segment;
  }
  co_return core.failure;
}

}  // namespace storpool::chunkstore
