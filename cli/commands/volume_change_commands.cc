// volume NAME create, update, delete, freeze, revert, rebase.
#include <utility>

#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "cli/commands/policy.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/control/released_texts.h"
#include "lib/json/volumes.h"

namespace storpool::cli {
namespace {

constexpr std::string_view kBase = "base";  // of a rebase: no parent at all

// For a command that adds a parent to a row: metadata itself waits only some seconds for room in
// it.
template <class Request>
absl::StatusOr<api::AnswerOf<Request>> CallAwaitingMerges(Session& session,
                                                          const Request& request) {
  while (true) {
    absl::StatusOr<api::AnswerOf<Request>> answer = session.admin.Call(request);
    if (ApiErrorOf(answer.status()).reason() != reasons::kAwaitsMerge) return answer;
    session.world.err << answer.status().message() << "\n";
    SP_ASSIGN_OR_RETURN(const TaskListAnswer work, session.admin.Call(TaskListRequest()));
    for (const Task& task : work.tasks()) {
      if (task.kind() != "merge") continue;
      session.world.err << "merging " << task.name() << ": " << task.completed() << " of "
                        << task.all() << " chunks\n";
    }
  }
}

VolumeCreateRequest CreateRequest(const Arguments& arguments) {
  VolumeCreateRequest request;
  request.set_name(arguments.Text("NAME"));
  request.set_size_bytes(arguments.Number("size"));
  request.set_template_name(arguments.Text("template"));
  request.set_parent(arguments.Text("parent"));
  request.set_base_on(arguments.Text("baseOn"));
  request.set_replication(arguments.Id("replication"));
  request.set_place_all(arguments.Text("placeAll"));
  request.set_place_head(arguments.Text("placeHead"));
  request.set_place_tail(arguments.Text("placeTail"));
  if (const auto limits = GivenLimits(arguments)) *request.mutable_limits() = *limits;
  TakeTags(arguments, *request.mutable_tags());
  return request;
}

VolumeUpdateRequest VolumeChangeOf(const Arguments& arguments) {
  VolumeUpdateRequest request;
  request.set_name(arguments.Text("NAME"));
  if (arguments.Has("rename")) request.set_rename(arguments.Text("rename"));
  if (arguments.Has("size")) request.set_size_bytes(arguments.Number("size"));
  request.set_size_add_bytes(arguments.Number("sizeAdd"));
  request.set_shrink_ok(arguments.Has("shrinkOk"));
  if (arguments.Has("template")) request.set_template_name(arguments.Text("template"));
  if (arguments.Has("replication")) request.set_replication(arguments.Id("replication"));
  if (arguments.Has("placeAll")) request.set_place_all(arguments.Text("placeAll"));
  if (arguments.Has("placeHead")) request.set_place_head(arguments.Text("placeHead"));
  if (arguments.Has("placeTail")) request.set_place_tail(arguments.Text("placeTail"));
  if (const auto limits = GivenLimits(arguments)) *request.mutable_limits() = *limits;
  TakeTags(arguments, *request.mutable_tags());
  return request;
}

absl::StatusOr<Output> MakeVolume(Session& session, const Arguments& arguments) {
  if (arguments.Has("parent") && arguments.Has("baseOn")) {
    return UsageError("\"parent\" and \"baseOn\" are mutually exclusive");
  }
  const absl::StatusOr<VolumeCreateAnswer> answer =
      CallAwaitingMerges(session, CreateRequest(arguments));
  if (!answer.ok()) return answer.status();
  return Output{.data = json::JsonOf(*answer),
                .generation = answer->generation(),
                .text = absl::StrCat("OK\nvolume ", answer->name(), " is ~", answer->global_id(),
                                     "\n", answer->info(), answer->info().empty() ? "" : "\n")};
}

absl::StatusOr<Output> ChangeVolume(Session& session, const Arguments& arguments) {
  if (arguments.Has("size") && arguments.Has("sizeAdd")) {
    return UsageError("\"size\" and \"sizeAdd\" are mutually exclusive");
  }
  return ChangeOutput(CallAwaitingMerges(session, VolumeChangeOf(arguments)));
}

// Without create or update: whichever it is.
absl::StatusOr<Output> MakeOrChangeVolume(Session& session, const Arguments& arguments) {
  VolumeInfoRequest request;
  request.set_name(arguments.Text("NAME"));
  request.set_snapshot(false);
  const absl::StatusOr<VolumeInfoAnswer> there = session.admin.Call(request);
  const bool only_create = arguments.Has("parent") || arguments.Has("baseOn");
  const bool only_update =
      arguments.Has("rename") || arguments.Has("sizeAdd") || arguments.Has("shrinkOk");
  if (there.ok()) {
    if (!only_create) return ChangeVolume(session, arguments);
    return UsageError(absl::StrCat("there is a ", request.name(),
                                   " already; \"parent\" and \"baseOn\" are for new volumes"));
  }
  const bool missing = ApiErrorOf(there.status()).name() == "objectDoesNotExist";
  if (!missing || only_update) return there.status();
  const bool enough = arguments.Has("template") || arguments.Has("size") ||
                      arguments.Has("replication") || only_create;
  // "volume db7 tag a=b" with a wrong name makes nothing.
  return enough ? MakeVolume(session, arguments) : there.status();
}

absl::StatusOr<Output> RemoveVolume(Session& session, const Arguments& arguments) {
  VolumeDeleteRequest request;
  request.set_name(arguments.Text("NAME"));
  request.set_skip_trash(arguments.Has("skipTrash"));
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> Freeze(Session& session, const Arguments& arguments) {
  VolumeFreezeRequest request;
  request.set_name(arguments.Text("NAME"));
  if (absl::Status s = TakeExpiry(arguments, request); !s.ok()) return s;
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> Revert(Session& session, const Arguments& arguments) {
  VolumeRevertRequest request;
  request.set_name(arguments.Text("NAME"));
  request.set_to_snapshot(arguments.Text("SNAPSHOT"));
  request.set_revert_size(arguments.Has("revertSize"));
  return ChangeOutput(CallAwaitingMerges(session, request));
}

absl::StatusOr<Output> CancelMove(Session& session, const Arguments& arguments) {
  VolumeUpdateRequest request;
  request.set_name(arguments.Text("NAME"));
  request.set_cancel_move(true);
  request.set_discard_writes(arguments.Has("discardWrites"));
  const std::string loss = absl::StrCat("All writes to ", request.name(),
                                        " since it moved to the lost place will be lost.");
  if (request.discard_writes() && !Confirmed(session, loss)) return Declined();
  const absl::StatusOr<ChangeAnswer> answer = CallAwaitingMerges(session, request);
  // Older metadata passes over the field.
  if (answer.ok() && control::HasChangedNothing(answer->info())) {
    return absl::UnimplementedError(
        "metadata runs a release that cannot cancel moves; upgrade it, or move the volume back");
  }
  return ChangeOutput(answer);
}

absl::StatusOr<Output> Rebase(Session& session, const Arguments& arguments, bool snapshot) {
  VolumeRebaseRequest request;
  request.set_name(arguments.Text("NAME"));
  const std::string parent = arguments.Text("SNAPSHOT");
  if (parent != kBase) request.set_parent(parent);
  request.set_snapshot(snapshot);
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> RebaseVolume(Session& session, const Arguments& arguments) {
  return Rebase(session, arguments, false);
}

absl::StatusOr<Output> RebaseSnapshot(Session& session, const Arguments& arguments) {
  return Rebase(session, arguments, true);
}

Parameter ReuseServer() {
  return {.word = "reuseServer",
          .kind = Kind::kFlag,
          .help = "Accepted for StorPool compatibility; it has no effect on placement."};
}

// Of create and update both, with help of their own.
std::vector<Parameter> VolumeParameters(std::string_view size, const PlacementHelp& placement) {
  return Joined({{{.word = "size", .value = "SIZE", .kind = Kind::kSize, .help = size},
                  {.word = "template",
                   .value = "TEMPLATE",
                   .help = "Sets replication, placement and limits; see template list."}},
                 PlacementParameters(placement),
                 LimitParameters(),
                 {TagParameter(), ReuseServer()}});
}

std::vector<Parameter> OnlyCreate() {
  return {
      {.word = "parent", .value = "SNAPSHOT", .help = "Create an instant clone of this snapshot."},
      {.word = "baseOn",
       .value = "VOLUME",
       .help = "Create a clone of this volume's current contents."}};
}

std::vector<Parameter> OnlyVolumeChange() {
  return {{.word = "rename", .value = "NEW", .help = "The new name."},
          {.word = "sizeAdd",
           .value = "SIZE",
           .kind = Kind::kSize,
           .help = "Grow the volume by this much."},
          {.word = "shrinkOk",
           .kind = Kind::kFlag,
           .help = "Allow shrinking; data beyond the new size is permanently lost."}};
}

Command CancelMoveCommand() {
  return {.pattern = "volume NAME cancelMove",
          .summary = "Return a volume to where its unfinished move began; it may be in use",
          .parameters =
              {{.word = "discardWrites",
                .value = "yes",
                .kind = Kind::kChoice,
                .help = "For a lost destination: discards all writes since the volume moved there. "
                        "First run 'detach volume NAME all force yes'.",
                .choices = {"yes"}}},
          .details =
              "Only what was written since the move began is copied back. The older data "
              "stays in a transient snapshot until the volume is rebased or moved. Needs "
              "feature level 5.",
          .run = CancelMove};
}

Command RebaseCommand(std::string_view pattern, std::string_view what, std::string_view details,
                      absl::StatusOr<Output> (*run)(Session&, const Arguments&)) {
  return {.pattern = pattern,
          .summary = what,
          .values = {{.word = "SNAPSHOT",
                      .value = "SNAPSHOT",
                      .help = "Only base (the default) is supported: independent of all parents.",
                      .choices = {kBase}}},
          .details = details,
          .run = run};
}

}  // namespace

std::vector<Command> VolumeChangeCommands() {
  return {
      {.pattern = "volume NAME create",
       .summary = "Create a volume",
       .parameters = Joined(
           {VolumeParameters(
                "A multiple of 512 bytes, such as 100G; default: the parent's or the template's.",
                kOfNewVolume),
            OnlyCreate()}),
       .details = "Omitted parameters come from the template or parent. NAME must be unused, and "
                  "has up to 199 letters, digits and the characters _ - . "
                  ":",
       .example = "volume db1 create size 100G template hybrid",
       .run = MakeVolume},
      {.pattern = "volume NAME update",
       .summary = "Resize, rename or change a volume; it may be in use",
       .parameters = Joined({VolumeParameters("A multiple of 512 bytes, such as 100G; default: "
                                              "unchanged. Shrinking needs shrinkOk.",
                                              kOfVolume),
                             OnlyVolumeChange()}),
       .wants_parameter = true,
       .details = "Omitted parameters are unchanged. Limits apply immediately. Another "
                  "template or placement moves the volume: its data is copied in the background, "
                  "and task list shows the progress.",
       .example = "volume db1 update size 200G iops 5000",
       .run = ChangeVolume},
      {.pattern = "volume NAME",
       .summary = "Update a volume, or create it if it does not exist",
       .parameters = Joined({VolumeParameters("A multiple of 512 bytes, such as 100G.", kOfEither),
                             OnlyCreate(), OnlyVolumeChange()}),
       .wants_parameter = true,
       .details = "StorPool's short form, with the defaults of create or update. Prefer the "
                  "explicit commands.",
       .example = "volume db1 rename db2",
       .run = MakeOrChangeVolume},
      {.pattern = "volume NAME delete NAME",
       .summary = "Delete a volume and all its data; repeat its name to confirm",
       .parameters = {{.word = "skipTrash",
                       .kind = Kind::kFlag,
                       .help = "Delete it permanently, even if the trash is on."}},
       .details = "The volume must be detached. Its snapshots are kept. If the trash is on, "
                  "undelete restores it.",
       .example = "volume db1 delete db1",
       .run = RemoveVolume},
      {.pattern = "volume NAME freeze",
       .summary = "Convert a volume into a snapshot of the same name",
       .parameters = ExpiryParameters(),
       .details = "The volume must be detached.",
       .run = Freeze},
      CancelMoveCommand(),
      {.pattern = "volume NAME revert SNAPSHOT",
       .summary = "Roll a volume back to one of its snapshots, discarding later writes",
       .parameters = {{.word = "revertSize",
                       .kind = Kind::kFlag,
                       .help = "Also restore the size that it had then."}},
       .details = "The volume must be detached.",
       .example = "volume db1 revert db1-monday",
       .run = Revert},
      RebaseCommand(
          "volume NAME rebase [SNAPSHOT]", "Make a volume independent of its parents",
          "Copies the inherited data in the background; follow progress with volume status "
          "--watch. Its snapshots keep their contents; below feature level 6, delete them first.",
          RebaseVolume),
      RebaseCommand("snapshot NAME rebase [SNAPSHOT]", "Make a snapshot independent of its parents",
                    "The volume and snapshots that share its history become independent too. Needs "
                    "feature level 6.",
                    RebaseSnapshot),
  };
}

}  // namespace storpool::cli
