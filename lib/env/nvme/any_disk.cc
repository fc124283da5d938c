#include "lib/env/nvme/any_disk.h"

#include <filesystem>

#include "lib/env/nvme/kernel_channel.h"
#include "lib/env/nvme/vfio_channel.h"
#include "lib/env/posix/disk_place.h"

namespace storpool::env::nvme {

bool IsPciDrive(const std::string& path) {
  std::error_code none;
  return path.starts_with(kPlacePrefix) && !std::filesystem::exists(path, none);
}

absl::StatusOr<DeviceMaker> OpenAnyDisk(const std::string& place, const DiskOptions& options,
                                        IoWish wish) {
  const absl::StatusOr<DiskPlace> range = ParseDiskPlace(place);
  if (!range.ok()) return range.status();
  if (IsPciDrive(range->path)) return OpenByVfio(place, options);
  std::error_code none;
  const std::filesystem::path real = std::filesystem::weakly_canonical(range->path, none);
  if (real.string().starts_with("/dev/ng") && std::filesystem::is_character_file(real, none)) {
    return OpenByKernel(place, options);
  }
  return OpenPosixDisk(place, options, wish);
}

absl::StatusOr<std::unique_ptr<RealDevice>> OpenAnyDevice(PosixReactor& reactor,
                                                          const std::string& place,
                                                          const DiskOptions& options) {
  absl::StatusOr<DeviceMaker> make = OpenAnyDisk(place, options, IoWish::kLibaio);
  if (!make.ok()) return make.status();
  return (*make)(reactor);
}

}  // namespace storpool::env::nvme
