// Findings about disks, their drives, and their room.

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/fullness.h"
#include "lib/base/reasons.h"
#include "lib/base/size.h"
#include "lib/control/released_texts.h"
#include "lib/health/damage.h"
#include "lib/health/disk_health.h"
#include "lib/health/findings.h"
#include "lib/health/findings_of_journals.h"
#include "lib/metadata/leader/disks/slow_disks.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/backing_space.h"

namespace storpool::health {
namespace {

// From this share of its space on, a disk that is filling needs urgent action.
constexpr uint32_t kFullPercent = 90;

Finding::Remedy Replacement(const metadata::State& state, const Disk& disk,
                            const char* if_out = "replace the drive; if it hangs, pull it first") {
  const std::string node = Subject("node", disk.node());
  if (TakesBlankDrives(disk.node(), state)) {
    return remedy::Make(
        disk.state() == Disk::UP ? "replace the drive; pull it only afterwards" : if_out,
        {Do::SUPPLY_DRIVE, {"storpoolctl disk $0 replace PATH", disk.id()}}, node);
  }
  Steps steps = {Do::SUPPLY_DRIVE,
                 "storpoolctl disk init PATH id NEW_ID",
                 {"storpoolctl disk $0 replace PATH", disk.id()}};
  // A node cannot release a drive that has outstanding requests.
  if (disk.state() != Disk::UP) {
    return remedy::Make(if_out, steps, node);
  }
  // A disk that is up is only drained by 'replace', and keeps its findings until it is removed.
  steps.insert(steps.end(), {"storpoolctl relocator status --watch",
                             {"storpoolctl disk $0 remove", disk.id()},
                             remedy::Setting("STORPOOL_NODE_DISKS"),
                             {"storpoolctl disk $0 forget", disk.id()}});
  return remedy::Make("replace the drive; once the old disk is empty, remove it, also from {}",
                      steps, node);
}

void AddFullness(const metadata::State& state, const Disk& disk, const DiskRoom& room,
                 Findings& findings) {
  const uint32_t percent = metadata::UsedPercent(room);
  // On a small disk the chains' reserves leave nothing free before the data reaches that share.
  const uint32_t percent_unreserved = storpool::UsedPercent(room.stored_bytes() + room.free_bytes(),
                                                            room.stored_bytes(), room.free_bytes());
  if (std::max(percent, percent_unreserved) < metadata::kDiskFillingPercent) return;
  const std::string subject = Subject("disk", disk.id());
  const Finding::Severity severity = percent == 100            ? Finding::CRITICAL
                                     : percent >= kFullPercent ? Finding::DEGRADED
                                                               : Finding::WARNING;
  findings
      .Add(severity, percent == 100 ? "disk-full" : "disk-filling", subject,
           absl::StrCat(subject, " is ", percent == 100 ? "full" : absl::StrCat(percent, " % full"),
                        ": delete or trim something, or add disks"))
      .Because(absl::StrCat(
          "volumes and snapshots use ", FormatSize(room.stored_bytes()), " of its ",
          FormatSize(room.usable_bytes()), ", and ", FormatSize(room.free_bytes()),
          " are neither used nor reserved; without free space, writes to unallocated blocks fail"))
      .Until(absl::StrCat(
          "it is less than ", metadata::kDiskFillingPercent, " % full",
          percent < metadata::kDiskFillingPercent ? ", not counting reserved space" : ""))
      .RemedyByDisk(state, disk.node(), GroupsOf(disk.id(), state))
      .Remedy("delete or trim unneeded data; these commands show what uses the space",
              {"storpoolctl volume usedSpace", "storpoolctl snapshot space"});
}

void AddNewRoom(const Disk& disk, const DiskRoom& room, Findings& findings) {
  if (room.grown_bytes() == 0) return;
  findings
      .Add(Finding::WARNING, "disk-enlarged", Subject("disk", disk.id()),
           absl::StrCat("the device of disk ", disk.id(), " was enlarged by ",
                        FormatSize(room.grown_bytes()), ": restart node ", disk.node(),
                        " to use the new space"))
      .Because("a disk reads the size of its device only when it is opened")
      .Until("its node has restarted")
      .Remedy("restart its node once that is safe",
              {{"storpoolctl --watch maintenance check node $0", disk.node()},
               {Do::RESTART, {remedy::kNode}}},
              Subject("node", disk.node()));
}

// The first of a disk's lost blocks stands for all. A mirror that is away may still have it.
void AddLostBlocks(const metadata::State& state, uint32_t disk, const DiskScrub& scrub,
                   Findings& findings) {
  if (scrub.lost().empty()) return;
  const LostBlock& first = scrub.lost(0);
  const bool is_uncertain = first.uncertain_bytes() > 0;
  FindingDraft draft = findings.Add(
      Finding::CRITICAL, "blocks-lost", Subject("disk", disk),
      absl::StrCat(
          is_uncertain ? first.uncertain_bytes() / 1024 : 4, " KiB at offset ",
          first.offset_bytes(), " of ", first.snapshot() ? "snapshot " : "volume ", first.volume(),
          " are damaged on disk ", disk,
          ", and no mirror has repaired them: if no mirror is down or syncing, overwrite them",
          first.snapshot() ? " in the volume and delete the snapshot" : "",
          scrub.lost_size() > 1 ? absl::StrCat("; 'disk ", disk, " scrub' shows more") : ""));
  // A backup is older than such a copy.
  if (const std::set<uint32_t> away = AbsentMirrorsOf(first, state); !away.empty()) {
    draft.Remedy(absl::StrCat("first bring back disk ", absl::StrJoin(away, " or "),
                              ", whose copy may be good"));
  }
  draft
      .Because(is_uncertain ? "a table of the disk's index was lost, so the newest version of "
                              "these blocks is unknown, also in snapshots; reads of them fail"
                            : "a scrub or a read found corrupt data, and no available mirror has a "
                              "good copy")
      .Until("a mirror with a good copy returns, or the blocks are overwritten, trimmed or deleted")
      .Remedy("restore the blocks from a backup of the volume; this command lists them",
              {{"storpoolctl disk $0 scrub", disk}});
}

void AddScrubFindings(const metadata::State& state, const Disk& disk, const DiskScrub& scrub,
                      Findings& findings) {
  const std::string subject = Subject("disk", disk.id());
  const remedy::Step scrub_again("storpoolctl disk $0 scrub start", disk.id());
  if (scrub.damaged_pages() > 0) {
    findings
        .Add(Finding::DEGRADED, "index-damaged", subject,
             absl::StrCat("the index of ", subject,
                          " is damaged, and the disk will fail: copy off any data that has no "
                          "other replica, then replace it"))
        .Because("one index table has more damaged pages than its parity can repair")
        .Until("the disk is replaced")
        .Remedy(Replacement(state, disk));
  }
  if (scrub.more_lost()) {
    findings
        .Add(Finding::DEGRADED, "blocks-lost", subject,
             absl::StrCat(subject, " has more damaged blocks than '", subject,
                          " scrub' lists: repair the listed blocks, then scrub again"))
        .Because("a disk records only a limited number of lost blocks")
        .Until("a full scrub finds no unrepairable blocks")
        .Remedy("scrub it again", {scrub_again});
  }
  if (!scrub.differences().empty()) {
    const MirrorDifference& difference = scrub.differences(0);
    findings
        .Add(Finding::CRITICAL, "mirrors-differ", subject,
             absl::StrCat("disks ", disk.id(), " and ", difference.other_disk(),
                          " differ in the 256 KiB at offset ", difference.first().offset_bytes(),
                          " of volume ", difference.first().volume(), " or its snapshots"))
        .Because("a drive fault cannot cause this: suspect faulty RAM or a bug")
        .Until("two independent mirrors outvote the third, which takes seconds, or you choose one")
        .Remedy(
            "find out which copy is right (docs/operations/disaster-recovery.md), and repair each "
            "other disk from it",
            {{"storpoolctl disk WRONG_DISK repair from RIGHT_DISK volume $0",
              difference.first().volume()}});
  }
  AddLostBlocks(state, disk.id(), scrub, findings);
}

void AddSignsOfAge(const metadata::State& state, const Disk& disk, const DriveHealth& health,
                   Findings& findings) {
  const std::string subject = Subject("disk", disk.id());
  const std::string concerns = absl::StrJoin(health.concerns(), ", ");
  if (!health.is_failing() && concerns.empty()) return;
  const std::string text =
      health.is_failing() ? absl::StrCat("the drive of ", subject, " reports that it is failing",
                                         concerns.empty() ? "" : absl::StrCat(" (", concerns, ")"),
                                         ": replace it now ('", subject, " replace PATH')")
                          : absl::StrCat("check the drive of ", subject, ": ", concerns);
  findings
      .Add(health.is_failing() ? Finding::DEGRADED : Finding::WARNING, "drive-ages", subject, text)
      .Because("the drive reports this in its SMART data")
      .Until("the SMART warning clears, or the drive is replaced")
      .Remedy(Replacement(state, disk));
}

void AddSpaceRemedy(const metadata::DiskRecord& record, bool of_journal, FindingDraft draft) {
  draft.Remedy(absl::StrCat("free space in the file system or pool that holds ",
                            of_journal ? record.device().journal() : record.device().path(),
                            ", or enlarge it; deleting volumes does not shrink a disk's file"),
               {}, Subject("node", record.disk().node()));
}

void AddBackingFilling(const metadata::DiskRecord& record, const BackingSpace& space,
                       bool of_journal, Findings& findings) {
  const uint64_t low_bytes = space.size_bytes() / 100 * (100 - kFullPercent);
  if (space.free_bytes() >= std::min(low_bytes, space.unallocated_bytes())) return;
  const std::string subject = Subject("disk", record.disk().id());
  AddSpaceRemedy(
      record, of_journal,
      findings
          .Add(Finding::WARNING, "backing-filling", subject,
               absl::StrCat("the file system under ", of_journal ? "the journal of " : "", subject,
                            " has only ", FormatSize(space.free_bytes()),
                            " left: free space on node ", record.disk().node()))
          .Because(absl::StrCat(
              "the ", of_journal ? "journal" : "disk",
              " is a sparse file that can grow by another ", FormatSize(space.unallocated_bytes()),
              ", also through overwrites; it goes out of service when a write finds no space"))
          .Until(absl::StrCat("the file system is less than ", kFullPercent,
                              " % full, or has space for the whole file")));
}

void AddRefusedSessions(const metadata::State& state, const metadata::DiskRecord& record,
                        const DiskRoom& room, Findings& findings) {
  for (const RefusedSession& session : room.refused_sessions()) {
    const Volume* volume = state.FindVolume(session.volume());
    if (volume == nullptr) continue;
    const std::string name = metadata::NameOf(*volume),
                      client = Subject("client", session.client());
    const std::string& journal = record.device().journal();
    findings
        .Add(Finding::CRITICAL, "writes-lost", Subject("disk", room.disk()),
             absl::StrCat("volume ", name, " has lost writes that were acknowledged to ", client,
                          ": its requests to disk ", room.disk(), " fail"))
        .Because(absl::StrCat("disk ", room.disk(), journal.empty() ? "" : " or its journal ",
                              journal,
                              " was put back to an older state or ignores flushes, and no ",
                              "other copy had the writes"))
        .Until("the volume is attached anew, which accepts the older data")
        .Remedy("stop its guest, detach it, then check its file system or restore a backup",
                {{"storpoolctl detach volume $0 client $1 force yes", name, session.client()}});
  }
}

void AddSlowNodeRemedy(uint32_t node, FindingDraft draft) {
  draft
      .Remedy("find what stalls the node: swapping, a CPU quota, or an overloaded hypervisor",
              {Do::REPAIR_HOST}, Subject("node", node))
      .Remedy("if the node runs well, check the network to it; this command tests it",
              {Do::REPAIR_NETWORK, "storpoolctl doctor"}, Subject("node", node));
}

void AddSlowButKept(const metadata::Leader& leader, Findings& findings) {
  std::set<std::string> subjects;
  for (const metadata::SlowDisks::Slow& slow : leader.slow_disks().kept()) {
    const metadata::DiskRecord* record = leader.state().FindDisk(slow.disk);
    if (record == nullptr || record->disk().state() != Disk::UP) continue;
    const bool of_node = slow.measure == SlowDisk::NODE_LAG;
    const std::string subject = of_node ? Subject("node", slow.node) : Subject("disk", slow.disk);
    if (!subjects.insert(subject).second) continue;
    const std::string why = slow.of_journal ? "its journal: " + slow.why : slow.why;
    FindingDraft draft =
        findings.Add(Finding::WARNING, of_node ? "node-slow" : "disk-slow", subject,
                     absl::StrCat("disk ", slow.disk, " of node ", slow.node,
                                  " stays in service although ", why));
    draft.Because(why).Until("its latency recovers, or its chains can do without it");
    if (of_node) {
      AddSlowNodeRemedy(slow.node, draft);
    } else {
      draft.Remedy(slow.of_journal ? JournalReplacement(*record)
                                   : Replacement(leader.state(), record->disk()));
    }
  }
}

// For a disk that is out although nothing is wrong with its drive. False: it is not such a disk.
bool AddIntactDiskOut(const metadata::Leader& leader, const metadata::DiskRecord& record,
                      Instant now, Findings& findings) {
  const Disk& disk = record.disk();
  if (record.ejected_by_operator() || disk.state() == Disk::DOWN) return false;
  const std::string subject = Subject("disk", disk.id());
  const auto add = [&](const char* kind, const std::string& until) {
    return findings
        .Add(Finding::DEGRADED, kind, subject,
             absl::StrCat(subject, " is out: ", disk.state_reason()))
        .Because(disk.state_reason())
        .Until(absl::StrCat(until, ", when the disk returns automatically; ",
                            WhenRebuilt(leader, disk.id(), now)))
        .Since(record.down_since_seconds());
  };
  const ErrorCause cause = control::CauseOf(disk);
  if (cause.reason() == reasons::kBackingFull) {
    AddSpaceRemedy(record, HasObject(cause, kinds::kJournal),
                   add("backing-full", FormatSize(model::kBackingFreeBytesMin) + " are free"));
    return true;
  }
  if (cause.reason() != reasons::kNodeSlow) return false;
  AddSlowNodeRemedy(disk.node(), add("node-slow", "the node reacts promptly again"));
  return true;
}

// The restore waits for the disks that may still open, and no drive can be replaced before it ends.
void AddReleaseRemedy(const metadata::Leader& leader, uint32_t node, const std::string& lost,
                      FindingDraft& draft) {
  Steps steps;
  for (const auto& [id, record] : leader.state().disks()) {
    if (record.disk().node() != node || record.disk().state() == Disk::UP) continue;
    const ErrorCause cause = ReasonOf(record, leader.state(), leader.live()).cause;
    if (cause.reason() == reasons::kDiskLocked || HasObject(cause, kinds::kJournal))
      steps.push_back({"storpoolctl disk $0 remove force yes", id});
  }
  draft.Remedy(absl::StrCat("if ", lost,
                            ", release the node's drives that cannot open; the restore then goes "
                            "on without the writes that only they had"),
               steps);
}

void AddLockedDisk(const metadata::Leader& leader, const metadata::DiskRecord& record,
                   const std::string& why, Instant now, Findings& findings) {
  const Disk& disk = record.disk();
  const std::string subject = Subject("disk", disk.id());
  FindingDraft draft =
      findings
          .Add(Finding::DEGRADED, "disk-locked", subject,
               absl::StrCat(subject, " is locked: ", why))
          .Because(why)
          .Until("its node gets the key, which it tries every 30 s; " +
                 WhenRebuilt(leader, disk.id(), now))
          .Since(record.down_since_seconds())
          .Remedy("restore the key or key server that {} names",
                  {remedy::Setting("STORPOOL_NODE_DISK_KEY")}, Subject("node", disk.node()))
          .Remedy("if the key is lost, let the recovery key set the new one that {} names",
                  {remedy::Setting("STORPOOL_NODE_DISK_KEY"),
                   {Do::STOP, {remedy::kNode}},
                   {"storpoolctl disk key change $0 NEW_KEY key RECOVERY_KEY",
                    record.device().path().empty() ? "PATH" : record.device().path()},
                   {Do::START, {remedy::kNode}}},
                  Subject("node", disk.node()));
  if (leader.state().cluster().restoring())
    return AddReleaseRemedy(leader, disk.node(), "no key is left", draft);
  draft.Remedy(Replacement(leader.state(), disk, "if no key is left, replace the drive"));
}

// Metadata records a disk when it has opened for the first time.
void AddNewDisksThatDoNotOpen(const metadata::Leader& leader, Findings& findings) {
  for (const auto& [where, why] : leader.live().ClosedDisks()) {
    if (leader.state().FindDisk(where.second) != nullptr) continue;
    const std::string disk = Subject("disk", where.second), node = Subject("node", where.first);
    findings
        .Add(Finding::WARNING, "disk-not-added", disk,
             absl::StrCat(node, " cannot open its new ", disk, ": ", why))
        .Because(why)
        .Until("it opens, or is removed")
        .Remedy("release it, remove the cause, and add it again",
                {{"storpoolctl disk $0 remove", where.second},
                 Do::BY_HAND,
                 {"storpoolctl disk add PATH server $0", where.first}});
  }
}

void AddDiskOut(const metadata::Leader& leader, const metadata::DiskRecord& record, Instant now,
                Findings& findings) {
  const Disk& disk = record.disk();
  const std::string subject = Subject("disk", disk.id()), node = Subject("node", disk.node());
  const auto [reason, cause] = ReasonOf(record, leader.state(), leader.live());
  const bool by_operator = record.ejected_by_operator();
  const bool is_slow = control::CauseOf(disk).reason() == reasons::kDiskSlow;
  const bool is_locked = cause.reason() == reasons::kDiskLocked;
  const char* kind = by_operator                  ? "disk-ejected"
                     : is_locked                  ? "disk-locked"
                     : disk.state() == Disk::DOWN ? "disk-missing"
                     : is_slow                    ? "disk-slow"
                                                  : "disk-failed";
  const std::string way = by_operator ? absl::StrCat("return it to service: '", subject, " return'")
                          : is_locked ? "give its node the key, and add it again"
                                      : absl::StrCat("restart ", node, ", which tests it");
  const uint32_t last_copies = ChainsOnlyOn(disk.id(), leader.state());
  const std::string otherwise =
      last_copies == 0
          ? absl::StrCat("; or forget it: '", subject, " forget'")
          : absl::StrCat("; keep the drive: no other copy of ", last_copies, " chains is up");
  FindingDraft draft =
      findings.Add(Finding::DEGRADED, kind, subject,
                   absl::StrCat(subject, " is out: ", reason, "; ", way, otherwise));
  draft.Because(reason)
      .Until("the disk is back, replaced or forgotten; " + WhenRebuilt(leader, disk.id(), now))
      .Since(record.down_since_seconds());
  if (by_operator) {
    draft.Remedy("return it to service", {{"storpoolctl disk $0 return", disk.id()}});
  } else if (is_locked) {  // `disk add` has failed, so its node does not try again.
    draft.Remedy("add its key to {}, and add the disk again",
                 {remedy::Setting("STORPOOL_NODE_DISK_KEY"),
                  {"storpoolctl disk add PATH server $0", disk.node()}},
                 node);
    return;
  } else if (HasObject(cause, kinds::kJournal)) {
    const bool restores = leader.state().cluster().restoring();
    AddJournalRemedies(leader.state(), record, /*may_format=*/last_copies == 0 && !restores, draft);
    if (restores) AddReleaseRemedy(leader, disk.node(), "the journal is lost", draft);
    return;
  } else {
    draft.Remedy("check the drive (cable, bay, 'dmesg'), then restart the node to test it",
                 {Do::REPAIR_HOST, {Do::RESTART, {remedy::kNode}}}, node);
  }
  if (last_copies > 0) {
    draft.Remedy("if it does not open, stop the node, make a repaired copy, and use that instead",
                 {{Do::STOP, {remedy::kNode}}, "storpool_disk salvage PATH NEW_PATH", Do::BY_HAND},
                 node);
    if (by_operator || !TakesBlankDrives(disk.node(), leader.state())) return;
    draft.Remedy("if no copy can be brought back, give up that data, and replace the drive",
                 {Do::SUPPLY_DRIVE, {"storpoolctl disk $0 replace PATH force yes", disk.id()}},
                 node);
    return;
  }
  draft.Remedy(Replacement(leader.state(), disk))
      .Remedy("continue without it", {{"storpoolctl disk $0 forget", disk.id()}});
}

}  // namespace

Findings OfDisks(const metadata::Leader& leader, Instant now, StatusAnswer& answer) {
  const metadata::State& state = leader.state();
  const metadata::LiveView& live = leader.live();
  Findings findings;
  for (const auto& [id, record] : state.disks()) {
    answer.set_disks(answer.disks() + 1);
    const Disk& disk = record.disk();
    if (disk.state() == Disk::UP) {
      answer.set_disks_up(answer.disks_up() + 1);
      const DiskRoom* room = live.room(disk.id());
      if (room == nullptr) continue;
      AddFullness(state, disk, *room, findings);
      AddNewRoom(disk, *room, findings);
      AddJournalFindings(record, room->journal(), findings);
      AddBackingFilling(record, room->backing(), /*of_journal=*/false, findings);
      AddBackingFilling(record, room->journal_backing(), /*of_journal=*/true, findings);
      AddRefusedSessions(state, record, *room, findings);
      AddScrubFindings(state, disk, WithNames(room->scrub(), state), findings);
      AddSignsOfAge(state, disk, room->health(), findings);
    } else if (live.opened_percent(disk) && !record.ejected_by_operator()) {
      findings
          .Add(Finding::DEGRADED, "disk-opening", Subject("disk", id),
               absl::StrCat("disk ", id, " is ", ReasonOf(record, state, live).text))
          .Because("its node has started and is replaying the disk's log or upgrading its format")
          .Until("it is open")
          .Remedy("wait", {Do::WAIT});
    } else if (const std::string* why = live.locked(disk)) {
      AddLockedDisk(leader, record, *why, now, findings);
    } else if (const Node* node = state.FindNode(disk.node()); node == nullptr || node->up()) {
      if (!AddIntactDiskOut(leader, record, now, findings))
        AddDiskOut(leader, record, now, findings);
    }
  }
  AddSlowButKept(leader, findings);
  AddNewDisksThatDoNotOpen(leader, findings);
  return findings;
}

}  // namespace storpool::health
