#include "lib/env/nvme/binding.h"

#include <fcntl.h>
#include <grp.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <set>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/env/posix/descriptor.h"

namespace storpool::env::nvme {
namespace {

namespace fs = std::filesystem;

constexpr char kVfio[] = "vfio-pci";
constexpr uint32_t kNvmeClass = 0x010802, kBridgeClass = 0x0604;

std::string TargetOf(const std::string& link) {
  std::error_code none;
  return fs::read_symlink(link, none).filename();
}

std::set<std::string> NamesIn(const std::string& folder) {
  std::set<std::string> names;
  std::error_code none;
  for (const auto& entry : fs::directory_iterator(folder, none))
    names.insert(entry.path().filename());
  return names;
}

absl::Status Tell(const std::string& path, const std::string& text) {
  const Descriptor file(open(path.c_str(), O_WRONLY | O_CLOEXEC));
  if (file.fd() >= 0 && write(file.fd(), text.data(), text.size()) >= 0) return absl::OkStatus();
  return absl::ErrnoToStatus(errno, absl::StrCat("cannot write ", path, ", which requires root"));
}

// The kernel tells only of those who claim a device.
std::string WhoHasOpen(const std::string& root, const std::set<std::string>& devices) {
  for (const std::string& process : NamesIn(root + "/proc")) {
    const std::string folder = absl::StrCat(root, "/proc/", process, "/fd/");
    for (const std::string& fd : NamesIn(folder)) {
      std::error_code none;
      const fs::path file = fs::read_symlink(folder + fd, none);
      if (file.parent_path() == "/dev" && devices.contains(file.filename())) {
        return absl::StrCat("process ", process, " has ", file.string(), " open");
      }
    }
  }
  return "";
}

}  // namespace

std::string Bindings::FolderOf(const std::string& address) const {
  return absl::StrCat(root_, "/sys/bus/pci/devices/", address);
}

std::string Bindings::DriverOf(const std::string& address) const {
  return TargetOf(FolderOf(address) + "/driver");
}

uint32_t Bindings::NumberOf(const std::string& address, const std::string& file) const {
  uint32_t number = 0;
  std::ifstream(absl::StrCat(FolderOf(address), "/", file)) >> std::hex >> number;
  return number;
}

absl::StatusOr<std::string> Bindings::GroupOf(const std::string& address) const {
  if (NumberOf(address, "class") != kNvmeClass) {
    return absl::NotFoundError(absl::StrCat("there is no NVMe drive at ", address,
                                            "; lspci -D -d ::0108 shows those of this machine"));
  }
  const std::string group = TargetOf(FolderOf(address) + "/iommu_group");
  std::error_code none;
  if (group.empty() || fs::exists(absl::StrCat(root_, "/dev/vfio/noiommu-", group), none)) {
    return absl::FailedPreconditionError(
        absl::StrCat(address,
                     " is not behind an IOMMU and could write anywhere in memory: enable the IOMMU "
                     "in the firmware and with the kernel parameter intel_iommu=on, or use the "
                     "drive's device in /dev"));
  }
  for (const std::string& other : NamesIn(FolderOf(address) + "/iommu_group/devices")) {
    const std::string driver = DriverOf(other);
    if (other == address || driver.empty() || driver == "pci-stub" ||
        NumberOf(other, "class") >> 8 == kBridgeClass) {
      continue;
    }
    return absl::FailedPreconditionError(
        absl::StrCat(address, " shares IOMMU group ", group, " with ", other, " (", driver,
                     "): put the drive into another slot, or use its device in /dev"));
  }
  return absl::StrCat(root_, "/dev/vfio/", group);
}

absl::StatusOr<std::string> Bindings::GroupOfBound(const std::string& address) const {
  absl::StatusOr<std::string> group = GroupOf(address);
  if (!group.ok() || DriverOf(address) == kVfio) return group;
  return absl::FailedPreconditionError(
      absl::StrCat(address, " is bound to the kernel driver: 'storpool_disk bind ", address,
                   "' rebinds it if it is not in use"));
}

// The controller nvme0 has nvme0n1, or nvme0c0n1 as a path to that; the numbers may differ.
absl::Status Bindings::CheckUnused(const std::string& address) const {
  std::set<std::string> devices;
  for (const std::string& controller : NamesIn(FolderOf(address) + "/nvme")) {
    devices.insert(controller);
    for (std::string name : NamesIn(absl::StrCat(FolderOf(address), "/nvme/", controller))) {
      if (!name.starts_with("nvme")) continue;
      if (const size_t path = name.find('c'); path != std::string::npos) {
        name.erase(path, name.find('n', path) - path);
      }
      const Descriptor claim(
          open(absl::StrCat(root_, "/dev/", name).c_str(), O_RDONLY | O_EXCL | O_CLOEXEC));
      if (claim.fd() < 0) {
        return absl::ErrnoToStatus(
            errno, absl::StrCat(address, " stays bound to the kernel driver; unmount /dev/", name,
                                " or stop what uses it, as root"));
      }
      devices.insert({name, "ng" + name.substr(4)});
      for (const std::string& part : NamesIn(absl::StrCat(root_, "/sys/block/", name))) {
        if (part.starts_with(name)) devices.insert(part);
      }
    }
  }
  const std::string user = WhoHasOpen(root_, devices);
  if (user.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat(address, " stays bound to the kernel driver: ", user, "; stop it"));
}

absl::Status Bindings::Give(const std::string& address, const std::string& driver) const {
  SP_RETURN_IF_ERROR(Tell(FolderOf(address) + "/driver_override", driver + "\n"));
  if (!DriverOf(address).empty())
    SP_RETURN_IF_ERROR(Tell(FolderOf(address) + "/driver/unbind", address));
  return Tell(root_ + "/sys/bus/pci/drivers_probe", address);
}

absl::Status Bindings::Bind(const std::string& address) const {
  const absl::StatusOr<std::string> group = GroupOf(address);
  if (!group.ok()) return group.status();
  if (DriverOf(address) != kVfio) {
    if (!NamesIn(root_ + "/sys/bus/pci/drivers").contains(kVfio)) {
      return absl::FailedPreconditionError(
          "the kernel has no vfio-pci: load it by 'modprobe vfio-pci'");
    }
    SP_RETURN_IF_ERROR(CheckUnused(address));
    SP_RETURN_IF_ERROR(Give(address, kVfio));
  }
  if (DriverOf(address) != kVfio) {
    SP_RETURN_IF_ERROR(Give(address, ""));
    return absl::FailedPreconditionError(
        absl::StrCat("vfio-pci rejected ", address,
                     ", so it was returned to the kernel driver; see the kernel log"));
  }
  const ::group* disk = getgrnam("disk");
  if (disk != nullptr &&
      (chown(group->c_str(), 0, disk->gr_gid) != 0 || chmod(group->c_str(), 0660) != 0)) {
    return absl::ErrnoToStatus(errno, absl::StrCat("cannot give ", *group, " to the group disk"));
  }
  return absl::OkStatus();
}

absl::Status Bindings::Unbind(const std::string& address) const {
  if (DriverOf(address) == "nvme") return absl::OkStatus();
  const absl::StatusOr<std::string> group = GroupOf(address);
  if (!group.ok()) return group.status();
  if (const Descriptor claim(open(group->c_str(), O_RDWR | O_CLOEXEC));
      claim.fd() < 0 && errno == EBUSY) {
    return absl::FailedPreconditionError(
        absl::StrCat("a process is using ", address,
                     ": stop it, or remove its disks with 'storpoolctl disk ID remove'"));
  }
  return Give(address, "");
}

}  // namespace storpool::env::nvme
