#include "tests/sim/backup_ledger.h"

#include <algorithm>
#include <map>

#include "lib/backup/state/jobs.h"

namespace storpool::sim {

void BackupLedger::SetKeepLast(uint32_t count) {
  keep_last_ = count;
  ApplyRetention();
}

void BackupLedger::AllowDeletion(const std::string& id) {
  deleted_ids_.insert(id);
  ApplyRetention();
}

void BackupLedger::ApplyRetention() {
  std::map<std::string, std::set<std::string>> newer, newer_counted;  // ids by series
  for (auto entry = entries_.rbegin(); entry != entries_.rend(); ++entry) {
    const BackupInfo& info = entry->info;
    const bool is_counted = !info.schedule().empty() || backup::IsSentBack(info);
    const uint32_t kept = backup::IsSentBack(info) ? 1 : keep_last_;
    const bool was_uploaded_again = newer[info.series()].contains(info.id());
    entry->may_go = entry->may_go || was_uploaded_again || deleted_ids_.contains(info.id()) ||
                    deleted_ids_.contains(backup::UniqueIdOf(info)) ||
                    deleted_ids_.contains("unreadable-" + std::to_string(info.number())) ||
                    (is_counted && newer_counted[info.series()].size() >= kept);
    if (entry->is_gone) continue;
    newer[info.series()].insert(info.id());
    if (is_counted) newer_counted[info.series()].insert(info.id());
  }
}

void BackupLedger::OnPut(const std::string& name, const std::string& bytes,
                         const std::function<Content(const BackupInfo&)>& content_of) {
  if (name.starts_with(backup::kManifests)) {
    const auto manifest = Decoded<backup::Manifest>(name, bytes);
    const BackupInfo& info = manifest.info();
    if (info.unfinished()) return;
    // One that lands late takes its place before those that were written since.
    const auto later = std::ranges::find_if(entries_, [&](const Entry& one) {
      return one.info.series() == info.series() && one.info.number() > info.number();
    });
    Entry& entry = *entries_.insert(later, {info, content_of(info), {name}});
    for (const backup::Span& span : manifest.spans()) {
      for (const backup::PackRun& run : span.runs()) {
        for (uint32_t pack = 0; pack < run.packs(); ++pack) {
          entry.objects.insert(backup::PackName(info.series(), {run.number(), span.index()}, pack));
        }
      }
    }
    ApplyRetention();
  }
  if (!name.starts_with(backup::kIndexes)) return;
  if (target_.Names(name.substr(0, name.rfind('/') + 1)).back() != name) return;
  const auto index = Decoded<backup::Index>(name, bytes);
  for (Entry& entry : entries_) {
    entry.was_listed = entry.was_listed || std::ranges::count(index.backups(), entry.info.number(),
                                                              &BackupInfo::number) > 0;
  }
}

std::vector<const BackupLedger::Entry*> BackupLedger::OnDelete(const std::string& name) {
  std::vector<const Entry*> harmed;
  for (Entry& entry : entries_) {
    if (entry.is_gone || !entry.objects.contains(name)) continue;
    entry.is_gone = true;
    if (entry.was_listed) harmed.push_back(&entry);
  }
  return harmed;
}

const BackupLedger::Entry* BackupLedger::Find(const std::string& series,
                                              const std::string& id) const {
  const auto it = std::find_if(entries_.rbegin(), entries_.rend(), [&](const Entry& one) {
    return one.info.series() == series && one.info.id() == id;
  });
  return it == entries_.rend() ? nullptr : &*it;
}

const BackupLedger::Entry* BackupLedger::Find(const BackupInfo& info) const {
  const auto it = std::ranges::find(entries_, info.number(),
                                    [](const Entry& one) { return one.info.number(); });
  return it == entries_.end() ? nullptr : &*it;
}

}  // namespace storpool::sim
