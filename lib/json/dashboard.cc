#include "lib/json/dashboard.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/fullness.h"
#include "lib/json/health.h"
#include "lib/json/hosts.h"
#include "lib/json/projects.h"
#include "lib/json/services.h"

namespace storpool::json {
namespace {

Json DashboardDisks(const DiskListAnswer& disks) {
  Json all = Json::array();
  for (const DiskInfo& info : disks.disks()) {
    const Disk& disk = info.disk();
    const char* up = info.chains_syncing() > 0 ? "syncing" : "up";
    all.push_back(
        {{"id", disk.id()},
         {"node", disk.node()},
         {"class", disk.device_class()},
         {"status", disk.state() == Disk::UP ? up : "out"},
         {"usable", info.usable_bytes()},
         {"stored", info.stored_bytes()},
         {"usedPercent", UsedPercent(info.usable_bytes(), info.stored_bytes(), info.free_bytes())},
         {"perSecond", JsonOf(info.rates())}});
  }
  return all;
}

Json DashboardNodes(const ServiceListAnswer& services) {
  Json all = Json::array();
  for (const Service& service : services.services()) {
    if (service.kind() != "server") continue;
    all.push_back({{"id", service.id()},
                   {"name", service.name()},
                   {"host", service.host()},
                   {"address", service.address()},
                   {"faultSet", service.fault_set()},
                   {"up", service.up()}});
  }
  return all;
}

Json DashboardTemplates(const TemplateListAnswer& templates) {
  Json all = Json::array();
  for (const TemplateInfo& info : templates.templates()) {
    all.push_back({{"name", info.template_().name()},
                   {"replication", info.template_().replication()},
                   {"capacity", info.capacity_bytes()},
                   {"available", info.free_bytes()},
                   {"provisioned", info.volumes_size_bytes()},
                   {"volumes", info.volumes()},
                   {"snapshots", info.snapshots()}});
  }
  return all;
}

Json DashboardMetadata(const MetadataStatusAnswer& metadata) {
  Json daemons = Json::array();
  for (const MetadataStatusAnswer::Daemon& daemon : metadata.daemons()) {
    daemons.push_back({{"address", daemon.address()},
                       {"host", daemon.host()},
                       {"up", daemon.runs()},
                       {"leader", daemon.leads()},
                       {"commandsBehind", daemon.commands_behind()}});
  }
  const auto voting = std::ranges::count_if(metadata.etcd(), [](const auto& member) {
    return member.answers() && !member.learner() && !member.lacks_majority();
  });
  return {{"daemons", std::move(daemons)},
          {"members", metadata.etcd_size()},
          {"voting", voting},
          {"outlook", metadata.outlook()}};
}

std::string ShownName(const Volume& volume) {
  return volume.name().empty() ? "~" + volume.global_id() : volume.name();
}

Json TextsOfTags(const Volume& volume) {
  Json tags = Json::array();
  for (const Tag& tag : volume.tags()) tags.push_back(tag.name() + "=" + tag.value());
  return tags;
}

}  // namespace

Json DashboardState(const StatusAnswer& status, const DiskListAnswer& disks,
                    const GovernorStatusAnswer& governor, const TrafficListAnswer& traffic,
                    const ServiceListAnswer& services, const TemplateListAnswer& templates,
                    const MetadataStatusAnswer& metadata, const HostListAnswer& hosts,
                    const ProjectListAnswer& projects) {
  Json state = JsonOf(traffic);
  state["status"] = JsonOf(status);
  state["capacity"] = JsonOf(status.capacity());
  state["governor"] = JsonOf(governor);
  state["findings"] = Json::array();
  for (const Finding& finding : status.findings()) state["findings"].push_back(JsonOf(finding));
  state["hosts"] = Json::array();
  for (const HostInfo& info : hosts.hosts()) state["hosts"].push_back(JsonOf(info));
  state["projects"] = JsonOf(projects);
  state["disks"] = DashboardDisks(disks);
  state["nodes"] = DashboardNodes(services);
  state["templates"] = DashboardTemplates(templates);
  state["metadata"] = DashboardMetadata(metadata);
  state["volumesVersion"] =
      absl::StrCat(status.generation(), " ", status.chains_open(), " ", status.chains_degraded(),
                   " ", status.chains_syncing(), " ", status.chains_down());
  return state;
}

Json DashboardVolumes(const VolumeListAnswer& volumes, const VolumeStatusAnswer& statuses,
                      const AttachListAnswer& attachments) {
  std::map<std::string, std::string> status_of;
  for (const VolumeStatus& one : statuses.volumes()) status_of[one.global_id()] = one.status();
  std::map<uint64_t, std::vector<uint32_t>> clients_of;
  for (const Attachment& one : attachments.attachments())
    clients_of[one.volume()].push_back(one.client());
  Json all = Json::array();
  for (const VolumeInfoAnswer& info : volumes.volumes()) {
    const Volume& volume = info.volume();
    all.push_back({{"name", ShownName(volume)},
                   {"id", volume.id()},
                   {"globalId", volume.global_id()},
                   {"status", status_of[volume.global_id()]},
                   {"size", volume.size_bytes()},
                   {"templateName", volume.template_name()},
                   {"project", volume.project()},
                   {"snapshots", info.snapshots()},
                   {"clients", clients_of[volume.id()]},
                   {"tags", TextsOfTags(volume)}});
  }
  return all;
}

Json DashboardSnapshots(const VolumeListAnswer& volumes, const VolumeListAnswer& snapshots) {
  std::map<std::string, const VolumeInfoAnswer*> by_id;
  for (const VolumeInfoAnswer& info : snapshots.volumes()) by_id[info.volume().global_id()] = &info;
  std::map<std::string, std::vector<std::string>> clones_of;
  for (const VolumeInfoAnswer& info : volumes.volumes()) {
    auto parent = by_id.find(info.parent_global_id());
    while (parent != by_id.end() && parent->second->volume().on_volume() == info.volume().id()) {
      parent = by_id.find(parent->second->parent_global_id());
    }
    if (parent != by_id.end()) clones_of[parent->first].push_back(ShownName(info.volume()));
  }
  Json all = Json::array();
  for (const VolumeInfoAnswer& info : snapshots.volumes()) {
    const Volume& snapshot = info.volume();
    all.push_back({{"name", ShownName(snapshot)},
                   {"globalId", snapshot.global_id()},
                   {"version", info.version()},
                   {"id", snapshot.id()},
                   {"lineage", snapshot.lineage()},
                   {"onVolume", snapshot.on_volume()},
                   {"volumeName", info.on_volume()},
                   {"sizeBytes", snapshot.size_bytes()},
                   {"createdSeconds", snapshot.created_seconds()},
                   {"deleteAtSeconds", snapshot.delete_at_seconds()},
                   {"bound", snapshot.bound()},
                   {"deleted", snapshot.deleted()},
                   {"project", snapshot.project()},
                   {"tags", TextsOfTags(snapshot)},
                   {"clones", clones_of[snapshot.global_id()]}});
  }
  return all;
}

Json DashboardSpace(const SpaceListAnswer& space) {
  Json used = Json::array();
  for (const SpaceListAnswer::One& one : space.all())
    used.push_back(Json::array({one.global_id(), one.space_used_bytes()}));
  return {{"used", std::move(used)}, {"missing", space.missing()}};
}

}  // namespace storpool::json
