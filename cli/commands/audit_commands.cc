// audit list: merges the audit logs of all metadata daemons, each of which wrote while it led.
#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/time/civil_time.h"
#include "cli/commands/commands.h"

namespace storpool::cli {
namespace {

constexpr uint64_t kAuditEntriesDefault = 50;

struct AuditFilter {
  uint64_t count = kAuditEntriesDefault;
  std::string since;  // in the log's format, which sorts as text
  std::string text;   // escaped as in a logged request
};

std::string AuditText(const json::Json& entry, const char* field) {
  const auto it = entry.find(field);
  return it != entry.end() && it->is_string() ? it->get<std::string>() : "";
}

// Appends one entry for each request, newest first. A request has two lines: "asked", then its
// result. The first stands alone if the request still runs or its daemon died.
absl::Status ReadAuditLog(AdminClient admin, const std::string& address, const AuditFilter& filter,
                          std::vector<json::Json>& entries) {
  std::multiset<std::string> ended;
  uint64_t count = 0;
  AuditListRequest request;
  do {
    const absl::StatusOr<AuditListAnswer> page = admin.Call(request);
    if (!page.ok()) return page.status();
    for (const std::string& line : page->lines()) {
      absl::StatusOr<json::Json> entry = json::ParseJson(line);
      if (!entry.ok() || !entry->is_object()) continue;  // truncated by a power cut
      if (AuditText(*entry, "time") < filter.since) continue;
      std::string identity;
      for (const char* field : {"who", "from", "says", "command", "request"}) {
        absl::StrAppend(&identity, AuditText(*entry, field), "\n");
      }
      if (!absl::StrContains(identity, filter.text)) continue;
      if (AuditText(*entry, "result") != "asked") {
        ended.insert(identity);
      } else if (ended.extract(identity)) {
        continue;
      }
      (*entry)["metadata"] = address;
      entries.push_back(*std::move(entry));
      if (++count == filter.count) return absl::OkStatus();
    }
    request.set_page(page->next_page());
  } while (!request.page().empty());
  return absl::OkStatus();
}

AuditFilter AuditFilterOf(const Arguments& arguments) {
  AuditFilter filter;
  if (arguments.Has("since")) {
    const auto seconds = static_cast<int64_t>(arguments.Number("since"));
    filter.since = absl::FormatCivilTime(absl::CivilSecond(1970) + seconds);
    filter.count = UINT64_MAX;
  }
  if (arguments.Has("count")) filter.count = arguments.Number("count");
  filter.text = absl::CEscape(arguments.Text("match"));
  return filter;
}

Table AuditTable(const std::vector<json::Json>& entries) {
  Table table({{.title = "time (UTC)", .may_break = true},
               {.title = "who", .may_break = true},
               {.title = "from", .spare = 2},
               {.title = "says", .may_break = true, .spare = 1},
               {"command"},
               {.title = "request", .may_break = true},
               {"result"},
               {.title = "error", .shown = Table::Shown::kPrograms},
               {.title = "metadata", .shown = Table::Shown::kPrograms}});
  std::set<std::string> seen;
  for (json::Json entry : entries) {
    const std::string id = AuditText(entry, "id");
    if (!id.empty() && !seen.insert(id + AuditText(entry, "request")).second) {
      entry["result"] = AuditText(entry, "result") + " (resent)";
    }
    const std::string time = AuditText(entry, "time");
    std::vector<Cell> cells = {Cell(absl::StrReplaceAll(time, {{"T", " "}, {"Z", ""}}), time)};
    for (const char* field :
         {"who", "from", "says", "command", "request", "result", "error", "metadata"}) {
      cells.emplace_back(AuditText(entry, field));
    }
    table.AddRow(std::move(cells));
  }
  return table;
}

absl::StatusOr<Output> ListAudit(Session& session, const Arguments& arguments) {
  const absl::StatusOr<MetadataStatusAnswer> status = session.admin.Call(MetadataStatusRequest());
  if (!status.ok()) return status.status();
  const AuditFilter filter = AuditFilterOf(arguments);
  // Within one second, the leader's entries are the newest.
  std::vector daemons(status->daemons().begin(), status->daemons().end());
  std::ranges::stable_partition(daemons, &MetadataStatusAnswer::Daemon::leads);
  std::vector<json::Json> entries;
  bool complete = true;
  for (const MetadataStatusAnswer::Daemon& daemon : daemons) {
    // A single daemon may listen on a wildcard address.
    const AdminClient admin =
        daemons.size() == 1 ? session.admin : session.admin.At(daemon.address());
    const absl::Status read = daemon.runs() ? ReadAuditLog(admin, daemon.address(), filter, entries)
                                            : absl::UnavailableError("it is down; start it");
    if (read.ok()) continue;
    if (daemon.leads()) return read;
    complete = false;
    session.world.err << "Warning: the entries of the metadata daemon at " << daemon.address()
                      << " are missing: " << read.message() << "\n";
  }
  std::ranges::reverse(entries);
  std::ranges::stable_sort(entries, {},
                           [](const json::Json& one) { return AuditText(one, "time"); });
  const auto shown = static_cast<ptrdiff_t>(std::min<uint64_t>(entries.size(), filter.count));
  entries.erase(entries.begin(), entries.end() - shown);
  return Output{.data = json::ArrayOf(entries),
                .generation = status->generation(),
                .table = AuditTable(entries),
                .all_well = complete,
                .code_tells = true};
}

}  // namespace

std::vector<Command> AuditCommands() {
  return {
      {.pattern = "audit list",
       .summary = "Show who requested which changes, newest last",
       .parameters = {{.word = "count",
                       .value = "N",
                       .kind = Kind::kNumber,
                       .help = "Only the newest N entries; default: 50, or all with since.",
                       .min = 1},
                      {.word = "since",
                       .value = "MOMENT",
                       .kind = Kind::kMoment,
                       .help = "Only entries from this time on, such as 2026-12-31T18:30 (UTC)."},
                      {.word = "match",
                       .value = "TEXT",
                       .kind = Kind::kPhrase,
                       .help =
                           "Only entries whose caller, command or request contains this text."}},
       .details = "It merges the logs of all metadata daemons, and needs the role admin. If one "
                  "cannot be read, it warns and exits with 4.",
       .terms = {{"says", "The caller's own, unverified description of itself."},
                 {"asked", "No result was logged: the request still runs, or the daemon died."}},
       .example = "audit list match db1",
       .run = ListAudit},
  };
}

}  // namespace storpool::cli
