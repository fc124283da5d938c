#include "lib/sim/projects.h"

#include <map>
#include <set>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "lib/health/findings.h"
#include "lib/metadata/state/access/metadata_use.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/quotas.h"
#include "lib/sim/admin_commands.h"

namespace storpool::sim {
namespace {

// The counts that have followed each change equal those of the records as they are now.
absl::Status CheckMetadataUse(const metadata::Records& r) {
  metadata::Records fresh;
  const auto count = [&fresh](const auto& records) {
    for (const auto& [key, record] : records.all()) metadata::CountBytes(fresh, key, record, 1);
  };
  count(r.hosts);
  count(r.attachments);
  count(r.reservations);
  count(r.iscsi);
  for (const auto& [id, volume] : r.volumes.all()) fresh.volumes.Put(id, volume);
  for (const auto& [name, key] : r.project_names) {
    const int64_t said = metadata::MetadataUseOf(r, name).all;
    const int64_t counted = metadata::MetadataUseOf(fresh, name).all;
    if (said == counted) continue;
    return absl::InternalError(absl::StrCat("project ", name, " is said to use ", said,
                                            " bytes of metadata, not ", counted));
  }
  return absl::OkStatus();
}

// Project c cannot get the host on which the load uses volume v of project v.
absl::Status CheckJoinIsRefused(Cluster& cluster) {
  const metadata::State& state = cluster.metadata().leader().state();
  const metadata::ClientRecord* client = state.FindClient(1);
  if (client == nullptr || client->host().empty() ||
      !state.attachments().contains({state.FindVolume("v")->id(), 1})) {
    return absl::OkStatus();
  }
  ProjectAssignRequest request;
  request.set_project("c");
  request.set_host(client->host());
  const absl::Status outcome = RunCommand(cluster, request);
  if (absl::StrContains(outcome.message(), "of project v")) return absl::OkStatus();
  return absl::InternalError("two projects were to be joined: " + outcome.ToString());
}

}  // namespace

absl::Status CreateProjects(Cluster& cluster) {
  for (const char* name : {"v", "c"}) {
    ProjectCreateRequest request;
    request.set_name(name);
    request.set_prefix(name);
    request.set_adopt(true);
    SP_RETURN_IF_ERROR(RunCommand(cluster, request));
  }
  return absl::OkStatus();
}

absl::Status CheckProjects(Cluster& cluster) {
  if (!cluster.metadata().ready()) return absl::OkStatus();
  const metadata::State& state = cluster.metadata().leader().state();
  if (!state.operations().empty() || state.cluster().restoring()) return absl::OkStatus();
  std::map<std::string, ProjectAmounts> counted;
  std::set<uint64_t> freed;  // They only wait for the disks.
  for (const auto& [key, record] : state.removed_layers()) freed.insert(record.snapshot());
  for (const auto& [id, volume] : state.volumes()) {
    if (freed.contains(id) && metadata::HasProjectRules(state)) continue;
    metadata::AddAmounts(volume, 1, counted[volume.project()]);
    if (!volume.deleted()) SP_RETURN_IF_ERROR(metadata::CheckNameFitsOwner(state, volume));
  }
  for (const auto& [key, project] : state.records().projects.all()) {
    const std::string used = state.records().UseOf(project.name()).all.ShortDebugString();
    if (used == counted[project.name()].ShortDebugString()) continue;
    return absl::InternalError(absl::StrCat("project ", project.name(), " is said to use ", used,
                                            ", not ", counted[project.name()].ShortDebugString()));
  }
  SP_RETURN_IF_ERROR(CheckMetadataUse(state.records()));
  ++cluster.site().work[Feature::kProjects];
  return absl::OkStatus();
}

absl::Status CheckProjectRules(Cluster& cluster) {
  SP_RETURN_IF_ERROR(AwaitThat(cluster, "metadata has a leader", [] { return true; }));
  const metadata::State& state = cluster.metadata().leader().state();
  const health::Findings findings = health::OfProjects(cluster.metadata().leader());
  if (!findings.all().empty()) return absl::InternalError(findings.all().front().text());
  const uint64_t objects = state.records().UseOf("v").all.objects();
  if (objects == 0 || !state.FindVolume("v", /*snapshot=*/false).ok()) return absl::OkStatus();
  SP_RETURN_IF_ERROR(CheckJoinIsRefused(cluster));
  ProjectUpdateRequest quota;
  quota.set_name("v");
  quota.mutable_settings()->set_objects(1);
  SP_RETURN_IF_ERROR(RunCommand(cluster, quota));
  VolumeCreateRequest clone;
  clone.set_name("v-above-quota");
  clone.set_base_on("v");
  if (RunCommand(cluster, clone).ok()) return absl::InternalError("a quota was exceeded");
  quota.mutable_settings()->set_objects(0);
  return RunCommand(cluster, quota);
}

}  // namespace storpool::sim
