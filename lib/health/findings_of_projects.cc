// What breaks the rules of projects, although no command may add that.
#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/backup/state/tags.h"
#include "lib/base/size.h"
#include "lib/health/findings.h"
#include "lib/metadata/state/access/metadata_use.h"
#include "lib/metadata/state/access/project_rules.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/quotas.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::health {
namespace {

constexpr size_t kViolationsShownMax = 20;

void AddViolation(const metadata::Records& r, const metadata::Violation& violation,
                  Findings& findings) {
  using Kind = metadata::Violation::Kind;
  const Volume& volume = *r.volumes.Find(violation.volume);
  const char* kind = volume.snapshot() ? "snapshot" : "volume";
  const std::string name = metadata::NameOf(volume);
  const bool is_name = violation.kind == Kind::kName;
  FindingDraft draft = findings.Add(
      Finding::WARNING, is_name ? "project-name" : "projects-joined",
      is_name ? metadata::Called(volume)
              : absl::StrCat(kind, " ", name, " at ", violation.other, "/", violation.through),
      metadata::Describe(r, violation, "can use"));
  if (is_name) {
    draft.Because("it was adopted or restored after the project had taken that prefix")
        .Until("its name fits its owner");
    if (volume.snapshot()) {
      draft.Remedy("rename it without that prefix", {{"storpoolctl snapshot $0 rename NEW", name}});
    } else {
      draft.Remedy("rename it without that prefix", {{"storpoolctl volume $0 rename NEW", name}});
    }
    return;
  }
  draft.Because("it was made below feature level 6, or a client has changed its host since")
      .Until("both belong to one project, or one of them to none");
  if (violation.kind == Kind::kAttachment) {
    draft.Remedy("detach it",
                 {{"storpoolctl detach $0 $1 client $2", kind, name, violation.through}});
  }
  for (const IscsiPortalGroup& group : metadata::IscsiOf(r).portal_groups()) {
    if (violation.kind != Kind::kExport || group.id() != violation.through) continue;
    draft.Remedy("withdraw the export",
                 {{"storpoolctl iscsi config unexport initiator $0 portalGroup $1 volume $2",
                   violation.other, group.name(), name}});
  }
  draft.Remedy("or, if it serves several projects, take it out of its own",
               {{"storpoolctl project $0 remove $1 $2", violation.other_project,
                 violation.kind == Kind::kExport ? "initiator" : "host", violation.other}});
}

// No quota bounds the scheduled snapshots of deleted volumes that belong to no project.
void AddUncounted(const metadata::Records& r, Findings& findings) {
  struct Left {
    ProjectAmounts amounts;
    std::string oldest;
  };
  std::map<std::string, Left> by_project;
  for (const auto& [id, snapshot] : r.volumes.all()) {
    if (!snapshot.project().empty() || snapshot.deleted() ||
        !metadata::IsOfSchedule(snapshot.tags()) || !snapshot.snapshot() ||
        r.volumes.contains(snapshot.on_volume())) {
      continue;
    }
    // Below feature level 6, only its name tells.
    const std::string tag = backup::TagValue(snapshot.tags(), backup::kUncountedTag);
    const std::string volume = snapshot.name().substr(0, snapshot.name().find('@'));
    const Project* project =
        metadata::FindProject(r, tag.empty() ? metadata::OwnerOfName(r, volume) : tag);
    if (project == nullptr || id < project->id()) continue;
    Left& left = by_project[project->name()];
    metadata::AddAmounts(snapshot, 1, left.amounts);
    if (left.oldest.empty()) left.oldest = metadata::NameOf(snapshot);
  }
  for (const auto& [name, left] : by_project) {
    if (!metadata::ExceedsQuota(*metadata::FindProject(r, name), left.amounts)) continue;
    findings
        .Add(Finding::WARNING, "project-uncounted", "project " + name,
             absl::StrCat(left.amounts.objects(),
                          " scheduled snapshots of deleted volumes of project ", name, ", of ",
                          FormatSize(left.amounts.snapshot_bytes()),
                          ", are more than its quotas allow, and count for nobody"))
        .Because(
            "an admin had enrolled those volumes, or they were taken below feature level 6; "
            "a schedule keeps the snapshots of a deleted volume")
        .Until("they are deleted, or fit the project's quotas")
        .Remedy("delete those that nobody needs; this is the oldest",
                {"storpoolctl snapshot list", {"storpoolctl snapshot $0 delete $0", left.oldest}});
  }
}

void AddBlocked(const Project& project, Findings& findings) {
  const std::string& name = project.name();
  findings
      .Add(Finding::WARNING, "project-blocked", "project " + name,
           absl::StrCat("project ", name, " exceeds a quota, and can create and grow nothing"))
      .Because("scheduled snapshots or a restore count against it, which only an admin can delete")
      .Until("its use fits its quotas")
      .Remedy(
          "see what it uses, and raise that quota or delete snapshots",
          {{"storpoolctl project $0 info", name}, {"storpoolctl snapshot list project $0", name}});
}

}  // namespace

Findings OfProjects(const metadata::Leader& leader) {
  const metadata::Records& r = leader.state().records();
  Findings findings;
  if (r.projects.all().empty()) return findings;
  for (const metadata::Violation& violation : metadata::FindViolations(r)) {
    if (findings.all().size() < kViolationsShownMax) AddViolation(r, violation, findings);
  }
  AddUncounted(r, findings);
  for (const auto& [key, project] : r.projects.all()) {
    if (metadata::HasExcessOfBackups(r, project)) AddBlocked(project, findings);
  }
  return findings;
}

}  // namespace storpool::health
