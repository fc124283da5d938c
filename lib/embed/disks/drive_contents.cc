#include "lib/embed/disks/drive_contents.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <functional>
#include <optional>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/base/reasons.h"
#include "lib/chunkstore/format/journal.h"
#include "lib/chunkstore/format/key_header.h"
#include "lib/chunkstore/format/superblock.h"
#include "lib/embed/disks/foreign_data.h"
#include "lib/embed/disks/occupant_search.h"
#include "lib/env/encrypted_device.h"
#include "lib/env/nvme/any_disk.h"
#include "lib/env/posix/descriptor.h"

namespace storpool::embed {
namespace {

using occupant_search::Drive;
using occupant_search::Extent;
using occupant_search::FindForeignDataAround;
using occupant_search::FindForeignDataInside;
using occupant_search::FindOccupants;
using occupant_search::IsZero;
using occupant_search::kMib;
using occupant_search::MayEndBefore;
using occupant_search::OccupantAtStart;
using occupant_search::SignatureInFirstBlock;

constexpr Duration kReadTimeout = Duration::Seconds(600);

// Releases before 0.2.0 zeroed only the first MiB of a journal that they removed.
bool HasJournalRemains(const Drive& drive, Extent range) {
  const uint64_t end = std::min(range.end / kMib * kMib, range.begin + kSegmentBytes + 2 * kMib);
  for (uint64_t at = range.begin + kMib; at < end; at += kMib) {
    const std::string bytes = drive.read(at, kMib).value_or("");
    for (size_t block = 0; block < bytes.size(); block += kBlockBytes) {
      if (std::memcmp(&bytes[block], &chunkstore::SegmentHeader::kMagic, sizeof(uint64_t)) == 0) {
        return true;
      }
    }
  }
  return false;
}

absl::StatusOr<DriveContents> Inspect(const Drive& drive, const env::DiskPlace& place,
                                      DriveSearch search) {
  const Extent range{place.offset_bytes, place.is_range() ? place.offset_bytes + place.size_bytes
                                                          : drive.info.size_bytes};
  DriveContents contents;
  contents.place = {place.path, range.begin, range.end - range.begin};
  // It cannot become a disk anyway.
  if (drive.info.size_bytes == 0 || range.end > drive.info.size_bytes) return contents;
  if (search != DriveSearch::kAll) {
    if (const auto first = OccupantAtStart(drive, range)) contents.occupants = {*first};
    if (search == DriveSearch::kSignatures ||
        (search == DriveSearch::kOverStart && !contents.is_blank())) {
      SP_RETURN_IF_ERROR(FindForeignDataInside(drive, range, contents));
    }
    if (!contents.is_blank() || contents.place.size_bytes < kMib) return contents;
    for (const int copy : {0, 1}) {
      const uint64_t at = chunkstore::SuperblockOffset(contents.place.size_bytes, copy);
      const absl::Status read = drive.read(range.begin + at, chunkstore::kSuperblockBytes).status();
      if (!read.ok()) return absl::DataLossError(read.message());
    }
    return contents;
  }
  contents.occupants = FindOccupants(drive, range);
  SP_RETURN_IF_ERROR(FindForeignDataInside(drive, range, contents));
  if (place.is_range()) SP_RETURN_IF_ERROR(FindForeignDataAround(drive, contents));
  if (contents.is_blank()) {
    SP_ASSIGN_OR_RETURN(const std::string first,
                        drive.read(range.begin, std::min(kMib, contents.place.size_bytes)));
    if (!IsZero(first)) contents.foreign = "is not empty: it holds unknown data";
  }
  if (!contents.is_blank()) return contents;
  contents.has_journal_remains = HasJournalRemains(drive, range);
  const uint64_t last_bytes = std::min(kMib, contents.place.size_bytes);
  contents.has_data_at_end = !IsZero(drive.read(range.end - last_bytes, last_bytes).value_or(""));
  return contents;
}

// The disk or journal that a partition or loop device cuts, which cannot be seen from inside it.
// `foreign` is what the container holds as a whole, such as a partition table.
absl::StatusOr<DriveContents> InspectContainer(const Drive& drive, const env::DiskPlace& place) {
  DriveContents contents;
  contents.place = place;
  const Extent range{place.offset_bytes, place.offset_bytes + place.size_bytes};
  if (range.end > drive.info.size_bytes) return contents;
  for (const Occupant& one : FindOccupants(drive, range)) {
    const Extent extent{one.offset_bytes, one.offset_bytes + one.size_bytes};
    if (one.is_unmarked || (extent.begin >= range.begin && extent.end <= range.end)) continue;
    DriveContents there;
    there.occupants = {one};
    SP_RETURN_IF_ERROR(FindForeignDataInside(drive, extent, there));
    if (!there.is_overwritten) contents.occupants.push_back(one);
  }
  if (contents.is_blank()) return contents;
  SP_ASSIGN_OR_RETURN(contents.foreign, SignatureInFirstBlock(drive));
  return contents;
}

absl::StatusOr<DriveContents> WithFile(
    const std::string& name,
    const std::function<absl::StatusOr<DriveContents>(const Drive&)>& inspect) {
  std::error_code ignored;
  std::string path = std::filesystem::weakly_canonical(name, ignored);
  // An NVMe character device cannot be read, but its block device can.
  constexpr std::string_view kNvmeCharacter = "/dev/ng";
  if (path.starts_with(kNvmeCharacter) && std::filesystem::is_character_file(path, ignored)) {
    path.replace(0, kNvmeCharacter.size(), "/dev/nvme");
  }
  const env::Descriptor file(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  const off_t end = file.fd() < 0 ? -1 : lseek(file.fd(), 0, SEEK_END);
  if (end < 0) return absl::ErrnoToStatus(errno, "cannot read " + path);
  posix_fadvise(file.fd(), 0, 0, POSIX_FADV_RANDOM);
  Drive drive;
  drive.info.size_bytes = static_cast<uint64_t>(end);
  ioctl(file.fd(), BLKSSZGET, &drive.info.logical_sector_bytes);  // A file keeps the default.
  drive.read = [&](uint64_t offset_bytes, uint64_t size_bytes) -> absl::StatusOr<std::string> {
    std::string bytes(size_bytes, '\0');
    const ssize_t got =
        pread(file.fd(), bytes.data(), size_bytes, static_cast<off_t>(offset_bytes));
    if (got == static_cast<ssize_t>(size_bytes)) return bytes;
    return absl::ErrnoToStatus(got < 0 ? errno : EIO, "cannot read " + path);
  };
  return inspect(drive);
}

absl::StatusOr<DriveContents> InspectFile(const env::DiskPlace& place, DriveSearch search) {
  return WithFile(place.path, [&](const Drive& drive) { return Inspect(drive, place, search); });
}

// Whether the first sector lists a partition, as it also does for a GPT. Then other signatures are
// older than the table, or belong to the last partition.
bool ListsPartitions(const Drive& drive) {
  constexpr size_t kEntries = 446, kEntryBytes = 16, kMagic = 510;
  const std::string sector = drive.read(0, kMagic + 2).value_or("");
  if (!sector.ends_with("\x55\xaa")) return false;
  bool has_one = false;
  for (size_t at = kEntries; at < kMagic; at += kEntryBytes) {
    if (sector[at] != '\0' && sector[at] != '\x80') return false;  // the boot flag
    has_one = has_one || !IsZero(sector.substr(at + 8, 4));        // the first sector
  }
  return has_one;
}

// What the container of a partition or loop device holds as a whole; empty if that is nothing, or
// the table that a drive's partitions come from.
std::string ForeignDataOfContainer(const env::DiskPlace& place) {
  std::error_code ignored;
  const bool is_drive = std::filesystem::is_block_file(place.path, ignored);
  const auto around = WithFile(place.path, [&](const Drive& drive) {
    DriveContents contents;
    contents.place = place;
    if (!is_drive || !ListsPartitions(drive)) FindForeignDataAround(drive, contents).IgnoreError();
    return contents;
  });
  if (!around.ok() || (is_drive && absl::StrContains(around->foreign, "a partition table"))) {
    return "";
  }
  return around->foreign;
}

// Judges a partition or loop device also as a range of what contains it.
DriveContents WithContainers(DriveContents contents) {
  env::DiskPlace place = contents.place;
  while (const std::optional<env::DiskPlace> at = env::ContainerOf(place.path)) {
    place = {at->path, at->offset_bytes + place.offset_bytes, place.size_bytes};
    // Without an offset, it shows the signatures of its container itself.
    const std::string around = at->offset_bytes == 0 ? "" : ForeignDataOfContainer(place);
    if (!around.empty()) {
      absl::StrAppend(&contents.foreign, contents.foreign.empty() ? "" : ", and ", around);
    }
    if (contents.Only() != nullptr) continue;
    const absl::StatusOr<DriveContents> outer =
        WithFile(place.path, [&](const Drive& drive) { return InspectContainer(drive, place); });
    if (!outer.ok() || outer->is_blank()) continue;
    if (outer->foreign.empty() && !MayEndBefore(outer->occupants.back(), place.offset_bytes)) {
      return *outer;
    }
    // It may be smaller, or from before the drive's partition table: force is enough.
    absl::StrAppend(&contents.foreign, contents.foreign.empty() ? "" : ", and ", "may be part of ",
                    outer->Describe(outer->occupants.front()));
    break;
  }
  return contents;
}

// What the partitions and loop devices hold that overlap the place, but do not contain it.
std::string ForeignDataOfOtherNames(const env::DiskPlace& place) {
  std::set<std::string> containers;
  for (auto at = env::ContainerOf(place.path); at; at = env::ContainerOf(at->path)) {
    containers.insert(at->path);
  }
  for (const env::DiskPlace& name : env::OtherNamesOf(place)) {
    if (containers.contains(name.path)) continue;
    const auto there = InspectFile({name.path}, DriveSearch::kSignatures);
    if (there.ok() && !there->foreign.empty()) {
      return absl::StrCat("overlaps ", name.path, ", which ", there->foreign);
    }
  }
  return "";
}

// Only signatures count: space that is added to a device is seldom zeroed.
std::string ForeignDataBehind(const DriveContents& contents, bool is_range) {
  const Occupant* only = contents.Only();
  const env::DiskPlace& place = contents.place;
  if (!only || only->id == 0 || only->size_bytes + only->spare_bytes > place.size_bytes) return "";
  const Extent added{place.offset_bytes + chunkstore::RoundUp(only->size_bytes, kMib),
                     place.offset_bytes + place.size_bytes};
  DriveContents behind;
  behind.place = {place.path, added.begin, added.end - added.begin};
  const auto found = WithFile(place.path, [&](const Drive& drive) -> absl::StatusOr<DriveContents> {
    // A journal does not record where its former place ended.
    const uint64_t last =
        std::min(added.begin + (only->is_journal ? only->spare_bytes : 0), added.end - 1);
    for (uint64_t at = added.begin; at <= last && behind.foreign.empty(); at += kMib) {
      SP_RETURN_IF_ERROR(FindForeignDataInside(drive, {at, added.end}, behind));
    }
    behind.occupants = contents.occupants;
    if (is_range) SP_RETURN_IF_ERROR(FindForeignDataAround(drive, behind));
    return behind;
  });
  const std::string foreign = found.ok() ? found->foreign : "";
  return foreign.empty() ? ForeignDataOfOtherNames(behind.place) : foreign;
}

absl::Status RefuseOverwritten(const std::string& place,
                               const absl::StatusOr<DriveContents>& contents) {
  if (!contents.ok() || !contents->is_overwritten) return absl::OkStatus();
  return About(
      {kinds::kDrive, place},
      absl::AlreadyExistsError(absl::StrCat(
          place, " ", contents->Describe(),
          ", which was written later; if that can go, remove its signature with wipefs",
          contents->place.offset_bytes == 0 ? "" : ", through a loop device on this range")));
}

absl::Status RefuseGrowth(const std::string& place, const DriveContents& contents) {
  if (contents.foreign_behind.empty()) return absl::OkStatus();
  return absl::AlreadyExistsError(absl::StrCat(
      place, " is larger than ", contents.Describe(contents.occupants.front()), ", and the rest ",
      contents.foreign_behind, "; name the disk's own range, or remove that data"));
}

// From the superblocks that a store would find in the place; 0 if neither is intact.
uint64_t DecryptedSize(const Drive& drive, const env::DiskPlace& place, env::SectorCipher& cipher) {
  uint64_t size_bytes = 0;
  for (const int copy : {0, 1}) {
    const uint64_t at = chunkstore::SuperblockOffset(place.size_bytes - env::kKeyAreaBytes, copy);
    std::string bytes =
        drive.read(place.offset_bytes + env::kKeyAreaBytes + at, chunkstore::kSuperblockBytes)
            .value_or("");
    if (bytes.empty()) continue;
    const std::span<uint8_t> block(reinterpret_cast<uint8_t*>(bytes.data()), bytes.size());
    cipher.Decrypt(at / env::SectorCipher::kUnitBytes, block, block.data());
    chunkstore::Superblock superblock;
    if (!chunkstore::DecodeSuperblock(block, &superblock).ok()) continue;
    size_bytes = std::max(size_bytes, env::kKeyAreaBytes + superblock.size_bytes);
  }
  return size_bytes;
}

absl::StatusOr<DriveContents> InspectPciDrive(const env::DiskPlace& place, DriveSearch search) {
  env::PosixReactor reactor;
  // Outlives the device, which may never answer.
  struct Read final : env::DeviceIo {
    void OnDone(const absl::Status& result) override { status = result; }
    Buffer bytes;
    env::IoSlice slice;
    std::optional<absl::Status> status = absl::OkStatus();  // none: in flight
  } io;
  const auto device = env::nvme::OpenAnyDevice(reactor, place.path, {.is_only_read = true});
  if (!device.ok()) return device.status();
  const auto read = [&](uint64_t offset_bytes, uint64_t size_bytes) -> absl::StatusOr<std::string> {
    if (offset_bytes + size_bytes > (*device)->info().size_bytes) return absl::OutOfRangeError("");
    if (std::exchange(io.status, std::nullopt)) {
      io.bytes = reactor.pool().Allocate(size_bytes);
      io.slice = {io.bytes.data(), size_bytes};
      io.slices = {&io.slice, 1};
      io.offset_bytes = offset_bytes;
      (*device)->Queue(&io);
      reactor.RunUntil([&io] { return io.status.has_value(); }, kReadTimeout);
    }
    SP_RETURN_IF_ERROR(io.status.value_or(absl::DeadlineExceededError(place.path + " hangs")));
    return std::string(io.bytes.data(), io.bytes.data() + size_bytes);
  };
  return Inspect({(*device)->info(), read}, place, search);
}

}  // namespace

const Occupant* DriveContents::Only() const {
  const bool is_only = occupants.size() == 1 && occupants[0].offset_bytes == place.offset_bytes;
  return is_only ? occupants.data() : nullptr;
}

const Occupant* DriveContents::Named() const {
  const Occupant* only = Only();
  const bool fills = only != nullptr && foreign.empty() && only->size_bytes <= place.size_bytes &&
                     place.size_bytes - only->size_bytes <= only->spare_bytes;
  return fills ? only : nullptr;
}

const Occupant* DriveContents::Cut() const {
  for (const Occupant& one : occupants) {
    if (one.offset_bytes < place.offset_bytes ||
        one.offset_bytes + one.size_bytes > place.offset_bytes + place.size_bytes) {
      return &one;
    }
  }
  return nullptr;
}

std::string DriveContents::Describe(const Occupant& one,
                                    const std::optional<ClusterUuid>& own) const {
  if (one.is_unmarked) {
    return absl::StrCat("an encrypted journal without header at ", place.path, "@",
                        one.offset_bytes / kMib, "M");
  }
  const bool is_foreign = own && one.cluster && one.cluster != own;
  return absl::StrCat(one.is_journal ? "the journal of " : "", one.is_encrypted ? "encrypted " : "",
                      !one.is_journal && one.id == 0 ? "damaged " : "", "disk ", one.disk, " at ",
                      place.path, "@", one.offset_bytes / kMib, "M+",
                      chunkstore::RoundUp(one.size_bytes, kMib) / kMib, "M",
                      is_foreign ? " (of another cluster, " + FormatUuid(*one.cluster) + ")" : "");
}

std::string DriveContents::Describe(const std::optional<ClusterUuid>& own) const {
  if (occupants.empty()) return foreign;
  std::vector<std::string> all;
  all.reserve(occupants.size());
  for (const Occupant& one : occupants) all.push_back(Describe(one, own));
  return absl::StrCat("overlaps ", absl::StrJoin(all, ", "), foreign.empty() ? "" : ", and ",
                      foreign);
}

absl::StatusOr<DriveContents> ReadDriveContents(const env::DiskPlace& place, DriveSearch search) {
  if (env::nvme::IsPciDrive(place.path)) return InspectPciDrive(place, search);
  SP_ASSIGN_OR_RETURN(DriveContents contents, InspectFile(place, search));
  if (search != DriveSearch::kAll) return contents;
  contents = WithContainers(std::move(contents));
  const std::string behind = ForeignDataBehind(contents, place.is_range());
  if (contents.foreign.empty()) contents.foreign = behind;
  if (!behind.empty() && !contents.Only()->is_encrypted) contents.foreign_behind = behind;
  if (contents.foreign.empty() && contents.Named() == nullptr) {
    contents.foreign = ForeignDataOfOtherNames(place);
  }
  return contents;
}

absl::Status CheckNotOverwritten(const std::string& place) {
  return RefuseOverwritten(place, ReadDriveContents(PlaceOf(place), DriveSearch::kOverStart));
}

Occupant DiskAt(const std::string& place) {
  const auto start = ReadDriveContents(PlaceOf(place), DriveSearch::kStart);
  const Occupant* first = start.ok() ? start->Only() : nullptr;
  return first == nullptr || first->is_journal ? Occupant() : *first;
}

// What cannot be read here is for the opening to report. A PCI drive has one owner at a time.
absl::Status CheckGrowsOverNothing(const std::string& place) {
  const absl::StatusOr<env::DiskPlace> parsed = env::ParseDiskPlace(place);
  if (!parsed.ok() || env::nvme::IsPciDrive(parsed->path)) return absl::OkStatus();
  absl::StatusOr<DriveContents> contents = InspectFile(*parsed, DriveSearch::kOverStart);
  SP_RETURN_IF_ERROR(RefuseOverwritten(place, contents));
  const Occupant* first = contents.ok() ? contents->Only() : nullptr;
  if (first && !first->is_journal &&
      first->size_bytes + first->spare_bytes <= contents->place.size_bytes && first->id != 0) {
    contents = ReadDriveContents(*parsed);
  }
  if (contents.ok()) SP_RETURN_IF_ERROR(RefuseGrowth(place, *contents));
  if (!contents.ok() || contents->occupants.size() < 2) return absl::OkStatus();
  return absl::AlreadyExistsError(
      absl::StrCat(place, " ", contents->Describe(),
                   ", and the first would grow over the others; name its range, or erase them"));
}

absl::Status CheckGrowsOverNothing(const std::string& place, env::SectorCipher& cipher) {
  const env::DiskPlace parsed = PlaceOf(place);
  const auto contents = WithFile(parsed.path, [&](const Drive& drive) {
    absl::StatusOr<DriveContents> start = Inspect(drive, parsed, DriveSearch::kStart);
    if (!start.ok() || start->is_blank() || start->place.size_bytes < 2 * env::kKeyAreaBytes)
      return start;
    if (const uint64_t size_bytes = DecryptedSize(drive, start->place, cipher); size_bytes != 0) {
      start->occupants.front().size_bytes = size_bytes;
      start->foreign_behind = ForeignDataBehind(*start, parsed.is_range());
    }
    return start;
  });
  return contents.ok() ? RefuseGrowth(place, *contents) : absl::OkStatus();
}

env::DiskPlace PlaceOf(const std::string& place) {
  return env::ParseDiskPlace(place).value_or(env::DiskPlace{place});
}

std::string ResolvedDiskPath(const std::string& place) {
  const std::string device = PlaceOf(place).path;
  if (env::nvme::IsPciDrive(device)) return place;
  std::error_code error;
  const std::string absolute = std::filesystem::absolute(device, error);
  const std::string resolved = std::filesystem::weakly_canonical(absolute, error);
  return (error ? absolute : resolved) + place.substr(device.size());
}

bool Overlap(const std::string& one, const std::string& other) {
  const auto ends_before = [](const env::DiskPlace& first, const env::DiskPlace& second) {
    return first.offset_bytes + first.size_bytes <= second.offset_bytes;
  };
  const env::DiskPlace a = env::OutermostOf(PlaceOf(one)), b = env::OutermostOf(PlaceOf(other));
  return ResolvedDiskPath(a.path) == ResolvedDiskPath(b.path) && !ends_before(a, b) &&
         !ends_before(b, a);
}

}  // namespace storpool::embed
