#include "lib/metadata/leader/restore/copy_reader.h"

#include <utility>

#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/restricted_hosts.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/volumes/lines.h"

namespace storpool::metadata {
namespace {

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
  for (const auto& [id, volume] : copy.volumes.all()) {
    const Volume* known = own.volumes.Find(id);
    if (known == nullptr ||
        (known->project() == volume.project() && known->is_public() == volume.is_public())) {
      continue;
    }
    if (owners == nullptr || owners->owners_size() == kOwnersPerCommand) owners = add();
    RestoredProjects::Owner& owner = *owners->add_owners();
    owner.set_volume(id);
    owner.set_project(volume.project());
    owner.set_is_public(volume.is_public());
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
  for (const auto& [client, revocation] : copy.revocations.all()) {
    if (revocation.min_serial() > MinSerialOf(own, revocation.client())) {
      *add()->mutable_found() = revocation;
    }
  }
}

// The client id may have gone to another tenant's host since the volume was detached.
void AddDetaches(const Records& copy, const Records& own, std::vector<Command>& commands) {
  for (const auto& [key, record] : own.attachments.all()) {
    const uint32_t client = record.attachment().client();
    const AttachmentRecord* listed = copy.attachments.Find(key);
    const bool is_restricted = RestrictedHostOfClient(copy, client) != nullptr ||
                               RestrictedHostOfClient(own, client) != nullptr;
    if (!is_restricted || (listed != nullptr && !listed->attachment().detaching())) continue;
    const Volume& volume = *own.volumes.Find(key.first);
    Detach& detach = *commands.emplace_back().mutable_detach();
    detach.set_volume("~" + volume.global_id());
    detach.set_snapshot(volume.snapshot());
    detach.set_client(client);
    detach.set_force(true);
  }
}

}  // namespace

SecurityOfCopy AccessOfCopy(const Records& copy, const Records& own) {
  SecurityOfCopy security{copy.cluster.locked(), copy.cluster.security(), {}};
  for (const auto& [key, token] : copy.tokens.all()) security.tokens.push_back(token);
  AddProjectChanges(copy, own, security.tenant_changes);
  AddDetaches(copy, own, security.tenant_changes);
  AddHostChanges(copy, own, security.tenant_changes);
  return security;
}

CopyContents ContentsOfCopy(const Records& copy, const Records& own) {
  return {LinesOfCopy(copy, own), RecordsOfCopy(copy, own)};
}

}  // namespace storpool::metadata
