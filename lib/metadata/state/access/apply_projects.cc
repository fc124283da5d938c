// Projects are created, changed and deleted, and objects join and leave them.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/metadata/state/access/project_removal.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/quotas.h"
#include "lib/metadata/state/access/restricted_hosts.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/find_by_name.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/iscsi/iscsi_draft.h"
#include "lib/metadata/state/restore/restoring.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/moves.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/metadata/state/volumes/volumes.h"

namespace storpool::metadata {
namespace {

constexpr size_t kProjectsMax = 1000;
constexpr size_t kProjectNameBytesMax = 48;  // also of a prefix

bool IsProjectWord(const std::string& word, std::string_view punctuation) {
  const auto fits = [punctuation](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) ||
           punctuation.find(c) != std::string_view::npos;
  };
  return !word.empty() && word.size() <= kProjectNameBytesMax && std::ranges::all_of(word, fits);
}

absl::Status TakeProjectSettings(const Records& r, const ProjectSettings& settings,
                                 Project& project) {
  ProjectAmounts& quota = *project.mutable_quota();
  if (settings.has_volume_bytes()) quota.set_volume_bytes(settings.volume_bytes());
  if (settings.has_snapshot_bytes()) quota.set_snapshot_bytes(settings.snapshot_bytes());
  if (settings.has_objects()) quota.set_objects(settings.objects());
  if (settings.has_metadata_budget_bytes()) {
    project.set_metadata_budget_bytes(settings.metadata_budget_bytes());
  }
  if (settings.has_max_iops()) project.set_max_iops(settings.max_iops());
  if (settings.has_max_bandwidth_bytes()) {
    project.set_max_bandwidth_bytes(settings.max_bandwidth_bytes());
  }
  if (settings.all_templates() && !settings.templates().empty()) {
    return InvalidParam("allow either all templates or some");
  }
  if (settings.all_templates() || !settings.templates().empty()) project.clear_template_ids();
  for (const std::string& name : settings.templates()) {
    const Template* found = FindTemplate(r, name);
    if (found == nullptr) return NoTemplate(name);
    if (std::ranges::count(project.template_ids(), found->id()) == 0) {
      project.add_template_ids(found->id());
    }
  }
  return absl::OkStatus();
}

// Clients learn the limits in force with their attachments.
void PutProject(Records& r, const Project& project, Outcome& out) {
  const auto known = r.project_names.find(project.name());
  const uint64_t next = r.projects.all().empty() ? 1 : r.projects.all().rbegin()->first + 1;
  r.projects.Put(known == r.project_names.end() ? next : known->second, project);
  for (const auto& [key, record] : r.attachments.all()) {
    if (r.volumes.Find(key.first)->project() != project.name()) continue;
    TouchAttachment(r, key.first, key.second, out);
  }
  BumpGeneration(r, out);
}

void PutWithOwner(Records& r, Volume volume, const std::string& project, Outcome& out) {
  const uint64_t id = volume.id();
  SetOwner(r, project, volume);
  EndFormerReservations(r, id);
  r.volumes.Put(id, std::move(volume));
  TouchVolume(r, id, out);
  BumpGeneration(r, out);
}

absl::Status CheckNewProject(const Records& r, const Project& project) {
  if (!IsProjectWord(project.name(), "_-") || project.name() == "list") {
    return InvalidParam(absl::StrCat("a project name has 1 to ", kProjectNameBytesMax,
                                     " letters, digits, _ and -, and is not 'list'"));
  }
  if (FindProject(r, project.name()) != nullptr) {
    return ObjectExists({kinds::kProject, project.name()},
                        absl::StrCat("project ", project.name(), " exists"));
  }
  if (!IsProjectWord(project.prefix(), "_-.:")) {
    return InvalidParam(
        absl::StrCat("a prefix has 1 to ", kProjectNameBytesMax, " letters, digits and _ - . :"));
  }
  for (const auto& [key, other] : r.projects.all()) {
    if (!other.prefix().starts_with(project.prefix()) &&
        !project.prefix().starts_with(other.prefix())) {
      continue;
    }
    return InvalidParam(absl::StrCat("the prefix ", project.prefix(), " overlaps ", other.prefix(),
                                     " of project ", other.name(), "; choose another 'prefix'"));
  }
  if (r.projects.all().size() < kProjectsMax) return absl::OkStatus();
  return InsufficientResources(
      absl::StrCat("there are ", kProjectsMax, " projects: delete unused ones"));
}

// Whether a snapshot changes its owner with its volume. An admin's backups stay the admin's.
bool FollowsVolume(const Records& r, const Volume& snapshot, const Volume& volume) {
  if (snapshot.project() != volume.project()) return false;
  if (!HasProjectRules(r)) return snapshot.on_volume() == volume.id();
  if (snapshot.transient()) {  // It was made for its clone.
    return r.clones.contains({snapshot.lineage(), snapshot.layer(), volume.lineage()}) &&
           Clones(r, snapshot.lineage(), snapshot.layer()) == 1;
  }
  return snapshot.on_volume() == volume.id() &&
         (!volume.project().empty() || !IsOfBackups(snapshot));
}

// Whether a new project gets it. An internal name says nothing of the owner.
bool IsAdopted(const Records& r, const Project& project, const Volume& volume) {
  const auto has_prefix = [&](const Volume& one) {
    return one.name().starts_with(project.prefix());
  };
  if (!HasProjectRules(r)) return has_prefix(volume);
  if (!IsInternalName(r, volume.name()) && has_prefix(volume)) {
    return !volume.deleted() || volume.has_trash();
  }
  const Volume* of = r.volumes.Find(volume.on_volume());
  return of != nullptr && FollowsVolume(r, volume, *of) && IsAdopted(r, project, *of);
}

absl::Status CreateProject(Records& r, const ProjectCreateRequest& c, Outcome& out) {
  Project project;
  project.set_name(c.name());
  project.set_prefix(c.prefix().empty() ? c.name() + "-" : c.prefix());
  SP_RETURN_IF_ERROR(CheckNewProject(r, project));
  SP_RETURN_IF_ERROR(TakeProjectSettings(r, c.settings(), project));
  for (auto it = r.names.lower_bound(project.prefix());
       it != r.names.end() && it->first.starts_with(project.prefix()); ++it) {
    if (r.volumes.contains(it->second)) continue;
    return BusyForNow(absl::StrCat(it->first, " is being created; try again"));
  }
  std::vector<Volume> adopted;
  for (const auto& [id, volume] : r.volumes.all()) {
    if (!IsAdopted(r, project, volume)) continue;
    if (!volume.project().empty()) {
      return ObjectExists(absl::StrCat(Called(volume), " of project ", volume.project(),
                                       " has the prefix; ",
                                       volume.has_trash() ? "purge it from the trash" : "rename it",
                                       ", or choose another 'prefix'"));
    }
    adopted.push_back(volume);
  }
  if (!adopted.empty() && !c.adopt()) {
    return ObjectExists(
        absl::StrCat("the names of ", adopted.size(), " volumes and snapshots begin with ",
                     project.prefix(), ", such as ", Called(adopted.front()),
                     "; add 'adopt' to give them to the project, or choose another 'prefix'"));
  }
  if (HasProjectRules(r)) {
    ClusterRecord cluster = r.cluster;
    project.set_id(cluster.next_volume());
    cluster.set_next_volume(project.id() + 1);
    PutCluster(r, cluster);
  }
  PutProject(r, project, out);
  for (Volume& volume : adopted) PutWithOwner(r, std::move(volume), project.name(), out);
  return absl::OkStatus();
}

absl::Status UpdateProject(Records& r, const ProjectUpdateRequest& c, Outcome& out) {
  const Project* known = FindProject(r, c.name());
  if (known == nullptr) return NoProject(c.name());
  Project project = *known;
  SP_RETURN_IF_ERROR(TakeProjectSettings(r, c.settings(), project));
  if (project.SerializeAsString() != known->SerializeAsString()) PutProject(r, project, out);
  return absl::OkStatus();
}

std::string NewOwner(const ProjectAssignRequest& c) { return c.remove() ? "" : c.project(); }

absl::Status CheckOwner(const ProjectAssignRequest& c, const std::string& object,
                        const std::string& owner) {
  if (owner.empty() || owner == c.project()) return absl::OkStatus();
  return Busy(absl::StrCat(
      object, " belongs to project ", owner,
      c.remove() ? "" : absl::StrCat("; first run 'project ", owner, " remove ", object, "'")));
}

// An attachment or export that would join two projects once the object of `c` has been added. Only
// below kProjectRulesLevel.
absl::Status CheckJoinsNoOther(const Records& r, const ProjectAssignRequest& c,
                               const std::vector<Volume>& added_volumes = {}) {
  if (HasProjectRules(r)) return absl::OkStatus();
  const auto check = [&](uint64_t id, const std::string& user, const std::string& owner,
                         bool is_added) {
    const Volume& volume = *r.volumes.Find(id);
    const bool is_added_volume = std::ranges::count(added_volumes, id, &Volume::id) > 0;
    const std::string& other = is_added ? volume.project() : owner;
    if (c.remove() || !(is_added || is_added_volume) || other.empty() || other == c.project()) {
      return absl::OkStatus();
    }
    return Busy(absl::StrCat(user, " can use ", Called(volume), ", and one of them belongs to ",
                             "project ", other, "; detach or unexport it first"));
  };
  for (const auto& [key, record] : r.attachments.all()) {
    const ClientRecord* client = r.clients.Find(key.second);
    if (client == nullptr || record.attachment().for_iscsi()) continue;
    const Host* host = FindHost(r, client->host());
    SP_RETURN_IF_ERROR(check(key.first, "host " + client->host(),
                             host == nullptr ? "" : host->project(),
                             c.has_host() && c.host() == client->host()));
  }
  const auto& initiators = IscsiOf(r).initiators();
  for (const IscsiTarget& target : IscsiOf(r).targets()) {
    for (const IscsiTarget::Export& one : target.exports()) {
      const auto to = std::ranges::find(initiators, one.initiator(), &IscsiInitiator::id);
      if (to == initiators.end()) continue;
      SP_RETURN_IF_ERROR(check(target.volume(), "initiator " + to->name(), to->project(),
                               to->name() == absl::AsciiStrToLower(c.initiator())));
    }
  }
  return absl::OkStatus();
}

absl::Status AssignVolume(Records& r, const ProjectAssignRequest& c, Outcome& out) {
  const absl::StatusOr<Volume> found =
      FindVolume(r, c.has_snapshot() ? c.snapshot() : c.volume(), c.has_snapshot());
  if (!found.ok()) return found.status();
  SP_RETURN_IF_ERROR(CheckOwner(c, Called(*found), found->project()));
  if (found->project() == NewOwner(c)) return absl::OkStatus();
  if (r.operations_of.contains(found->lineage())) return BusyWithOperation(r, *found);
  std::vector<Volume> volumes = {*found};
  if (c.remove() && HasProjectRules(r)) {  // Nothing that the project has set may delete it later.
    volumes[0].clear_bound();
    volumes[0].clear_delete_at_seconds();
    volumes[0].clear_lifetime_end_seconds();
  }
  for (const auto& [id, snapshot] : r.volumes.all()) {
    if (FollowsVolume(r, snapshot, *found)) volumes.push_back(snapshot);
  }
  for (Volume& volume : volumes) {
    SetOwner(r, NewOwner(c), volume);
    if (!volume.deleted() && !HasProjectRules(r)) SP_RETURN_IF_ERROR(CheckNameFitsOwner(r, volume));
  }
  SP_RETURN_IF_ERROR(CheckQuotas(r, volumes));
  SP_RETURN_IF_ERROR(CheckJoinsNoOther(r, c, volumes));
  for (Volume& volume : volumes) PutWithOwner(r, std::move(volume), NewOwner(c), out);
  return absl::OkStatus();
}

absl::Status AssignHost(Records& r, const ProjectAssignRequest& c, Outcome& out) {
  SP_RETURN_IF_ERROR(CheckHostName(c.host()));
  SP_RETURN_IF_ERROR(CheckHostNotRemoved(r, c.host()));
  Host host;
  if (const Host* known = FindHost(r, c.host())) host = *known;
  SP_RETURN_IF_ERROR(CheckOwner(c, "host " + c.host(), host.project()));
  if (host.project() == NewOwner(c)) return absl::OkStatus();
  SP_RETURN_IF_ERROR(CheckJoinsNoOther(r, c));
  // The project may have a token of a rekey, which only a new revocation voids.
  if (c.remove() && HasProjectRules(r) && IsRevoked(r, host)) RevokeKey(r, host, out);
  host.set_name(c.host());
  host.set_project(NewOwner(c));
  PutHost(r, host, out);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status AssignInitiator(Records& r, const ProjectAssignRequest& c, Outcome& out) {
  IscsiSettings settings = IscsiOf(r);
  auto& all = *settings.mutable_initiators();
  const auto found =
      std::ranges::find(all, absl::AsciiStrToLower(c.initiator()), &IscsiInitiator::name);
  if (found == all.end()) {
    return ObjectDoesNotExist(absl::StrCat("initiator ", c.initiator(), " does not exist; create ",
                                           "it with 'iscsi config initiator create'"));
  }
  SP_RETURN_IF_ERROR(CheckOwner(c, "initiator " + found->name(), found->project()));
  if (found->project() == NewOwner(c)) return absl::OkStatus();
  SP_RETURN_IF_ERROR(CheckJoinsNoOther(r, c));
  found->set_project(NewOwner(c));
  r.iscsi.Put(0, std::move(settings));
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status AssignToProject(Records& r, const ProjectAssignRequest& c, Outcome& out) {
  if (FindProject(r, c.project()) == nullptr) return NoProject(c.project());
  if (c.has_volume() || c.has_snapshot()) return AssignVolume(r, c, out);
  if (c.has_host()) return AssignHost(r, c, out);
  if (c.has_initiator()) return AssignInitiator(r, c, out);
  return InvalidParam("name a volume, a snapshot, a host or an initiator");
}

absl::Status RestoreProjects(Records& r, const RestoredProjects& c, Outcome& out) {
  if (c.has_iscsi()) {
    IscsiDraft draft(r);
    draft.NarrowTo(c.iscsi());
    SP_ASSIGN_OR_RETURN(IscsiSettings narrowed, draft.Finish());
    r.iscsi.Put(0, std::move(narrowed));
    BumpGeneration(r, out);
  }
  for (const Project& project : c.projects()) PutProject(r, project, out);
  for (const RestoredProjects::Owner& owner : c.owners()) {
    if (!r.volumes.contains(owner.volume())) continue;
    Volume volume = *r.volumes.Find(owner.volume());
    volume.set_is_public(owner.is_public() && volume.snapshot());
    PutWithOwner(r, std::move(volume), owner.project(), out);
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status Apply(Records& r, const ChangeProject& c, Outcome& out) {
  if (c.has_restored()) return RestoreProjects(r, c.restored(), out);
  if (c.has_remove()) return DeleteProject(r, c.remove().name(), out);
  SP_RETURN_IF_ERROR(CheckNotRestoring(r));  // The metadata copy may yet replace it.
  if (c.has_create()) return CreateProject(r, c.create(), out);
  return c.has_update() ? UpdateProject(r, c.update(), out) : AssignToProject(r, c.assign(), out);
}

}  // namespace storpool::metadata
