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

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/chunkstore/format/journal.h"
#include "lib/chunkstore/format/key_header.h"
#include "lib/chunkstore/format/superblock.h"
#include "lib/env/nvme/any_disk.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/signatures.h"

namespace storpool::embed {
namespace {

constexpr uint64_t kMib = 1 << 20;  // Ranges start and end at multiples of it.
constexpr Duration kReadTimeout = Duration::Seconds(600);

struct Drive {
  env::DeviceInfo info;
  std::function<absl::StatusOr<std::string>(uint64_t offset_bytes, uint64_t size_bytes)> read;
};

struct Extent {
  uint64_t begin = 0;
  uint64_t end = 0;
};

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
                    .spare_bytes = std::max<uint64_t>(journal.segment_bytes, 2 * kMib)};
  }
  chunkstore::Superblock superblock;
  const absl::Status decoded = chunkstore::DecodeSuperblock(BytesOf(*block), &superblock);
  if (absl::IsNotFound(decoded)) return std::nullopt;
  Occupant disk{.disk = superblock.disk, .fault = decoded};
  if (absl::IsDataLoss(decoded)) return disk;
  disk.is_encrypted = superblock.extension.features == chunkstore::SuperblockExtension::kEncrypted;
  if (disk.is_encrypted) disk.keys = KeysAt(drive, offset_bytes, superblock.store);
  if (disk.keys) disk.fault = absl::OkStatus();
  disk.id = superblock.store;
  std::ranges::copy(superblock.cluster, disk.cluster.emplace().begin());
  if (decoded.ok() && superblock.has_journal()) disk.journal = superblock.journal.path();
  disk.size_bytes = std::min(superblock.size_bytes, drive.info.size_bytes);
  disk.spare_bytes = std::max<uint64_t>(superblock.segment_bytes, kMib);
  return disk;
}

// What begins where the range does. If its first header is damaged, the second one tells.
std::optional<Occupant> OccupantAtStart(const Drive& drive, Extent range) {
  const uint64_t size_bytes = range.end - range.begin;
  std::optional<Occupant> found = HeaderAt(drive, range.begin);
  if (!found || found->size_bytes == 0) {
    if (size_bytes < 2 * kMib) return std::nullopt;
    const auto header = [&](uint64_t at) { return HeaderAt(drive, range.begin + at); };
    const auto journal = header(chunkstore::kJournalCopyBytes);
    if (journal && journal->is_journal) found = journal;
    // An encrypted disk may have grown. A third copy shows that it begins at the second.
    const auto keys = header(chunkstore::kKeyHeaderOffsets[1]);
    if (keys && keys->is_encrypted && !header(2 * chunkstore::kKeyHeaderOffsets[1])) found = keys;
    const auto last = header(chunkstore::SuperblockOffset(size_bytes, 1));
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

std::vector<Occupant> FindOccupants(const Drive& drive, Extent range) {
  std::vector<Occupant> found;
  std::set<uint64_t> boundaries = LikelyBoundaries(range.begin, drive.info.size_bytes);
  boundaries.insert({range.begin, range.end, drive.info.size_bytes});
  uint64_t taken_until = 0;
  while (!boundaries.empty()) {
    const uint64_t at = boundaries.extract(boundaries.begin()).value();
    // The last superblock of a disk that was overwritten in part says nothing.
    std::optional<Occupant> one;
    if (at > range.begin && at >= kMib) one = HeaderAt(drive, chunkstore::SuperblockOffset(at, 1));
    if (one && one->id != 0 && !one->is_journal && one->size_bytes <= at - taken_until &&
        at - one->size_bytes < range.end) {
      one->offset_bytes = at - one->size_bytes;
      found.push_back(*one);
      taken_until = at;
    }
    one = at == range.begin ? OccupantAtStart(drive, range) : HeaderAt(drive, at);
    if (!one || one->size_bytes == 0) continue;
    if (at >= range.end) break;
    one->offset_bytes = at;
    one->size_bytes = std::min(one->size_bytes, drive.info.size_bytes - at);
    taken_until = at + one->size_bytes;
    if (taken_until > range.begin) found.push_back(*one);
    if (taken_until >= range.end) break;
    // Skip its contents. The next one usually follows without a gap.
    boundaries.erase(boundaries.begin(), boundaries.lower_bound(taken_until));
    for (uint64_t gap = 0; gap <= one->spare_bytes; gap += kMib) {
      boundaries.insert(chunkstore::RoundUp(taken_until, kMib) + gap);
    }
  }
  return found;
}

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

bool IsZero(const std::string& bytes) { return bytes.find_first_not_of('\0') == std::string::npos; }

absl::StatusOr<std::string> SignatureOf(const Drive& drive, Extent extent) {
  env::DeviceInfo info = drive.info;
  info.size_bytes = extent.end - extent.begin;
  const uint64_t area_bytes = std::min(env::kSignatureAreaBytes, info.size_bytes);
  const absl::StatusOr<std::string> head = drive.read(extent.begin, area_bytes);
  if (!head.ok()) return head.status();
  const absl::StatusOr<std::string> tail = drive.read(extent.end - area_bytes, area_bytes);
  if (!tail.ok()) return tail.status();
  return env::DescribeSignature(info, *head, *tail);
}

absl::StatusOr<std::string> FindForeignData(const Drive& drive, const env::DiskPlace& place,
                                            Extent range, bool is_ours) {
  // If the drive starts with one of our disks, any signature is stale or a guest's data.
  if (place.is_range() && !HeaderAt(drive, 0)) {
    const absl::StatusOr<std::string> around = SignatureOf(drive, {0, drive.info.size_bytes});
    if (!around.ok()) return around.status();
    if (!around->empty()) return absl::StrCat("is part of ", place.path, ", which holds ", *around);
  }
  const absl::StatusOr<std::string> inside = SignatureOf(drive, range);
  if (!inside.ok()) return inside.status();
  if (!inside->empty()) return "is not empty: it holds " + *inside;
  if (is_ours) return "";
  const auto first = drive.read(range.begin, std::min(kMib, range.end - range.begin));
  if (!first.ok()) return first.status();
  return IsZero(*first) ? "" : "is not empty: it holds unknown data";
}

absl::StatusOr<DriveContents> Inspect(const Drive& drive, const env::DiskPlace& place,
                                      DriveSearch search) {
  const Extent range{place.offset_bytes, place.is_range() ? place.offset_bytes + place.size_bytes
                                                          : drive.info.size_bytes};
  DriveContents contents;
  contents.place = {place.path, range.begin, range.end - range.begin};
  // It cannot become a disk anyway.
  if (drive.info.size_bytes == 0 || range.end > drive.info.size_bytes) return contents;
  if (search == DriveSearch::kStart) {
    if (const auto first = OccupantAtStart(drive, range)) contents.occupants = {*first};
    if (!contents.is_blank() || contents.place.size_bytes < kMib) return contents;
    for (const int copy : {0, 1}) {
      const uint64_t at = chunkstore::SuperblockOffset(contents.place.size_bytes, copy);
      const absl::Status read = drive.read(range.begin + at, chunkstore::kSuperblockBytes).status();
      if (!read.ok()) return absl::DataLossError(read.message());
    }
    return contents;
  }
  contents.occupants = FindOccupants(drive, range);
  const bool is_ours = !contents.occupants.empty();
  if (is_ours && contents.occupants.front().offset_bytes <= range.begin) return contents;
  SP_ASSIGN_OR_RETURN(contents.foreign, FindForeignData(drive, place, range, is_ours));
  if (!contents.is_blank()) return contents;
  contents.has_journal_remains = HasJournalRemains(drive, range);
  const uint64_t last_bytes = std::min(kMib, contents.place.size_bytes);
  contents.has_data_at_end = !IsZero(drive.read(range.end - last_bytes, last_bytes).value_or(""));
  return contents;
}

absl::StatusOr<DriveContents> InspectFile(const env::DiskPlace& place, DriveSearch search) {
  std::error_code ignored;
  std::string path = std::filesystem::weakly_canonical(place.path, ignored);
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
  return Inspect(drive, place, search);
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
  const bool fills = only != nullptr && only->size_bytes <= place.size_bytes &&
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
  const bool is_foreign = own && !one.is_journal && one.cluster && one.cluster != own;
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
  return env::nvme::IsPciDrive(place.path) ? InspectPciDrive(place, search)
                                           : InspectFile(place, search);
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
  absl::StatusOr<DriveContents> contents = InspectFile(*parsed, DriveSearch::kStart);
  const Occupant* first = contents.ok() ? contents->Only() : nullptr;
  if (first && !first->is_journal &&
      first->size_bytes + first->spare_bytes <= contents->place.size_bytes && first->id != 0) {
    contents = InspectFile(*parsed, DriveSearch::kAll);
  }
  if (!contents.ok() || contents->occupants.size() < 2) return absl::OkStatus();
  return absl::AlreadyExistsError(
      absl::StrCat(place, " ", contents->Describe(),
                   ", and the first would grow over the others; name its range, or erase them"));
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
    return first.is_range() && first.offset_bytes + first.size_bytes <= second.offset_bytes;
  };
  const env::DiskPlace a = PlaceOf(one), b = PlaceOf(other);
  return ResolvedDiskPath(a.path) == ResolvedDiskPath(b.path) && !ends_before(a, b) &&
         !ends_before(b, a);
}

}  // namespace storpool::embed
