#include "lib/csi/formatting.h"

#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/csi/words.h"

namespace storpool::csi {
namespace {

// It names the volume: a clone has the mark of another, and so is not taken for unfinished.
std::string MarkOf(const std::string& volume_id) {
  std::string mark = absl::StrCat("storpool_csi is making a file system on ", volume_id, "\n");
  mark.resize(kBlockBytes);
  return mark;
}

std::string Said(const Host::Exit& exit) {
  return std::string(absl::StripAsciiWhitespace(exit.output));
}

// Empty if blkid knows nothing there; which it also says of a device that it cannot read.
absl::StatusOr<std::string> Probe(Host& host, const HeldDevice& device) {
  constexpr int kNothingFound = 2;
  const absl::StatusOr<Host::Exit> exit = host.Run({"blkid", "-p", "-o", "export", device.path()});
  if (!exit.ok()) return exit.status();
  if (exit->code == kNothingFound) return "";
  if (exit->code != 0) return absl::InternalError(absl::StrCat("blkid has failed: ", Said(*exit)));
  const std::vector<std::string> lines = absl::StrSplit(exit->output, '\n');
  for (const std::string& line : lines) {
    if (line.starts_with("TYPE=")) return line.substr(5);
  }
  return "a partition table";
}

absl::StatusOr<FileSystem> Format(HeldDevice& device, const FileSystemWish& wish, bool was_begun) {
  if (wish.read_only) {
    return absl::FailedPreconditionError(absl::StrCat(
        "volume ", wish.volume_id, " is empty and read only: use it for writing first"));
  }
  const std::string& type = wish.asked.empty() ? wish.usual : wish.asked;
  std::vector<std::string> words = {"mkfs.xfs", "-q", "-s", "size=4096"};
  if (type == "ext4")
    words = {"mke2fs", "-q", "-t", "ext4", "-b",
             "4096",   "-m", "0",  "-E",   "lazy_itable_init=1,lazy_journal_init=1"};
  for (const absl::string_view option : absl::StrSplit(wish.mkfs_options, ' ', absl::SkipEmpty()))
    words.emplace_back(option);
  SP_RETURN_IF_ERROR(was_begun ? device.ClearRest()
                               : device.WriteFirstBlock(MarkOf(wish.volume_id)));
  const absl::StatusOr<std::string> first = device.WriteRest(words);
  if (!first.ok()) return first.status();
  SP_RETURN_IF_ERROR(device.WriteFirstBlock(*first));
  return FileSystem{type, true};
}

}  // namespace

absl::StatusOr<FileSystem> FindOrMakeFileSystem(Host& host, HeldDevice& device,
                                                const FileSystemWish& wish) {
  const absl::StatusOr<std::string> first = device.ReadFirstBlock();
  if (!first.ok()) return first.status();
  if (*first == MarkOf(wish.volume_id)) return Format(device, wish, true);
  const absl::StatusOr<std::string> found = Probe(host, device);
  if (!found.ok()) return found.status();
  if (wish.asked.empty() ? IsFileSystem(*found) : *found == wish.asked)
    return FileSystem{*found, false};
  if (!found->empty()) {
    return absl::FailedPreconditionError(
        absl::StrCat("volume ", wish.volume_id, " holds ", *found, ", not ",
                     wish.asked.empty() ? "ext4 or xfs" : wish.asked,
                     ", and will not be reformatted: request its existing type"));
  }
  const absl::StatusOr<bool> blank = host.AskIsBlank(wish.volume_id);
  if (!blank.ok()) return blank.status();
  if (*blank) return Format(device, wish, false);
  return absl::FailedPreconditionError(
      absl::StrCat("volume ", wish.volume_id,
                   " holds data but no known file system, and will not be formatted: inspect "
                   "/dev/storpool-byid/",
                   wish.volume_id, " on this node; blkdiscard erases it"));
}

// xfs mends itself by its log.
absl::Status CheckFileSystem(Host& host, const HeldDevice& device, const FileSystemWish& wish,
                             const std::string& type) {
  if (type != "ext4") return absl::OkStatus();
  constexpr int kMended = 1;
  const absl::StatusOr<Host::Exit> exit = host.Run({"e2fsck", "-p", device.path()});
  if (!exit.ok() || exit->code <= kMended) return exit.status();
  return absl::FailedPreconditionError(
      absl::StrCat("volume ", wish.volume_id, " needs 'e2fsck /dev/storpool-byid/", wish.volume_id,
                   "' by hand on this node: ", Said(*exit)));
}

absl::Status GrowFileSystem(Host& host, const HeldDevice& device, const Mount& writable) {
  const absl::StatusOr<Host::Exit> exit = writable.file_system == "xfs"
                                              ? host.Run({"xfs_growfs", writable.path})
                                              : host.Run({"resize2fs", device.path()});
  if (!exit.ok() || exit->code == 0) return exit.status();
  return absl::InternalError(absl::StrCat(
      "the file system of volume ", writable.volume_id,
      " cannot be expanded; if it has errors, restart its pod to run a file system check: ",
      Said(*exit)));
}

}  // namespace storpool::csi
