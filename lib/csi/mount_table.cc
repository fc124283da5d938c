#include "lib/csi/mount_table.h"

#include <algorithm>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "lib/csi/words.h"

namespace storpool::csi {
namespace {

std::string Unescaped(const std::string& field) {
  return absl::StrReplaceAll(field,
                             {{"\\040", " "}, {"\\011", "\t"}, {"\\012", "\n"}, {"\\134", "\\"}});
}

// False if `path` is no kDevicesFolder/CLIENT/ID.
bool TakeName(absl::string_view path, Mount& mount) {
  absl::ConsumeSuffix(&path, "//deleted");
  if (!absl::ConsumePrefix(&path, kDevicesFolder)) return false;
  const std::vector<std::string> parts = absl::StrSplit(path, '/');
  uint32_t client = 0;
  if (parts.size() != 2 || !absl::SimpleAtoi(parts[0], &client) || !CheckId(parts[1]).ok())
    return false;
  mount.client = client;
  mount.volume_id = parts[1];
  return true;
}

}  // namespace

std::string DevicePathOf(uint32_t client, const std::string& volume_id) {
  return absl::StrCat("/dev", kDevicesFolder, client, "/", volume_id);
}

// ID PARENT MAJOR:MINOR ROOT PATH OPTIONS [MORE...] - TYPE SOURCE OPTIONS
std::vector<Mount> ParseMounts(const std::string& text) {
  std::vector<Mount> mounts;
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    const std::vector<std::string> fields = absl::StrSplit(line, ' ');
    if (fields.size() < 10) continue;
    const auto dash = std::find(fields.begin() + 6, fields.end(), "-");
    const std::vector<std::string> number = absl::StrSplit(fields[2], ':');
    uint32_t major_number = 0, minor_number = 0;
    if (fields.end() - dash < 4 || number.size() != 2 ||
        !absl::SimpleAtoi(number[0], &major_number) ||
        !absl::SimpleAtoi(number[1], &minor_number)) {
      continue;
    }
    Mount& mount = mounts.emplace_back();
    mount.path = Unescaped(fields[4]);
    mount.device_number = DeviceNumber(major_number, minor_number);
    mount.read_only = fields[5].starts_with("ro");
    mount.file_system = dash[1];
    const std::string& source = dash[2];
    mount.is_cover = source == kCoverSource;
    if (source.starts_with("/dev/") && TakeName(source.substr(4), mount)) continue;
    // Not a folder of that name, which a pod may make on its own volume.
    mount.is_raw = mount.file_system.ends_with("tmpfs") && TakeName(fields[3], mount);
  }
  return mounts;
}

}  // namespace storpool::csi
