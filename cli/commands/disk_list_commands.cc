// disk list ..., disk ID info: what disks are.
#include <algorithm>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cli/commands/commands.h"
#include "cli/commands/scrub_commands.h"
#include "cli/output/table.h"
#include "cli/words/values.h"
#include "lib/base/fullness.h"
#include "lib/base/limits.h"
#include "lib/base/reasons.h"
#include "lib/base/size.h"
#include "lib/json/disks.h"

namespace storpool::cli {
namespace {

using Align = Table::Align;

std::string UsedCell(const DiskInfo& info) {
  if (info.usable_bytes() == 0) return "-";
  return absl::StrCat(UsedPercent(info.usable_bytes(), info.stored_bytes(), info.free_bytes()),
                      " %");
}

std::string EncryptionCell(const DiskInfo& info) {
  if (!info.device().encrypted()) return "no";
  return !info.has_keys() || info.keys().has_recovery_key() ? "yes" : "yes, without a recovery key";
}

bool Syncing(const DiskInfo& info) {
  return info.disk().state() == Disk::UP && info.chains_syncing() > 0;
}

// "up", "syncing", "opening", "locked", "down", "ejected"; then "softEject" if it is drained.
std::string StateOf(const DiskInfo& info) {
  std::string text =
      Syncing(info) ? "syncing" : absl::AsciiStrToLower(Disk::State_Name(info.disk().state()));
  if (info.has_opened_percent()) text = "opening";
  if (info.locked()) text = "locked";
  switch (info.disk().soft_eject()) {
    case Disk::SOFT_EJECT_ON:
      return text + " softEject";
    case Disk::SOFT_EJECT_PAUSED:
      return text + " softEject paused";
    default:
      return text;
  }
}

std::string ReasonOf(const DiskInfo& info) {
  if (Syncing(info)) {
    return absl::StrCat(info.chains_syncing(), " chains, ", FormatSize(info.syncing_bytes()),
                        " left");
  }
  return info.disk().state() == Disk::UP ? "" : info.disk().state_reason();
}

// Empty: it has none.
std::string NewRoomOf(const DiskInfo& info) {
  if (info.grown_bytes() == 0) return "";
  return absl::StrCat(FormatSize(info.grown_bytes()), "; restart node ", info.disk().node(),
                      " to use it");
}

// Empty: its drive does not say.
std::string HealthOf(const auto& drive) {
  const DriveHealth& health = drive.health();
  if (!drive.has_health()) return "";
  const std::string concerns = absl::StrJoin(health.concerns(), ", ");
  if (health.is_failing()) return concerns.empty() ? "failing" : "failing: " + concerns;
  return concerns.empty() ? "good" : concerns;
}

template <class Number>
std::string IfKnown(bool is_known, Number number, const char* unit) {
  return is_known ? absl::StrCat(number, unit) : "";
}

// What does not fit a table: lines below it.
std::string NotesOn(const DiskInfo& info) {
  const std::string disk = absl::StrCat("disk ", info.disk().id());
  const std::string reason = ReasonOf(info), new_room = NewRoomOf(info);
  const std::string progress = ProgressOf(info.scrub());
  if (info.has_opened_percent()) return absl::StrCat(disk, " is ", reason, "\n");
  return absl::StrCat(
      reason.empty() ? "" : absl::StrCat(disk, " is ", StateOf(info), ": ", reason, "\n"),
      info.rebuild_in_seconds() == 0
          ? ""
          : absl::StrCat("other disks take the chains of ", disk, " in ",
                         FormatSeconds(info.rebuild_in_seconds()), ", as far as they can\n"),
      new_room.empty() ? "" : absl::StrCat(disk, " has new space: ", new_room, "\n"),
      progress.empty() ? "" : absl::StrCat("scrub of ", disk, ": ", progress, "\n"),
      info.scrub().found() == 0
          ? ""
          : absl::StrCat("scrub of ", disk, ": ", ResultOf(info.scrub()), "\n"));
}

// The disks as a table; `row` makes the cells of one.
absl::StatusOr<Output> ListAs(const absl::StatusOr<DiskListAnswer>& disks,
                              std::vector<Table::Column> columns,
                              const std::function<std::vector<Cell>(const DiskInfo&)>& row) {
  if (!disks.ok()) return disks.status();
  Table table(std::move(columns));
  json::Json data = json::Json::object();
  std::string reasons;
  for (const DiskInfo& info : disks->disks()) {
    data[absl::StrCat(info.disk().id())] = json::JsonOf(info);
    table.AddRow(row(info));
    reasons += NotesOn(info);
  }
  return Output{.data = data, .generation = disks->generation(), .table = table, .text = reasons};
}

// Its size is known only while the disk is up.
Cell JournalCell(const DiskInfo& info) {
  if (info.has_journal()) return SizeCell(info.journal().size_bytes());
  return std::string(info.device().journal().empty() ? "" : "yes");
}

std::string JournalText(const DiskInfo& info) {
  const DiskJournal& journal = info.journal();
  if (!info.has_journal()) return info.device().journal();
  return absl::StrCat(info.device().journal(), ", ", FormatSize(journal.size_bytes()), ": index ",
                      FormatSize(journal.index_bytes()), ", to be copied ",
                      FormatSize(journal.queued_bytes()), journal.has_health() ? "; health " : "",
                      HealthOf(journal));
}

absl::StatusOr<Output> ListDisks(Session& session, const Arguments&) {
  return ListAs(session.admin.Call(DiskListRequest()),
                {{"disk", Align::kRight},
                 {"server", Align::kRight},
                 {"size", Align::kRight},
                 {"used", Align::kRight},
                 {"est.free", Align::kRight},
                 {"%", Align::kRight},
                 {.title = "chains", .align = Align::kRight, .spare = 1},
                 {"status", Align::kLeft, true},
                 {"reason", Align::kLeft, false, Table::Shown::kPrograms},
                 {"host"},
                 {"journal", Align::kRight}},
                [](const DiskInfo& info) -> std::vector<Cell> {
                  const Disk& disk = info.disk();
                  return {
                      absl::StrCat(disk.id()),
                      absl::StrCat(disk.node()),
                      SizeCell(disk.size_bytes()),
                      SizeCell(info.stored_bytes()),
                      SizeCell(info.free_bytes()),
                      UsedCell(info),
                      info.has_device() || info.chains() != 0 ? absl::StrCat(info.chains()) : "-",
                      StateOf(info),
                      ReasonOf(info),
                      info.host(),
                      JournalCell(info)};
                });
}

absl::StatusOr<Output> ListInfo(Session& session, const Arguments&) {
  return ListAs(DisksInDetail(session),
                {{"disk", Align::kRight},
                 {"server", Align::kRight},
                 {"class"},
                 {"groups", Align::kLeft, true},
                 {"description", Align::kLeft, true},
                 {"status", Align::kLeft, true},
                 {"path", Align::kLeft, false, Table::Shown::kAlways, 1},
                 {"model", Align::kLeft, true, Table::Shown::kAlways, 3},
                 {"serial", Align::kLeft, false, Table::Shown::kAlways, 2}},
                [](const DiskInfo& info) -> std::vector<Cell> {
                  const Disk& disk = info.disk();
                  return {absl::StrCat(disk.id()), absl::StrCat(disk.node()),
                          disk.device_class(),     absl::StrJoin(info.placement_groups(), " "),
                          disk.description(),      StateOf(info),
                          info.device().path(),    info.device().model(),
                          info.device().serial()};
                });
}

absl::StatusOr<Output> ListPerformance(Session& session, const Arguments&) {
  return ListAs(DisksInDetail(session),
                {{"disk", Align::kRight},
                 {"server", Align::kRight},
                 {.title = "class", .spare = 4},
                 {"reads", Align::kRight},
                 {.title = "read", .align = Align::kRight, .spare = 2},
                 {"writes", Align::kRight},
                 {.title = "written", .align = Align::kRight, .spare = 2},
                 {.title = "IOPS", .align = Align::kRight, .spare = 1},
                 {.title = "read us", .align = Align::kRight, .spare = 3},
                 {"read p99", Align::kRight},
                 {.title = "write us", .align = Align::kRight, .spare = 3},
                 {"write p99", Align::kRight}},
                [](const DiskInfo& info) -> std::vector<Cell> {
                  const Disk& disk = info.disk();
                  const Rates& now = info.rates();
                  const auto micros = [](uint32_t us) { return us == 0 ? "-" : absl::StrCat(us); };
                  return {absl::StrCat(disk.id()),
                          absl::StrCat(disk.node()),
                          disk.device_class(),
                          absl::StrCat(info.reads()),
                          SizeCell(info.read_bytes()),
                          absl::StrCat(info.writes()),
                          SizeCell(info.written_bytes()),
                          absl::StrCat(now.reads_per_second() + now.writes_per_second()),
                          micros(now.read_us()),
                          micros(now.read_p99_us()),
                          micros(now.write_us()),
                          micros(now.write_p99_us())};
                });
}

absl::StatusOr<Output> ShowDisk(Session& session, const Arguments& arguments) {
  const absl::StatusOr<DiskListAnswer> disks = DisksInDetail(session);
  if (!disks.ok()) return disks.status();
  const auto& all = disks->disks();
  const auto it = std::ranges::find_if(
      all, [&](const DiskInfo& info) { return info.disk().id() == arguments.Id("ID"); });
  if (it == all.end()) {
    return About({kinds::kDisk, arguments.Id("ID")},
                 absl::NotFoundError(absl::StrCat("there is no disk ", arguments.Id("ID"),
                                                  "; disk list shows all")));
  }
  const Disk& disk = it->disk();
  const DriveHealth& health = it->health();
  return Output{
      .data = json::JsonOf(*it),
      .generation = disks->generation(),
      .table = Table::Properties({
          {"disk", absl::StrCat(disk.id())},
          {"server", absl::StrCat(disk.node(), " ", it->node_name())},
          {"host", it->host()},
          {"class", disk.device_class()},
          {"description", disk.description()},
          {"status", StateOf(*it)},
          {"reason", ReasonOf(*it)},
          {"down since", FormatMoment(it->down_since_seconds())},
          {"groups", absl::StrJoin(it->placement_groups(), " ")},
          {"size", SizeCell(disk.size_bytes())},
          {"usable", SizeCell(it->usable_bytes())},
          {"used", SizeCell(it->stored_bytes())},
          {"est.free", SizeCell(it->free_bytes())},
          {"entries", absl::StrCat(it->entries())},
          {"chains", absl::StrCat(it->chains())},
          {"path", it->device().path()},
          {"journal", JournalText(*it)},
          {"encrypted", EncryptionCell(*it)},
          {"model", it->device().model()},
          {"serial", it->device().serial()},
          {"health", HealthOf(*it)},
          {"wear", IfKnown(health.has_wear_percent(), health.wear_percent(), " %")},
          {"media errors", IfKnown(health.has_media_errors(), health.media_errors(), "")},
          {"temperature",
           IfKnown(health.has_temperature_celsius(), health.temperature_celsius(), " C")},
          {"powered on", IfKnown(health.has_power_on_hours(), health.power_on_hours(), " h")},
          {"new room", NewRoomOf(*it)},
          {"scrub", ProgressOf(it->scrub())},
          {"scrubbed", ResultOf(it->scrub())},
      })};
}

}  // namespace

Parameter DiskIdParameter() {
  return {.word = "ID",
          .value = "ID",
          .kind = Kind::kNumber,
          .help = "0 to 4095; see disk list.",
          .max = kDiskIdMax};
}

std::vector<Command> DiskListCommands() {
  const Parameter id = DiskIdParameter();
  return {
      {.pattern = "disk list",
       .summary = "List the disks: size, usage, chains and state",
       .run = ListDisks},
      {.pattern = "disk list info",
       .summary = "List the disks: class, groups, path, serial",
       .run = ListInfo},
      {.pattern = "disk list performance",
       .summary = "List the disks: client IOPS, bytes transferred and latency",
       .details = "Counters start when the node starts, and each mirror counts a write. IOPS and "
                  "latency cover the last second. Latency is in microseconds, until a read is "
                  "verified or a write is durable on that disk.",
       .run = ListPerformance},
      {.pattern = "disk ID info", .summary = "Show one disk", .values = {id}, .run = ShowDisk},
  };
}

}  // namespace storpool::cli
