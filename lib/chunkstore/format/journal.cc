#include "lib/chunkstore/format/journal.h"

#include <algorithm>
#include <cstring>
#include <optional>
#include <set>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/crc32c.h"
#include "lib/base/size.h"

namespace storpool::chunkstore {
namespace {

constexpr char kIfJournalIsLost[] =
    "; if the right one has another path, name it with 'storpoolctl disk journal set'; if it is "
    "lost, so is the disk: forget the disk and initialise it again";

uint32_t JournalCrc(JournalTable table) {
  table.header.crc = 0;
  const std::span<const uint8_t> rows(reinterpret_cast<const uint8_t*>(table.segments.data()),
                                      table.segments.size() * sizeof(uint32_t));
  return Crc32c(rows, Crc32c(&table.header, sizeof table.header));
}

// Follows the rows. Older releases ignore it, and overwrite it with zeroes.
struct JournalOwner {
  std::array<uint8_t, 16> cluster = {};
  uint32_t crc = 0;  // of the header, then the cluster
};
static_assert(sizeof(JournalHeader) + kJournalSlotsMax * sizeof(uint32_t) + sizeof(JournalOwner) <=
              kJournalCopyBytes);

uint32_t OwnerCrc(const JournalHeader& header, const std::array<uint8_t, 16>& cluster) {
  return Crc32c(cluster.data(), cluster.size(), Crc32c(&header, sizeof header));
}

std::optional<JournalTable> DecodeJournalCopy(std::span<const uint8_t> bytes) {
  JournalTable table;
  std::memcpy(&table.header, bytes.data(), sizeof table.header);
  const JournalHeader& header = table.header;
  if (header.magic != JournalHeader::kMagic || header.slots < kJournalSlotsMin ||
      header.slots > kJournalSlotsMax) {
    return std::nullopt;
  }
  table.segments.resize(header.slots);
  std::memcpy(table.segments.data(), bytes.data() + sizeof header, header.slots * sizeof(uint32_t));
  if (header.crc != JournalCrc(table)) return std::nullopt;
  return table;
}

bool FitsDisk(const JournalTable& table, const Superblock& disk) {
  std::set<uint32_t> seen;
  return table.header.segment_bytes == disk.segment_bytes &&
         std::ranges::all_of(table.segments, [&](uint32_t segment) {
           return segment == kNoSegment || (segment < disk.segments && seen.insert(segment).second);
         });
}

absl::Status CheckJournalSectors(const Superblock& disk, const env::DeviceInfo& flash) {
  if (flash.logical_sector_bytes <= disk.sector_bytes) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("the journal has sectors of ", flash.logical_sector_bytes,
                   " bytes, and the disk was made for ", disk.sector_bytes,
                   ": use a journal device with sectors of that size"));
}

}  // namespace

absl::StatusOr<JournalTable> MakeJournalTable(const Superblock& disk, const env::DeviceInfo& flash,
                                              uint64_t id) {
  SP_RETURN_IF_ERROR(CheckJournalSectors(disk, flash));
  JournalTable table;
  JournalHeader& header = table.header;
  header.id = id;
  header.segment_bytes = disk.segment_bytes;
  header.disk = disk.disk;
  std::ranges::copy(disk.cluster, table.cluster.begin());
  const uint64_t least = header.OffsetOf(kJournalSlotsMin);
  if (flash.size_bytes < least) {
    return absl::InvalidArgumentError(
        absl::StrCat("the journal has ", FormatSize(flash.size_bytes), ", and this disk needs at ",
                     "least ", (least >> 20) + 1, " MiB: give it a larger one"));
  }
  header.slots = static_cast<uint32_t>(std::min<uint64_t>(
      (flash.size_bytes - header.OffsetOf(0)) / disk.segment_bytes, kJournalSlotsMax));
  table.segments.assign(header.slots, kNoSegment);
  return table;
}

std::span<uint8_t> EncodeJournalTable(const JournalTable& table, std::span<uint8_t> copy) {
  JournalHeader header = table.header;
  header.crc = JournalCrc(table);
  const size_t row_bytes = table.segments.size() * sizeof(uint32_t);
  const JournalOwner owner{table.cluster, OwnerCrc(header, table.cluster)};
  copy = copy.first(RoundUp(sizeof header + row_bytes + sizeof owner, kBlockBytes));
  std::ranges::fill(copy, 0);
  std::memcpy(copy.data(), &header, sizeof header);
  if (row_bytes > 0) std::memcpy(copy.data() + sizeof header, table.segments.data(), row_bytes);
  std::memcpy(copy.data() + sizeof header + row_bytes, &owner, sizeof owner);
  return copy;
}

std::optional<std::array<uint8_t, 16>> ClusterOfJournal(std::span<const uint8_t> copy) {
  JournalHeader header;
  JournalOwner owner;
  if (copy.size() < kJournalCopyBytes) return std::nullopt;
  std::memcpy(&header, copy.data(), sizeof header);
  const size_t rows = header.generation == 0 ? 0 : std::min(header.slots, kJournalSlotsMax);
  std::memcpy(&owner, copy.data() + sizeof header + rows * sizeof(uint32_t), sizeof owner);
  if (owner.crc != OwnerCrc(header, owner.cluster)) return std::nullopt;
  return owner.cluster;
}

absl::StatusOr<JournalTable> DecodeJournalTable(std::span<const uint8_t> both_copies,
                                                const Superblock& disk,
                                                const env::DeviceInfo& flash) {
  SP_CHECK(both_copies.size() == 2 * kJournalCopyBytes);
  std::optional<JournalTable> table;
  for (const int copy : {0, 1}) {
    std::optional<JournalTable> one =
        DecodeJournalCopy(both_copies.subspan(copy * kJournalCopyBytes));
    if (!one || (table && table->header.generation >= one->header.generation)) continue;
    one->copy = copy;
    table = std::move(one);
  }
  const auto refuse = [&disk](const std::string& why) {
    return absl::FailedPreconditionError(
        absl::StrCat("its journal ", disk.journal.path(), " ", why, kIfJournalIsLost));
  };
  if (!table) return refuse("is damaged, or is not a journal");
  const JournalHeader& header = table->header;
  if (header.id != disk.journal.id) {
    return refuse(absl::StrCat("is another journal, of disk ", header.disk));
  }
  if (header.generation < disk.journal.generation) return refuse("is an outdated copy");
  if (header.disk_generation > disk.generation)
    return refuse("is newer than this copy of the disk");
  if (header.size_bytes() > flash.size_bytes) return refuse("is smaller than it was");
  if (!FitsDisk(*table, disk)) return refuse("names segments that the disk does not have");
  SP_RETURN_IF_ERROR(CheckJournalSectors(disk, flash));
  std::ranges::copy(disk.cluster, table->cluster.begin());
  return *std::move(table);
}

absl::Status JournalMissing(const std::string& path, const absl::Status& why) {
  return absl::FailedPreconditionError(
      absl::StrCat("its journal ", path, " is missing (", why.message(), ")", kIfJournalIsLost));
}

}  // namespace storpool::chunkstore
