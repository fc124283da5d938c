// recover ...: continuing chains that are down from the copies that are left.

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cli/commands/commands.h"
#include "cli/words/values.h"
#include "lib/base/limits.h"
#include "lib/base/size.h"

namespace storpool::cli {
namespace {

Cell LossCell(const RecoverAnswer::AffectedVolume& volume) {
  const bool has_time = volume.at_seconds() != 0;
  const std::string time = FormatMoment(volume.at_seconds());
  switch (volume.loss()) {
    case RecoverAnswer::NOTHING:
      return {"nothing", "nothing"};
    case RecoverAnswer::LAST_WRITES:
      return {"the last writes before " + (has_time ? time : "the outage"), "lastWrites"};
    case RecoverAnswer::WRITES_SINCE:
      return {"writes since " + (has_time ? time : "an unknown time"), "writesSince"};
    default:
      return {absl::StrCat("up to ", FormatSize(volume.lost_bytes()), ": no copy is left"),
              "ranges"};
  }
}

template <class List>
json::Json JsonArrayOf(const List& list) {
  json::Json array = json::Json::array();
  for (const auto& item : list) array.push_back(item);
  return array;
}

std::string RecoverySummary(const RecoverAnswer& answer, bool done) {
  if (answer.chains() == 0) return "No chain is down; there is nothing to recover.\n";
  std::string text;
  if (answer.more_volumes() > 0) text = absl::StrCat("and ", answer.more_volumes(), " more\n");
  absl::StrAppend(&text, answer.chains(), done ? " chains are reopening" : " chains are down");
  if (!answer.source_disks().empty()) {
    absl::StrAppend(&text, done ? "" : " and can continue", " on disks ",
                    absl::StrJoin(answer.source_disks(), ", "));
  }
  text += ".\n";
  if (!answer.omitted_disks().empty()) {
    absl::StrAppend(&text, "Disks ", absl::StrJoin(answer.omitted_disks(), ", "),
                    " may have newer data",
                    done ? ", which is kept aside if they return.\n"
                         : ": bring them back instead, if you can.\n");
  }
  if (!answer.volumes().empty() && answer.volumes(0).loss() != RecoverAnswer::NOTHING) {
    text += done ? "The sessions of these volumes have ended.\n"
                 : "Recovery ends the sessions of these volumes.\n";
    text += "Their file systems need a check (fsck) before they are used again.\n";
  }
  for (const RecoverAnswer::AffectedVolume& volume : answer.volumes()) {
    if (!volume.can_discard_move()) continue;
    absl::StrAppend(&text, "Volume ", volume.name(), " is moving, and its former place is intact. ",
                    "To lose only the writes made since: detach it, then 'volume ", volume.name(),
                    " cancelMove discardWrites yes'.\n");
  }
  if (done)
    return text + "'storpoolctl volume status --watch' waits until all mirrors are rebuilt.\n";
  for (const std::string& obstacle : answer.obstacles()) text += "Blocked: " + obstacle + "\n";
  return absl::StrCat(text, "Nothing was changed. To proceed",
                      answer.obstacles().empty() ? "" : " once nothing blocks it",
                      ": storpoolctl recover force yes\n");
}

absl::StatusOr<Output> RecoverDownChains(Session& session, const Arguments& arguments) {
  RecoverRequest request;
  request.set_force(arguments.Has("force"));
  const absl::StatusOr<RecoverAnswer> answer =
      request.force() ? session.admin.Call(request) : session.admin.Call(RecoverStatusRequest());
  if (!answer.ok()) return answer.status();
  Table table({{"name"},
               {"type"},
               {"may lose", Table::Align::kLeft, true},
               {"time", Table::Align::kRight, false, Table::Shown::kPrograms},
               {"lostBytes", Table::Align::kRight, false, Table::Shown::kPrograms},
               {"clients"}});
  json::Json volumes = json::Json::array();
  for (const RecoverAnswer::AffectedVolume& volume : answer->volumes()) {
    const Cell loss = LossCell(volume);
    table.AddRow({volume.name(), volume.snapshot() ? "snapshot" : "volume", loss,
                  absl::StrCat(volume.at_seconds()), absl::StrCat(volume.lost_bytes()),
                  absl::StrJoin(volume.clients(), " ")});
    volumes.push_back({{"name", volume.name()},
                       {"snapshot", volume.snapshot()},
                       {"loss", loss.exact},
                       {"time", volume.at_seconds()},
                       {"lostBytes", volume.lost_bytes()},
                       {"canDiscardMove", volume.can_discard_move()},
                       {"clients", JsonArrayOf(volume.clients())}});
  }
  Output output{.data = {{"chains", answer->chains()},
                         {"volumes", volumes},
                         {"moreVolumes", answer->more_volumes()},
                         {"sourceDisks", JsonArrayOf(answer->source_disks())},
                         {"omittedDisks", JsonArrayOf(answer->omitted_disks())},
                         {"obstacles", JsonArrayOf(answer->obstacles())}},
                .generation = answer->generation(),
                .text = RecoverySummary(*answer, request.force())};
  if (!answer->volumes().empty()) output.table = table;
  return output;
}

absl::StatusOr<Output> DiscardKeptCopies(Session& session, const Arguments& arguments) {
  RecoverDiscardRequest request;
  request.set_disk(arguments.Id("ID"));
  return ChangeOutput(session.admin.Call(request));
}

}  // namespace

std::vector<Command> RecoverCommands() {
  return {
      {.pattern = "recover",
       .summary = "Show or carry out the recovery of chains that are down",
       .parameters = {{.word = "force",
                       .value = "yes",
                       .kind = Kind::kChoice,
                       .help = "Continue from the newest surviving copies, and accept the loss.",
                       .choices = {"yes"}}},
       .details = "For chains whose last serving mirrors are dead or have lost writes. Without "
                  "force it changes nothing, and lists the volumes that may lose writes and since "
                  "when. With force it ends the sessions of those volumes; check their file "
                  "systems afterwards. Ranges of which no copy is left fail reads until they are "
                  "overwritten. A recovery cannot be undone.",
       .example = "recover force yes",
       .run = RecoverDownChains},
      {.pattern = "recover discard disk ID",
       .summary = "Delete the copies that are kept aside on a disk",
       .values = {{.word = "ID",
                   .value = "ID",
                   .kind = Kind::kNumber,
                   .help = "The disk that explain names.",
                   .max = kDiskIdMax}},
       .parameters = {{.word = "force",
                       .value = "yes",
                       .kind = Kind::kChoice,
                       .help = "Confirm that the writes which only this disk has are not needed.",
                       .required = true,
                       .choices = {"yes"}}},
       .details = "A disk that returns after a recovery may have writes that its chains lack. It "
                  "keeps them for storpool_disk export, and rejoins the chains after this command.",
       .example = "recover discard disk 301 force yes",
       .run = DiscardKeptCopies},
  };
}

}  // namespace storpool::cli
