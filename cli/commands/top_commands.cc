// top, dashboard: where the load is.

#include <algorithm>
#include <functional>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "cli/commands/commands.h"
#include "cli/commands/watch.h"
#include "lib/json/health.h"
#include "lib/server/config/settings.h"

namespace storpool::cli {
namespace {

constexpr uint64_t kTopRows = 15;  // fit a terminal of 24 lines

// A volume with its clients, or a disk with its node.
struct LoadRow {
  std::string name;
  std::string where;
  Rates rates;
  json::Json data;
};

struct Loads {
  std::vector<LoadRow> rows;
  uint64_t generation = 0;
};

absl::StatusOr<Loads> LoadsOfVolumes(Session& session) {
  const absl::StatusOr<TrafficListAnswer> answer = session.admin.Call(TrafficListRequest());
  if (!answer.ok()) return answer.status();
  Loads loads = {{}, answer->generation()};
  for (const TrafficListAnswer::OfVolume& volume : answer->volumes()) {
    if (volume.clients().empty()) continue;
    loads.rows.push_back({volume.name(),
                          absl::StrJoin(volume.clients(), " "),
                          volume.rates(),
                          {{"name", volume.name()}, {"clients", json::ArrayOf(volume.clients())}}});
  }
  return loads;
}

absl::StatusOr<Loads> LoadsOfDisks(Session& session) {
  const absl::StatusOr<DiskListAnswer> answer = DisksInDetail(session);
  if (!answer.ok()) return answer.status();
  Loads loads = {{}, answer->generation()};
  for (const DiskInfo& info : answer->disks()) {
    const Disk& disk = info.disk();
    if (disk.state() != Disk::UP) continue;
    loads.rows.push_back({absl::StrCat(disk.id()),
                          absl::StrCat(disk.node()),
                          info.rates(),
                          {{"id", disk.id()}, {"node", disk.node()}}});
  }
  return loads;
}

uint64_t MeasureOf(const Rates& rates, const std::string& by) {
  if (by == "latency") return std::max(rates.read_p99_us(), rates.write_p99_us());
  if (by == "throughput") return rates.read_bytes_per_second() + rates.written_bytes_per_second();
  return rates.reads_per_second() + rates.writes_per_second();
}

absl::StatusOr<Output> TopOnce(Session& session, const Arguments& arguments) {
  const bool of_disks = arguments.Has("disks");
  absl::StatusOr<Loads> loads = of_disks ? LoadsOfDisks(session) : LoadsOfVolumes(session);
  if (!loads.ok()) return loads.status();
  std::vector<LoadRow>& rows = loads->rows;
  const std::string by = arguments.Text("by");
  std::ranges::stable_sort(rows, std::greater(),
                           [&by](const LoadRow& row) { return MeasureOf(row.rates, by); });
  rows.resize(std::min(rows.size(), arguments.Has("count") ? arguments.Number("count") : kTopRows));

  constexpr Table::Align kRight = Table::Align::kRight;
  Table table({{of_disks ? "disk" : "volume"},
               {.title = of_disks ? "node" : "clients", .spare = 1},
               {"read IOPS", kRight},
               {"write IOPS", kRight},
               {"read/s", kRight},
               {"written/s", kRight},
               {"read p99 us", kRight},
               {"write p99 us", kRight}});
  json::Json data = json::Json::array();
  for (const auto& [name, where, rates, identity] : rows) {
    table.AddRow({name, where, absl::StrCat(rates.reads_per_second()),
                  absl::StrCat(rates.writes_per_second()), SizeCell(rates.read_bytes_per_second()),
                  SizeCell(rates.written_bytes_per_second()), absl::StrCat(rates.read_p99_us()),
                  absl::StrCat(rates.write_p99_us())});
    data.push_back(identity);
    data.back()["perSecond"] = json::JsonOf(rates);
  }
  return Output{.data = data,
                .generation = loads->generation,
                .table = table,
                .work_goes_on = true,
                .progress = table.Text(0)};
}

absl::StatusOr<Output> Top(Session& session, const Arguments& arguments) {
  const Options& options = session.options;
  const auto once = [&] { return TopOnce(session, arguments); };
  const bool is_interactive =
      session.world.out_is_terminal && options.form == Form::kPeople && !options.batch;
  return is_interactive && !options.watch ? Watch(once, session) : once();
}

absl::StatusOr<Output> ShowDashboardAddress(Session& session, const Arguments&) {
  const std::string address = session.world.Setting("STORPOOL_METADATA_METRICS");
  const std::string login =
      "Log in with any user name, and a token as the password. To create one:\n"
      "  storpoolctl token dashboard create role read\n"
      "With the role operate or admin, the dashboard also offers actions.\n";
  if (address.empty()) {
    return LocalOutput({{"url", nullptr}},
                       "This host's settings name no dashboard. On a metadata host, add to "
                       "/etc/storpool.conf:\n"
                       "  STORPOOL_METADATA_METRICS=127.0.0.1:7490\n"
                       "Restart its metadata daemon, and open "
                       "http://127.0.0.1:7490/ there.\n" +
                           login);
  }
  const std::string here = "//" + server::HostName() + ":";
  const std::string url = absl::StrReplaceAll(
      absl::StrCat(absl::StrContains(address, "://") ? "" : "http://", address, "/"),
      {{"//0.0.0.0:", here}, {"//[::]:", here}});
  return LocalOutput({{"url", url}}, absl::StrCat("Open ", url, "\n", login));
}

}  // namespace

std::vector<Command> TopCommands() {
  return {
      {.pattern = "top",
       .summary = "Show the busiest volumes or disks",
       .parameters = {{.word = "disks", .kind = Kind::kFlag, .help = "Show disks, not volumes."},
                      {.word = "by",
                       .value = "iops|throughput|latency",
                       .kind = Kind::kChoice,
                       .help = "The sort order; default: iops.",
                       .choices = {"iops", "throughput", "latency"}},
                      {.word = "count",
                       .value = "N",
                       .kind = Kind::kNumber,
                       .help = "The number of rows; default: 15.",
                       .min = 1}},
       .may_watch = true,
       .details = "On a terminal, or with --watch, it refreshes every second until interrupted. "
                  "Only the 100 volumes with the most IOPS are considered.",
       .example = "top disks by latency",
       .run = Top},
      {.pattern = "dashboard",
       .summary = "Show how to open the web dashboard",
       .details = "The address is this host's setting STORPOOL_METADATA_METRICS.",
       .run = ShowDashboardAddress},
  };
}

}  // namespace storpool::cli
