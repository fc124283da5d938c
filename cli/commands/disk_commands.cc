// disk init PATH, disk ID ...: what is done to disks.
#include <algorithm>
#include <functional>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "cli/commands/commands.h"
#include "cli/commands/keys.h"
#include "cli/commands/policy.h"
#include "cli/output/table.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/base/size.h"
#include "lib/embed/cluster_file.h"
#include "lib/embed/disk_init.h"
#include "lib/embed/disks/disk_key.h"
#include "lib/json/disks.h"

namespace storpool::cli {
namespace {

absl::StatusOr<Output> Forget(Session& session, const Arguments& arguments) {
  DiskForgetRequest request;
  request.set_disk(arguments.Id("ID"));
  request.set_force(arguments.Has("force"));
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> EjectOrReturn(Session& session, const Arguments& arguments,
                                     bool bring_back) {
  DiskEjectRequest request;
  request.set_disk(arguments.Id("ID"));
  request.set_bring_back(bring_back);
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> Eject(Session& session, const Arguments& arguments) {
  return EjectOrReturn(session, arguments, false);
}

absl::StatusOr<Output> Return(Session& session, const Arguments& arguments) {
  return EjectOrReturn(session, arguments, true);
}

absl::StatusOr<Output> SetSoftEject(Session& session, const Arguments& arguments,
                                    Disk::SoftEject soft_eject) {
  DiskUpdateRequest request;
  request.set_disk(arguments.Id("ID"));
  request.set_soft_eject(soft_eject);
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> SoftEject(Session& session, const Arguments& arguments) {
  const std::string what = arguments.Text("WHAT");
  return SetSoftEject(session, arguments,
                      what == "pause"                     ? Disk::SOFT_EJECT_PAUSED
                      : what == "cancel" || what == "off" ? Disk::SOFT_EJECT_OFF
                                                          : Disk::SOFT_EJECT_ON);
}

absl::StatusOr<Output> SoftEjectPause(Session& session, const Arguments& arguments) {
  return SetSoftEject(session, arguments, Disk::SOFT_EJECT_PAUSED);
}

absl::StatusOr<Output> SoftEjectCancel(Session& session, const Arguments& arguments) {
  return SetSoftEject(session, arguments, Disk::SOFT_EJECT_OFF);
}

absl::StatusOr<Output> SetDescription(Session& session, const Arguments& arguments) {
  DiskUpdateRequest request;
  request.set_disk(arguments.Id("ID"));
  request.set_description(arguments.Text("TEXT"));
  return ChangeOutput(session.admin.Call(request));
}

// "disk 101:  45 %" on a line of its own, on a terminal.
std::function<void(uint64_t)> ProgressTo(World& world, const std::string& path, uint64_t size) {
  if (!world.err_is_terminal || size == 0) return [](uint64_t) {};
  return [&world, path, size](uint64_t done_bytes) {
    world.err << absl::StrFormat("\r%s: %3d %%", path, done_bytes * 100 / size)
              << (done_bytes >= size ? "\n" : "") << std::flush;
  };
}

absl::StatusOr<Output> MakeDisk(Session& session, const Arguments& arguments) {
  const absl::StatusOr<embed::ClusterFile> cluster =
      arguments.Has("cluster") ? embed::LoadClusterFile(arguments.Text("cluster"))
                               : ClusterFileOf(session.options, session.world);
  if (!cluster.ok()) return cluster.status();
  const control::SecurityNote inherited = SecurityNoteOf(*cluster, session.world);
  const std::string key = DiskKeyOf(session, arguments);
  const embed::DiskInitOptions options = {
      .path = arguments.Text("PATH"),
      .disk = DiskId(static_cast<uint16_t>(arguments.Number("id"))),
      .cluster = cluster->uuid,
      .size_bytes = arguments.Number("size"),
      .sparse = arguments.Has("sparse"),
      .force = arguments.Has("force"),
      .progress = ProgressTo(session.world, arguments.Text("PATH"), arguments.Number("size")),
      .journal = arguments.Text("journal"),
      .journal_size_bytes = arguments.Number("journalSize"),
      .key = key,
      .recovery_key = arguments.Has("recoveryKey") || key.empty()
                          ? arguments.Text("recoveryKey")
                          : embed::PublicKeySource(inherited.recovery_key),
      .erase_progress = PercentTo(session.world, "overwriting former data"),
      .warn = WarningsTo(session.world)};
  if (arguments.Has("journalSize") && !arguments.Has("journal")) {
    return UsageError("journalSize needs journal FILE");
  }
  const absl::StatusOr<embed::InitializedDisk> disk =
      embed::InitDisk(options, session.world.entropy);
  if (!disk.ok()) return disk.status();
  if (key.empty() && inherited.encrypts_disks) {
    options.warn(
        "this disk is not encrypted, although the cluster's disks are to be; format it again with "
        "'key SOURCE' and 'force yes'");
  }
  return LocalOutput(
      {{"ok", true},
       {"id", options.disk.value()},
       {"path", options.path},
       {"size", disk->size_bytes},
       {"clusterName", cluster->name}},
      absl::StrCat("OK\n", options.path, " is disk ", options.disk.value(), " of ", cluster->name,
                   ", ", FormatSize(disk->size_bytes),
                   key.empty()                    ? ""
                   : options.recovery_key.empty() ? ", encrypted, without a recovery key"
                                                  : ", encrypted",
                   "\n"));
}

embed::JournalProgress JournalProgressTo(World& world) {
  return PercentTo(world, "copying the journal to the disk, and overwriting it");
}

absl::StatusOr<Output> SetJournal(Session& session, const Arguments& arguments) {
  const embed::DiskInitOptions options = {
      .path = arguments.Text("PATH"),
      .sparse = arguments.Has("sparse"),
      .force = arguments.Has("force"),
      .journal = arguments.Text("JOURNAL"),
      .journal_size_bytes = arguments.Number("size"),
      .key = DiskKeyOf(session, arguments),
      .erase_progress = PercentTo(session.world, "overwriting former data"),
      .warn = WarningsTo(session.world)};
  SP_RETURN_IF_ERROR(
      embed::SetDiskJournal(options, session.world.entropy, JournalProgressTo(session.world)));
  return LocalOutput(
      {{"ok", true}, {"path", options.path}, {"journal", options.journal}},
      absl::StrCat("OK\n", options.path, " has the journal ", options.journal, "\n"));
}

absl::StatusOr<Output> RemoveJournal(Session& session, const Arguments& arguments) {
  const std::string path = arguments.Text("PATH");
  const embed::DiskInitOptions options = {.path = path,
                                          .force = arguments.Has("force"),
                                          .key = DiskKeyOf(session, arguments),
                                          .warn = WarningsTo(session.world)};
  const absl::StatusOr<std::string> journal =
      embed::RemoveDiskJournal(options, JournalProgressTo(session.world));
  if (!journal.ok()) return journal.status();
  return LocalOutput({{"ok", true}, {"path", path}, {"removed", *journal}},
                     journal->empty() ? absl::StrCat("OK\n", path, " has no journal\n")
                                      : absl::StrCat("OK\n", *journal, " is no longer in use\n"));
}

constexpr char kJournalHelp[] =
    "A partition, byte range or file on flash. Use a name that survives a reboot.";

Parameter StoppedDisk() {
  return {.word = "PATH",
          .value = "PATH",
          .kind = Kind::kPath,
          .help = "The disk's device or file. Release it first with disk ID remove."};
}

std::vector<Parameter> NewDeviceParameters() {
  return {
      {.word = "size",
       .value = "SIZE",
       .kind = Kind::kSize,
       .help = "Create a file of this size, such as 10G."},
      {.word = "sparse",
       .kind = Kind::kFlag,
       .help = "Do not preallocate the file. For tests: it is slower and may run out of space."},
      {.word = "force",
       .value = "yes",
       .kind = Kind::kChoice,
       .help = "Overwrite existing data.",
       .choices = {"yes"}}};
}

std::vector<Parameter> InitParameters() {
  return {{.word = "id",
           .value = "ID",
           .kind = Kind::kNumber,
           .help = "0 to 4095, unique in the cluster; by convention the node id times 100 plus a "
                   "sequence number.",
           .required = true,
           .max = kDiskIdMax},
          {.word = "cluster",
           .value = "FILE",
           .kind = Kind::kPath,
           .help = "The cluster file; default: the one configured on this host."},
          {.word = "journal", .value = "JOURNAL", .kind = Kind::kPath, .help = kJournalHelp},
          {.word = "journalSize",
           .value = "SIZE",
           .kind = Kind::kSize,
           .help = "Create the journal as a file of this size."},
          DiskKeyParameter(),
          {.word = "recoveryKey",
           .value = "SOURCE",
           .kind = Kind::kPath,
           .help = "A second key that opens the disk. Keep it away from this host."}};
}

std::vector<Command> OfflineDiskCommands() {
  return {
      {.pattern = "disk init PATH",
       .summary = "Format a file or block device as a disk of the cluster",
       .values = {{.word = "PATH",
                   .value = "PATH",
                   .kind = Kind::kPath,
                   .help = "A block device, an existing or new file, or a byte range of a large "
                           "drive: PATH@OFFSET+SIZE, such as /dev/sdb@0+4T."}},
       .parameters = Joined({InitParameters(), NewDeviceParameters()}),
       .details =
           "Works offline, and refuses a device that holds data. Give the disk to its node "
           "with --disks or disk add. With a key, disk and journal are encrypted, and data that "
           "force replaces is overwritten first, which may take hours on a hard disk.",
       .example = "disk init /dev/nvme0n1 id 101",
       .run = MakeDisk},
      {.pattern = "disk journal set PATH JOURNAL",
       .summary = "Give a hard disk a flash journal, or replace its journal",
       .values =
           {StoppedDisk(),
            {.word = "JOURNAL", .value = "JOURNAL", .kind = Kind::kPath, .help = kJournalHelp}},
       .parameters = Joined({NewDeviceParameters(), {DiskKeyParameter()}}),
       .details =
           "Works offline. The former journal is copied to the disk and overwritten; if some of "
           "it is unreadable, that needs force. If JOURNAL is the present journal, its name is "
           "recorded and any new space is used. A disk is lost with its journal.",
       .example = "disk journal set /dev/sdb /dev/disk/by-partlabel/journal1",
       .run = SetJournal},
      {.pattern = "disk journal remove PATH",
       .summary = "Copy a disk's flash journal to the disk, and stop using it",
       .values = {StoppedDisk()},
       .parameters = {DiskKeyParameter(),
                      {.word = "force",
                       .value = "yes",
                       .kind = Kind::kChoice,
                       .help = "Go on without the parts of the journal that cannot be read.",
                       .choices = {"yes"}}},
       .details = "Works offline. The journal is overwritten afterwards.",
       .run = RemoveJournal},
  };
}

std::vector<Command> OnlineDiskCommands() {
  const Parameter id = DiskIdParameter();
  return {
      {.pattern = "disk ID softEject [WHAT]",
       .summary = "Drain a disk: move its data to other disks so that it can be removed",
       .values = {id,
                  {.word = "WHAT",
                   .value = "WHAT",
                   .kind = Kind::kChoice,
                   .help = "on, off, pause or cancel; default: on.",
                   .choices = {"on", "off", "pause", "cancel"}}},
       .details = "Follow progress with relocator status --watch. Exit code 0 means that the disk "
                  "has no chains left; then remove it and forget it.",
       .example = "disk 101 softEject",
       .run = SoftEject},
      {.pattern = "disk ID softEjectPause",
       .summary = "Pause the drain of a disk",
       .values = {id},
       .run = SoftEjectPause},
      {.pattern = "disk ID softEjectCancel",
       .summary = "Cancel the drain of a disk; moved data moves back",
       .values = {id},
       .run = SoftEjectCancel},
      {.pattern = "disk ID eject",
       .summary = "Take a disk out of service immediately, even if it holds data",
       .values = {id},
       .details = "Its chains continue without it until disk ID return.",
       .run = Eject},
      {.pattern = "disk ID return",
       .summary = "Return an ejected disk to service",
       .values = {id},
       .run = Return},
      {.pattern = "disk ID description [TEXT]",
       .summary = "Set a disk's description",
       .values =
           {id,
            {.word = "TEXT",
             .value = "TEXT",
             .kind = Kind::kRest,
             .help =
                 "Up to 30 letters, digits, _, - and spaces; omit it to clear the description."}},
       .example = "disk 101 description left bay 3",
       .run = SetDescription},
      {.pattern = "disk ID forget",
       .summary =
           "Remove a disk that is down from all groups, and rebuild its chains on other disks",
       .values = {id},
       .parameters = {{.word = "force",
                       .value = "yes",
                       .kind = Kind::kChoice,
                       .help = "Even if some chains have no other copy up: confirms that the disk "
                               "is dead or its node is powered off. See recover.",
                       .choices = {"yes"}}},
       .example = "disk 101 forget",
       .run = Forget},
  };
}

}  // namespace

std::function<void(uint64_t, uint64_t)> PercentTo(World& world, const std::string& what) {
  return [&world, what](uint64_t done_bytes, uint64_t all_bytes) {
    ProgressTo(world, what, all_bytes)(done_bytes);
  };
}

std::function<void(const std::string&)> WarningsTo(World& world) {
  return [&world](const std::string& text) { world.err << "Warning: " << text << "\n"; };
}

std::vector<Command> DiskCommands() {
  std::vector<Command> commands = OfflineDiskCommands();
  for (Command& command : WithPreviews(OnlineDiskCommands()))
    commands.push_back(std::move(command));
  return commands;
}

}  // namespace storpool::cli
