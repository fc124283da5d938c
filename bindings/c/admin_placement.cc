// storpool_admin.h: the disks, placement groups, templates and chains of a cluster.
#include <map>
#include <set>
#include <string>

#include "bindings/c/arguments.h"
#include "bindings/c/storpool_admin.h"

namespace storpool::capi {
namespace {

// The requests to create and to update a template name these fields alike.
template <class Request>
Request TemplateRequest(const sp_template& settings) {
  Request request;
  request.set_name(Text(settings.name));
  request.set_replication(settings.replication);
  request.set_min_copies(settings.min_copies);
  request.set_place_all(Text(settings.place_all, "default"));
  request.set_place_head(Text(settings.place_head));
  request.set_place_tail(Text(settings.place_tail));
  request.set_size_bytes(settings.size);
  request.mutable_limits()->set_iops(settings.iops);
  request.mutable_limits()->set_bandwidth_bytes(settings.bandwidth);
  return request;
}

}  // namespace

extern "C" {

int sp_disk_list(sp_cluster* cluster, sp_disk_visitor visit, void* context) {
  if (visit == nullptr) return Missing("visit");
  DiskListRequest list_disks;
  DiskListAnswer disks;
  if (const int error = Command(cluster, list_disks, disks)) return error;
  ServiceListRequest list_services;
  ServiceListAnswer services;
  if (const int error = Command(cluster, list_services, services)) return error;
  std::map<uint32_t, std::string> fault_sets;
  for (const Service& service : services.services()) {
    if (service.kind() == "server") fault_sets[service.id()] = service.fault_set();
  }
  for (const DiskInfo& info : disks.disks()) {
    const sp_disk disk = {.id = info.disk().id(),
                          .node = info.disk().node(),
                          .fault_set = fault_sets[info.disk().node()].c_str(),
                          .capacity = info.disk().size_bytes()};
    if (const int stop = visit(context, &disk)) return stop;
  }
  return SP_OK;
}

int sp_group_put(sp_cluster* cluster, const sp_group* group) {
  if (group == nullptr) return Missing("group");
  if (group->disks == nullptr && group->disk_count > 0) return Missing("group->disks");
  PlacementGroupListRequest list;
  PlacementGroupListAnswer existing;
  if (const int error = Command(cluster, list, existing)) return error;
  PlacementGroupUpdateRequest update;
  update.set_name(Text(group->name));
  std::set<uint32_t> to_add(group->disks, group->disks + group->disk_count);
  for (const PlacementGroup& current : existing.groups()) {
    if (current.name() != update.name()) continue;
    for (const uint32_t disk : current.disks()) {
      if (to_add.erase(disk) == 0) update.add_remove_disks(disk);
    }
  }
  update.mutable_add_disks()->Add(to_add.begin(), to_add.end());
  return Command(cluster, update);
}

int sp_group_list(sp_cluster* cluster, sp_group_visitor visit, void* context) {
  if (visit == nullptr) return Missing("visit");
  PlacementGroupListRequest request;
  PlacementGroupListAnswer answer;
  if (const int error = Command(cluster, request, answer)) return error;
  for (const PlacementGroup& stored : answer.groups()) {
    const sp_group group = {stored.name().c_str(), stored.disks().data(),
                            static_cast<size_t>(stored.disks_size())};
    if (const int stop = visit(context, &group)) return stop;
  }
  return SP_OK;
}

int sp_group_delete(sp_cluster* cluster, const char* name) {
  PlacementGroupDeleteRequest request;
  request.set_name(Text(name));
  return Command(cluster, request);
}

int sp_template_put(sp_cluster* cluster, const sp_template* settings) {
  if (settings == nullptr) return Missing("settings");
  auto create = TemplateRequest<TemplateCreateRequest>(*settings);
  if (const int result = Command(cluster, create); result != SP_EEXIST) return result;
  auto update = TemplateRequest<TemplateUpdateRequest>(*settings);
  return Command(cluster, update);
}

int sp_template_list(sp_cluster* cluster, sp_template_visitor visit, void* context) {
  if (visit == nullptr) return Missing("visit");
  TemplateListRequest request;
  TemplateListAnswer answer;
  if (const int error = Command(cluster, request, answer)) return error;
  for (const TemplateInfo& info : answer.templates()) {
    const Template& stored = info.template_();
    const auto unless_all = [&stored](const std::string& group) {
      return group == stored.place_all() ? "" : group.c_str();
    };
    const sp_template settings = {.name = stored.name().c_str(),
                                  .replication = stored.replication(),
                                  .min_copies = stored.min_copies(),
                                  .place_all = stored.place_all().c_str(),
                                  .place_head = unless_all(stored.place_head()),
                                  .place_tail = unless_all(stored.place_tail()),
                                  .size = stored.size_bytes(),
                                  .iops = stored.limits().iops(),
                                  .bandwidth = stored.limits().bandwidth_bytes()};
    if (const int stop = visit(context, &settings)) return stop;
  }
  return SP_OK;
}

int sp_template_delete(sp_cluster* cluster, const char* name) {
  TemplateDeleteRequest request;
  request.set_name(Text(name));
  return Command(cluster, request);
}

int sp_volume_chains(sp_cluster* cluster, const char* name, sp_chain_visitor visit, void* context) {
  if (visit == nullptr) return Missing("visit");
  VolumeDescribeRequest request;
  request.set_name(Text(name));
  VolumeDescribeAnswer answer;
  if (const int error = Command(cluster, request, answer)) return error;
  const auto count = static_cast<uint32_t>(answer.chains_size());
  for (uint32_t i = 0; i < count; ++i) {
    const auto& row = answer.chains(static_cast<int>((answer.first_chain() + i) % count));
    const sp_chain chain = {row.wanted().data(), static_cast<size_t>(row.wanted_size()),
                            row.disks().data(), static_cast<size_t>(row.disks_size())};
    if (const int stop = visit(context, &chain)) return stop;
  }
  return SP_OK;
}

}  // extern "C"

}  // namespace storpool::capi
