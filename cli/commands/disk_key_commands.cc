// disk key ..., disk erase: the keys of encrypted disks.
#include <unistd.h>

#include <filesystem>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "lib/base/check.h"
#include "lib/embed/disks/disk_encryption.h"

namespace storpool::cli {
namespace {

// A key that is missing or wrong is neither an object of the cluster nor a matter of roles.
absl::Status AsKeyError(const absl::Status& status) {
  if (!absl::IsPermissionDenied(status) && !absl::IsNotFound(status)) return status;
  return absl::InvalidArgumentError(status.message());
}

absl::StatusOr<Output> GenerateDiskKey(Session& session, const Arguments& arguments) {
  const std::string path = arguments.Text("FILE");
  if (access(path.c_str(), F_OK) == 0) {
    return absl::AlreadyExistsError(path + " exists; disks may need it, so choose another name");
  }
  SP_RETURN_IF_ERROR(AsKeyError(embed::CreateKeyFileIfMissing(path, session.world.entropy)));
  return LocalOutput({{"ok", true}, {"path", path}},
                     absl::StrCat("OK\n", path, " holds a new key\n"));
}

absl::StatusOr<Output> ReplaceDiskKey(Session& session, const Arguments& arguments) {
  const std::string path = arguments.Text("PATH"), source = arguments.Text("NEW_KEY");
  const bool is_recovery = arguments.Has("recovery");
  SP_RETURN_IF_ERROR(AsKeyError(embed::ChangeDiskKey(
      path, DiskKeyOf(session, arguments), source,
      is_recovery ? chunkstore::KeySlot::kRecovery : chunkstore::KeySlot::kNode,
      session.world.entropy)));
  return LocalOutput({{"ok", true}, {"path", path}},
                     absl::StrCat("OK\nthe ", is_recovery ? "recovery key" : "key", " of ", path,
                                  " is now that of ", source, "\n"));
}

absl::Status CheckIsForgotten(Session& session, const std::string& path,
                              const embed::Occupant& found) {
  const uint64_t store = found.is_journal ? 0 : found.id;
  constexpr char kOtherwise[] = "; with \"force yes\" it is erased anyway";
  const absl::StatusOr<StatusAnswer> status = session.admin.Call(StatusRequest());
  if (!status.ok()) return WithNote(status.status(), kOtherwise);
  if (store != 0 && std::string(found.cluster.begin(), found.cluster.end()) != status->cluster()) {
    return BusyError(absl::StrCat("it is disk ", found.disk, " of another cluster", kOtherwise));
  }
  const absl::StatusOr<DiskListAnswer> disks = session.admin.Call(DiskListRequest());
  if (!disks.ok()) return WithNote(disks.status(), kOtherwise);
  for (const DiskInfo& info : disks->disks()) {
    if (info.disk().id() != found.disk || (store != 0 && info.disk().store() != store)) continue;
    if (found.is_journal && info.disk().state() == Disk::UP &&
        !embed::Overlap(info.device().journal(), path)) {
      break;  // The disk runs without it.
    }
    return BusyError(absl::StrCat(
        "the cluster still has disk ", found.disk, ": drain it, then run 'disk ", found.disk,
        " forget'",
        found.is_journal ? "; a journal that it no longer has can be erased once the disk is up"
                         : "",
        kOtherwise));
  }
  return absl::OkStatus();
}

absl::StatusOr<Output> EraseStoppedDisk(Session& session, const Arguments& arguments) {
  const std::string path = arguments.Text("PATH");
  const bool force = arguments.Has("force");
  const auto allow = [&](const embed::DriveContents& contents) {
    if (!force) SP_RETURN_IF_ERROR(CheckIsForgotten(session, path, *contents.Named()));
    const std::string what =
        absl::StrCat("All data on ", path, " will be lost", contents.is_blank() ? "" : "; it ",
                     contents.Describe(), ".");
    return Confirmed(session, what) ? absl::OkStatus() : Declined();
  };
  const absl::StatusOr<embed::DriveContents> erased =
      embed::EraseDisk(path, force, allow, PercentTo(session.world, "overwriting " + path));
  if (!erased.ok()) return erased.status();
  const bool is_encrypted = erased->Named() != nullptr && erased->Named()->is_encrypted;
  std::string text =
      absl::StrCat("OK\n", is_encrypted ? "destroyed the keys of " : "overwrote ", path, "\n");
  json::Json destroyed = json::Json::array();
  for (const embed::Occupant& one : erased->occupants) {
    destroyed.push_back(erased->Describe(one));
    absl::StrAppend(&text, "it held ", erased->Describe(one), "\n");
    if (one.journal.empty() || embed::Overlap(path, one.journal)) continue;
    absl::StrAppend(&text, "its journal still holds data; erase that too: ", one.journal, "\n");
  }
  return LocalOutput(
      {{"ok", true}, {"path", path}, {"encrypted", is_encrypted}, {"destroyed", destroyed}}, text);
}

}  // namespace

Parameter DiskKeyParameter() {
  return {.word = "key",
          .value = "SOURCE",
          .kind = Kind::kPath,
          .help =
              "The key of an encrypted disk: a file, credential:NAME or command:PROGRAM; "
              "default: STORPOOL_NODE_DISK_KEY; none: no key."};
}

std::string DiskKeyOf(const Session& session, const Arguments& arguments) {
  if (!arguments.Has("key")) return session.world.Setting("STORPOOL_NODE_DISK_KEY");
  return arguments.Text("key") == "none" ? "" : arguments.Text("key");
}

std::string AbsoluteKeySource(const std::string& source) {
  if (source.empty() || source.starts_with("credential:")) return source;
  const std::string kind = source.starts_with("command:") ? "command:" : "";
  std::error_code ignored;
  return kind + std::filesystem::absolute(source.substr(kind.size()), ignored).string();
}

std::vector<Command> DiskKeyCommands() {
  const Parameter path = {.word = "PATH",
                          .value = "PATH",
                          .kind = Kind::kPath,
                          .help = "The device or file. No node may have it open."};
  return {
      {.pattern = "disk key generate FILE",
       .summary = "Write a new random key for encrypted disks to a file",
       .values = {{.word = "FILE", .value = "FILE", .kind = Kind::kPath}},
       .details = "Works offline. A node's key must be readable by the user storpool.",
       .run = GenerateDiskKey},
      {.pattern = "disk key change PATH NEW_KEY",
       .summary = "Replace the key or the recovery key of an encrypted disk",
       .values = {path,
                  {.word = "NEW_KEY",
                   .value = "NEW_KEY",
                   .kind = Kind::kPath,
                   .help = "A file, credential:NAME or command:PROGRAM."}},
       .parameters = {DiskKeyParameter(),
                      {.word = "recovery",
                       .kind = Kind::kFlag,
                       .help = "Sets the recovery key, and leaves the other one."}},
       .details = "Works offline, with either key of the disk, and rewrites no data. If it is "
                  "interrupted, the old or the new key opens the disk: repeat it.",
       .example = "disk key change /dev/sdb /etc/storpool/disk-key-2",
       .run = ReplaceDiskKey},
      {.pattern = "disk erase PATH",
       .summary = "Make a forgotten disk or its journal unreadable",
       .values = {path},
       .parameters = {{.word = "force",
                       .value = "yes",
                       .kind = Kind::kChoice,
                       .help = "Does not ask metadata whether the disk was forgotten. Also erases "
                               "a drive with several disks or journals, or one that looks blank.",
                       .choices = {"yes"}}},
       .details = "For an encrypted disk it destroys the keys, which also makes its journal "
                  "unreadable. Anything else is overwritten whole, which may take hours. It "
                  "never erases a part of a disk or journal.",
       .run = EraseStoppedDisk},
  };
}

}  // namespace storpool::cli
