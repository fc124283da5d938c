#include "lib/env/posix/signatures.h"

#include <blkid/blkid.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cerrno>
#include <memory>

#include "absl/strings/str_cat.h"
#include "lib/env/posix/descriptor.h"

namespace storpool::env {
namespace {

bool WriteAt(int fd, std::string_view bytes, uint64_t offset_bytes) {
  return pwrite(fd, bytes.data(), bytes.size(), static_cast<off_t>(offset_bytes)) ==
         static_cast<ssize_t>(bytes.size());
}

std::string ProbedValue(blkid_probe probe, const char* name) {
  const char* value = nullptr;
  return blkid_probe_lookup_value(probe, name, &value, nullptr) == 0 ? value : "";
}

std::string Describe(blkid_probe probe) {
  const std::string type = ProbedValue(probe, "TYPE"), usage = ProbedValue(probe, "USAGE");
  if (type.empty()) return absl::StrCat("a partition table (", ProbedValue(probe, "PTTYPE"), ")");
  if (usage == "filesystem") return absl::StrCat("an existing ", type, " file system");
  if (usage == "raid") return absl::StrCat("part of a RAID array or volume group (", type, ")");
  if (usage == "crypto") return absl::StrCat("an encrypted volume (", type, ")");
  return absl::StrCat("data of type ", type);
}

}  // namespace

absl::StatusOr<std::string> DescribeSignature(const DeviceInfo& drive, std::string_view head,
                                              std::string_view tail) {
  const Descriptor copy(memfd_create("signatures", MFD_CLOEXEC));  // sparse
  if (copy.fd() < 0 || !WriteAt(copy.fd(), head, 0) ||
      !WriteAt(copy.fd(), tail, drive.size_bytes - tail.size())) {
    return absl::ErrnoToStatus(errno, "cannot probe for file systems");
  }
  const std::unique_ptr<blkid_struct_probe, decltype(&blkid_free_probe)> probe(blkid_new_probe(),
                                                                               &blkid_free_probe);
  if (probe == nullptr || blkid_probe_set_device(probe.get(), copy.fd(), 0, 0) != 0) {
    return absl::InternalError("cannot probe for file systems: libblkid does not start");
  }
  blkid_probe_set_sectorsize(probe.get(), drive.logical_sector_bytes);
  blkid_probe_set_superblocks_flags(probe.get(), BLKID_SUBLKS_TYPE | BLKID_SUBLKS_USAGE);
  blkid_probe_enable_partitions(probe.get(), 1);
  const int result = blkid_do_fullprobe(probe.get());
  if (result < 0) return absl::InternalError("cannot probe for file systems: libblkid failed");
  return result == 0 ? Describe(probe.get()) : "";
}

}  // namespace storpool::env
