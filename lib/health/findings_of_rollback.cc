// Metadata was rolled back, or has forgotten volumes.
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/health/findings.h"
#include "lib/metadata/state/restore/forgotten.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/cluster_level.h"

namespace storpool::health {
namespace {

void AddHalted(const metadata::State& state, const metadata::Rollback& rollback,
               Findings& findings) {
  Steps rebuild = {remedy::Step(Do::STOP, {remedy::kMetadata}).At("metadata")};
  for (const auto& [id, node] : state.nodes())
    rebuild.push_back(remedy::Step(Do::STOP, {remedy::kNode}).At(Subject("node", id)));
  rebuild.insert(rebuild.end(), {remedy::Step("install -D -m 600 CLUSTER_FILE NEW_FOLDER/cluster")
                                     .At("the machine with the disks"),
                                 remedy::Step("storpool_disk rebuild-metadata NEW_FOLDER DISKS")
                                     .At("the machine with the disks"),
                                 Do::BY_HAND});
  findings
      .Add(Finding::CRITICAL, "metadata-rolled-back", "metadata",
           "metadata was rolled back to an older state and has halted: attached volumes keep "
           "working, but nodes and clients show as down, and there is no failover")
      .Because(rollback.evidence())
      .Since(rollback.detected_seconds())
      .Until("metadata is current again, or enters restore mode, which needs feature level 4")
      .Remedy("raise the feature level", {"storpoolctl metadata level raise"})
      .Remedy("start metadata on its newest directory, if that still exists")
      .Remedy(
          "stop metadata and all nodes, rebuild metadata from the disks, and start it on the new "
          "directory",
          rebuild);
}

void AddUnconfirmed(const metadata::Rollback& rollback, Findings& findings) {
  findings
      .Add(Finding::CRITICAL, "metadata-rolled-back", "metadata",
           rollback.took_copy()
               ? "metadata was rolled back, and has continued from the copy on the disks: only the "
                 "changes of its last second may be lost, and snapshot expiry is paused"
               : "metadata was rolled back to an older state: later configuration changes are "
                 "lost, and snapshot expiry is paused")
      .Because(rollback.evidence())
      .Since(rollback.detected_seconds())
      .Until("you confirm the rollback")
      .Remedy("review forgotten volumes, expiry dates and attachments, then confirm",
              {"storpoolctl metadata forgotten", "storpoolctl snapshot list",
               "storpoolctl attach list", "storpoolctl metadata confirmRollback"});
}

void AddHeldExpiry(Findings& findings) {
  findings
      .Add(Finding::WARNING, "expiry-held", "metadata",
           "snapshots do not expire until you confirm their expiry dates")
      .Because("metadata was restored, and may have lost the last changes of those dates")
      .Until("you confirm them")
      .Remedy("review the expiry dates, then confirm; overdue snapshots are then deleted",
              {"storpoolctl snapshot list", "storpoolctl metadata confirmRollback"});
}

void AddUnverifiedSecurity(Findings& findings) {
  findings
      .Add(Finding::CRITICAL, "security-unverified", "metadata",
           "metadata was restored, and may have brought back deleted tokens, lost new ones, or "
           "switched encryption on the wire off")
      .Because(
          "too few nodes have shown a metadata copy to check it against: half of them or more are "
          "lost, or the feature level is below 4")
      .Until("you confirm that you have checked them")
      .Remedy("repeat the changes that were made after the backup, then confirm",
              {"storpoolctl token list", "storpoolctl metadata confirmRollback"});
}

void RemedyByRescan(const metadata::State& state, FindingDraft& draft) {
  Steps steps = {"storpoolctl metadata rescan force yes"};
  if (state.cluster_level() < model::kRecoveryLevel) {
    steps.insert(steps.begin(), "storpoolctl metadata level raise");
  }
  draft.Remedy("with all nodes up, rescan the disks, which restarts all sessions; then adopt",
               steps);
}

// Below level 4 a volume cannot follow its data to another table.
void AddLeftBehind(const metadata::State& state, Findings& findings) {
  for (const auto& [lineage, line] : state.records().lost_lines.all()) {
    const Volume* volume = state.FindVolume(line.volume());
    if (volume == nullptr || volume->lineage() > lineage || line.has_foreign_parent()) continue;
    if (state.FindLine(volume->lineage())->table() == line.table()) continue;
    const std::string subject = metadata::Called(*volume);
    FindingDraft draft =
        findings.Add(Finding::CRITICAL, "volume-left-behind", subject,
                     absl::StrCat(subject, " does not have its data: do not use it"));
    draft.Because("it was moved after the restored backup; its data is intact in the new place")
        .Until("a rescan has found the data, which is then adopted as a new volume");
    RemedyByRescan(state, draft);
  }
}

void AddForgotten(const metadata::State& state, Findings& findings) {
  const size_t count = metadata::ListForgotten(state).size();
  if (count == 0) return;
  FindingDraft draft = findings.Add(
      Finding::WARNING, "forgotten-volumes", "metadata",
      absl::StrCat("volumes and snapshots on the disks that metadata has forgotten: ", count,
                   "; see 'metadata forgotten'"));
  draft.Because("they were created after the state that metadata returned to; they still use space")
      .Until("all are adopted");
  if (state.records().forgotten.all().empty()) return RemedyByRescan(state, draft);
  draft.Remedy("adopt them, then delete those that you do not need",
               {"storpoolctl metadata adoptAll"});
}

void AddHeldTrash(const metadata::State& state, Findings& findings) {
  size_t count = 0;
  for (const auto& [version, id] : state.records().trash) {
    if (state.FindVolume(id)->trash().held()) ++count;
  }
  if (count == 0) return;
  findings
      .Add(Finding::WARNING, "trash-held", "metadata",
           absl::StrCat("volumes in the trash that are not purged, even if disks fill up: ", count))
      .Because("metadata was restored, and may have forgotten that they were undeleted")
      .Until("you confirm their deletion")
      .Remedy("review the trash and undelete the volumes that you need, then confirm",
              {"storpoolctl trash list", "storpoolctl trash confirm"});
}

}  // namespace

Findings OfRollback(const metadata::Leader& leader) {
  Findings findings;
  const metadata::State& state = leader.state();
  if (const metadata::Rollback* halted = leader.rollback_guard().halted_by()) {
    AddHalted(state, *halted, findings);
  } else if (state.cluster().has_rollback()) {
    AddUnconfirmed(state.cluster().rollback(), findings);
  } else if (state.cluster().expiry_held()) {
    AddHeldExpiry(findings);
  }
  if (state.cluster().restoring()) return findings;
  if (leader.restored_security().is_unverified()) AddUnverifiedSecurity(findings);
  AddLeftBehind(state, findings);
  AddForgotten(state, findings);
  AddHeldTrash(state, findings);
  return findings;
}

}  // namespace storpool::health
