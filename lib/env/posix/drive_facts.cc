#include "lib/env/posix/drive_facts.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace storpool::env {
namespace {

constexpr size_t kFactBytesMax = 256;
constexpr size_t kVpdHeaderBytes = 4;

// Drives pad their texts with spaces or zeroes, and some say what is no text.
std::string FactIn(const std::filesystem::path& file, size_t skipped_bytes = 0) {
  std::ifstream in(file, std::ios::binary);
  std::string text(kFactBytesMax, ' ');
  in.ignore(static_cast<std::streamsize>(skipped_bytes));
  in.read(text.data(), static_cast<std::streamsize>(text.size()));
  std::ranges::replace_if(
      text, [](unsigned char c) { return !absl::ascii_isprint(c); }, ' ');
  absl::RemoveExtraAsciiWhitespace(&text);
  return text;
}

}  // namespace

DriveFacts FactsOfDrive(int fd) {
  struct statx file;  // from the kernel's cache: the file system may hang
  if (statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_TYPE, &file) != 0 ||
      !S_ISBLK(file.stx_mode)) {
    return {"file", "", ""};
  }
  return FactsInSysfs(
      absl::StrCat("/sys/dev/block/", file.stx_rdev_major, ":", file.stx_rdev_minor));
}

DriveFacts FactsInSysfs(const std::string& folder) {
  std::error_code ignored;
  std::filesystem::path drive = std::filesystem::weakly_canonical(folder, ignored);
  if (std::filesystem::exists(drive / "partition", ignored)) drive = drive.parent_path();
  DriveFacts facts;
  facts.device_class = FactIn(drive / "queue/rotational") == "1"       ? "hdd"
                       : drive.filename().string().starts_with("nvme") ? "nvme"
                                                                       : "ssd";
  facts.kernel_name = drive.filename();
  facts.model = FactIn(drive / "device/model");
  // Where NVMe has it, where virtio has it, and the page in which SCSI and SATA say it.
  facts.serial = FactIn(drive / "device/serial");
  if (facts.serial.empty()) facts.serial = FactIn(drive / "serial");
  if (facts.serial.empty()) facts.serial = FactIn(drive / "device/vpd_pg80", kVpdHeaderBytes);
  return facts;
}

}  // namespace storpool::env
