#include "lib/appliance/options.h"

#include <filesystem>
#include <utility>

#include "absl/strings/str_join.h"
#include "lib/embed/disks/disk_key.h"
#include "lib/env/nvme/any_disk.h"
#include "lib/server/process/program.h"

namespace storpool::appliance {

std::string AbsolutePath(const std::string& path) {
  if (path.empty() || env::nvme::IsPciDrive(path)) return path;
  std::error_code error;
  const std::string absolute = std::filesystem::absolute(path, error);
  return error ? path : absolute;
}

embed::HostDrive WithAbsolutePaths(embed::HostDrive disk) {
  disk.path = AbsolutePath(disk.path);
  disk.journal = AbsolutePath(disk.journal);
  return disk;
}

ApplianceOptions WithAbsolutePaths(ApplianceOptions options) {
  for (std::string* path : {&options.directory, &options.iscsi_chap, &options.vhost}) {
    *path = AbsolutePath(*path);
  }
  if (options.nbd_tls != "cluster") options.nbd_tls = AbsolutePath(options.nbd_tls);
  for (embed::HostDrive& disk : options.disks) disk = WithAbsolutePaths(std::move(disk));
  for (std::string* sources : {&options.disk_key, &options.recovery_key}) {
    *sources = absl::StrJoin(
        server::SplitPaths(*sources), ",",
        [](std::string* all, const auto& one) { *all += embed::AbsoluteKeySource(one); });
  }
  return options;
}

}  // namespace storpool::appliance
