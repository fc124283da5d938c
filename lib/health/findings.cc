#include "lib/health/findings.h"

#include "absl/strings/str_cat.h"
#include "lib/base/size.h"
#include "lib/health/disk_health.h"

namespace storpool::health {

FindingDraft& FindingDraft::Because(std::string cause) {
  finding_.set_cause(std::move(cause));
  return *this;
}

FindingDraft& FindingDraft::Until(std::string ends) {
  finding_.set_ends(std::move(ends));
  return *this;
}

FindingDraft& FindingDraft::Since(int64_t seconds) {
  finding_.set_since_seconds(seconds);
  return *this;
}

FindingDraft& FindingDraft::Remedy(const Finding::Remedy& remedy) {
  *finding_.add_remedies() = remedy;
  return *this;
}

FindingDraft& FindingDraft::RemedyByDisk(const metadata::State& state, uint32_t node,
                                         const std::vector<std::string>& groups) {
  if (TakesBlankDrives(node, state)) {
    remedy::Step add("storpoolctl disk add PATH");
    for (const std::string& group : groups) {
      add.message.add_words("group");
      add.message.add_words(group);
    }
    return Remedy("add a drive", {Do::SUPPLY_DRIVE, add}, Subject("node", node));
  }
  Steps steps = {Do::SUPPLY_DRIVE,
                 "storpoolctl disk init PATH id NEW_ID",
                 {"storpoolctl disk add PATH server $0", node}};
  for (const std::string& group : groups) {
    steps.emplace_back("storpoolctl placementGroup $0 addDisk NEW_ID", group);
  }
  return Remedy("add a disk", steps, Subject("node", node));
}

FindingDraft& FindingDraft::RemedyByLimit(const metadata::State& state) {
  const uint64_t limit = state.cluster().settings().background_limit_bytes_per_second();
  if (limit == 0) return *this;
  return Remedy(absl::StrCat("lift the limit of ", FormatSize(limit), " per second"),
                {"storpoolctl mgmtConfig backgroundLimit -"});
}

FindingDraft Findings::Add(Finding::Severity severity, std::string kind, std::string subject,
                           std::string text) {
  Finding& finding = all_.emplace_back();
  finding.set_severity(severity);
  finding.set_kind(std::move(kind));
  finding.set_subject(std::move(subject));
  finding.set_text(std::move(text));
  return FindingDraft(finding);
}

std::string Subject(const char* what, uint64_t id) { return absl::StrCat(what, " ", id); }

std::set<std::string> AwaitedDisks(const metadata::State& state,
                                   const metadata::ChainRecord& chain) {
  std::set<std::string> names;
  for (const uint32_t id : chain.desired()) {
    const metadata::DiskRecord* record = state.FindDisk(id);
    if (record == nullptr || record->disk().state() == Disk::UP ||
        record->disk().soft_eject() != Disk::SOFT_EJECT_OFF) {
      continue;
    }
    const Node* node = state.FindNode(record->disk().node());
    const bool has_host = node != nullptr && !node->host().empty();
    names.insert(Subject("disk", id) + (has_host ? " of host " + node->host() : ""));
  }
  return names;
}

std::string WhenRebuilt(const metadata::Leader& leader, uint32_t disk, Instant now) {
  const metadata::RebuildProspect prospect = leader.disk_losses().ProspectOf(disk);
  if (prospect.is_hopeless()) return "its chains cannot be rebuilt on other disks meanwhile";
  const int64_t millis = leader.disk_losses().RebuildIn(disk, now).value_or(Duration()).millis();
  if (millis == 0)
    return "the rebuild delay has passed: its chains are rebuilt on other disks where possible";
  return absl::StrCat("in ", FormatSeconds(static_cast<uint64_t>(millis + 999) / 1000),
                      prospect.left == 0
                          ? " its chains will be rebuilt on other disks"
                          : " other disks will take some of its chains, but not all");
}

}  // namespace storpool::health
