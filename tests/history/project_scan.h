// What projects own and share, found by reading all records. It uses none of the indexes and checks
// by which the product keeps its rules.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::api {

struct ProjectScan {
  using Amounts = std::array<uint64_t, 3>;  // bytes of volumes and of snapshots, and objects

  static Amounts AmountsOf(const ProjectAmounts& amounts) {
    return {amounts.volume_bytes(), amounts.snapshot_bytes(), amounts.objects()};
  }

  explicit ProjectScan(const metadata::Records& r) {
    for (const auto& [key, project] : r.projects.all()) uses[project.name()];
    std::set<uint64_t> freed;  // They only wait for the disks.
    for (const auto& [key, record] : r.removed.all()) freed.insert(record.snapshot());
    for (const auto& [id, volume] : r.volumes.all()) {
      freed.contains(id) ? CheckExists(r, volume.name(), volume.project()) : Count(r, volume);
    }
    for (const auto& [id, operation] : r.operations.all()) {
      for (const auto& one : operation.snapshots()) Count(r, one.snapshot());
      if (!operation.has_clone()) continue;
      const Volume& source = operation.snapshots(0).snapshot();
      uses[source.project()][0] +=
          std::max(source.size_bytes(), operation.clone().create().size_bytes());
      ++uses[source.project()][2];
    }
    for (const auto& [key, host] : r.hosts.all()) {
      CheckExists(r, "host " + host.name(), host.project());
      for (const auto& [ids, record] : r.attachments.all()) {
        const metadata::ClientRecord* client = r.clients.Find(ids.second);
        if (client == nullptr || client->host() != host.name()) continue;
        if (!record.attachment().for_iscsi()) CheckApart(r, ids.first, host.name(), host.project());
      }
    }
    for (const auto& [key, iscsi] : r.iscsi.all()) ScanIscsi(r, iscsi);
    for (const auto& [key, record] : r.tokens.all()) {
      CheckExists(r, "token " + record.token().name(), record.token().project());
    }
    for (const auto& [key, record] : r.requests.all()) {
      CheckExists(r, "a request", record.request().project());
    }
    for (const auto& [key, record] : r.forgotten.all()) {
      CheckExists(r, "a forgotten volume", record.volume().project());
    }
  }

  std::map<std::string, Amounts> uses;                  // by project
  std::map<std::string, std::set<uint64_t>> scheduled;  // snapshots that are not deleted, likewise
  std::set<std::string> faults;

 private:
  void CheckExists(const metadata::Records& r, const std::string& object,
                   const std::string& owner) {
    for (const auto& [key, project] : r.projects.all()) {
      if (project.name() == owner) return;
    }
    if (!owner.empty()) faults.insert(absl::StrCat(object, " is of the deleted project ", owner));
  }

  void CheckApart(const metadata::Records& r, uint64_t id, const std::string& user,
                  const std::string& owner) {
    const std::string& other = r.volumes.Find(id)->project();
    if (owner.empty() || other.empty() || owner == other) return;
    faults.insert(absl::StrCat(user, " of ", owner, " uses volume ", id, " of ", other));
  }

  void Count(const metadata::Records& r, const Volume& volume) {
    CheckExists(r, volume.name(), volume.project());
    uses[volume.project()][volume.snapshot() ? 1 : 0] += volume.size_bytes();
    ++uses[volume.project()][2];
    if (volume.deleted()) return;
    for (const Tag& tag : volume.tags()) {
      if (tag.name() == "backup-schedule") scheduled[volume.project()].insert(volume.id());
    }
    for (const auto& [key, project] : r.projects.all()) {
      if (volume.name().starts_with(project.prefix()) && !volume.name().contains('@') &&
          volume.project() != project.name()) {
        faults.insert(absl::StrCat(volume.name(), " is not of ", project.name()));
      }
    }
  }

  void ScanIscsi(const metadata::Records& r, const IscsiSettings& iscsi) {
    for (const IscsiInitiator& initiator : iscsi.initiators()) {
      CheckExists(r, initiator.name(), initiator.project());
      for (const IscsiTarget& target : iscsi.targets()) {
        for (const IscsiTarget::Export& one : target.exports()) {
          if (one.initiator() != initiator.id()) continue;
          CheckApart(r, target.volume(), initiator.name(), initiator.project());
        }
      }
    }
  }
};

}  // namespace storpool::api
