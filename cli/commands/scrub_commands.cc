// disk ID scrub, disk list scrub.
#include "cli/commands/scrub_commands.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "cli/output/table.h"
#include "cli/words/values.h"
#include "lib/base/limits.h"
#include "lib/base/reasons.h"
#include "lib/json/disks.h"

namespace storpool::cli {
namespace {

std::string Roughly(uint64_t seconds) {
  if (seconds < 120) return absl::StrCat(seconds, " s");
  if (seconds < 7200) return absl::StrCat(seconds / 60, " min");
  if (seconds < 172'800) return absl::StrCat(seconds / 3600, " h");
  return absl::StrCat(seconds / 86'400, " days");
}

std::string LostBlocksOf(const DiskInfo& info) {
  std::string text;
  const std::string disk = absl::StrCat("disk ", info.disk().id());
  for (const LostBlock& block : info.scrub().lost()) {
    const uint64_t kib = block.uncertain_bytes() > 0 ? block.uncertain_bytes() / 1024 : 4;
    absl::StrAppend(&text, disk, " has lost ", kib, " KiB at offset ", block.offset_bytes(), " of ",
                    block.snapshot() ? "snapshot " : "volume ", block.volume(), "\n");
  }
  for (const MirrorDifference& difference : info.scrub().differences()) {
    absl::StrAppend(&text, disk, " differs from disk ", difference.other_disk(),
                    " in the 256 KiB at offset ", difference.first().offset_bytes(), " of volume ",
                    difference.first().volume(), " or its snapshots\n");
  }
  if (const uint64_t chunks = info.scrub().chunks_not_compared(); chunks > 0) {
    absl::StrAppend(&text, disk, " has ", chunks, " chunks that were read, but not compared with ",
                    "every other mirror\n");
  }
  if (info.scrub().more_lost()) {
    absl::StrAppend(&text, disk,
                    " has lost more blocks: overwrite those listed, and scrub it again\n");
  }
  return text;
}

Output ScrubsAsTable(const DiskListAnswer& disks) {
  using Align = Table::Align;
  Table table({{"disk", Align::kRight},
               {"now", Align::kLeft, true},
               {"last completed"},
               {"found", Align::kRight},
               {"healed", Align::kRight},
               {"ever", Align::kRight}});
  std::string lost;
  for (const DiskInfo& info : disks.disks()) {
    const DiskScrub& scrub = info.scrub();
    const auto count = [&](uint64_t n) { return info.has_scrub() ? absl::StrCat(n) : "-"; };
    table.AddRow({absl::StrCat(info.disk().id()), info.has_scrub() ? ProgressOf(scrub) : "unknown",
                  FormatMoment(scrub.completed_seconds()), count(scrub.found()),
                  count(scrub.healed()), count(scrub.found_ever())});
    lost += LostBlocksOf(info);
  }
  return {
      .data = json::JsonOf(disks), .generation = disks.generation(), .table = table, .text = lost};
}

absl::StatusOr<Output> ListScrubs(Session& session, const Arguments&) {
  const absl::StatusOr<DiskListAnswer> disks = DisksInDetail(session);
  if (!disks.ok()) return disks.status();
  return ScrubsAsTable(*disks);
}

absl::StatusOr<Output> ShowScrub(Session& session, uint32_t id) {
  const absl::StatusOr<DiskListAnswer> disks = DisksInDetail(session);
  if (!disks.ok()) return disks.status();
  const auto it = std::ranges::find_if(disks->disks(),
                                       [id](const DiskInfo& one) { return one.disk().id() == id; });
  if (it == disks->disks().end()) {
    return About({kinds::kDisk, id}, absl::NotFoundError(absl::StrCat("there is no disk ", id,
                                                                      "; disk list shows all")));
  }
  const DiskInfo& info = *it;
  if (!info.has_scrub() && info.disk().state() == Disk::UP) {
    return absl::UnimplementedError(absl::StrCat("metadata or node ", info.disk().node(),
                                                 " runs a release that does not scrub"));
  }
  DiskListAnswer alone;
  alone.set_generation(disks->generation());
  *alone.add_disks() = info;
  Output output = ScrubsAsTable(alone);
  output.data = json::JsonOf(info);
  return output;
}

absl::StatusOr<Output> Scrub(Session& session, const Arguments& arguments) {
  const std::string what = arguments.Text("WHAT");
  if (what.empty()) return ShowScrub(session, arguments.Id("ID"));
  DiskScrubRequest request;
  request.set_disk(arguments.Id("ID"));
  request.set_action(what == "start"   ? SCRUB_ACTION_START
                     : what == "pause" ? SCRUB_ACTION_PAUSE
                                       : SCRUB_ACTION_CONTINUE);
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> RepairFromMirror(Session& session, const Arguments& arguments) {
  DiskScrubRequest request;
  request.set_disk(arguments.Id("ID"));
  request.set_action(SCRUB_ACTION_REPAIR);
  request.set_source_disk(arguments.Id("from"));
  request.set_volume(arguments.Text("volume"));
  return ChangeOutput(session.admin.Call(request));
}

}  // namespace

std::string ProgressOf(const DiskScrub& scrub) {
  const bool is_paused = scrub.paused_seconds() != 0;
  if (scrub.began_seconds() == 0) return is_paused ? "paused" : "";
  const uint64_t all = std::max<uint64_t>(scrub.done_bytes() + scrub.left_bytes(), 1);
  const uint64_t percent = std::min<uint64_t>(scrub.done_bytes() * 100 / all, 99);
  if (is_paused) return absl::StrCat("paused at ", percent, " %");
  const uint64_t left = json::SecondsLeft(scrub);
  return absl::StrCat(percent, " %", left == 0 ? "" : absl::StrCat(", ", Roughly(left), " left"));
}

std::string ResultOf(const DiskScrub& scrub) {
  const std::string findings =
      absl::StrCat(scrub.found(), " errors found, ", scrub.healed(), " healed");
  if (scrub.began_seconds() != 0) return scrub.found() == 0 ? "" : "so far " + findings;
  if (scrub.completed_seconds() == 0) return "";
  return absl::StrCat(FormatMoment(scrub.completed_seconds()), ", ",
                      scrub.found() == 0 ? "no damage" : findings);
}

std::vector<Command> ScrubCommands() {
  return {
      {.pattern = "disk list scrub",
       .summary = "List the disks: scrub progress and results",
       .run = ListScrubs},
      {.pattern = "disk ID scrub [WHAT]",
       .summary = "Verify all data on a disk, and repair damage from other mirrors",
       .values = {DiskIdParameter(),
                  {.word = "WHAT",
                   .value = "WHAT",
                   .kind = Kind::kChoice,
                   .help = "start, pause or continue; omit it to show the scrub's state.",
                   .choices = {"start", "pause", "continue"}}},
       .details = "The node starts a scrub every 14 days (--scrub_days); pause also suspends that "
                  "schedule. A scrub resumes after a restart.",
       .example = "disk 101 scrub start",
       .run = Scrub},
      {.pattern = "disk ID repair",
       .summary = "Replace the blocks in which a disk differs from a mirror",
       .values = {DiskIdParameter()},
       .parameters = {{.word = "from",
                       .value = "DISK",
                       .kind = Kind::kNumber,
                       .help = "The disk that has the right data.",
                       .required = true,
                       .max = kDiskIdMax},
                      {.word = "volume",
                       .value = "NAME",
                       .help = "Repair only this volume and its snapshots."}},
       .details =
           "For differences that a scrub found and no majority could decide; disk list scrub shows "
           "them until they are repaired. The disk saves the last 256 replaced blocks.",
       .example = "disk 101 repair from 201",
       .run = RepairFromMirror},
  };
}

}  // namespace storpool::cli
