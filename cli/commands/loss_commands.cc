// whatIf, and acceptRisk: what a loss would do, and losses that are accepted.
#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "cli/commands/commands.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/limits.h"

namespace storpool::cli {
namespace {

constexpr int kAffectedShown = 20;

absl::StatusOr<WhatIfRequest> LossOf(const Arguments& arguments) {
  WhatIfRequest request;
  for (const auto& one : arguments.All("disk"))
    request.add_disks(static_cast<uint32_t>(one.number));
  for (const auto& one : arguments.All("host")) request.add_hosts(one.text);
  for (const auto& one : arguments.All("rack")) request.add_racks(one.text);
  for (const auto& one : arguments.All("site")) request.add_sites(one.text);
  request.set_witness(arguments.Has("witness"));
  for (const auto& one : arguments.All("link")) {
    const std::vector<std::string> ends = absl::StrSplit(one.text, ',', absl::SkipEmpty());
    if (ends.size() != 2) {
      return absl::InvalidArgumentError(absl::StrCat(
          "link '", one.text, "' needs two ends and a comma, such as: link store1,store2"));
    }
    WhatIfRequest::Link& link = *request.add_links();
    link.set_one(ends[0]);
    link.set_other(ends[1]);
  }
  return request;
}

std::string WordsOf(WhatIfAnswer::Effect effect) {
  if (effect == WhatIfAnswer::LOSES_DATA) return "loses data";
  return effect == WhatIfAnswer::STOPS ? "stops" : "writes wait";
}

json::Json JsonOf(const WhatIfAnswer& answer) {
  json::Json volumes = json::Json::array();
  for (const WhatIfAnswer::OfVolume& one : answer.volumes()) {
    volumes.push_back({{"name", one.name()},
                       {"snapshot", one.snapshot()},
                       {"effect", WordsOf(one.effect())},
                       {"uncertain", one.uncertain()},
                       {"already", one.already()}});
  }
  return {{"survives", answer.survives()},
          {"summary", answer.summary()},
          {"volumes", std::move(volumes)},
          {"writesWait", answer.writes_wait()},
          {"stop", answer.stop()},
          {"loseData", answer.lose_data()},
          {"metadataContinues", answer.metadata_continues()},
          {"metadataHasSpare", answer.metadata_has_spare()},
          {"cutOffHosts", json::ArrayOf(answer.cut_off_hosts())},
          {"causes", json::ArrayOf(answer.causes())}};
}

std::string TextOf(const WhatIfAnswer& answer) {
  std::string text = answer.summary() + "\n";
  const char* lead = answer.survives() && answer.metadata_continues() ? "  but " : "  because ";
  for (const std::string& cause : answer.causes()) absl::StrAppend(&text, lead, cause, "\n");
  for (int i = 0; i < std::min(answer.volumes_size(), kAffectedShown); ++i) {
    const WhatIfAnswer::OfVolume& one = answer.volumes(i);
    absl::StrAppend(&text, one.snapshot() ? "  snapshot " : "  volume ", one.name(), ": ",
                    WordsOf(one.effect()),
                    one.already()     ? ", as it does now"
                    : one.uncertain() ? ", at worst"
                                      : "",
                    "\n");
  }
  const int64_t more =
      int64_t{answer.writes_wait()} + answer.stop() + answer.lose_data() - kAffectedShown;
  if (more > 0) absl::StrAppend(&text, "  and ", more, " more; -j lists up to 10,000\n");
  if (!answer.cut_off_hosts().empty()) {
    absl::StrAppend(&text, "  guests may wait on hosts that would be cut off: ",
                    absl::StrJoin(answer.cut_off_hosts(), ", "), "\n");
  }
  return text;
}

absl::StatusOr<Output> AskWhatIf(Session& session, const Arguments& arguments) {
  SP_ASSIGN_OR_RETURN(const WhatIfRequest request, LossOf(arguments));
  SP_ASSIGN_OR_RETURN(const WhatIfAnswer answer, session.admin.Call(request));
  return Output{.data = JsonOf(answer),
                .generation = answer.generation(),
                .text = TextOf(answer),
                .all_well = answer.survives() && answer.metadata_continues(),
                .code_tells = true};
}

RiskAcceptRequest RiskOf(const Arguments& arguments) {
  RiskAcceptRequest request;
  request.set_host(arguments.Text("LOSS") == "host");
  request.set_site(arguments.Text("LOSS") == "site");
  return request;
}

absl::StatusOr<Output> AcceptForTemplate(Session& session, const Arguments& arguments) {
  RiskAcceptRequest request = RiskOf(arguments);
  request.set_template_name(arguments.Text("NAME"));
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> AcceptForVolume(Session& session, const Arguments& arguments) {
  RiskAcceptRequest request = RiskOf(arguments);
  request.set_volume(arguments.Text("NAME"));
  return ChangeOutput(session.admin.Call(request));
}

Command WhatIfCommand() {
  const auto lost = [](std::string_view word, std::string_view value, std::string_view help) {
    return Parameter{.word = word, .value = value, .help = help, .repeated = true};
  };
  return {
      .pattern = "whatIf",
      .summary = "Show what the loss of disks, hosts, racks, sites or links would do",
      .parameters = {{.word = "disk",
                      .value = "ID",
                      .kind = Kind::kNumber,
                      .help = "See disk list.",
                      .repeated = true,
                      .max = kDiskIdMax},
                     lost("host", "NAME", "With its disks, metadata daemon and guests."),
                     lost("rack", "NAME", "All its hosts; SITE/NAME for the rack of one site."),
                     lost("site", "NAME", "All its hosts."),
                     {.word = "witness", .kind = Kind::kFlag, .help = "The cluster's witness."},
                     lost("link", "ONE,OTHER", "Between two hosts or sites, or one and witness.")},
      .details =
          "All that is named is lost at once, besides what is down already; nothing is "
          "changed. The answer uses the actual copies and links. The exit code is 0 if every "
          "volume would be served and metadata would go on, and 4 if not.",
      .example = "whatIf host store3 link store1,store2",
      .run = AskWhatIf};
}

}  // namespace

std::vector<Command> LossCommands() {
  const Parameter loss = {
      .word = "LOSS",
      .value = "LOSS",
      .kind = Kind::kChoice,
      .help = "Accepting a host includes its site; none brings the warning back.",
      .choices = {"host", "site", "none"}};
  constexpr std::string_view kOfVolume =
      "For data with its own replication or groups. It applies to all that is placed alike.";
  return {
      WhatIfCommand(),
      {.pattern = "template NAME acceptRisk LOSS",
       .summary = "Accept that a template would not survive the loss of a host or a site",
       .values = {loss},
       .details =
           "Ends the warning, until the replication is lowered or minCopies is raised. status "
           "still says what the cluster survives. Needs feature level 6.",
       .example = "template scratch acceptRisk host",
       .run = AcceptForTemplate},
      {.pattern = "volume NAME acceptRisk LOSS",
       .summary = "Accept that a volume would not survive the loss of a host or a site",
       .values = {loss},
       .details = kOfVolume,
       .run = AcceptForVolume},
      {.pattern = "snapshot NAME acceptRisk LOSS",
       .summary = "Accept that a snapshot would not survive the loss of a host or a site",
       .values = {loss},
       .details = kOfVolume,
       .run = AcceptForVolume},
  };
}

}  // namespace storpool::cli
