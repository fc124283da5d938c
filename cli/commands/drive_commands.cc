// disk add, disk ID replace, remove and locate: the drives of nodes that run.
#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/base/reasons.h"

namespace storpool::cli {
namespace {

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

absl::StatusOr<Output> ReplaceDrive(Session& session, const Arguments& arguments) {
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
  if (!added.ok()) return added.status();
  if (added->disk() == id)
    return OutputOf(*added, path, "its chains are being rebuilt from their mirrors");
  for (const std::string& group : old->placement_groups()) {
    SP_RETURN_IF_ERROR(PutInto(session, group, *added));
  }
  if (!is_up) {
    DiskForgetRequest forget;
    forget.set_disk(id);
    SP_RETURN_IF_ERROR(Then(session, forget, *added));
    return OutputOf(*added, path, absl::StrCat("disk ", id, " is forgotten"));
  }
  DiskUpdateRequest drain;
  drain.set_disk(id);
  drain.set_soft_eject(Disk::SOFT_EJECT_ON);
  SP_RETURN_IF_ERROR(Then(session, drain, *added));
  return OutputOf(*added, path,
                  absl::StrCat("data moves off disk ", id, ": after 'relocator status --watch', ",
                               "'disk ", id, " remove' and 'disk ", id, " forget'"));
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
  const Parameter path = {.word = "PATH",
                          .value = "PATH",
                          .kind = Kind::kPath,
                          .help =
                              "A disk formatted by disk init, on the node's machine. Prefer a "
                              "stable name from /dev/disk/by-id."};
  return {
      {.pattern = "disk add PATH",
       .summary = "Add a disk to a running node",
       .values = {path},
       .parameters = {{.word = "server",
                       .value = "ID",
                       .kind = Kind::kNumber,
                       .help = "The node; see service list.",
                       .required = true,
                       .max = kNodeIdMax}},
       .details = "The disk receives data once it is in a placementGroup. The node reopens it "
                  "after each restart, until the disk is forgotten.",
       .example = "disk add /dev/disk/by-id/wwn-0x5000c500a1b2c3d4 server 1",
       .run = AddDrive},
      {.pattern = "disk ID replace PATH",
       .summary = "Replace a disk with a new one on the same node and in the same groups",
       .values = {id, path},
       .details = "If the old disk is up, it is soft-ejected, so redundancy is kept. If it is out, "
                  "it is removed and forgotten, and the new disk may reuse its id.",
       .example = "disk 101 replace /dev/disk/by-id/wwn-0x5000c500a1b2c3d4",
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
