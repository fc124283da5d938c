// disk add, disk ID replace, remove and locate: the drives of nodes that run.
#include <unistd.h>

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cli/commands/commands.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/base/reasons.h"
#include "lib/base/size.h"
#include "lib/host/growth.h"

namespace storpool::cli {
namespace {

Parameter NewDriveParameter() {
  return {.word = "PATH",
          .value = "PATH",
          .kind = Kind::kPath,
          .help =
              "A blank drive of this host; or a disk formatted by disk init, on "
              "the node's machine, best by its name in /dev/disk/by-id."};
}

// What a drive that is formatted here may be given.
std::vector<Parameter> BlankDriveParameters() {
  return {{.word = "erase",
           .kind = Kind::kFlag,
           .help = "Formats the drive and its journal even if they hold data."},
          {.word = "size",
           .value = "SIZE",
           .kind = Kind::kSize,
           .help = "Creates a file of this size, if PATH does not exist."},
          {.word = "journal",
           .value = "JOURNAL",
           .kind = Kind::kPath,
           .help = "A partition, byte range or file on flash, for a hard disk; or none."},
          {.word = "journalSize",
           .value = "SIZE",
           .kind = Kind::kSize,
           .help = "Creates the journal as a file of this size."},
          {.word = "group",
           .value = "GROUP",
           .help = "A placement group for the disk, instead of the usual ones.",
           .repeated = true},
          {.word = "directory",
           .value = "DIR",
           .kind = Kind::kPath,
           .help = "As for cluster join; default: that of STORPOOL_CONFIG, if it names one."}};
}

bool AsksForBlankDrive(const Session& session, const Arguments& arguments) {
  const auto is_given = [&arguments](const Parameter& one) { return arguments.Has(one.word); };
  return session.options.dry_run || arguments.Has("force") ||
         std::ranges::any_of(BlankDriveParameters(), is_given);
}

// The host that the settings describe. A pod's are a link to those in its directory.
absl::StatusOr<host::HostLayout> LayoutOfThisHost(const Session& session,
                                                  const Arguments& arguments) {
  const std::string state = session.world.Setting("STORPOOL_STATE_FOLDER");
  if (arguments.Has("directory")) return host::HostLayout::Of(arguments.Text("directory"));
  if (state.empty() || session.options.names_metadata) {
    return absl::InvalidArgumentError(
        "run this command on the drive's host, without --metadata; if 'cluster create' or 'cluster "
        "join' has not set that up, use 'disk init', and then 'disk add PATH server ID' or 'disk "
        "ID replace PATH' alone");
  }
  return host::HostLayout::Of(host::PathExists(state + "/storpool.conf") ? state : "");
}

// A terminal shows one line that changes. A log gets a line every minute, and when a wait begins.
auto DrainProgressTo(World& world) {
  return [&world, next_seconds = int64_t{0},
          waited = false](const host::DrainProgress& left) mutable {
    const bool waits = !left.waits_for.empty(), begins = !std::exchange(waited, waits) && waits;
    if (!world.err_is_terminal && !begins && world.now_seconds() < next_seconds) return true;
    next_seconds = world.now_seconds() + 60;
    world.err << (world.err_is_terminal ? "\33[K" : "") << "   " << FormatSize(left.bytes_left)
              << " in " << left.chains_left << " chains left"
              << (left.waits_for.empty() ? "" : "; waiting, because " + left.waits_for)
              << (world.err_is_terminal ? "\r" : "\n") << std::flush;
    return true;
  };
}

std::string DescribeNewDisk(const host::DriveOptions& options, const host::DriveResult& result) {
  std::string text =
      absl::StrCat(result.path, " is disk ", result.disk, ", in ",
                   result.groups.empty()
                       ? "no placement group"
                       : absl::StrCat("the placement group", result.groups.size() > 1 ? "s " : " ",
                                      absl::StrJoin(result.groups, ", ")),
                   ".\n");
  if (options.replaces) {
    absl::StrAppend(&text, "Disk ", *options.replaces,
                    result.has_replaced ? " is forgotten.\n" : " is not in the cluster.\n");
  }
  if (!result.new_key.empty()) {
    absl::StrAppend(&text, "It is encrypted with the new key ", result.new_key,
                    ". Save that off this host.\n");
  }
  return text + (result.given_up.empty()
                     ? "Any copies that it is still to get arrive in the background; see "
                       "'storpoolctl task list'.\n"
                     : "Its data was given up. 'storpoolctl recover' shows what is left.\n");
}

absl::StatusOr<Output> TakeBlankDrive(Session& session, const Arguments& arguments,
                                      const host::HostLayout& layout) {
  const std::string journal = arguments.Text("journal");
  if (arguments.Has("journalSize") && (journal.empty() || journal == "none")) {
    return UsageError("journalSize needs journal FILE");
  }
  SP_RETURN_IF_ERROR(layout.CheckIsOwner(geteuid()));
  host::DriveOptions options;
  options.without_journal = journal == "none";
  options.drive = {arguments.Text("PATH"), arguments.Number("size"),
                   options.without_journal ? "" : journal, arguments.Number("journalSize")};
  if (arguments.Has("ID")) options.replaces = arguments.Id("ID");
  for (const Arguments::Value& group : arguments.All("group")) options.groups.push_back(group.text);
  options.erase = arguments.Has("erase");
  options.force = arguments.Has("force");
  options.dry_run = session.options.dry_run;
  options.on_progress = DrainProgressTo(session.world);
  Output output = LocalOutput({{"ok", true}, {"dryRun", options.dry_run}},
                              "All checks passed, and nothing was changed. The plan:\n");
  options.on_step = [&output, &session](const std::string& step) {
    output.data["steps"].push_back(step);
    const std::string line = absl::StrCat(output.data["steps"].size(), ". ", step, "\n");
    output.text += line;
    if (session.options.dry_run) return;
    session.world.err << (session.world.err_is_terminal ? "\33[K" : "") << line << std::flush;
  };
  const absl::StatusOr<host::DriveResult> result = host::TakeHostDrive(layout, options);
  if (absl::IsDeadlineExceeded(result.status())) {
    return WithPayloadsOf(result.status(), absl::UnavailableError(result.status().message()));
  }
  if (!result.ok()) return result.status();
  output.data.update({{"id", result->disk},
                      {"path", result->path},
                      {"placementGroups", result->groups},
                      {"givenUp", result->given_up}});
  if (!options.dry_run) output.text = DescribeNewDisk(options, *result);
  return output;
}

absl::StatusOr<DiskAddAnswer> AddTo(Session& session, uint32_t node, const std::string& path) {
  DiskAddRequest request;
  request.set_node(node);
  request.set_path(path);
  return session.admin.Call(request);
}

// What follows an addition may fail, and that must not hide that it was done.
template <class Request>
absl::Status Then(Session& session, const Request& request, DiskAddAnswer& added) {
  const absl::StatusOr<ChangeAnswer> answer = session.admin.Call(request);
  if (answer.ok()) {
    added.set_generation(answer->generation());
    return absl::OkStatus();
  }
  const absl::Status& why = answer.status();
  return WithPayloadsOf(
      why, {why.code(), absl::StrCat("disk ", added.disk(), " was added, but ", why.message())});
}

absl::Status PutInto(Session& session, const std::string& group, DiskAddAnswer& added) {
  PlacementGroupUpdateRequest request;
  request.set_name(group);
  request.add_add_disks(added.disk());
  return Then(session, request, added);
}

Output OutputOf(const DiskAddAnswer& added, const std::string& path, const std::string& next) {
  ChangeAnswer answer;
  answer.set_generation(added.generation());
  answer.set_info(absl::StrCat(path, " is disk ", added.disk(), next.empty() ? "" : "; ", next,
                               added.info().empty() ? "" : "; ", added.info()));
  Output output = ChangeOutput(answer);
  output.data["id"] = added.disk();
  return output;
}

absl::StatusOr<Output> AddDrive(Session& session, const Arguments& arguments) {
  if (!arguments.Has("server")) {
    SP_ASSIGN_OR_RETURN(const host::HostLayout layout, LayoutOfThisHost(session, arguments));
    return TakeBlankDrive(session, arguments, layout);
  }
  if (AsksForBlankDrive(session, arguments)) {
    return UsageError("with 'server' the disk is formatted already; give no other options");
  }
  const std::string path = arguments.Text("PATH");
  absl::StatusOr<DiskAddAnswer> added = AddTo(session, arguments.Id("server"), path);
  if (!added.ok()) return added.status();
  return OutputOf(*added, path, "");
}

absl::StatusOr<ChangeAnswer> Remove(Session& session, uint32_t disk, bool force) {
  DiskRemoveRequest request;
  request.set_disk(disk);
  request.set_force(force);
  return session.admin.Call(request);
}

absl::StatusOr<Output> RemoveDrive(Session& session, const Arguments& arguments) {
  return ChangeOutput(Remove(session, arguments.Id("ID"), arguments.Has("force")));
}

absl::StatusOr<Output> ReplaceByFormattedDisk(Session& session, const Arguments& arguments) {
  const uint32_t id = arguments.Id("ID");
  const std::string path = arguments.Text("PATH");
  const absl::StatusOr<DiskListAnswer> disks = session.admin.Call(DiskListRequest());
  if (!disks.ok()) return disks.status();
  const auto old = std::ranges::find_if(
      disks->disks(), [id](const DiskInfo& info) { return info.disk().id() == id; });
  if (old == disks->disks().end()) {
    return About({kinds::kDisk, id}, absl::NotFoundError(absl::StrCat("there is no disk ", id,
                                                                      "; disk list shows all")));
  }
  const bool is_up = old->disk().state() == Disk::UP;
  // The new one may have its path, or its id.
  if (!is_up) SP_RETURN_IF_ERROR(Remove(session, id, false).status());
  absl::StatusOr<DiskAddAnswer> added = AddTo(session, old->disk().node(), path);
  if (absl::IsInvalidArgument(added.status()) && !old->host().empty()) {
    return WithNote(added.status(),
                    "an installed host takes a blank drive if you run this as root "
                    "on " +
                        old->host());
  }
  if (!added.ok()) return added.status();
  if (added->disk() == id)
    return OutputOf(*added, path, "its chains are being rebuilt from their mirrors");
  DiskUpdateRequest drain;
  drain.set_disk(id);
  // If both disks counted, the automatic policy could ask for a further copy.
  drain.set_soft_eject(Disk::SOFT_EJECT_PAUSED);
  if (is_up && old->disk().soft_eject() == Disk::SOFT_EJECT_OFF)
    SP_RETURN_IF_ERROR(Then(session, drain, *added));
  for (const std::string& group : old->placement_groups()) {
    SP_RETURN_IF_ERROR(PutInto(session, group, *added));
  }
  if (!is_up) {
    DiskForgetRequest forget;
    forget.set_disk(id);
    SP_RETURN_IF_ERROR(Then(session, forget, *added));
    return OutputOf(*added, path, absl::StrCat("disk ", id, " is forgotten"));
  }
  drain.set_soft_eject(Disk::SOFT_EJECT_ON);
  SP_RETURN_IF_ERROR(Then(session, drain, *added));
  return OutputOf(*added, path,
                  absl::StrCat("data moves off disk ", id, ": after 'relocator status --watch', ",
                               "'disk ", id, " remove' and 'disk ", id, " forget'"));
}

// A disk that was formatted by hand, or one of another host, only begins its replacement.
absl::StatusOr<Output> ReplaceDrive(Session& session, const Arguments& arguments) {
  const absl::StatusOr<host::HostLayout> layout = LayoutOfThisHost(session, arguments);
  if (AsksForBlankDrive(session, arguments)) {
    return layout.ok() ? TakeBlankDrive(session, arguments, *layout) : layout.status();
  }
  if (layout.ok() && host::CanReplaceHere(*layout, arguments.Id("ID"), arguments.Text("PATH"))) {
    return TakeBlankDrive(session, arguments, *layout);
  }
  return ReplaceByFormattedDisk(session, arguments);
}

absl::StatusOr<Output> LocateDrive(Session& session, const Arguments& arguments) {
  DiskLocateRequest request;
  request.set_disk(arguments.Id("ID"));
  request.set_off(arguments.Text("WHAT") == "off");
  return ChangeOutput(session.admin.Call(request));
}

}  // namespace

std::vector<Command> DriveCommands() {
  const Parameter id = DiskIdParameter();
  const Parameter path = NewDriveParameter();
  std::vector<Parameter> to_add = BlankDriveParameters(), to_replace = to_add;
  to_add.insert(to_add.begin(),
                {.word = "server",
                 .value = "ID",
                 .kind = Kind::kNumber,
                 .help = "For a disk formatted by disk init: its node; see service list.",
                 .max = kNodeIdMax});
  to_replace.push_back(
      {.word = "force",
       .value = "yes",
       .kind = Kind::kChoice,
       .help = "Gives up an old disk that is out even if no other copy of its data is up.",
       .choices = {"yes"}});
  return {
      {.pattern = "disk add PATH",
       .summary = "Add a drive to this host, or a formatted disk to a running node",
       .values = {path},
       .parameters = to_add,
       .may_dry_run = true,
       .details = "On a host that cluster create or cluster join has set up, it formats the drive "
                  "with the host's encryption, and puts it into the host's settings and placement "
                  "groups. If it is interrupted, repeat it. With server, the node only opens the "
                  "disk, also after each restart until it is forgotten; it receives data once it "
                  "is in a placementGroup.",
       .example = "disk add /dev/sdd",
       .run = AddDrive},
      {.pattern = "disk ID replace PATH",
       .summary = "Replace a disk with a new one on the same node and in the same groups",
       .values = {id, path},
       .parameters = to_replace,
       .may_dry_run = true,
       .details =
           "On the disk's host, it takes a blank drive as disk add does. If the old disk is "
           "up, it is drained with full redundancy, and the command waits for that. Then it "
           "is released, dropped from the settings and forgotten. One that is out also hands "
           "on its journal. If the command is interrupted, repeat it. With a disk formatted "
           "by disk init it runs anywhere, and only begins the drain.",
       .example = "disk 101 replace /dev/sdd",
       .run = ReplaceDrive},
      {.pattern = "disk ID remove",
       .summary = "Release a disk's drive from its node, so that it can be pulled",
       .values = {id},
       .parameters = {{.word = "force",
                       .value = "yes",
                       .kind = Kind::kChoice,
                       .help = "Even if some chains have no other copy up: their I/O blocks.",
                       .choices = {"yes"}}},
       .details = "Its chains continue with one copy fewer; use softEject first to avoid that. The "
                  "disk returns with disk add or when its node restarts, unless it is forgotten "
                  "and not in --disks.",
       .example = "disk 101 remove",
       .run = RemoveDrive},
      {.pattern = "disk ID locate [WHAT]",
       .summary = "Switch the LED of a disk's bay, if its enclosure has one",
       .values = {id,
                  {.word = "WHAT",
                   .value = "WHAT",
                   .kind = Kind::kChoice,
                   .help = "on or off; default: on.",
                   .choices = {"on", "off"}}},
       .example = "disk 101 locate",
       .run = LocateDrive},
  };
}

}  // namespace storpool::cli
