// volume status: how volumes and snapshots are, what they hold, what is being done about them.
#include <map>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "cli/commands/commands.h"
#include "cli/commands/policy.h"
#include "lib/base/size.h"
#include "lib/json/volumes.h"

namespace storpool::cli {
namespace {

using Align = Table::Align;
using Shown = Table::Shown;

struct Space {
  std::map<std::string, SpaceListAnswer::One> by_id;
  std::string missing;

  // Null if nobody has counted it.
  const SpaceListAnswer::One* Of(const VolumeStatus& status) const {
    const auto it = by_id.find(status.global_id());
    return it == by_id.end() ? nullptr : &it->second;
  }
};

// What they hold. Metadata asks the nodes for it, which takes a moment.
absl::StatusOr<Space> SpaceOf(Session& session, const VolumeStatusRequest& of) {
  Space space;
  for (const bool snapshots : {false, true}) {
    if (of.has_snapshot() && of.snapshot() != snapshots) continue;
    SpaceListRequest request;
    request.set_snapshots(snapshots);
    if (!of.name().empty()) request.add_names(of.name());
    const absl::StatusOr<SpaceListAnswer> answer = session.admin.Call(request);
    // An older metadata daemon counts nothing.
    if (absl::IsUnimplemented(answer.status())) return space;
    if (!answer.ok()) return answer.status();
    for (const SpaceListAnswer::One& one : answer->all()) space.by_id[one.global_id()] = one;
    if (!answer->missing().empty()) space.missing = answer->missing();
  }
  return space;
}

std::string Flags(const VolumeStatus& status) {
  return absl::StrCat(status.snapshot() ? "S" : "", status.chains_degraded() > 0 ? "D" : "",
                      status.migrating() ? "M" : "");
}

// "deleting 45 %".
std::string WorkText(const VolumeStatus& status) {
  if (status.work().empty()) return "";
  if (status.work_all() == 0) return status.work();
  return absl::StrCat(status.work(), " ", status.work_done() * 100 / status.work_all(), " %");
}

struct Sums {
  uint64_t size = 0, stored = 0, raw = 0, syncing = 0;
  int all = 0, up = 0;
};

struct Summary {
  Sums volumes, snapshots;
  uint32_t chains_to_move = 0;
  std::string moves_wait_for;  // why none of them moves, or empty
  std::string work;            // of each that has some
  std::string reasons;         // lines
  bool goes_on = false;

  int All() const { return volumes.all + snapshots.all; }
  int Up() const { return volumes.up + snapshots.up; }

  void Add(const VolumeStatus& status, const SpaceListAnswer::One* held) {
    Sums& sums = status.snapshot() ? snapshots : volumes;
    sums.size += status.size_bytes();
    sums.syncing += status.syncing_bytes();
    ++sums.all;
    if (status.status() == "up") ++sums.up;
    if (held != nullptr) {
      sums.stored += held->stored_bytes();
      sums.raw += held->raw_bytes();
    }
    chains_to_move += status.chains_to_move();
    if (!status.work().empty()) absl::StrAppend(&work, "; ", status.name(), " ", WorkText(status));
    if (!status.reason().empty()) {
      absl::StrAppend(&reasons, status.name(), ": ", status.reason(), "\n");
    }
    goes_on = goes_on || status.chains_syncing() > 0 || !status.work().empty();
  }

  std::string Progress() const {
    const uint64_t syncing = volumes.syncing + snapshots.syncing;
    std::string text = absl::StrCat(Up(), " of ", All(), " up");
    if (syncing > 0) absl::StrAppend(&text, "; syncing, ", FormatSize(syncing), " left");
    if (chains_to_move > 0) absl::StrAppend(&text, "; ", chains_to_move, " chains to move");
    if (!moves_wait_for.empty()) absl::StrAppend(&text, ", blocked: ", moves_wait_for);
    return text + work;
  }
};

std::string AllocatedPercent(uint64_t stored, uint64_t size) {
  return size == 0 ? "-"
                   : absl::StrFormat("%.1f %%", 100.0 * static_cast<double>(stored) /
                                                    static_cast<double>(size));
}

Table StatusTable() {
  return Table({{"volume"},
                {.title = "size", .align = Align::kRight, .spare = 1},
                {.title = "rdnd.", .align = Align::kRight, .spare = 5},
                {.title = "tags", .may_break = true, .spare = 8},
                {.title = "alloc %", .align = Align::kRight, .spare = 7},
                {.title = "stored", .align = Align::kRight, .spare = 3},
                {.title = "on disk", .align = Align::kRight, .spare = 6},
                {.title = "syncing", .align = Align::kRight, .spare = 2},
                {"missing", Align::kLeft, true},
                {"status"},
                {.title = "work", .may_break = true},
                {"flags"},
                {.title = "drives down", .may_break = true},
                {"globalId", Align::kLeft, false, Shown::kPrograms},
                {"reason", Align::kLeft, false, Shown::kPrograms}});
}

void AddRow(const VolumeStatus& status, const SpaceListAnswer::One* held, Table& table) {
  Cell allocated = "-", stored = "-", raw = "-";
  if (held != nullptr) {
    allocated = AllocatedPercent(held->stored_bytes(), status.size_bytes());
    stored = SizeCell(held->stored_bytes());
    raw = SizeCell(held->raw_bytes());
  }
  table.AddRow({status.name(), SizeCell(status.size_bytes()), absl::StrCat(status.replication()),
                TagsText(status.tags()), allocated, stored, raw,
                status.syncing_bytes() == 0 ? Cell("-", "0") : SizeCell(status.syncing_bytes()),
                absl::StrJoin(status.missing_disks(), " "), status.status(), WorkText(status),
                Flags(status), absl::StrJoin(status.down_disks(), " "), status.global_id(),
                status.reason()});
}

void AddTotals(const std::string& what, const Sums& sums, bool counted, Table& table) {
  table.AddTotals({absl::StrCat(sums.all, " ", what, sums.all == 1 ? "" : "s"),
                   FormatSize(sums.size), "", "",
                   counted ? AllocatedPercent(sums.stored, sums.size) : "-",
                   counted ? FormatSize(sums.stored) : "-", counted ? FormatSize(sums.raw) : "-",
                   sums.syncing == 0 ? "-" : FormatSize(sums.syncing), "",
                   absl::StrCat(sums.up, " up"), "", "", "", "", ""});
}

std::vector<Term> Terms() {
  return {
      {"alloc %", "Stored data as a percentage of the size."},
      {"stored", "Data written since the last snapshot."},
      {"on disk", "Stored, with all copies."},
      {"syncing", "Estimated data left to resync."},
      {"missing", "Disks that are down; I/O continues without them."},
      {"status up", "All copies are available."},
      {"status degraded", "Some data has fewer copies than configured."},
      {"status syncing", "A disk is receiving the writes it missed."},
      {"status up soon", "Chains are changing members, or their nodes have just fallen silent."},
      {"status down", "I/O is blocked, waiting for disks that are down."},
      {"work", "Background work (deleting or filling) and its progress."},
      {"flags", "S snapshot, D decreased redundancy, M migrating."},
      {"drives down", "Disks that are down and block I/O."}};
}

absl::StatusOr<Output> Status(Session& session, const VolumeStatusRequest& request, bool quick) {
  const absl::StatusOr<VolumeStatusAnswer> answer = session.admin.Call(request);
  if (!answer.ok()) return answer.status();
  absl::StatusOr<Space> space = Space();
  if (!quick) space = SpaceOf(session, request);
  if (!space.ok()) return space.status();
  Table table = StatusTable();
  json::Json data = json::Json::array();
  Summary summary;
  for (const VolumeStatus& status : answer->volumes()) {
    const SpaceListAnswer::One* held = space->Of(status);
    data.push_back(json::JsonOf(status, held));
    summary.Add(status, held);
    AddRow(status, held, table);
  }
  if (summary.chains_to_move > 0) summary.moves_wait_for = answer->moves_wait_for();
  const bool counted = !space->by_id.empty();
  const Sums &volumes = summary.volumes, &snapshots = summary.snapshots;
  if (volumes.all > 0 || snapshots.all == 0) AddTotals("volume", volumes, counted, table);
  if (snapshots.all > 0) AddTotals("snapshot", snapshots, counted, table);
  return Output{.data = data,
                .generation = answer->generation(),
                .table = table,
                .text = summary.reasons,
                .missing = space->missing,
                .work_goes_on = summary.goes_on ||
                                (summary.chains_to_move > 0 && summary.moves_wait_for.empty()),
                .all_well = summary.Up() == summary.All() && summary.chains_to_move == 0,
                .progress = summary.Progress()};
}

absl::StatusOr<Output> OfAll(Session& session, const Arguments&) {
  return Status(session, VolumeStatusRequest(), session.options.watch);
}

absl::StatusOr<Output> Quick(Session& session, const Arguments&) {
  return Status(session, VolumeStatusRequest(), true);
}

absl::StatusOr<Output> OfOne(Session& session, const Arguments& arguments, bool snapshot) {
  VolumeStatusRequest request;
  request.set_name(arguments.Text("NAME"));
  request.set_snapshot(snapshot);
  return Status(session, request, session.options.watch);
}

absl::StatusOr<Output> OfVolume(Session& session, const Arguments& arguments) {
  return OfOne(session, arguments, false);
}

absl::StatusOr<Output> OfSnapshot(Session& session, const Arguments& arguments) {
  return OfOne(session, arguments, true);
}

}  // namespace

std::vector<Command> VolumeStatusCommands() {
  return {
      {.pattern = "volume status",
       .summary = "Show the state and space usage of volumes and snapshots",
       .may_watch = true,
       .details = "Notes below the table explain each volume that is not up. With --watch the exit "
                  "code is 0 once all volumes are up and correctly placed, and 4 if background "
                  "work ends before that.",
       .terms = Terms(),
       .run = OfAll},
      {.pattern = "volume quickStatus",
       .summary = "Show the state of volumes and snapshots, without computing space usage",
       .may_watch = true,
       .run = Quick},
      {.pattern = "volume NAME status",
       .summary = "Show the state of one volume",
       .may_watch = true,
       .run = OfVolume},
      {.pattern = "snapshot NAME status",
       .summary = "Show the state of one snapshot",
       .may_watch = true,
       .run = OfSnapshot},
  };
}

}  // namespace storpool::cli
