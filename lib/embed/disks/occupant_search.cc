#include "lib/embed/disks/occupant_search.h"

#include <algorithm>
#include <bitset>
#include <cstring>
#include <set>

#include "lib/base/limits.h"
#include "lib/chunkstore/format/journal.h"
#include "lib/chunkstore/format/superblock.h"
#include "lib/env/encrypted_device.h"

namespace storpool::embed::occupant_search {
namespace {

std::span<const uint8_t> BytesOf(const std::string& text) {
  return {reinterpret_cast<const uint8_t*>(text.data()), text.size()};
}

// The newer intact copy of the key header.
std::optional<chunkstore::KeyHeader> KeysAt(const Drive& drive, uint64_t offset_bytes,
                                            uint64_t store) {
  std::optional<chunkstore::KeyHeader> newest;
  for (const uint64_t at : chunkstore::kKeyHeaderOffsets) {
    const auto block = drive.read(offset_bytes + at, chunkstore::kSuperblockBytes);
    const auto keys = block.ok() ? chunkstore::DecodeKeyHeader(BytesOf(*block)) : block.status();
    if (keys.ok() && keys->store == store && (!newest || keys->generation > newest->generation)) {
      newest = *keys;
    }
  }
  return newest;
}

// In 4 KiB of ciphertext, nearly every value of a byte occurs.
bool IsCiphertext(std::string_view block) {
  std::bitset<256> seen;
  for (const char byte : block) seen.set(static_cast<uint8_t>(byte));
  return seen.count() >= 250;
}

// How many blocks of ciphertext begin the 64 KiB at that offset. 0 unless only zeroes follow them.
size_t CiphertextBlocksAt(const Drive& drive, uint64_t at) {
  constexpr uint64_t kBytes = chunkstore::kJournalCopyBytes;
  if (!IsZero(drive.read(at + kBytes - kBlockBytes, kBlockBytes).value_or("unreadable")) ||
      !IsCiphertext(drive.read(at, kBlockBytes).value_or(""))) {
    return 0;
  }
  const std::string bytes = drive.read(at, kBytes).value_or("");
  std::string_view rest = bytes;
  while (IsCiphertext(rest.substr(0, kBlockBytes))) rest.remove_prefix(kBlockBytes);
  return IsZero(rest) ? (bytes.size() - rest.size()) / kBlockBytes : 0;
}

// An encrypted journal opens without its marks, so its two equally long tables must tell. A removed
// journal has no zeroes between them.
bool HasEncryptedTables(const Drive& drive, uint64_t offset_bytes) {
  const uint64_t at = offset_bytes + env::kKeyAreaBytes;
  const size_t blocks = CiphertextBlocksAt(drive, at);
  return blocks > 0 && blocks == CiphertextBlocksAt(drive, at + chunkstore::kJournalCopyBytes);
}

// What begins there, but for its offset. If its first header is damaged, what follows it tells.
std::optional<Occupant> OccupantAt(const Drive& drive, uint64_t offset_bytes) {
  const auto header = [&](uint64_t at) { return HeaderAt(drive, offset_bytes + at); };
  std::optional<Occupant> first = header(0);
  if (first && first->size_bytes != 0) return first;
  // A third copy shows that an encrypted disk begins at the second.
  auto keys = header(chunkstore::kKeyHeaderOffsets[1]);
  if (keys && keys->is_encrypted && !header(2 * chunkstore::kKeyHeaderOffsets[1])) return keys;
  auto journal = header(chunkstore::kJournalCopyBytes);
  if (journal && journal->is_journal) return journal;
  if (first || !HasEncryptedTables(drive, offset_bytes)) return first;
  return Occupant{.is_journal = true, .is_unmarked = true};
}

// Where another disk may start or end. No table lists ranges, and reading every MiB of a large
// drive takes hours, so the search gets coarser with the distance from `around`: every MiB within
// 1 GiB, every 32 MiB within 32 GiB, every GiB within 1 TiB, and so on.
std::set<uint64_t> LikelyBoundaries(uint64_t around, uint64_t drive_bytes) {
  constexpr uint64_t kSteps = 1024, kGrowth = 32;
  std::set<uint64_t> boundaries = {0, drive_bytes / kMib * kMib};
  for (uint64_t step = kMib; step < drive_bytes / kGrowth; step *= kGrowth) {
    const uint64_t middle = around / step, last = std::min(middle + kSteps, drive_bytes / step);
    for (uint64_t i = middle - std::min(middle, kSteps); i <= last; ++i)
      boundaries.insert(i * step);
  }
  return boundaries;
}

// The last header of an encrypted disk is one block of ciphertext in an area that is never written.
bool HasEncryptedEnd(const Drive& drive, uint64_t end) {
  return end >= kMib && CiphertextBlocksAt(drive, chunkstore::SuperblockOffset(end, 1)) == 1;
}

// How far a release up to 0.2.0 may have enlarged an encrypted disk: to the furthest end that comes
// before `limit`, and before the start of an erased encrypted disk.
uint64_t GrownEnd(const Drive& drive, uint64_t first_end, uint64_t around, uint64_t limit) {
  std::set<uint64_t> boundaries = LikelyBoundaries(around, drive.info.size_bytes);
  boundaries.insert({first_end, limit});
  uint64_t end = first_end;
  for (const uint64_t at : boundaries) {
    if (at < first_end || at > limit) continue;
    if (HasEncryptedEnd(drive, at)) end = at;
    if (CiphertextBlocksAt(drive, at + env::kKeyAreaBytes) > 0 &&
        IsZero(drive.read(at, env::kKeyAreaBytes).value_or("unreadable"))) {
      break;
    }
  }
  return end;
}

}  // namespace

// The disk or journal whose header this is, but for its offset. A bad sector in somebody else's
// range is no reason to refuse this one.
std::optional<Occupant> HeaderAt(const Drive& drive, uint64_t offset_bytes) {
  const absl::StatusOr<std::string> block = drive.read(offset_bytes, chunkstore::kSuperblockBytes);
  if (!block.ok()) return std::nullopt;
  chunkstore::JournalHeader journal;
  std::memcpy(&journal, block->data(), sizeof journal);
  if (journal.magic == chunkstore::JournalHeader::kMagic) {
    const std::string table = drive.read(offset_bytes, chunkstore::kJournalCopyBytes).value_or("");
    return Occupant{.is_journal = true,
                    .disk = journal.disk,
                    .id = journal.id,
                    .cluster = chunkstore::ClusterOfJournal(BytesOf(table)),
                    .size_bytes = std::min(journal.size_bytes(), drive.info.size_bytes),
                    .spare_bytes = std::max<uint64_t>(journal.segment_bytes, 2 * kMib),
                    .has_plain_data = journal.generation != 0};
  }
  chunkstore::Superblock superblock;
  const absl::Status decoded = chunkstore::DecodeSuperblock(BytesOf(*block), &superblock);
  if (absl::IsNotFound(decoded)) return std::nullopt;
  Occupant disk{.disk = superblock.disk, .fault = decoded};
  if (absl::IsDataLoss(decoded)) return disk;
  disk.is_encrypted = superblock.extension.features == chunkstore::SuperblockExtension::kEncrypted;
  if (disk.is_encrypted) disk.keys = KeysAt(drive, offset_bytes, superblock.store);
  if (disk.keys) disk.fault = absl::OkStatus();
  disk.has_plain_data = !disk.is_encrypted;
  disk.id = superblock.store;
  std::ranges::copy(superblock.cluster, disk.cluster.emplace().begin());
  if (decoded.ok() && superblock.has_journal()) disk.journal = superblock.journal.path();
  disk.size_bytes = std::min(superblock.size_bytes, drive.info.size_bytes);
  disk.spare_bytes = std::max<uint64_t>(superblock.segment_bytes, kMib);
  return disk;
}

// What begins where the range does. There a disk's last header tells, too.
std::optional<Occupant> OccupantAtStart(const Drive& drive, Extent range) {
  const uint64_t size_bytes = range.end - range.begin;
  std::optional<Occupant> found = HeaderAt(drive, range.begin);
  if (!found || found->size_bytes == 0) {
    if (size_bytes < 2 * kMib) return std::nullopt;
    found = OccupantAt(drive, range.begin);
    const uint64_t last_at = range.begin + chunkstore::SuperblockOffset(size_bytes, 1);
    // An erased encrypted disk can begin like a journal, but has its last header as ciphertext.
    if (found && found->is_unmarked && CiphertextBlocksAt(drive, last_at) == 1) found.reset();
    const auto last = HeaderAt(drive, last_at);
    if (last && !last->is_journal &&
        (last->id == 0 ? !found : size_bytes - last->size_bytes < kBlockBytes)) {
      found = last;
    }
  }
  if (!found) return found;
  found->offset_bytes = range.begin;
  if (found->size_bytes == 0) found->size_bytes = size_bytes;
  return found;
}

std::vector<Occupant> FindOccupants(const Drive& drive, Extent range) {
  std::vector<Occupant> found;
  std::set<uint64_t> boundaries = LikelyBoundaries(range.begin, drive.info.size_bytes);
  boundaries.insert({range.begin, range.end, drive.info.size_bytes});
  uint64_t taken_until = 0, next_begin = drive.info.size_bytes;
  const auto add = [&found](const Occupant& next) {
    if (!found.empty() && found.back().is_unmarked) {
      Occupant& last = found.back();
      last.size_bytes = next.offset_bytes - std::min(next.offset_bytes, last.offset_bytes);
      if (last.size_bytes == 0) found.pop_back();
    }
    found.push_back(next);
  };
  while (!boundaries.empty()) {
    const uint64_t at = boundaries.extract(boundaries.begin()).value();
    // The last superblock of a disk that was overwritten in part says nothing.
    std::optional<Occupant> one;
    if (at > range.begin && at >= kMib) one = HeaderAt(drive, chunkstore::SuperblockOffset(at, 1));
    if (one && one->id != 0 && !one->is_journal && one->size_bytes <= at - taken_until &&
        at - one->size_bytes < range.end) {
      one->offset_bytes = at - one->size_bytes;
      add(*one);
      taken_until = at;
    }
    one = at == range.begin ? OccupantAtStart(drive, range) : OccupantAt(drive, at);
    if (one && one->is_unmarked && at < range.end) {
      one->offset_bytes = at;
      one->size_bytes = range.end - at;
      add(*one);
      continue;
    }
    if (!one || one->size_bytes == 0) continue;
    if (at >= range.end) {
      next_begin = at;
      break;
    }
    one->offset_bytes = at;
    one->size_bytes = std::min(one->size_bytes, drive.info.size_bytes - at);
    taken_until = at + one->size_bytes;
    add(*one);
    if (taken_until >= range.end) break;
    // Skip its contents. The next one usually follows without a gap.
    boundaries.erase(boundaries.begin(), boundaries.lower_bound(taken_until));
    for (uint64_t gap = 0; gap <= one->spare_bytes; gap += kMib) {
      boundaries.insert(chunkstore::RoundUp(taken_until, kMib) + gap);
    }
  }
  for (size_t i = 0; i < found.size(); ++i) {
    Occupant& one = found[i];
    const uint64_t end = one.offset_bytes + one.size_bytes;
    uint64_t limit = i + 1 < found.size() ? found[i + 1].offset_bytes : next_begin;
    // An end that is left from another disk must not make a disk's own range cut it.
    if (one.offset_bytes == range.begin) limit = std::min(limit, range.end);
    if (one.keys && end < std::min(limit, range.end) && limit > range.begin) {
      one.possible_bytes = GrownEnd(drive, end, range.begin, limit) - one.offset_bytes;
      // While its recorded end is intact, a later one may be left from another disk.
      if (!HasEncryptedEnd(drive, end)) one.size_bytes = one.possible_bytes;
    }
  }
  std::erase_if(found, [&](const Occupant& one) {
    return one.offset_bytes + std::max(one.size_bytes, one.possible_bytes) <= range.begin;
  });
  return found;
}

}  // namespace storpool::embed::occupant_search
