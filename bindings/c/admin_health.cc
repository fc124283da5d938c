// storpool_health.h, except for events.
#include <algorithm>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "bindings/c/arguments.h"
#include "bindings/c/findings.h"
#include "bindings/c/storpool_health.h"
#include "lib/api/whole_cluster.h"
#include "lib/base/reasons.h"

namespace storpool::capi {
namespace {

sp_load LoadOf(const Rates& rates) {
  return {
      rates.reads_per_second(),         rates.writes_per_second(), rates.read_bytes_per_second(),
      rates.written_bytes_per_second(), rates.read_us(),           rates.write_us()};
}

sp_smart SmartOf(const DiskInfo& info) {
  const DriveHealth& h = info.health();
  return {info.has_health() ? int{h.is_failing()} : -1,
          h.has_wear_percent() ? static_cast<int>(h.wear_percent()) : -1,
          h.has_temperature_celsius() ? h.temperature_celsius() : -1,
          h.has_media_errors() ? static_cast<int64_t>(h.media_errors()) : -1,
          h.has_power_on_hours() ? static_cast<int64_t>(h.power_on_hours()) : -1};
}

sp_disk_state StateOf(const DiskInfo& info) {
  if (info.disk().state() == Disk::UP) return SP_DISK_UP;
  if (info.locked()) return SP_DISK_LOCKED;
  if (info.has_opened_percent()) return SP_DISK_OPENING;
  return info.disk().state() == Disk::EJECTED ? SP_DISK_EJECTED : SP_DISK_MISSING;
}

sp_disk_status StatusOf(const DiskInfo& info) {
  return {.id = info.disk().id(),
          .state = StateOf(info),
          .reason = info.disk().state_reason().c_str(),
          .host = info.host().c_str(),
          .path = info.device().path().c_str(),
          .journal = info.device().journal().c_str(),
          .model = info.device().model().c_str(),
          .serial = info.device().serial().c_str(),
          .encrypted = info.device().encrypted(),
          .draining = info.disk().soft_eject() != Disk::SOFT_EJECT_OFF,
          .chains = info.chains(),
          .capacity = info.usable_bytes(),
          .used = info.stored_bytes(),
          .available = info.free_bytes(),
          .reads = info.reads(),
          .writes = info.writes(),
          .read_bytes = info.read_bytes(),
          .written_bytes = info.written_bytes(),
          .load = LoadOf(info.rates()),
          .smart = SmartOf(info)};
}

sp_work WorkOf(const GovernorStatusAnswer::Work& work) {
  return {work.kind().c_str(), work.done_bytes(), work.left_bytes(), work.bytes_per_second(),
          work.has_left_seconds() ? static_cast<int64_t>(work.left_seconds()) : -1};
}

// False if it is no part.
bool AddLostPart(const sp_part& part, WhatIfRequest& request) {
  const std::string name = Text(part.name);
  uint32_t disk = 0;
  if (part.kind == SP_PART_DISK && absl::SimpleAtoi(name, &disk)) {
    request.add_disks(disk);
  } else if (part.kind == SP_PART_HOST) {
    request.add_hosts(name);
  } else if (part.kind == SP_PART_RACK) {
    request.add_racks(name);
  } else if (part.kind == SP_PART_SITE) {
    request.add_sites(name);
  } else if (part.kind == SP_PART_WITNESS) {
    request.set_witness(true);
  } else if (part.kind == SP_PART_LINK) {
    WhatIfRequest::Link& link = *request.add_links();
    link.set_one(name);
    link.set_other(Text(part.other));
  } else {
    return false;
  }
  return true;
}

int CheckSeesCluster(sp_cluster* cluster) {
  AccessStatusAnswer access;
  if (Command(cluster, AccessStatusRequest(), access) != SP_OK) return SP_OK;  // an older release
  const absl::Status sees = api::CheckSeesCluster(access);
  return sees.ok() ? SP_OK : cluster->Failed(sees);
}

}  // namespace

int FindDisk(sp_cluster* cluster, uint32_t id, DiskInfo& found) {
  DiskListAnswer list;
  if (const int error = Command(cluster, DiskListRequest(), list)) return error;
  for (const DiskInfo& info : list.disks()) {
    if (info.disk().id() != id) continue;
    found = info;
    return SP_OK;
  }
  return cluster->Failed(
      About({kinds::kDisk, id}, absl::NotFoundError(absl::StrCat("there is no disk ", id))));
}

extern "C" {

int sp_health_stat(sp_cluster* cluster, sp_health_visitor visit, void* context) {
  if (visit == nullptr) return Missing("visit");
  StatusAnswer status;
  if (const int error = Command(cluster, StatusRequest(), status)) return error;
  FindingViews views;
  std::vector<sp_finding> findings;
  for (const Finding& finding : status.findings()) findings.push_back(views.Of(finding));
  const sp_health health = {status.healthy(), status.summary().c_str(), findings.data(),
                            findings.size(), status.survival().text().c_str()};
  return visit(context, &health);
}

int sp_what_if(sp_cluster* cluster, const sp_part* lost, size_t count, sp_outcome_visitor visit,
               void* context) {
  if (cluster == nullptr) return Missing("cluster");
  if (visit == nullptr) return Missing("visit");
  if (lost == nullptr && count > 0) return Missing("lost");
  WhatIfRequest request;
  for (size_t i = 0; i < count; ++i) {
    if (AddLostPart(lost[i], request)) continue;
    return cluster->Failed(absl::InvalidArgumentError(
        absl::StrCat("part ", i, " has an unknown kind, or is a disk whose name is no number")));
  }
  WhatIfAnswer answer;
  if (const int error = Command(cluster, request, answer)) return error;
  std::vector<sp_affected> volumes;
  for (const WhatIfAnswer::OfVolume& one : answer.volumes()) {
    volumes.push_back({one.name().c_str(), one.effect(), one.uncertain(), one.already()});
  }
  std::vector<const char*> hosts;
  for (const std::string& host : answer.cut_off_hosts()) hosts.push_back(host.c_str());
  const sp_outcome outcome = {answer.survives(),
                              answer.metadata_continues(),
                              answer.summary().c_str(),
                              volumes.data(),
                              volumes.size(),
                              hosts.data(),
                              hosts.size()};
  return visit(context, &outcome);
}

int sp_template_accept_risk(sp_cluster* cluster, const char* name, int kind) {
  if (cluster == nullptr) return Missing("cluster");
  if (kind != 0 && kind != SP_PART_HOST && kind != SP_PART_SITE) {
    return cluster->Failed(absl::InvalidArgumentError("only a host or a site can be accepted"));
  }
  RiskAcceptRequest request;
  request.set_template_name(Text(name));
  request.set_host(kind == SP_PART_HOST);
  request.set_site(kind == SP_PART_SITE);
  return Command(cluster, request);
}

int sp_space_stat(sp_cluster* cluster, const char* template_name, sp_space* space) {
  if (space == nullptr) return Missing("space");
  if (Text(template_name).empty()) {
    StatusAnswer status;
    if (const int error = Command(cluster, StatusRequest(), status)) return error;
    if (const int error = status.has_capacity() ? SP_OK : CheckSeesCluster(cluster)) return error;
    const Capacity& all = status.capacity();
    *space = {all.usable_bytes(), all.stored_bytes(), all.free_bytes(), all.provisioned_bytes()};
    return SP_OK;
  }
  TemplateListRequest request;
  request.set_name(template_name);
  TemplateListAnswer list;
  if (const int error = Command(cluster, request, list)) return error;
  for (const TemplateInfo& one : list.templates()) {
    *space = {one.capacity_bytes(), one.stored_bytes(), one.free_bytes(), one.volumes_size_bytes()};
  }
  return SP_OK;
}

int sp_load_stat(sp_cluster* cluster, const char* volume, sp_load* load) {
  if (load == nullptr) return Missing("load");
  TrafficListRequest request;
  request.set_volume(Text(volume));
  TrafficListAnswer traffic;
  if (const int error = Command(cluster, request, traffic)) return error;
  *load = LoadOf(traffic.samples().empty() ? Rates() : traffic.samples().rbegin()->rates());
  if (Text(volume).empty()) return traffic.samples().empty() ? CheckSeesCluster(cluster) : SP_OK;
  VolumeInfoAnswer info;
  if (const int error = Stat(cluster, volume, info)) return error;
  const auto found = std::ranges::find(traffic.volumes(), info.volume().name(),
                                       &TrafficListAnswer::OfVolume::name);
  *load = LoadOf(found == traffic.volumes().end() ? Rates() : found->rates());
  return SP_OK;
}

int sp_volume_used(sp_cluster* cluster, const char* name, uint64_t* used) {
  if (used == nullptr) return Missing("used");
  VolumeInfoAnswer info;
  if (const int error = Stat(cluster, name, info)) return error;
  SpaceListRequest request;
  request.add_names(Text(name));
  request.set_snapshots(info.volume().snapshot());
  SpaceListAnswer list;
  if (const int error = Command(cluster, request, list)) return error;
  if (!list.missing().empty()) return cluster->Failed(SP_EUNAVAILABLE, list.missing());
  for (const SpaceListAnswer::One& one : list.all()) *used = one.space_used_bytes();
  return SP_OK;
}

int sp_work_list(sp_cluster* cluster, sp_work_visitor visit, void* context) {
  return VisitEach(cluster, GovernorStatusRequest(), &GovernorStatusAnswer::mutable_work, WorkOf,
                   visit, context);
}

int sp_disk_status_list(sp_cluster* cluster, sp_disk_status_visitor visit, void* context) {
  return VisitEach(cluster, DiskListRequest(), &DiskListAnswer::mutable_disks, StatusOf, visit,
                   context);
}

int sp_disk_drain(sp_cluster* cluster, uint32_t disk, int drain) {
  DiskUpdateRequest request;
  request.set_disk(disk);
  request.set_soft_eject(drain != 0 ? Disk::SOFT_EJECT_ON : Disk::SOFT_EJECT_OFF);
  return Command(cluster, request);
}

int sp_disk_forget(sp_cluster* cluster, uint32_t disk, int force) {
  DiskInfo info;
  if (const int error = FindDisk(cluster, disk, info)) return error;
  const bool is_up = info.disk().state() == Disk::UP;
  if (is_up && info.chains() > 0 && force == 0) {
    return cluster->Failed(SP_EBUSY, absl::StrCat("disk ", disk, " still has copies of ",
                                                  info.chains(), " chains; drain it first"));
  }
  DiskRemoveRequest remove;
  remove.set_disk(disk);
  remove.set_force(force != 0);
  // The node of a disk that is not up may be down, or lack it.
  if (const int error = Command(cluster, remove); error != SP_OK && is_up) return error;
  DiskForgetRequest forget;
  forget.set_disk(disk);
  forget.set_force(force != 0);
  if (const int error = Command(cluster, forget)) return error;
  return cluster->on_disk_forgotten ? cluster->on_disk_forgotten() : SP_OK;
}

}  // extern "C"

}  // namespace storpool::capi
