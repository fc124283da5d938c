#include "lib/health/findings_of_journals.h"

#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/size.h"
#include "lib/health/disk_health.h"

namespace storpool::health {
namespace {

void AddSmallJournal(const metadata::DiskRecord& record, const DiskJournal& journal,
                     Findings& findings) {
  if (journal.spilled_bytes() == 0) return;
  const uint32_t disk = record.disk().id();
  const uint64_t enough_bytes = 2 * (journal.size_bytes() + journal.spilled_bytes());
  findings
      .Add(Finding::WARNING, "journal-too-small", Subject("disk", disk),
           absl::StrCat("the journal of disk ", disk, " has no space for ",
                        FormatSize(journal.spilled_bytes()),
                        " of its index, which is read from the hard disk"))
      .Because("the index grows with the data, the more so the smaller the writes are")
      .Until("the index fits")
      .Remedy(JournalReplacement(
          record, "give the disk a larger journal, such as " + FormatSize(enough_bytes)));
}

void AddAgingJournal(const metadata::DiskRecord& record, const DiskJournal& journal,
                     Findings& findings) {
  const DriveHealth& health = journal.health();
  std::vector<std::string> concerns(health.concerns().begin(), health.concerns().end());
  if (health.is_failing()) concerns.insert(concerns.begin(), "it reports that it is failing");
  if (journal.unreadable_bytes() > 0) {
    concerns.push_back(FormatSize(journal.unreadable_bytes()) + " could not be read");
  }
  if (concerns.empty()) return;
  const std::string subject = Subject("disk", record.disk().id());
  findings
      .Add(health.is_failing() ? Finding::DEGRADED : Finding::WARNING, "drive-ages", subject,
           absl::StrCat("check the drive of ", record.device().journal(), ", the journal of ",
                        subject, ": ", absl::StrJoin(concerns, ", ")))
      .Because(journal.unreadable_bytes() > 0
                   ? absl::StrCat("data was lost on its way to the hard disk; '", subject,
                                  " scrub' shows its repair from the other copies")
                   : "the drive reports this in its SMART data")
      .Until("the warning clears, or the journal is replaced")
      .Remedy(JournalReplacement(record));
}

}  // namespace

Finding::Remedy JournalReplacement(const metadata::DiskRecord& record, std::string text) {
  const Disk& disk = record.disk();
  return remedy::Make(std::move(text),
                      {Do::SUPPLY_DRIVE,
                       {"storpoolctl disk $0 remove", disk.id()},
                       "storpoolctl disk journal set PATH JOURNAL",
                       {"storpoolctl disk add PATH server $0", disk.node()}},
                      Subject("node", disk.node()));
}

void AddJournalRemedies(const metadata::State& state, const metadata::DiskRecord& record,
                        bool may_format, FindingDraft draft) {
  const uint32_t disk = record.disk().id();
  const std::string node = Subject("node", record.disk().node());
  draft
      .Remedy(absl::StrCat("check the drive of its journal ", record.device().journal(),
                           " (cable, bay, 'dmesg'), then restart the node to test it"),
              {Do::REPAIR_HOST, {Do::RESTART, {remedy::kNode}}}, node)
      .Remedy(JournalReplacement(record));
  if (!may_format) return;
  constexpr char kAnew[] =
      "if the journal is lost, make the same hard disk a new disk with a new journal";
  if (TakesBlankDrives(record.disk().node(), state)) {
    draft.Remedy(
        kAnew,
        {Do::SUPPLY_DRIVE,
         {"storpoolctl disk $0 replace $1 journal JOURNAL erase", disk, record.device().path()}},
        node);
    return;
  }
  draft.Remedy(kAnew,
               {Do::SUPPLY_DRIVE,
                {"storpoolctl disk $0 remove", disk},
                "storpoolctl disk init PATH id NEW_ID journal JOURNAL force yes",
                {"storpoolctl disk $0 replace PATH", disk}},
               node);
}

void AddJournalFindings(const metadata::DiskRecord& record, const DiskJournal& journal,
                        Findings& findings) {
  AddSmallJournal(record, journal, findings);
  AddAgingJournal(record, journal, findings);
}

}  // namespace storpool::health
