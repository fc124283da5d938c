#include "lib/host/disks.h"

#include <sys/stat.h>

#include <filesystem>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/base/size.h"
#include "lib/chunkstore/usable_size.h"
#include "lib/env/nvme/any_disk.h"
#include "lib/remedy/refusal.h"
#include "lib/server/metadata_store/metadata_folder.h"

namespace storpool::host {
namespace {

namespace fs = std::filesystem;
using embed::PlaceOf;

absl::Status BadDisk(const std::string& path, const std::string& why) {
  return About({kinds::kDrive, path},
               absl::InvalidArgumentError(absl::StrCat("disk ", path, " ", why)));
}

// Kernel names such as /dev/sdb can change at every boot; a link that the operator gave is kept.
std::string StableDiskPath(const std::string& path) {
  const std::string device = PlaceOf(path).path, range = path.substr(device.size());
  std::error_code error, ignored;
  if (!fs::is_block_file(device, error)) return ResolvedDiskPath(path);
  if (fs::is_symlink(device, error)) return fs::absolute(path, error);
  std::set<std::string> links;
  for (fs::directory_iterator it("/dev/disk/by-id", error), end; !error && it != end;
       it.increment(error)) {
    // LVM's links go away with the signature that formatting overwrites.
    if (fs::canonical(it->path(), ignored) == ResolvedDiskPath(device) &&
        !it->path().filename().string().starts_with("lvm-") &&
        it->path().string().find(',') == std::string::npos) {
      links.insert(it->path());
    }
  }
  return links.empty() ? ResolvedDiskPath(path) : *links.begin() + range;
}

bool Permits(const ServiceUser& user, const fs::path& path, mode_t wanted) {
  struct stat facts = {};
  if (stat(path.c_str(), &facts) != 0) return true;  // other checks report that
  const bool in_group = facts.st_gid == user.gid || facts.st_gid == user.disk_gid;
  const int shift = facts.st_uid == user.uid ? 6 : in_group ? 3 : 0;
  return (facts.st_mode >> shift & wanted) == wanted;
}

// The node runs unprivileged, and its unit hides or write-protects some directories.
absl::Status CheckNodeCanOpen(const std::string& path, const ServiceUser& user) {
  std::error_code ignored;
  if (fs::is_block_file(path, ignored)) {
    if (Permits(user, path, S_IROTH | S_IWOTH)) return absl::OkStatus();
    return BadDisk(path, "is closed to the node; give it the group disk and mode 660");
  }
  const std::set<fs::path> closed = {"/boot", "/etc", "/home", "/root", "/tmp", "/usr", "/var/tmp"};
  for (fs::path above = fs::path(path).parent_path(); above.has_relative_path();
       above = above.parent_path()) {
    if (!closed.contains(above) && Permits(user, above, S_IXOTH)) continue;
    return BadDisk(path, absl::StrCat("is in ", above.string(),
                                      ", which is closed to the node; put the file in /srv"));
  }
  return absl::OkStatus();
}

// `planned` has the bytes that earlier files will take, by file system.
absl::Status CheckCanCreate(const HostDisk& disk, std::map<dev_t, uint64_t>& planned) {
  if (disk.path.starts_with("/dev/") && !disk.path.starts_with("/dev/shm/")) {
    return remedy::Advise(BadDisk(disk.path, "does not exist"), remedy::Option("{}", {"disks"}));
  }
  if (disk.create_bytes == 0 || PlaceOf(disk.path).is_range()) {
    return BadDisk(disk.path, "does not exist; add 'size SIZE' to create a file");
  }
  const auto usable = chunkstore::UsableSize(disk.create_bytes);
  if (!usable.ok())
    return BadDisk(disk.path, absl::StrCat("cannot be used: ", usable.status().message()));
  struct stat facts = {};
  std::string existing = fs::path(disk.path).parent_path();
  while (stat(existing.c_str(), &facts) != 0) existing = fs::path(existing).parent_path();
  if (!S_ISDIR(facts.st_mode) || access(existing.c_str(), W_OK | X_OK) != 0) {
    return BadDisk(disk.path,
                   absl::StrCat("cannot be created in ", existing, "; choose another path"));
  }
  const uint64_t free_bytes = embed::SpaceOf(existing).free_bytes;
  planned[facts.st_dev] += disk.create_bytes;
  if (planned[facts.st_dev] <= free_bytes) return absl::OkStatus();
  return BadDisk(disk.path, absl::StrCat("does not fit: ", existing, " has ",
                                         FormatSize(free_bytes), " free; choose a smaller size"));
}

absl::Status ReadContents(HostDisk& disk, const embed::ClusterUuid& cluster) {
  SP_ASSIGN_OR_RETURN(disk.verdict, embed::JudgeDrive(disk.path, cluster));
  if (const embed::Occupant* own = disk.verdict.OwnDisk()) {
    disk.id = own->disk;
    disk.keys = own->keys;
  }
  if (disk.verdict.kind != embed::DriveVerdict::Kind::kPart) return absl::OkStatus();
  return disk.verdict.Explain(
      disk.path, BadDisk(disk.path, disk.verdict.Describe() +
                                        "; choose another range, or run 'disk erase' on that"));
}

}  // namespace

absl::StatusOr<std::vector<HostDisk>> InspectHostDisks(const std::vector<embed::HostDrive>& given,
                                                       const embed::ClusterUuid& cluster,
                                                       const HostLayout& layout) {
  std::vector<HostDisk> disks;
  std::map<dev_t, uint64_t> planned;
  for (const embed::HostDrive& drive : given) {
    const std::string& path = drive.path;
    SP_RETURN_IF_ERROR(env::ParseDiskPlace(path).status());
    HostDisk disk{StableDiskPath(path)};
    if (disk.path.empty() || disk.path.find(',') != std::string::npos) {
      return BadDisk(path, "is not a valid path; separate disks with spaces, not commas");
    }
    for (const HostDisk& other : disks) {
      if (embed::Overlap(path, other.path))
        return BadDisk(path, "overlaps " + other.path + "; name it once");
    }
    const std::string device = PlaceOf(disk.path).path;
    if (layout.user) SP_RETURN_IF_ERROR(CheckNodeCanOpen(device, *layout.user));
    std::error_code ignored;
    const bool is_missing = !PathExists(device) && !env::nvme::IsPciDrive(device);
    if (is_missing || (drive.create_bytes != 0 && fs::file_size(device, ignored) == 0)) {
      disk.create_bytes = drive.create_bytes;
      SP_RETURN_IF_ERROR(CheckCanCreate(disk, planned));
    } else {
      SP_RETURN_IF_ERROR(ReadContents(disk, cluster));
    }
    disks.push_back(std::move(disk));
  }
  return disks;
}

remedy::Remedy ChooseOrErase(const HostDisk& disk) {
  const bool is_foreign = disk.verdict.kind == embed::DriveVerdict::Kind::kForeign;
  const env::DiskPlace place = embed::PlaceOf(disk.path);
  if (disk.verdict.contents.Cut() != nullptr) {
    return remedy::Option("choose another one, or {} to destroy that data",
                          {"erase", disk.path, remedy::kPartOfDisk});
  }
  if (!is_foreign || !place.is_range()) {
    return remedy::Option(
        "choose another one, or {} to destroy that data",
        {"erase", disk.path, is_foreign ? remedy::kForeignData : remedy::kClusterData});
  }
  const embed::DriveContents whole =
      embed::ReadDriveContents({place.path}).value_or(embed::DriveContents());
  const bool begins_with_ours = !whole.occupants.empty() && whole.occupants[0].offset_bytes == 0;
  const char* holds =
      whole.foreign.empty() || begins_with_ours ? remedy::kForeignData : remedy::kForeignDevice;
  const std::string first = absl::StrCat(place.offset_bytes >> 20),
                    last = absl::StrCat((place.offset_bytes + place.size_bytes - 1) >> 20);
  return remedy::Option("choose another one, or {} to destroy that data",
                        {"erase", disk.path, holds, place.path, first, last});
}

absl::Status FormatHostDisk(const HostDisk& disk, uint32_t id, const HostConfig& config,
                            const std::string& recovery_key, const HostLayout& layout) {
  if (disk.create_bytes != 0) {
    SP_RETURN_IF_ERROR(MakeOpenDirectory(fs::path(disk.path).parent_path()));
    std::vector<std::string> created;
    SP_RETURN_IF_ERROR(embed::CreateMissingFile(disk.path, disk.create_bytes, created));
  }
  SP_RETURN_IF_ERROR(embed::TakeInDrive(disk.id == id ? disk.action : embed::DriveAction::kFormat,
                                        {.path = disk.path,
                                         .disk = DiskId(static_cast<uint16_t>(id)),
                                         .cluster = config.cluster.uuid,
                                         .force = !disk.verdict.is_blank(),
                                         .key = config.disk_key,
                                         .recovery_key = recovery_key}));
  std::error_code ignored;
  const std::string file = PlaceOf(disk.path).path;
  return fs::is_regular_file(file, ignored) ? layout.Give(file) : absl::OkStatus();
}

}  // namespace storpool::host
