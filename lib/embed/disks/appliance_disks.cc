#include "lib/embed/disks/appliance_disks.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/chunkstore/chunk_store.h"
#include "lib/chunkstore/usable_size.h"
#include "lib/embed/disks/disk_encryption.h"
#include "lib/embed/disks/drive_contents.h"
#include "lib/env/nvme/any_disk.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/disk_file.h"
#include "lib/env/posix/posix_reactor.h"

namespace storpool::embed {
namespace {

constexpr Duration kDiskTimeout = Duration::Seconds(60);

absl::Status AboutDisk(const std::string& path, const absl::Status& status) {
  return {status.code(), absl::StrCat("disk ", path, ": ", status.message())};
}

absl::Status Occupied(const std::string& path, const std::string& how) {
  return absl::AlreadyExistsError(absl::StrCat(
      "disk ", path, " ", how, "; choose another disk, or erase this one if its data can go"));
}

absl::StatusOr<AssignedDisk> Inspect(const std::string& path, const ClusterUuid& cluster) {
  const auto place = env::ParseDiskPlace(path);
  if (!place.ok()) return place.status();
  SP_RETURN_IF_ERROR(CheckGrowsOverNothing(path));
  const auto identity = ReadDiskIdentity(path);
  if (!identity.ok()) return identity.status();
  if (const auto& store = *identity) {
    if (store->cluster == cluster) return AssignedDisk{path, store->disk, false};
    return Occupied(path, "belongs to another cluster, " + FormatUuid(store->cluster));
  }
  const auto contents = ReadDriveContents(*place);
  if (!contents.ok()) return contents.status();
  if (!contents->is_blank()) return Occupied(path, contents->Describe(cluster));
  return AssignedDisk{path, DiskId(), true};
}

// As opposed to a failure of the drive.
bool IsMistake(const absl::Status& status) {
  return absl::IsAlreadyExists(status) || absl::IsFailedPrecondition(status) ||
         absl::IsInvalidArgument(status) || absl::IsPermissionDenied(status) ||
         absl::IsUnimplemented(status);
}

absl::Status CheckDistinct(const std::vector<AssignedDisk>& disks) {
  for (auto disk = disks.begin(); disk != disks.end(); ++disk) {
    for (auto other = disks.begin(); other != disk; ++other) {
      const bool is_copy = !disk->is_blank && !other->is_blank && disk->id == other->id;
      if (!is_copy && !Overlap(disk->path, other->path)) continue;
      return absl::InvalidArgumentError(absl::StrCat(
          other->path, " and ", disk->path, " are the same disk, or overlap; name it once"));
    }
  }
  return absl::OkStatus();
}

absl::Status NumberBlankDisks(const KnownIds& known, std::vector<AssignedDisk>& disks) {
  std::set<uint32_t> taken = known.nodes;
  taken.insert(known.disks.begin(), known.disks.end());
  for (const AssignedDisk& disk : disks) taken.insert(disk.id.value());
  uint16_t next = 1;
  for (AssignedDisk& disk : disks) {
    while (taken.contains(next)) ++next;
    if (disk.is_blank) disk.id = DiskId(next++);
    if (disk.id.value() <= kNodeIdMax) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("disk ", disk.path, " does not fit: an appliance has disks 1 to ", kNodeIdMax,
                     "; forget replaced disks and their nodes to free their ids"));
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::optional<chunkstore::StoreIdentity>> ReadDiskIdentity(const std::string& path) {
  using Answer = absl::StatusOr<chunkstore::StoreIdentity>;
  Answer answer = absl::DeadlineExceededError("it does not answer; check the system log");
  bool answered = false;
  env::PosixReactor reactor;
  const auto device = env::nvme::OpenAnyDevice(reactor, path);
  if (!device.ok()) return device.status();
  const auto usable = chunkstore::UsableSize((*device)->info().size_bytes);
  if (!usable.ok()) return AboutDisk(path, usable.status());
  chunkstore::ChunkStore::Identify(**device, reactor, reactor.pool(), [&](Answer found) {
    answer = std::move(found);
    answered = true;
  });
  reactor.RunUntil([&answered] { return answered; }, kDiskTimeout);
  if (answer.ok()) return *answer;
  if (answered) {
    if (const auto area = AwaitKeyArea(reactor, **device); area.ok()) {
      chunkstore::StoreIdentity identity;
      identity.cluster = area->header().cluster;
      identity.disk = DiskId(area->header().disk);
      identity.store = StoreId(area->header().store);
      return identity;
    }
  }
  if (absl::IsNotFound(answer.status())) return std::nullopt;
  return AboutDisk(path, answer.status());
}

absl::Status CreateDiskFiles(const std::vector<ApplianceDisk>& disks,
                             std::vector<std::string>& created) {
  for (const auto& [path, size_bytes] : disks) {
    struct stat facts = {};
    if (size_bytes == 0) continue;
    if (lstat(path.c_str(), &facts) == 0) {
      if (!S_ISREG(facts.st_mode) || facts.st_size > 0) continue;
      unlink(path.c_str());  // left empty by an interrupted start
    }
    SP_RETURN_IF_ERROR(env::CreateDiskFile(path, size_bytes, /*sparse=*/true));
    created.push_back(path);
    // Reserves the space without the minutes that writing it would take.
    const env::Descriptor file(open(path.c_str(), O_WRONLY | O_CLOEXEC));
    const int error =
        file.fd() < 0 ? errno : posix_fallocate(file.fd(), 0, static_cast<off_t>(size_bytes));
    if (error != 0) return absl::ErrnoToStatus(error, "cannot allocate the disk file " + path);
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<AssignedDisk>> AssignDisks(const std::vector<ApplianceDisk>& disks,
                                                      const ClusterUuid& cluster,
                                                      const KnownIds& known, env::LogSink& log) {
  std::vector<AssignedDisk> assigned;
  std::vector<absl::Status> failures;
  std::set<uint32_t> absent = known.disks;
  for (const ApplianceDisk& disk : disks) {
    absl::StatusOr<AssignedDisk> found = Inspect(disk.path, cluster);
    if (IsMistake(found.status())) return found.status();
    if (found.ok()) {
      absent.erase(found->id.value());
      assigned.push_back(*std::move(found));
    } else {
      failures.push_back(found.status());
    }
  }
  if (failures.size() > absent.size() || failures.size() == disks.size()) return failures.front();
  if (!absent.empty() && absent == known.disks) {
    return absl::NotFoundError(absl::StrCat(
        "neither ", disks.front().path,
        " nor another given disk belongs to this appliance; name its disks, or a new directory"));
  }
  SP_RETURN_IF_ERROR(CheckDistinct(assigned));
  SP_RETURN_IF_ERROR(NumberBlankDisks(known, assigned));
  for (const absl::Status& failure : failures) {
    log.Log(env::LogLevel::kError, "appliance", std::string(failure.message()));
  }
  for (const uint32_t id : absent) {
    log.Log(env::LogLevel::kWarning, "appliance", absl::StrCat("starting without disk ", id));
  }
  return assigned;
}

}  // namespace storpool::embed
