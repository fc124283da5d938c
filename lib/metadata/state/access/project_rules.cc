#include "lib/metadata/state/access/project_rules.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/state/access/metadata_use.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/quotas.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/core/tentative.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/metadata/state/volumes/volumes.h"

namespace storpool::metadata {
namespace {

using Violations = std::set<Violation>;

void AddIfJoined(const Records& r, Violation use, Violations& found) {
  use.volume_project = r.volumes.Find(use.volume)->project();
  if (use.volume_project.empty() || use.other_project.empty()) return;
  if (use.volume_project != use.other_project) found.insert(std::move(use));
}

void CheckAttachment(const Records& r, Records::Pair key, Violations& found) {
  const AttachmentRecord* record = r.attachments.Find(key);
  const ClientRecord* client = r.clients.Find(key.second);
  if (record == nullptr || client == nullptr || record->attachment().for_iscsi()) return;
  const Host* host = FindHost(r, client->host());
  if (host == nullptr) return;
  AddIfJoined(
      r, {Violation::Kind::kAttachment, key.first, "", host->name(), host->project(), client->id()},
      found);
}

void CheckExports(const Records& r, Violations& found) {
  std::map<uint32_t, const IscsiInitiator*> initiators;
  for (const IscsiInitiator& one : IscsiOf(r).initiators()) initiators[one.id()] = &one;
  for (const IscsiTarget& target : IscsiOf(r).targets()) {
    for (const IscsiTarget::Export& one : target.exports()) {
      const IscsiInitiator* to = initiators[one.initiator()];
      if (to == nullptr) continue;
      AddIfJoined(r,
                  {Violation::Kind::kExport, target.volume(), "", to->name(), to->project(),
                   one.portal_group()},
                  found);
    }
  }
}

void CheckName(const Records& r, uint64_t id, Violations& found) {
  const Volume* volume = r.volumes.Find(id);
  if (volume == nullptr || volume->deleted()) return;
  const std::string owner = OwnerOfName(r, volume->name());
  if (owner.empty() || owner == volume->project()) return;
  found.insert({Violation::Kind::kName, id, volume->project(), volume->name(), owner});
}

void CheckAllUses(const Records& r, Violations& found) {
  for (const auto& [key, record] : r.attachments.all()) CheckAttachment(r, key, found);
  CheckExports(r, found);
}

// Where some changes can have added a violation, so that a check does not grow with the cluster.
struct Touched {
  Touched(const Records& r, const std::vector<FormerState>& changes) {
    for (const FormerState& change : changes) {
      if (change.collection == &r.volumes) {
        AddVolume(r.volumes.Find(r.volumes.KeyOf(change.key)),
                  static_cast<const Volume*>(change.record.get()));
      } else if (change.collection == &r.operations) {
        const OperationRecord* operation = r.operations.Find(r.operations.KeyOf(change.key));
        if (operation == nullptr) continue;
        for (const auto& one : operation->snapshots()) projects.insert(one.snapshot().project());
      } else if (change.collection == &r.attachments) {
        attachments.insert(r.attachments.KeyOf(change.key));
      } else if (change.collection == &r.hosts || change.collection == &r.iscsi) {
        has_all_uses = true;
      }
    }
  }
  void AddVolume(const Volume* now, const Volume* before) {
    if (now == nullptr) return;
    volumes.insert(now->id());
    projects.insert(now->project());
    if (before != nullptr && before->project() != now->project()) has_all_uses = true;
  }

  std::set<std::string> projects;
  std::set<uint64_t> volumes;
  std::set<Records::Pair> attachments;
  bool has_all_uses = false;
};

// What the rules say about a state.
struct Examination {
  Examination(const Records& r, const Touched& touched) {
    if (touched.has_all_uses) CheckAllUses(r, violations);
    for (const Records::Pair& key : touched.attachments) CheckAttachment(r, key, violations);
    for (const uint64_t id : touched.volumes) CheckName(r, id, violations);
    for (const std::string& name : touched.projects) {
      const Project* project = FindProject(r, name);
      if (project == nullptr) continue;
      Records::ProjectUse use = r.UseOf(name);
      if (ExceedsQuota(*project, use.all)) above_quota[name] = std::move(use.all);
    }
  }

  Violations violations;
  std::map<std::string, ProjectAmounts> above_quota;  // the uses, by project
};

absl::Status RefusalOf(const Records& r, const Violation& violation) {
  if (violation.kind == Violation::Kind::kName) {
    return NameIsReserved(r, violation.other_project, *r.volumes.Find(violation.volume));
  }
  return Busy(absl::StrCat(Describe(r, violation, "would use"),
                           ", and projects share neither; use one of the same project, or detach "
                           "or unexport it first"));
}

bool IsWorkedOn(const Records& r, const std::string& name) {
  const absl::StatusOr<Volume> volume = FindVolume(r, name);
  return volume.ok() && IsWorkOfRestore(*volume);
}

// All else is the cluster's own doing, or part of a backup, failover, restore or removal.
bool MayBeRefused(const Records& r, const Command& c) {
  if (!c.project().empty()) return true;
  switch (c.what_case()) {
    case Command::kCreateVolume:
      return !IsOfRestore(c.create_volume().create().tags());
    case Command::kCreateSnapshots:
      return !IsOfSchedule(c.create_snapshots().create().tags());
    case Command::kUpdateVolume:
      return !c.update_volume().update().discard_writes() &&
             !IsWorkedOn(r, c.update_volume().update().name());
    case Command::kFreezeVolume:
      return !IsWorkedOn(r, c.freeze_volume().freeze().name());
    case Command::kRevertVolume:
      return !IsWorkedOn(r, c.revert_volume().revert().to_snapshot());
    case Command::kUndeleteVolume:
      return !c.undelete_volume().reported();
    case Command::kAttach:
      return !c.attach().reported();
    case Command::kReassign:
      return !c.reassign().for_iscsi();
    case Command::kChangeIscsi:
      return true;
    case Command::kChangeProject:
      return c.change_project().has_create() || c.change_project().has_assign();
    default:
      return false;
  }
}

}  // namespace

std::set<Violation> FindViolations(const Records& r) {
  Violations found;
  if (r.projects.all().empty()) return found;
  CheckAllUses(r, found);
  for (const auto& [key, project] : r.projects.all()) {
    for (auto it = r.names.lower_bound(project.prefix());
         it != r.names.end() && it->first.starts_with(project.prefix()); ++it) {
      const Volume* volume = r.volumes.Find(it->second);
      if (volume != nullptr && volume->project() != project.name()) CheckName(r, it->second, found);
    }
  }
  return found;
}

std::string Describe(const Records& r, const Violation& violation, const char* verb) {
  const std::string volume =
      absl::StrCat(Called(*r.volumes.Find(violation.volume)),
                   violation.volume_project.empty() ? " of no project" : " of project ",
                   violation.volume_project);
  if (violation.kind == Violation::Kind::kName) {
    return absl::StrCat(volume, " has the prefix of project ", violation.other_project);
  }
  return absl::StrCat(violation.kind == Violation::Kind::kExport ? "initiator " : "host ",
                      violation.other, " of project ", violation.other_project, " ", verb, " ",
                      volume);
}

absl::Status ApplyWithinRules(Records& r, const Command& command, Outcome& out,
                              absl::FunctionRef<absl::Status()> apply) {
  const bool has_projects = !r.projects.all().empty() || command.has_change_project();
  if (!has_projects || !HasProjectRules(r) || !MayBeRefused(r, command)) return apply();
  const Outcome out_before = out;
  Tentative tentative(r);
  SP_RETURN_IF_ERROR(apply());
  const Touched touched(r, tentative.changes());
  const Examination after(r, touched);
  if (after.violations.empty() && after.above_quota.empty()) return absl::OkStatus();
  std::map<Violation, absl::Status> refusals;
  for (const Violation& one : after.violations) refusals[one] = RefusalOf(r, one);
  // Only the former state tells whether the command is to blame.
  tentative.Undo();
  out = out_before;
  for (const Violation& one : Examination(r, touched).violations) refusals.erase(one);
  if (!refusals.empty()) return refusals.begin()->second;
  for (const auto& [name, use] : after.above_quota) {
    const Project* project = FindProject(r, name);  // A new one may begin above its quota.
    if (project != nullptr) SP_RETURN_IF_ERROR(CheckNewUse(r, *project, use, !r.project.empty()));
  }
  return apply();
}

}  // namespace storpool::metadata
