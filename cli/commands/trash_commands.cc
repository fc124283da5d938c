// trash ..., volume NAME undelete, mgmtConfig trashRetention.
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "cli/words/values.h"
#include "lib/base/size.h"

namespace storpool::cli {
namespace {

absl::StatusOr<Output> ListTrash(Session& session, const Arguments&) {
  const absl::StatusOr<TrashListAnswer> answer = session.admin.Call(TrashListRequest());
  if (!answer.ok()) return answer.status();
  Table table({{"volume"},
               {"globalId"},
               {.title = "size", .align = Table::Align::kRight, .spare = 1},
               {"stored", Table::Align::kRight},
               {.title = "template", .spare = 2},
               {.title = "deleted (UTC)", .may_break = true},
               {"purged in"}});
  json::Json data = json::Json::array();
  for (const TrashListAnswer::One& one : answer->volumes()) {
    const Volume& volume = one.volume();
    const int64_t deleted = volume.trash().deleted_seconds();
    const Cell left(FormatSeconds(one.left_seconds()), absl::StrCat(one.left_seconds()));
    table.AddRow({volume.name(), volume.global_id(), SizeCell(volume.size_bytes()),
                  one.has_stored_bytes() ? SizeCell(one.stored_bytes()) : Cell("-"),
                  volume.template_name(), Cell(FormatMoment(deleted), absl::StrCat(deleted)),
                  volume.trash().held() ? Cell("held") : left});
    data.push_back(
        {{"name", volume.name()},
         {"globalId", volume.global_id()},
         {"size", volume.size_bytes()},
         {"storedSize", one.has_stored_bytes() ? json::Json(one.stored_bytes()) : nullptr},
         {"templateName", volume.template_name()},
         {"deletionTimestamp", deleted},
         {"secondsLeft", one.left_seconds()},
         {"held", volume.trash().held()}});
  }
  return Output{.data = data,
                .generation = answer->generation(),
                .table = table,
                .text = answer->retention_seconds() == 0
                            ? "The trash is off; 'mgmtConfig trashRetention 24h' turns it on.\n"
                            : ""};
}

absl::StatusOr<Output> Undelete(Session& session, const Arguments& arguments) {
  VolumeUndeleteRequest request;
  request.set_name(arguments.Text("NAME"));
  request.set_rename(arguments.Text("rename"));
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> PurgeTrash(Session& session, const Arguments& arguments) {
  TrashPurgeRequest request;
  request.set_name(arguments.Text("NAME"));
  request.set_all(!arguments.Has("NAME"));
  if (request.all() && !Confirmed(session, "All volumes in the trash will be lost.")) {
    return Declined();
  }
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> ConfirmTrash(Session& session, const Arguments&) {
  return ChangeOutput(session.admin.Call(TrashConfirmRequest()));
}

absl::StatusOr<Output> SetTrashRetention(Session& session, const Arguments& arguments) {
  // An older metadata daemon would ignore the setting and answer OK.
  const absl::StatusOr<SettingsListAnswer> known = session.admin.Call(SettingsListRequest());
  if (!known.ok()) return known.status();
  if (!known->settings().has_trash_retention_seconds()) {
    return absl::UnimplementedError("the metadata daemon is too old for the trash; upgrade it");
  }
  const uint64_t seconds = arguments.Number("TIME");
  SettingsUpdateRequest request;
  request.mutable_settings()->set_trash_retention_seconds(seconds);
  absl::StatusOr<ChangeAnswer> answer = session.admin.Call(request);
  if (answer.ok() && seconds != 0) {
    answer->set_info("deleted volumes stay in the trash for " + FormatSeconds(seconds));
  }
  return ChangeOutput(answer);
}

}  // namespace

std::vector<Command> TrashCommands() {
  return {
      {.pattern = "volume NAME undelete",
       .summary = "Restore a deleted volume from the trash",
       .parameters = {{.word = "rename",
                       .value = "NEW",
                       .help = "Another name, if the former one is in use again."}},
       .details = "If several deleted volumes had this name, use ~ and the global id.",
       .example = "volume db1 undelete",
       .run = Undelete},
      {.pattern = "trash list",
       .summary = "List the deleted volumes that can be restored, oldest first",
       .terms = {{"stored", "Data written since its last snapshot, without replication."},
                 {"held", "Metadata was restored: not purged until trash confirm."}},
       .run = ListTrash},
      {.pattern = "trash purge NAME",
       .summary = "Delete a volume in the trash permanently",
       .example = "trash purge db1",
       .run = PurgeTrash},
      {.pattern = "trash purgeAll",
       .summary = "Delete all volumes in the trash permanently",
       .run = PurgeTrash},
      {.pattern = "trash confirm",
       .summary = "Resume automatic purging after a metadata restore",
       .details = "Undelete what you need first: expired volumes can be purged immediately.",
       .run = ConfirmTrash},
      {.pattern = "mgmtConfig trashRetention TIME",
       .summary = "Set how long deleted volumes stay in the trash",
       .values = {{.word = "TIME",
                   .value = "TIME",
                   .kind = Kind::kDuration,
                   .help = "Such as 24h; 0 turns the trash off."}},
       .details = "It applies to later deletions. When a disk is nearly full, the oldest volumes "
                  "are purged early. Needs feature level 4.",
       .example = "mgmtConfig trashRetention 24h",
       .run = SetTrashRetention},
  };
}

}  // namespace storpool::cli
