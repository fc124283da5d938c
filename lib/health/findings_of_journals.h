// What the findings about a disk say when its flash journal is the cause. Their remedies replace
// the journal, and keep the hard disk.
#pragma once

#include <string>

#include "lib/health/findings.h"

namespace storpool::health {

Finding::Remedy JournalReplacement(
    const metadata::DiskRecord& record,
    std::string text = "give the disk another journal, or record a new path of its own");
// For a disk that is out because of its journal.
void AddJournalRemedies(const metadata::State& state, const metadata::DiskRecord& record,
                        bool may_format, FindingDraft draft);
// Of a disk that is up.
void AddJournalFindings(const metadata::DiskRecord& record, const DiskJournal& journal,
                        Findings& findings);

}  // namespace storpool::health
