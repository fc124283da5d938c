// metadata forgotten, adopt, confirmRollback, keep, rescan: after a rollback or restore.
#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "cli/commands/keys.h"
#include "cli/words/values.h"
#include "lib/server/process/program.h"

namespace storpool::cli {
namespace {

absl::StatusOr<Output> ListForgotten(Session& session, const Arguments&) {
  const absl::StatusOr<ForgottenListAnswer> answer = session.admin.Call(ForgottenListRequest());
  if (!answer.ok()) return answer.status();
  Table table({{"name"},
               {"kind"},
               {"size", Table::Align::kRight},
               {"globalId"},
               {"onVolumeId", Table::Align::kRight},
               {"obstacle", Table::Align::kLeft, true}});
  json::Json data = json::Json::array();
  for (const ForgottenListAnswer::One& one : answer->volumes()) {
    const Volume& volume = one.volume();
    table.AddRow({volume.name(), volume.snapshot() ? "snapshot" : "volume",
                  SizeCell(volume.size_bytes()), volume.global_id(),
                  volume.on_volume() == 0 ? "-" : absl::StrCat(volume.on_volume()),
                  one.obstacle()});
    data.push_back({{"name", volume.name()},
                    {"id", volume.id()},
                    {"globalId", volume.global_id()},
                    {"snapshot", volume.snapshot()},
                    {"size", volume.size_bytes()},
                    {"onVolumeId", volume.on_volume()},
                    {"obstacle", one.obstacle()}});
  }
  return Output{.data = data, .generation = answer->generation(), .table = table};
}

absl::StatusOr<Output> AdoptForgotten(Session& session, const Arguments& arguments) {
  ForgottenAdoptRequest request;
  request.set_all(!arguments.Has("NAME"));
  request.set_name(arguments.Text("NAME"));
  request.set_rename(arguments.Text("rename"));
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> ConfirmRollback(Session& session, const Arguments&) {
  return ChangeOutput(session.admin.Call(RollbackConfirmRequest()));
}

// Both sides answer as this cluster, so only the named address is asked.
absl::StatusOr<Output> KeepSide(Session& session, const Arguments& arguments) {
  Options options = session.options;
  options.metadata = server::SplitAddresses(arguments.Text("ADDRESS"));
  if (options.metadata.size() != 1) return UsageError("name one metadata daemon, as HOST:PORT");
  options.names_metadata = true;
  if (!session.options.names_metadata && session.world.Setting("STORPOOL_TOKEN").empty()) {
    const auto cluster = ClusterFileOf(session.options, session.world);
    if (cluster.ok()) options.cluster = cluster->path;
  }
  RollbackConfirmRequest request;
  request.set_keep_this_side(true);
  return ChangeOutput(AdminOf(options, session.world).Call(request));
}

absl::StatusOr<Output> RescanDisks(Session& session, const Arguments&) {
  return ChangeOutput(session.admin.Call(MetadataRescanRequest()));
}

}  // namespace

std::vector<Command> RollbackCommands() {
  return {
      {.pattern = "metadata forgotten",
       .summary = "List volumes and snapshots that only the disks know",
       .details =
           "They were created after the state to which metadata was restored or rolled back. "
           "Their data is kept until you adopt and delete them.",
       .terms = {{"onVolumeId", "The id of the volume that this data belonged to."},
                 {"obstacle", "Why it cannot be adopted as it is."}},
       .run = ListForgotten},
      {.pattern = "metadata adopt NAME",
       .summary = "Make a forgotten volume or snapshot usable again",
       .values = {{.word = "NAME",
                   .value = "NAME",
                   .help = "Or ~globalId; see metadata forgotten."}},
       .parameters = {{.word = "rename", .value = "NEW", .help = "Adopt it under this name."}},
       .may_preview = true,
       .details = "It is attached again where it was attached. A snapshot loses its expiry date.",
       .example = "metadata adopt db rename db-recovered",
       .run = AdoptForgotten},
      {.pattern = "metadata adoptAll",
       .summary = "Adopt all forgotten volumes and snapshots",
       .may_preview = true,
       .details = "If a name is in use, nothing is adopted: adopt that one with rename first.",
       .run = AdoptForgotten},
      {.pattern = "metadata confirmRollback",
       .summary = "Resume snapshot expiry after a restore or rollback of metadata",
       .details =
           "Check snapshot list first: expiry dates that were extended after the older state "
           "have their old values again, and overdue snapshots are deleted.",
       .run = ConfirmRollback},
      {.pattern = "metadata keep ADDRESS",
       .summary = "Choose which of two metadata services continues",
       .values = {{.word = "ADDRESS",
                   .value = "HOST:PORT",
                   .help = "A daemon of the side to keep; see explain."}},
       .parameters = {{.word = "force",
                       .value = "yes",
                       .kind = Kind::kFlag,
                       .help = "Accept that volumes lose what was written on the other side.",
                       .required = true,
                       .choices = {"yes"}}},
       .details = "For when metadata from before a restore has come back, or metadata was restored "
                  "twice. The other side stops, its hosts join this one, and their copies are kept "
                  "aside. All sessions restart, unless the other side is the former one.",
       .example = "metadata keep 10.0.0.2:7480 force yes",
       .run = KeepSide},
      {.pattern = "metadata rescan",
       .summary = "Search the disks for volumes that a restore did not find",
       .parameters = {{.word = "force",
                       .value = "yes",
                       .kind = Kind::kFlag,
                       .help = "Accept that all sessions restart: requests in flight fail.",
                       .required = true,
                       .choices = {"yes"}}},
       .may_preview = true,
       .details = "Enters restore mode until every node has reported. Needed only if disks were "
                  "missing during a restore, or if it ran below feature level 4.",
       .example = "metadata rescan force yes",
       .run = RescanDisks},
  };
}

}  // namespace storpool::cli
