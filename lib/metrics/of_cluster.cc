// The metrics of metadata.

#include <algorithm>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/limits.h"
#include "lib/metrics/exposition.h"
#include "lib/metrics/metrics.h"

namespace storpool::metrics {
namespace {

constexpr Exposition::Name kLeads = {"metadata_leads", "1 if this metadata daemon is the leader."};

void AddHealth(const StatusAnswer& status, Exposition& out) {
  out.Gauge({"healthy", "1 if 'storpoolctl status' reports the cluster as healthy."}, {},
            status.healthy());
  std::set<std::pair<std::string, std::string>> said;  // the worst of each comes first
  for (const Finding& finding : status.findings()) {
    if (!said.emplace(finding.kind(), finding.subject()).second) continue;
    out.Gauge({"finding", "1 for each finding of 'storpoolctl explain'."},
              {{"kind", finding.kind()},
               {"subject", finding.subject()},
               {"host", finding.host()},
               {"level", absl::AsciiStrToLower(Finding::Severity_Name(finding.severity()))}},
              1);
  }
  out.Gauge({"alarms", "Unacknowledged alarms."}, {},
            static_cast<uint64_t>(
                std::ranges::count(status.alarms(), false, &RaisedAlarm::acknowledged)));
  constexpr Exposition::Name kChains = {
      "chains", "Chains: all, and those that are degraded, syncing or down."};
  out.Gauge(kChains, {{"state", "all"}}, status.chains());
  out.Gauge(kChains, {{"state", "degraded"}}, status.chains_degraded());
  out.Gauge(kChains, {{"state", "syncing"}}, status.chains_syncing());
  out.Gauge(kChains, {{"state", "down"}}, status.chains_down());
  out.Gauge({"volumes", "Volumes."}, {}, status.volumes());
  out.Gauge({"snapshots", "Snapshots."}, {}, status.snapshots());
  const Capacity& capacity = status.capacity();
  out.Gauge({"cluster_usable_bytes", "Usable capacity of all disks that are up."}, {},
            capacity.usable_bytes());
  out.Gauge({"cluster_stored_bytes", "Data on all disks that are up, mirrors included."}, {},
            capacity.stored_bytes());
  out.Gauge({"cluster_provisioned_bytes", "Space that all volumes would use if fully written."}, {},
            capacity.provisioned_bytes());
  for (const SiteInfo& site : capacity.sites()) {
    const Exposition::Labels labels = {{"site", site.name()}};
    out.Gauge({"site_up", "1 unless the site is down or cut off."}, labels,
              site.status() == SiteInfo::UP || site.status() == SiteInfo::DEGRADED);
    out.Gauge({"site_usable_bytes", "Usable capacity of the site's disks that are up."}, labels,
              site.usable_bytes());
    out.Gauge({"site_stored_bytes", "Data on the site's disks that are up."}, labels,
              site.stored_bytes());
  }
}

void AddMembers(const ServiceListAnswer& services, const DiskListAnswer& disks,
                const MaintenanceListAnswer& maintenance, Exposition& out) {
  for (const Service& service : services.services()) {
    const std::string id = absl::StrCat(service.id());
    if (service.kind() == "server")
      out.Gauge({"node_up", "1 while the node is connected to metadata."}, {{"node", id}},
                service.up());
    if (service.kind() == "client" && service.id() <= kClientIdMax)  // leased ids come and go
      out.Gauge({"client_up", "1 while the client is connected to metadata."}, {{"client", id}},
                service.up());
  }
  for (const DiskInfo& info : disks.disks()) {
    const Exposition::Labels labels = {{"node", absl::StrCat(info.disk().node())},
                                       {"disk", absl::StrCat(info.disk().id())}};
    out.Gauge({"disk_up", "1 while the disk is up."}, labels, info.disk().state() == Disk::UP);
    if (!info.has_rebuild_in_seconds()) continue;
    out.Gauge({"disk_rebuild_in_seconds",
               "Time until the chains of a disk that is out are rebuilt on other disks."},
              labels, info.rebuild_in_seconds());
  }
  for (const MaintenanceListAnswer::One& one : maintenance.nodes()) {
    out.Gauge(
        {"maintenance_left_seconds", "Time left in the node's maintenance window; 0 if overdue."},
        {{"node", absl::StrCat(one.maintenance().node())}}, one.remaining_seconds());
  }
}

// Series of nodes and clients get no host label, which would break queries that match them with the
// daemons' own series. The info series join them to their hosts.
void AddProjects(const ProjectListAnswer& projects, Exposition& out) {
  for (const ProjectInfo& info : projects.projects()) {
    const std::string& name = info.project().name();
    const ProjectAmounts &used = info.used(), &quota = info.project().quota();
    const auto add_bytes = [&](const char* kind, uint64_t used_bytes, uint64_t quota_bytes) {
      const Exposition::Labels labels = {{"project", name}, {"kind", kind}};
      out.Gauge({"project_used_bytes", "Provisioned size that counts against the quota."}, labels,
                used_bytes);
      if (quota_bytes == 0) return;
      out.Gauge({"project_quota_bytes", "The quota, if there is one."}, labels, quota_bytes);
    };
    add_bytes("volumes", used.volume_bytes(), quota.volume_bytes());
    add_bytes("snapshots", used.snapshot_bytes(), quota.snapshot_bytes());
    out.Gauge({"project_used_objects", "Volumes and snapshots, the trash included."},
              {{"project", name}}, used.objects());
    out.Gauge({"project_metadata_used_bytes", "Metadata that counts against the budget."},
              {{"project", name}}, info.metadata().used_bytes());
    if (info.metadata().budget_bytes() != 0) {
      out.Gauge({"project_metadata_budget_bytes", "The metadata budget, if there is one."},
                {{"project", name}}, info.metadata().budget_bytes());
    }
    if (quota.objects() == 0) continue;
    out.Gauge({"project_quota_objects", "The quota of those, if there is one."},
              {{"project", name}}, quota.objects());
  }
  if (projects.projects().empty()) return;
  if (const uint64_t shared = projects.projects(0).shared_metadata().budget_bytes(); shared != 0) {
    out.Gauge({"shared_metadata_budget_bytes", "The metadata budget of all projects together."}, {},
              shared);
  }
}

void AddHosts(const HostListAnswer& hosts, Exposition& out) {
  for (const HostInfo& info : hosts.hosts()) {
    if (info.host().state() == Host::REMOVED || info.revoked()) continue;
    const std::string& name = info.host().name();
    const Exposition::Labels labels = {{"host", name}, {"rack", absl::StrJoin(info.racks(), ",")}};
    out.Gauge({"host_up", "1 while any daemon of the host runs."}, labels,
              info.status() != HostInfo::DOWN);
    out.Gauge({"host_usable_bytes", "Usable capacity of the host's disks that are up."}, labels,
              info.usable_bytes());
    out.Gauge({"host_stored_bytes", "Data on the host's disks that are up."}, labels,
              info.stored_bytes());
    for (const uint32_t id : info.nodes()) {
      out.Gauge({"node_info", "The host of the node; always 1."},
                {{"node", absl::StrCat(id)}, {"host", name}}, 1);
    }
    for (const uint32_t id : info.clients()) {
      out.Gauge({"client_info", "The host of the client; always 1."},
                {{"client", absl::StrCat(id)}, {"host", name}}, 1);
    }
  }
}

void AddTemplates(const TemplateListAnswer& templates, Exposition& out) {
  for (const TemplateInfo& info : templates.templates()) {
    const Exposition::Labels labels = {{"template", info.template_().name()}};
    out.Gauge({"template_capacity_bytes", "Volume data that fits on the template's empty disks."},
              labels, info.capacity_bytes());
    out.Gauge({"template_available_bytes", "Volume data that fits until the first disk is full."},
              labels, info.free_bytes());
  }
}

void AddWork(const GovernorStatusAnswer& governor, Exposition& out) {
  out.Gauge(
      {"governor_pace_bytes",
       "Bytes per second that each disk may read for background work while clients are active."},
      {}, governor.pace_bytes_per_second());
  for (const char* kind : {"resync", "rebuild", "relocation", "fill", "merge", "scrub", "cleaning",
                           "defragmentation"}) {
    const auto work = std::ranges::find(governor.work(), kind, &GovernorStatusAnswer::Work::kind);
    const bool is_there = work != governor.work().end();
    out.Gauge({"work_left_bytes", "Remaining background work."}, {{"kind", kind}},
              is_there ? work->left_bytes() : 0);
    if (!is_there || !work->has_left_seconds()) continue;
    out.Gauge(
        {"work_left_seconds", "Estimated time to finish background work at the current rate."},
        {{"kind", kind}}, work->left_seconds());
  }
}

}  // namespace

std::string TextOfLeader(const StatusAnswer& status, const ServiceListAnswer& services,
                         const DiskListAnswer& disks, const GovernorStatusAnswer& governor,
                         const MaintenanceListAnswer& maintenance,
                         const TemplateListAnswer& templates, const HostListAnswer& hosts,
                         const ProjectListAnswer& projects) {
  Exposition out;
  out.Gauge(kLeads, {}, 1);
  AddHealth(status, out);
  AddMembers(services, disks, maintenance, out);
  AddHosts(hosts, out);
  AddTemplates(templates, out);
  AddProjects(projects, out);
  AddWork(governor, out);
  return out.Text();
}

std::string TextOfFollower() {
  Exposition out;
  out.Gauge(kLeads, {}, 0);
  return out.Text();
}

}  // namespace storpool::metrics
