#include "lib/embed/disks/drive_assignment.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/embed/disks/disk_init.h"
#include "lib/embed/disks/drive_verdict.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/disk_file.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/remedy/refusal.h"

namespace storpool::embed {
namespace {

absl::Status Occupied(const std::string& path, const std::string& how,
                      const DriveVerdict& verdict = {}, const char* role = "disk ") {
  return AdviseErasing(
      verdict.Explain(path, absl::AlreadyExistsError(absl::StrCat(role, path, " ", how))));
}

absl::StatusOr<AssignedDisk> Inspect(const HostDrive& drive, const ClusterUuid& cluster,
                                     std::vector<std::string>& created) {
  const std::string& path = drive.path;
  if (path.find('\n') != std::string::npos) {
    return absl::InvalidArgumentError("the path of a disk cannot have a line break");
  }
  SP_RETURN_IF_ERROR(env::ParseDiskPlace(path).status());
  SP_RETURN_IF_ERROR(CreateMissingFile(path, drive.create_bytes, created));
  SP_RETURN_IF_ERROR(CheckGrowsOverNothing(path));
  SP_ASSIGN_OR_RETURN(const DriveVerdict verdict, JudgeDrive(path, cluster));
  SP_RETURN_IF_ERROR(AboutDisk(path, verdict.fault));
  const Occupant* own = verdict.OwnDisk();
  if (!own && !verdict.is_blank()) return Occupied(path, verdict.Describe(), verdict);
  if (!own && drive.is_own_only) return absl::NotFoundError("disk " + path + " is blank now");
  SP_RETURN_IF_ERROR(CreateMissingFile(drive.journal, drive.journal_create_bytes, created));
  if (!own) return AssignedDisk{drive, {}, {}, /*is_blank=*/true};
  return AssignedDisk{drive, DiskId(own->disk), StoreId(own->id), /*is_blank=*/false, own->keys};
}

// No failure of a drive looks like this, so leaving the drive out would hide the caller's mistake.
bool IsMistake(const absl::Status& status) {
  return absl::IsFailedPrecondition(status) || absl::IsPermissionDenied(status) ||
         absl::IsUnimplemented(status);
}

// A forgotten disk may still be listed when another one has its id.
bool IsSuperseded(const AssignedDisk& disk, const std::vector<AssignedDisk>& all,
                  const KnownDisks& known) {
  const auto own = known.own.find(disk.id.value());
  return own != known.own.end() && own->second.store != disk.store.value() &&
         std::ranges::count(all, StoreId(own->second.store), &AssignedDisk::store) > 0;
}

// What fails shows when the file is created.
void CreateDirectoriesOf(const std::string& path, std::vector<std::string>& created) {
  for (size_t end = path.find('/', 1); end != std::string::npos; end = path.find('/', end + 1)) {
    if (mkdir(path.substr(0, end).c_str(), 0700) == 0) created.push_back(path.substr(0, end));
  }
}

absl::Status CheckJournalApart(const HostDrive& drive, const HostDrive& other) {
  for (const std::string& place : {other.path, other.journal}) {
    if (drive.journal.empty() || place.empty() || !Overlap(drive.journal, place)) continue;
    return About({kinds::kDrive, drive.journal},
                 absl::InvalidArgumentError(absl::StrCat("journal ", drive.journal, " overlaps ",
                                                         place, "; give each its own range")));
  }
  return absl::OkStatus();
}

absl::Status CheckDistinct(const std::vector<AssignedDisk>& disks) {
  for (auto disk = disks.begin(); disk != disks.end(); ++disk) {
    for (auto other = disks.begin(); other != disk; ++other) {
      const bool is_copy = !disk->is_blank && !other->is_blank && disk->id == other->id;
      if (disk->is_blank || other->is_blank) {
        SP_RETURN_IF_ERROR(CheckJournalApart(disk->drive, other->drive));
        SP_RETURN_IF_ERROR(CheckJournalApart(other->drive, disk->drive));
      }
      if (!is_copy && !Overlap(disk->drive.path, other->drive.path)) continue;
      return absl::InvalidArgumentError(
          absl::StrCat(other->drive.path, " and ", disk->drive.path,
                       " are the same disk, or overlap; name it once"));
    }
  }
  return absl::OkStatus();
}

// Above the highest id, so that those of forgotten disks are used again as late as possible.
absl::Status NumberBlankDisks(const KnownDisks& known, std::vector<AssignedDisk>& disks) {
  std::set<uint32_t> taken = known.taken;
  uint32_t next = std::max(known.first_id, known.own.empty() ? 1 : known.own.rbegin()->first);
  for (const AssignedDisk& disk : disks) taken.insert(disk.id.value());
  for (AssignedDisk& disk : disks) {
    if (disk.is_blank && known.encrypts && !known.has_key) {
      return absl::InvalidArgumentError(absl::StrCat(
          "disk ", disk.drive.path, " needs a disk key, because this cluster encrypts its disks"));
    }
    for (uint32_t tried = 0; disk.id == DiskId() && tried < known.last_id; ++tried, ++next) {
      const uint32_t id = (next - 1) % known.last_id + 1;
      if (taken.insert(id).second) disk.id = DiskId(static_cast<uint16_t>(id));
    }
    if (disk.id != DiskId() && disk.id.value() <= known.last_id) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("disk ", disk.drive.path, " does not fit: this appliance can have ",
                     known.last_id, " disks; forget replaced ones to free their ids"));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CreateMissingFile(const std::string& path, uint64_t size_bytes,
                               std::vector<std::string>& created) {
  if (size_bytes == 0) return absl::OkStatus();
  if (struct stat facts = {}; lstat(path.c_str(), &facts) == 0) {
    if (!S_ISREG(facts.st_mode) || facts.st_size > 0) return absl::OkStatus();
    unlink(path.c_str());  // left empty by an interrupted start
  }
  SP_RETURN_IF_ERROR(env::CreateDiskFile(path, size_bytes, /*sparse=*/true));
  created.push_back(path);
  // Reserves the space without the minutes that writing it would take.
  const env::Descriptor file(open(path.c_str(), O_WRONLY | O_CLOEXEC));
  const int error =
      file.fd() < 0 ? errno : posix_fallocate(file.fd(), 0, static_cast<off_t>(size_bytes));
  return absl::ErrnoToStatus(error, "cannot allocate the disk file " + path);
}

absl::StatusOr<std::vector<AssignedDisk>> AssignDisks(const std::vector<HostDrive>& drives,
                                                      const KnownDisks& known,
                                                      std::vector<std::string>& created,
                                                      env::LogSink& log) {
  std::vector<AssignedDisk> found;
  std::vector<absl::Status> failures, unexpected;
  auto absent = known.own;
  for (const HostDrive& drive : drives) {
    absl::StatusOr<AssignedDisk> disk = Inspect(drive, known.cluster, created);
    if (disk.ok()) {
      absent.erase(disk->id.value());
      found.push_back(*std::move(disk));
      continue;
    }
    // Kernel names pass to other drives when one dies.
    const bool is_known = known.paths.contains(drive.path);
    if (IsMistake(disk.status()) || (!is_known && absl::IsAlreadyExists(disk.status()))) {
      return disk.status();
    }
    failures.push_back(disk.status());
    if (!is_known) unexpected.push_back(disk.status());
  }
  if (unexpected.size() > absent.size()) return unexpected.front();
  if (known.needs_one && found.empty()) return failures.front();
  if (known.needs_one && !absent.empty() && absent.size() == known.own.size()) {
    return absl::NotFoundError(absl::StrCat(
        "neither ", drives.front().path,
        " nor another given disk belongs to this appliance; name its disks, or a new directory"));
  }
  std::vector<AssignedDisk> assigned;
  for (const AssignedDisk& disk : found) {
    if (!IsSuperseded(disk, found, known)) {
      assigned.push_back(disk);
    } else {
      failures.push_back(Occupied(disk.drive.path, "was forgotten, and another disk has its id"));
    }
  }
  SP_RETURN_IF_ERROR(CheckDistinct(assigned));
  SP_RETURN_IF_ERROR(NumberBlankDisks(known, assigned));
  for (const absl::Status& failure : failures) {
    log.Log(env::LogLevel::kError, "appliance", std::string(failure.message()));
  }
  for (const auto& [id, own] : absent) {
    log.Log(env::LogLevel::kWarning, "appliance", absl::StrCat("starting without disk ", id));
  }
  return assigned;
}

absl::Status CheckNewJournals(const std::vector<HostDrive>& drives) {
  for (const HostDrive& drive : drives) {
    if (drive.journal.empty() || DiskAt(drive.path).id != 0) continue;
    for (const HostDrive& other : drives) {
      SP_RETURN_IF_ERROR(
          CheckJournalApart(drive, &other == &drive ? HostDrive{drive.path} : other));
    }
    const DriveVerdict verdict = Judge(ReadDriveContents(PlaceOf(drive.journal)), {});
    if (verdict.contents.is_blank()) continue;  // also if it is yet to be created
    return Occupied(drive.journal, verdict.Describe(), verdict, "journal ");
  }
  return absl::OkStatus();
}

absl::Status CheckJournalCanBeAdded(const HostDrive& drive, const std::string& key,
                                    const std::string& directory) {
  if (drive.journal.empty() || DiskAt(drive.path).id != 0) return absl::OkStatus();
  std::vector<std::string> created;
  const auto check = [&] {
    if (drive.create_bytes != 0) CreateDirectoriesOf(drive.path, created);
    if (drive.journal.starts_with(directory + "/")) CreateDirectoriesOf(directory + "/", created);
    SP_RETURN_IF_ERROR(CreateMissingFile(drive.path, drive.create_bytes, created));
    SP_RETURN_IF_ERROR(CreateMissingFile(drive.journal, drive.journal_create_bytes, created));
    env::PosixEntropy entropy;
    return InitDisk({.path = drive.path,
                     .force = true,
                     .journal = drive.journal,
                     .key = key,
                     .can_force = false,
                     .dry_run = true},
                    entropy)
        .status();
  };
  const absl::Status status = check();
  for (auto path = created.rbegin(); path != created.rend(); ++path) std::remove(path->c_str());
  return status;
}

absl::Status AdviseErasing(const absl::Status& status) {
  const std::vector<NamedObject> drives = ErrorObjects(status);
  if (!absl::IsAlreadyExists(status) || drives.empty()) return status;
  return remedy::Advise(status,
                        remedy::Option("choose another disk, or erase this one if its data can go",
                                       {"erase", drives.front().name}));
}

absl::StatusOr<AssignedDisk> AssignDisk(const HostDrive& drive, const KnownDisks& known) {
  std::vector<std::string> created;
  const auto assign = [&]() -> absl::StatusOr<AssignedDisk> {
    SP_ASSIGN_OR_RETURN(const AssignedDisk disk, Inspect(drive, known.cluster, created));
    const auto own = known.own.find(disk.id.value());
    if (known.taken.contains(disk.id.value()) &&
        (own == known.own.end() || own->second.store != disk.store.value())) {
      return Occupied(drive.path,
                      absl::StrCat("has the id ", disk.id.value(), ", which is in use"));
    }
    std::vector<AssignedDisk> disks = {disk};
    SP_RETURN_IF_ERROR(NumberBlankDisks(known, disks));
    return disks.front();
  };
  absl::StatusOr<AssignedDisk> disk = assign();
  for (const std::string& path : created) {
    if (!disk.ok()) unlink(path.c_str());
  }
  return disk;
}

}  // namespace storpool::embed
