#include "lib/chunkstore/format/superblock.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/crc32c.h"

namespace storpool::chunkstore {
namespace {

constexpr uint64_t kSegmentDataMin = 2u << 20;
// Locations have 39 bits.
constexpr uint64_t kDeviceBytesMax = uint64_t{kLocationUnitBytes} << 39;

// A segment takes whole MiBs of payload, each with the descriptor of the largest entry and what
// else travels with it, behind its header: entries of 1 MiB fill it without loss.
constexpr uint32_t SegmentBytesFor(uint64_t data_bytes) {
  constexpr uint64_t kRoomPerRequest = 8u << 10;
  return static_cast<uint32_t>(data_bytes + data_bytes / kRequestBytesMax * kRoomPerRequest + 4096);
}

// The smaller a segment, the less of a victim lives, and the less is kept back in free ones. Below
// 4 MiB its end wastes more than that saves, so only a disk that would have too few goes there.
uint64_t SegmentDataFor(uint64_t size_bytes) {
  const uint64_t least = size_bytes < (uint64_t{2} << 30) ? kSegmentDataMin : 2 * kSegmentDataMin;
  return std::clamp<uint64_t>(std::bit_floor(size_bytes / 2048), least, kSegmentBytes);
}

uint32_t SuperblockCrc(Superblock superblock) {
  superblock.crc = 0;
  return Crc32c(&superblock, offsetof(Superblock, extension));
}

uint32_t ExtensionCrc(Superblock superblock) {
  superblock.extension.crc = 0;
  return Crc32c(&superblock, offsetof(Superblock, journal));
}

uint32_t LinkCrc(JournalLink link) {
  link.crc = 0;
  return Crc32c(&link, sizeof link);
}

bool IsIntact(const JournalLink& link) {
  return link.crc == LinkCrc(link) && link.path_bytes <= JournalLink::kPathBytesMax;
}

uint64_t EndArea(uint64_t size_bytes) { return size_bytes / 4096 * 4096 - kAreaBytes; }

}  // namespace

uint64_t SuperblockOffset(uint64_t size_bytes, int copy) {
  return copy == 0 ? 0 : EndArea(size_bytes);
}

void EncodeSuperblock(Superblock superblock, std::span<uint8_t> block) {
  SP_CHECK(block.size() == kSuperblockBytes);
  superblock.crc = SuperblockCrc(superblock);
  superblock.extension.crc = ExtensionCrc(superblock);
  if (superblock.has_journal()) {
    superblock.journal.crc = LinkCrc(superblock.journal);
  } else {
    superblock.journal = {};
  }
  const bool is_extended = superblock.format_version >= kFormatVersionMax;
  std::memset(block.data(), 0, block.size());
  std::memcpy(block.data(), &superblock,
              is_extended ? sizeof superblock : offsetof(Superblock, extension));
}

absl::Status DecodeSuperblock(std::span<const uint8_t> block, Superblock* superblock) {
  SP_CHECK(block.size() >= sizeof *superblock);
  std::memcpy(superblock, block.data(), sizeof *superblock);
  if (superblock->magic != Superblock::kMagic) {
    return absl::NotFoundError("it is no disk of a cluster: 'disk init' makes it one");
  }
  const bool is_extended = superblock->format_version == kFormatVersionMax;
  if (!is_extended) superblock->extension = {};
  if (!superblock->has_journal()) superblock->journal = {};
  if (superblock->crc != SuperblockCrc(*superblock) ||
      (superblock->has_journal() && !IsIntact(superblock->journal)) ||
      (is_extended && superblock->extension.crc != ExtensionCrc(*superblock))) {
    return absl::DataLossError(
        "both superblocks are damaged: keep the drive unchanged until 'storpoolctl status' "
        "shows that no volume is down without it");
  }
  if (superblock->format_version < kFormatVersionMin ||
      superblock->format_version > kFormatVersionMax) {
    return absl::FailedPreconditionError(
        "disk format " + std::to_string(superblock->format_version) + ", this program knows " +
        std::to_string(kFormatVersionMax) + ": use the version that wrote it, or a newer one");
  }
  if (superblock->extension.features == SuperblockExtension::kEncrypted) {
    return absl::FailedPreconditionError(
        absl::StrCat("it is disk ", superblock->disk, ", and encrypted"));
  }
  if (const uint64_t unknown =
          superblock->extension.features & ~SuperblockExtension::kKnownFeatures) {
    return absl::FailedPreconditionError(
        absl::StrCat("the disk uses features that this program does not know (flags 0x",
                     absl::Hex(unknown), "): use the version that wrote it, or a newer one"));
  }
  return absl::OkStatus();
}

absl::Status CheckGeometry(const Superblock& s, const env::DeviceInfo& info) {
  if (s.size_bytes > info.size_bytes) {
    return absl::FailedPreconditionError("the device has " + std::to_string(info.size_bytes) +
                                         " bytes, the store on it needs " +
                                         std::to_string(s.size_bytes) + ": restore its size");
  }
  if (info.logical_sector_bytes > s.sector_bytes) {
    return absl::FailedPreconditionError(
        "the store was made for sectors of " + std::to_string(s.sector_bytes) +
        " bytes, the device has " + std::to_string(info.logical_sector_bytes) +
        ": copy it to one that offers smaller ones");
  }
  const bool fits =
      s.segment_bytes % 4096 == 0 && s.segment_bytes >= kSegmentDataMin &&
      s.segment_bytes <= SegmentBytesFor(kSegmentBytes) && s.segments >= kSegmentsMin &&
      (s.sector_bytes == 512 || s.sector_bytes == 4096) && s.size_bytes > 2 * kAreaBytes + 4096 &&
      SegmentOffset(s, s.segments) <= EndArea(s.size_bytes);
  if (!fits) return absl::DataLossError("the superblock's sizes contradict each other");
  return absl::OkStatus();
}

bool GrowGeometry(const env::DeviceInfo& info, Superblock* s) {
  const uint64_t segments = (EndArea(info.size_bytes) - kAreaBytes) / s->segment_bytes;
  if (segments <= s->segments || info.size_bytes > kDeviceBytesMax) return false;
  s->size_bytes = info.size_bytes;
  s->segments = static_cast<uint32_t>(segments);
  return true;
}

absl::Status ChooseGeometry(const env::DeviceInfo& info, Superblock* s) {
  s->size_bytes = info.size_bytes;
  s->sector_bytes = info.sector_bytes;
  s->segment_bytes = SegmentBytesFor(SegmentDataFor(info.size_bytes));
  const uint64_t least =
      2 * kAreaBytes + 4096 + uint64_t{kSegmentsMin} * SegmentBytesFor(kSegmentDataMin);
  if (info.size_bytes < least) {
    return absl::InvalidArgumentError("the device has " + std::to_string(info.size_bytes) +
                                      " bytes, a chunk store needs at least " +
                                      std::to_string(least) + ": give it a larger one");
  }
  s->segments = static_cast<uint32_t>((EndArea(info.size_bytes) - kAreaBytes) / s->segment_bytes);
  return absl::OkStatus();
}

}  // namespace storpool::chunkstore
