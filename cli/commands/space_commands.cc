// volume usedSpace, volume space, project space, snapshot space, snapshot changes: what is stored
// and where, what it costs, what a deletion would free.
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "lib/base/size.h"
#include "lib/json/volumes.h"

namespace storpool::cli {
namespace {

using Align = Table::Align;

// What is known of it, or of all, beside what it stores.
absl::StatusOr<VolumeListAnswer> NamedOrAll(Session& session, const std::string& name,
                                            bool snapshots) {
  if (name.empty()) {
    return snapshots ? session.admin.Call(SnapshotListRequest())
                     : session.admin.Call(VolumeListRequest());
  }
  VolumeInfoRequest request;
  request.set_name(name);
  request.set_snapshot(snapshots);
  absl::StatusOr<VolumeInfoAnswer> info = session.admin.Call(request);
  if (!info.ok()) return info.status();
  VolumeListAnswer one;
  *one.add_volumes() = *std::move(info);
  return one;
}

// As StorPool's VolumesSpace and SnapshotsSpace; null unless it is asked for.
absl::StatusOr<json::Json> DataOf(Session& session, const std::string& name, bool snapshots,
                                  const SpaceListAnswer& space) {
  if (session.options.form != Form::kJson) return json::Json();
  const absl::StatusOr<VolumeListAnswer> described = NamedOrAll(session, name, snapshots);
  if (!described.ok()) return described.status();
  return json::SpaceOf(*described, space);
}

absl::StatusOr<Output> ShowSpace(Session& session, const std::string& name, bool snapshots) {
  SpaceListRequest request;
  request.set_snapshots(snapshots);
  if (!name.empty()) request.add_names(name);
  const absl::StatusOr<SpaceListAnswer> answer = session.admin.Call(request);
  if (!answer.ok()) return answer.status();
  const absl::StatusOr<json::Json> data = DataOf(session, name, snapshots, *answer);
  if (!data.ok()) return data.status();
  Table table({{snapshots ? "snapshot" : "volume"},
               {"size", Align::kRight},
               {"stored", Align::kRight},
               {"used", Align::kRight},
               {"on disk", Align::kRight},
               {"globalId", Align::kLeft, false, Table::Shown::kPrograms}});
  uint64_t size = 0, stored = 0, used = 0, raw = 0;
  for (const SpaceListAnswer::One& one : answer->all()) {
    table.AddRow({one.name(), SizeCell(one.size_bytes()), SizeCell(one.stored_bytes()),
                  SizeCell(one.space_used_bytes()), SizeCell(one.raw_bytes()), one.global_id()});
    size += one.size_bytes();
    stored += one.stored_bytes();
    used += one.space_used_bytes();
    raw += one.raw_bytes();
  }
  const char* what = snapshots ? " snapshot" : " volume";
  table.AddTotals({absl::StrCat(answer->all_size(), what, answer->all_size() == 1 ? "" : "s"),
                   FormatSize(size), FormatSize(stored), FormatSize(used), FormatSize(raw), ""});
  return Output{.data = *data,
                .generation = answer->generation(),
                .table = table,
                .missing = answer->missing()};
}

absl::StatusOr<Output> Volumes(Session& session, const Arguments& arguments) {
  return ShowSpace(session, arguments.Text("NAME"), false);
}

absl::StatusOr<Output> Snapshots(Session& session, const Arguments& arguments) {
  return ShowSpace(session, arguments.Text("NAME"), true);
}

absl::StatusOr<Output> ShowHolders(Session& session, SpaceListRequest request) {
  request.set_explain(true);
  const absl::StatusOr<SpaceListAnswer> answer = session.admin.Call(request);
  if (!answer.ok()) return answer.status();
  if (!answer->explains()) {
    return absl::UnimplementedError(
        "metadata runs a release that cannot explain space; upgrade it, or see 'snapshot space'");
  }
  Table table({{"kind"},
               {"name"},
               {"stored", Align::kRight},
               {"deleting frees", Align::kRight},
               {"note", Align::kLeft, true}});
  json::Json data = json::Json::array();
  uint64_t stored = 0;
  for (const SpaceListAnswer::Holder& one : answer->holders()) {
    table.AddRow({one.kind(), one.name(), SizeCell(one.stored_bytes()), SizeCell(one.freed_bytes()),
                  one.note()});
    data.push_back({{"kind", one.kind()},
                    {"name", one.name()},
                    {"storedSize", one.stored_bytes()},
                    {"freedSize", one.freed_bytes()},
                    {"note", one.note()}});
    stored += one.stored_bytes();
  }
  table.AddTotals({"all", "", FormatSize(stored), "", ""});
  return Output{.data = data,
                .generation = answer->generation(),
                .table = table,
                .missing = answer->missing()};
}

absl::StatusOr<Output> HoldersOfVolume(Session& session, const Arguments& arguments) {
  SpaceListRequest request;
  request.add_names(arguments.Text("NAME"));
  return ShowHolders(session, request);
}

absl::StatusOr<Output> HoldersOfProject(Session& session, const Arguments& arguments) {
  SpaceListRequest request;
  request.set_project(arguments.Text("NAME"));
  return ShowHolders(session, request);
}

absl::StatusOr<Output> ChangedRanges(Session& session, const Arguments& arguments) {
  SnapshotChangesRequest request;
  request.set_snapshot(arguments.Text("NAME"));
  request.set_since(arguments.Text("since"));
  Table table({{"offset", Align::kRight}, {"size", Align::kRight}});
  json::Json data = json::Json::array();
  while (true) {
    const absl::StatusOr<SnapshotChangesAnswer> page = session.admin.Call(request);
    if (!page.ok()) return page.status();
    for (const SnapshotChangesAnswer::Range& range : page->ranges()) {
      table.AddRow({absl::StrCat(range.offset_bytes()), absl::StrCat(range.size_bytes())});
      data.push_back({{"offset", range.offset_bytes()}, {"size", range.size_bytes()}});
    }
    if (page->next_offset_bytes() >= page->size_bytes()) {
      return Output{.data = data, .generation = page->generation(), .table = table};
    }
    request.set_offset_bytes(page->next_offset_bytes());
  }
}

}  // namespace

std::vector<Command> SpaceCommands() {
  return {
      {.pattern = "volume usedSpace",
       .summary = "Show the current space usage of each volume",
       .details = "stored: data written since the last snapshot. used: including data inherited "
                  "from snapshots and parents. on disk: stored, with all copies. Run fstrim in the "
                  "guest to release the space of deleted files.",
       .run = Volumes},
      {.pattern = "volume NAME usedSpace",
       .summary = "Show the current space usage of one volume",
       .run = Volumes},
      {.pattern = "volume NAME space",
       .summary = "Show what holds a volume's space, and what deleting each snapshot would free",
       .details = "Lists the volume, its snapshots and its parents, also deleted ones, with what "
                  "still needs them. Sizes are without replication.",
       .run = HoldersOfVolume},
      {.pattern = "project NAME space",
       .summary = "Show what holds a project's space, and what deleting each part would free",
       .run = HoldersOfProject},
      {.pattern = "snapshot space",
       .summary = "Show what each snapshot stores, and what deleting it would free",
       .details = "stored: data written since the previous snapshot. used: space freed by deleting "
                  "only this snapshot.",
       .run = Snapshots},
      {.pattern = "snapshot NAME space",
       .summary = "Show what one snapshot stores, and what deleting it would free",
       .run = Snapshots},
      {.pattern = "snapshot NAME changes",
       .summary = "List where a snapshot holds data, or differs from an older one",
       .parameters =
           {{.word = "since",
             .value = "SNAPSHOT",
             .help =
                 "An ancestor to compare with; by default all ranges that hold data are listed."}},
       .details = "Prints byte ranges for incremental backups. Everything else equals the older "
                  "snapshot, or is zero. Ranges rewritten with identical data are listed too.",
       .example = "snapshot tuesday changes since monday",
       .run = ChangedRanges},
  };
}

}  // namespace storpool::cli
