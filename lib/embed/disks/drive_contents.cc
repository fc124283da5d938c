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
#include "lib/base/check.h"
#include "lib/chunkstore/format/journal.h"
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

// A disk or a journal of ours.
struct Occupant {
  std::string name;
  uint64_t size_bytes = 0;
};

// A bad sector in somebody else's range is no reason to refuse this one.
std::optional<Occupant> SuperblockAt(const Drive& drive, uint64_t offset_bytes) {
  const absl::StatusOr<std::string> block = drive.read(offset_bytes, chunkstore::kSuperblockBytes);
  if (!block.ok()) return std::nullopt;
  chunkstore::JournalHeader journal;
  std::memcpy(&journal, block->data(), sizeof journal);
  if (journal.magic == chunkstore::JournalHeader::kMagic &&
      journal.size_bytes() <= drive.info.size_bytes) {
    return Occupant{absl::StrCat("the journal of disk ", journal.disk),
                    chunkstore::RoundUp(journal.size_bytes(), kMib)};
  }
  chunkstore::Superblock superblock;
  const absl::Status decoded = chunkstore::DecodeSuperblock(
      {reinterpret_cast<const uint8_t*>(block->data()), block->size()}, &superblock);
  const bool is_intact = decoded.ok() || absl::IsFailedPrecondition(decoded);  // a newer format
  if (!is_intact || superblock.size_bytes > drive.info.size_bytes) return std::nullopt;
  return Occupant{absl::StrCat("disk ", superblock.disk), superblock.size_bytes};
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

std::string FindOverlappingDisk(const Drive& drive, const std::string& path, Extent range) {
  const auto describe = [&path](const Occupant& other, uint64_t begin) {
    return absl::StrCat("overlaps ", other.name, " at ", path, "@", begin / kMib, "M+",
                        other.size_bytes / kMib, "M");
  };
  std::set<uint64_t> boundaries = LikelyBoundaries(range.begin, drive.info.size_bytes);
  while (!boundaries.empty()) {
    const uint64_t at = boundaries.extract(boundaries.begin()).value();
    if (at > range.begin) {
      const auto ending = SuperblockAt(drive, chunkstore::SuperblockOffset(at, 1));
      if (ending && ending->size_bytes <= at && at - ending->size_bytes < range.end) {
        return describe(*ending, at - ending->size_bytes);
      }
    }
    const auto starting = SuperblockAt(drive, at);
    if (!starting) continue;
    if (at >= range.end) break;
    const uint64_t end = at + std::max(starting->size_bytes, kMib);
    if (end > range.begin) return describe(*starting, at);
    // Skip its contents. The next disk usually follows without a gap.
    boundaries.erase(boundaries.begin(), boundaries.insert(end).first);
  }
  return "";
}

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

absl::StatusOr<std::string> Inspect(const Drive& drive, const env::DiskPlace& place) {
  const Extent whole{0, drive.info.size_bytes};
  const Extent range =
      place.is_range() ? Extent{place.offset_bytes, place.offset_bytes + place.size_bytes} : whole;
  if (whole.end == 0 || range.end > whole.end) return "";  // It cannot become a disk anyway.
  // If the drive starts with one of our disks, any signature is stale or a guest's data.
  if (place.is_range() && !SuperblockAt(drive, 0)) {
    const absl::StatusOr<std::string> around = SignatureOf(drive, whole);
    if (!around.ok()) return around.status();
    if (!around->empty()) return absl::StrCat("is part of ", place.path, ", which holds ", *around);
  }
  const absl::StatusOr<std::string> inside = SignatureOf(drive, range);
  if (!inside.ok()) return inside.status();
  if (!inside->empty()) return "is not empty: it holds " + *inside;
  if (std::string disk = FindOverlappingDisk(drive, place.path, range); !disk.empty()) return disk;
  const auto first = drive.read(range.begin, std::min(kMib, range.end - range.begin));
  if (!first.ok()) return first.status();
  const bool is_zero = first->find_first_not_of('\0') == std::string::npos;
  return is_zero ? "" : "is not empty: it holds unknown data";
}

absl::StatusOr<std::string> InspectFile(const env::DiskPlace& place) {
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
  return Inspect(drive, place);
}

absl::StatusOr<std::string> InspectPciDrive(const env::DiskPlace& place) {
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
  return Inspect({(*device)->info(), read}, place);
}

}  // namespace

absl::StatusOr<std::string> FindExistingData(const env::DiskPlace& place) {
  return env::nvme::IsPciDrive(place.path) ? InspectPciDrive(place) : InspectFile(place);
}

}  // namespace storpool::embed
