#include "lib/metadata/leader/restore/copy_reader.h"

#include <set>
#include <string>
#include <utility>

#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/restricted_hosts.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

bool IsWholeCopyLevel(const Records& r) { return ClusterLevel(r) >= model::kWholeCopyLevel; }

std::vector<Line> LinesOfCopy(const Records& copy, const Records& own) {
  std::vector<Line> lines;
  for (const auto& [lineage, line] : copy.lines.all()) {
    lines.push_back(line.dropped() ? DeletedLine(lineage) : WholeLine(copy, lineage, 0));
  }
  for (const auto& [lineage, line] : copy.lost_lines.all()) lines.push_back(line);
  for (const auto& [lineage, line] : own.lines.all()) {
    if (IsDeleted(copy, lineage)) lines.push_back(DeletedLine(lineage));
  }
  return lines;
}

ForgottenRecord WithAttachments(const Records& copy, const Volume& volume) {
  ForgottenRecord record;
  *record.mutable_volume() = volume;
  auto it = copy.attachments.all().lower_bound({volume.id(), 0});
  for (; it != copy.attachments.all().end() && it->first.first == volume.id(); ++it) {
    const Attachment& a = it->second.attachment();
    if (a.for_iscsi() || a.detaching() || it->second.waits()) continue;
    Attachment& kept = *record.add_attachments();
    kept.set_client(a.client());
    kept.set_rights(a.rights());
    kept.set_write_lock(a.write_lock());
  }
  return record;
}

std::vector<RecordsFound> RecordsOfCopy(const Records& copy, const Records& own) {
  std::vector<RecordsFound> found;
  for (const auto& [id, node] : copy.nodes.all()) {
    if (!own.nodes.contains(id)) *found.emplace_back().add_nodes() = node;
  }
  for (const auto& [id, record] : copy.disks.all()) {
    if (!own.disks.contains(id)) *found.emplace_back().add_disks() = record.disk();
  }
  for (const auto& [id, table] : copy.tables.all()) {
    if (!own.tables.contains(id)) *found.emplace_back().add_tables() = table;
  }
  for (const auto& [key, record] : copy.forgotten.all()) {
    *found.emplace_back().add_volumes() = record;
  }
  for (const auto& [id, volume] : copy.volumes.all()) {
    ForgottenRecord record = WithAttachments(copy, volume);
    if (own.volumes.contains(id) && record.attachments().empty()) continue;
    *found.emplace_back().add_volumes() = std::move(record);
  }
  return found;
}

void AddProjectChanges(const Records& copy, const Records& own, std::vector<Command>& commands) {
  constexpr int kOwnersPerCommand = 1000;
  const auto add = [&commands] {
    return commands.emplace_back().mutable_change_project()->mutable_restored();
  };
  for (const auto& [key, project] : copy.projects.all()) {
    const Project* known = FindProject(own, project.name());
    if (known != nullptr && known->SerializeAsString() == project.SerializeAsString()) continue;
    *add()->add_projects() = project;
  }
  RestoredProjects* owners = nullptr;
  for (const auto& [id, known] : own.volumes.all()) {
    const Volume* found = copy.volumes.Find(id);
    const std::string& project = (found != nullptr ? *found : known).project();
    // A deleted snapshot comes back if clones have kept its data.
    const bool is_public = found != nullptr && found->is_public() && !found->deleted();
    if (known.project() == project && known.is_public() == is_public) continue;
    if (owners == nullptr || owners->owners_size() == kOwnersPerCommand) owners = add();
    RestoredProjects::Owner& owner = *owners->add_owners();
    owner.set_volume(id);
    owner.set_project(project);
    owner.set_is_public(is_public);
  }
}

void AddHostChanges(const Records& copy, const Records& own, std::vector<Command>& commands) {
  const auto add = [&commands] { return commands.emplace_back().mutable_change_restriction(); };
  const auto add_if_changed = [&](const Host& found) {
    const Host* known = FindHost(own, found.name());
    const Host& before = known != nullptr ? *known : Host::default_instance();
    if (before.project() != found.project() ||
        before.restriction().serial() != found.restriction().serial()) {
      *add()->mutable_restored() = found;
    }
  };
  for (const auto& [key, host] : copy.hosts.all()) add_if_changed(host);
  for (const auto& [key, host] : own.hosts.all()) {
    Host forgotten;
    forgotten.set_name(host.name());
    if (FindHost(copy, host.name()) == nullptr) add_if_changed(forgotten);
  }
  for (const auto& [key, host] : copy.hosts.all()) {
    if (host.state() != Host::REMOVED || StateOfHost(own, host.name()) != Host::ACTIVE ||
        !IsWholeCopyLevel(copy)) {
      continue;
    }
    ChangeHost& removal = *commands.emplace_back().mutable_change_host();
    removal.set_name(host.name());
    removal.set_step(ChangeHost::BEGIN_REMOVAL);
  }
  for (const auto& [client, revocation] : copy.revocations.all()) {
    if (revocation.min_serial() > MinSerialOf(own, revocation.client())) {
      *add()->mutable_found() = revocation;
    }
  }
}

bool HasOtherOwner(const Records& copy, const Volume& volume) {
  const Volume* found = copy.volumes.Find(volume.id());
  return found != nullptr && found->project() != volume.project();
}

// The id of a restricted client may have gone to another tenant's host.
bool MayBeOfOtherTenant(const Records& copy, const Records& own, uint32_t id) {
  if (RestrictedHostOfClient(copy, id) != nullptr || RestrictedHostOfClient(own, id) != nullptr) {
    return true;
  }
  const ClientRecord* client = own.clients.Find(id);
  if (client == nullptr) return false;
  const auto host_in = [client](const Records& r) -> const Host& {
    const Host* host = FindHost(r, client->host());
    return host != nullptr ? *host : Host::default_instance();
  };
  return host_in(copy).project() != host_in(own).project() ||
         (host_in(copy).state() == Host::REMOVED && IsWholeCopyLevel(copy));
}

// Other detaches are undone.
void AddDetaches(const Records& copy, const Records& own, std::vector<Command>& commands) {
  for (const auto& [key, record] : own.attachments.all()) {
    const uint32_t client = record.attachment().client();
    const AttachmentRecord* listed = copy.attachments.Find(key);
    if (listed != nullptr && !listed->attachment().detaching()) continue;
    const Volume& volume = *own.volumes.Find(key.first);
    if (!HasOtherOwner(copy, volume) && !MayBeOfOtherTenant(copy, own, client)) continue;
    Detach& detach = *commands.emplace_back().mutable_detach();
    detach.set_volume("~" + volume.global_id());
    detach.set_snapshot(volume.snapshot());
    detach.set_client(client);
    detach.set_force(true);
  }
}

// Copies below level 6 lack the iSCSI settings. An export has then ended if its volume is gone, and
// may have ended if the volume has another owner.
void AddIscsiChanges(const Records& copy, const Records& own, std::vector<Command>& commands) {
  if (!own.iscsi.contains(0)) return;
  const IscsiSettings* found = copy.iscsi.Find(0);
  if (found != nullptr && IsWholeCopyLevel(own)) {
    *commands.emplace_back().mutable_change_project()->mutable_restored()->mutable_iscsi() = *found;
    return;
  }
  const std::set<NamedExport> kept = ExportsOf(IscsiOf(copy));
  for (const NamedExport& one : ExportsOf(IscsiOf(own))) {
    const Volume* volume = own.volumes.Find(one.volume);
    const Volume* later = copy.volumes.Find(one.volume);
    if (volume == nullptr) continue;
    const bool has_ended =
        found != nullptr ? !kept.contains(one)
                         : later == nullptr || later->deleted() || HasOtherOwner(copy, *volume);
    if (!has_ended) continue;
    IscsiCommand::Export& unexport =
        *commands.emplace_back().mutable_change_iscsi()->add_commands()->mutable_delete_export();
    unexport.set_initiator(one.initiator);
    unexport.set_portal_group(one.portal_group);
    unexport.set_volume("~" + volume->global_id());
  }
}

}  // namespace

SecurityOfCopy AccessOfCopy(const Records& copy, const Records& own) {
  SecurityOfCopy security{copy.cluster.locked(), copy.cluster.security(), {}};
  for (const auto& [key, token] : copy.tokens.all()) security.tokens.push_back(token);
  AddProjectChanges(copy, own, security.tenant_changes);
  AddIscsiChanges(copy, own, security.tenant_changes);
  AddDetaches(copy, own, security.tenant_changes);
  AddHostChanges(copy, own, security.tenant_changes);
  return security;
}

CopyContents ContentsOfCopy(const Records& copy, const Records& own) {
  return {LinesOfCopy(copy, own), RecordsOfCopy(copy, own)};
}

}  // namespace storpool::metadata
