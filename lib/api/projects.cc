// Commands about projects, and the overview that a project's token gets in place of the cluster's.
#include "lib/metadata/state/access/projects.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/api/roles.h"
#include "lib/backup/state/jobs.h"
#include "lib/health/project_health.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/access/metadata_budget.h"
#include "lib/metadata/state/access/metadata_use.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/remedy/refusal.h"

namespace storpool::api {
namespace {

ProjectInfo InfoOfProject(const metadata::Records& r, const Project& project) {
  ProjectInfo info;
  *info.mutable_project() = project;
  for (const uint32_t id : project.template_ids()) {
    if (const Template* found = r.templates.Find(id)) info.add_templates(found->name());
  }
  const metadata::Records::ProjectUse use = r.UseOf(project.name());
  *info.mutable_used() = use.all;
  *info.mutable_deleted() = use.deleted;
  *info.mutable_of_backups() = use.of_backups;
  const metadata::Records::MetadataUse::Bytes bytes = metadata::MetadataUseOf(r, project.name());
  info.mutable_metadata()->set_used_bytes(static_cast<uint64_t>(bytes.all));
  info.mutable_metadata()->set_scheduled_bytes(static_cast<uint64_t>(bytes.of_schedules));
  info.mutable_metadata()->set_budget_bytes(metadata::MetadataBudgetOf(r, project));
  for (const auto& [key, host] : r.hosts.all()) {
    if (host.project() == project.name()) info.add_hosts(host.name());
  }
  for (const IscsiInitiator& initiator : metadata::IscsiOf(r).initiators()) {
    if (initiator.project() == project.name()) info.add_initiators(initiator.name());
  }
  return info;
}

// They would fail, and a restore would make its volume again.
absl::Status CheckNoBackupJobs(const metadata::State& state, const Project& project) {
  constexpr int kJobsListedMax = 10;
  const auto* bucket = state.FindBucket(backup::kStateBucket);
  if (bucket == nullptr) return absl::OkStatus();
  const auto has_its_snapshot = [&](const BackupJob::Item& item) {
    const absl::StatusOr<Volume> snapshot =
        state.FindVolume("~" + backup::SnapshotIdOf(item.backup()));
    return snapshot.ok() && snapshot->project() == project.name();
  };
  absl::Status refusal = metadata::Busy(
      absl::StrCat("project ", project.name(),
                   " may still be served by backup jobs; let them end, or cancel them"));
  int jobs = 0;
  for (const auto& [id, job] : backup::DecodeState(bucket->values(), bucket->version()).jobs) {
    const bool restores = job.project() == project.name() && job.project_id() == project.id();
    const bool uploads =
        backup::IsUpload(job) && std::ranges::any_of(job.items(), has_its_snapshot);
    // It does not know its volumes yet.
    const bool fails_over =
        job.request().kind() == backup::JobKind::FAIL_OVER && backup::IsActive(job);
    if (job.state() == BackupJob::DONE || !(restores || uploads || fails_over)) continue;
    if (++jobs > kJobsListedMax) break;
    const char* kind = restores ? "restore " : uploads ? "backup " : "failover ";
    refusal = remedy::Advise(refusal, absl::StrCat(kind, id, ": run '{command}'"),
                             {{"storpoolctl backup job $0 cancel", id}}, "\n  ");
  }
  return jobs == 0 ? absl::OkStatus() : refusal;
}

}  // namespace

void Admin::Call(const ProjectListRequest& request, Done<ProjectListAnswer> done) {
  const metadata::Records& records = state().records();
  const std::string& own = done.caller().project();
  const metadata::Visitor* visitor = done.caller().visitor();
  const absl::StatusOr<Standing> standing =
      visitor == nullptr ? Standing{"", ACCESS_ROLE_ADMIN}
                         : StandingOf(*visitor, records, clock_.WallSeconds());
  if (!standing.ok()) return done(standing.status());
  MetadataBudget shared;
  shared.set_used_bytes(static_cast<uint64_t>(records.metadata_use.total.all));
  shared.set_budget_bytes(metadata::SharedMetadataBudget(records));
  ProjectListAnswer answer;
  for (const auto& [name, key] : records.project_names) {
    if (!metadata::Owns(own, name) || !metadata::Owns(request.name(), name)) continue;
    ProjectInfo& info = *answer.add_projects() =
        InfoOfProject(records, *records.projects.Find(key));
    if (own.empty()) *info.mutable_shared_metadata() = shared;
    if (standing->role != ACCESS_ROLE_ADMIN) continue;  // as for TokenList
    for (const auto& [version, record] : records.tokens.all()) {
      if (record.token().project() == name) info.add_tokens(record.token().name());
    }
  }
  if (!request.name().empty() && answer.projects().empty()) {
    return done(metadata::NoProject(request.name()));
  }
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const ProjectCreateRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  *command.mutable_change_project()->mutable_create() = request;
  Change(std::move(command), std::move(done));
}

void Admin::Call(const ProjectUpdateRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  *command.mutable_change_project()->mutable_update() = request;
  Change(std::move(command), std::move(done));
}

void Admin::Call(const ProjectDeleteRequest& request, Done<ChangeAnswer> done) {
  if (const Project* project = metadata::FindProject(state(), request.name())) {
    if (const absl::Status idle = CheckNoBackupJobs(state(), *project); !idle.ok())
      return done(idle);
  }
  metadata::Command command;
  *command.mutable_change_project()->mutable_remove() = request;
  Change(std::move(command), std::move(done));
}

void Admin::Call(const ProjectAssignRequest& request, Done<ChangeAnswer> done) {
  if (request.has_host()) {
    if (const auto info = InfoOfHost(request.host()); !info.ok()) return done(info.status());
  }
  metadata::Command command;
  *command.mutable_change_project()->mutable_assign() = request;
  Change(std::move(command), std::move(done));
}

// Findings name the hosts and volumes of others.
StatusAnswer Admin::StatusOfProject(const std::string& project) const {
  StatusAnswer answer;
  answer.set_cluster_name(state().cluster().name());
  answer.set_cluster(state().cluster().uuid());
  answer.set_generation(generation());
  for (const auto& [id, volume] : state().volumes()) {
    if (volume.project() != project || volume.deleted()) continue;
    answer.set_snapshots(answer.snapshots() + (volume.snapshot() ? 1 : 0));
    answer.set_volumes(answer.volumes() + (volume.snapshot() ? 0 : 1));
  }
  for (const auto& [id, client] : state().clients()) {
    if (!metadata::OwnsClient(state(), project, client.id())) continue;
    answer.set_clients(answer.clients() + 1);
    answer.set_clients_up(answer.clients_up() + (live().client(client.id()).up ? 1 : 0));
  }
  health::AddHealthOfProject(leader_, project, clock_.Now(), answer);
  if (StatusOfMetadata().stands_still()) {
    answer.add_reasons(
        "nothing can be changed now, and nothing fails over: tell the administrator");
  }
  answer.set_healthy(answer.reasons().empty());
  answer.set_summary(absl::StrCat("project ", project, " of cluster ", answer.cluster_name(),
                                  answer.healthy() ? " healthy: " : " not healthy: ",
                                  answer.clients_up(), "/", answer.clients(), " clients up, ",
                                  answer.volumes(), answer.volumes() == 1 ? " volume" : " volumes",
                                  answer.healthy() ? "" : "; " + answer.reasons(0)));
  return answer;
}

}  // namespace storpool::api
