// cluster report.
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/size.h"
#include "lib/remedy/remedy.h"
#include "lib/report/report.h"

namespace storpool::cli {
namespace {

absl::StatusOr<Output> WriteReport(Session& session, const Arguments& arguments) {
  const auto ask = [&session](const std::string& address, const google::protobuf::Message& request,
                              google::protobuf::Message& answer) {
    constexpr int64_t kSeconds = report::Sources::kAskSeconds;
    return address.empty() ? session.admin.Ask(request, answer, kSeconds)
                           : session.admin.At(address).Ask(request, answer, kSeconds);
  };
  const std::string path = arguments.Text("FILE");
  World& world = session.world;
  SP_ASSIGN_OR_RETURN(
      const report::Contents contents,
      report::Collect(path, {ask, session.admin.addresses(), world.settings, world.now_seconds,
                             [&world](const std::string& line) { world.err << line << '\n'; }}));
  json::Json missing = json::Json::array();
  for (const report::Gap& gap : contents.missing) {
    missing.push_back(
        {{"what", gap.what}, {"cause", gap.cause}, {"remedy", remedy::Format(gap.remedy, "")}});
  }
  return Output{
      .data = {{"file", path},
               {"size", contents.file_bytes},
               {"files", contents.files},
               {"missing", missing}},
      .text = absl::StrCat("Wrote ", path, ": ", contents.files.size(), " files, ",
                           FormatSize(contents.file_bytes),
                           ".\nIt has no secrets and no guest data, but it names hosts, addresses, "
                           "volumes and projects.\n",
                           report::FormatGaps(contents.missing)),
      .all_well = contents.missing.empty(),
      .code_tells = true};
}

}  // namespace

std::vector<Command> ReportCommands() {
  return {
      {.pattern = "cluster report FILE",
       .summary = "Collect one archive for a bug report",
       .values = {{.word = "FILE",
                   .kind = Kind::kPath,
                   .help = "The .tar.gz file to write; an earlier report is replaced."}},
       .details = "It has the cluster's findings and configuration, the version, settings and "
                  "recent log of every daemon, and the logs that this host has stored. It has no "
                  "secrets and no guest data. It needs the role admin. If a daemon or metadata "
                  "does not answer, it collects the rest, lists what is missing, and exits with 4.",
       .example = "cluster report report.tar.gz",
       .run = WriteReport},
  };
}

}  // namespace storpool::cli
