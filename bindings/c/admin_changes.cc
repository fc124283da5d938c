// storpool_admin.h: the settings of volumes, the trash, and tokens.
#include <vector>

#include "bindings/c/arguments.h"
#include "bindings/c/storpool_admin.h"

namespace storpool::capi {
namespace {

static_assert(SP_ROLE_READ == int{ACCESS_ROLE_READ} && SP_ROLE_ADMIN == int{ACCESS_ROLE_ADMIN});

int Update(sp_cluster* cluster, const char* name, auto change) {
  VolumeInfoAnswer info;
  if (const int error = Stat(cluster, name, info)) return error;
  VolumeUpdateRequest request;
  request.set_name(Text(name));
  request.set_snapshot(info.volume().snapshot());
  change(request);
  return Command(cluster, request);
}

sp_trashed TrashedOf(const TrashListAnswer::One& one) {
  return {one.volume().name().c_str(), one.volume().global_id().c_str(), one.volume().size_bytes(),
          one.left_seconds()};
}

}  // namespace

extern "C" {

int sp_volume_rename(sp_cluster* cluster, const char* name, const char* new_name) {
  if (Text(new_name).empty()) return Missing("new_name");
  return Update(cluster, name, [=](VolumeUpdateRequest& r) { r.set_rename(new_name); });
}

int sp_volume_revert(sp_cluster* cluster, const char* name, const char* snapshot) {
  VolumeRevertRequest request;
  request.set_name(Text(name));
  request.set_to_snapshot(Text(snapshot));
  return Command(cluster, request);
}

int sp_volume_move(sp_cluster* cluster, const char* name, const char* template_name) {
  if (Text(template_name).empty()) return Missing("template_name");
  return Update(cluster, name, [=](VolumeUpdateRequest& r) { r.set_template_name(template_name); });
}

int sp_volume_set_tag(sp_cluster* cluster, const char* name, const char* tag, const char* value) {
  return Update(cluster, name, [=](VolumeUpdateRequest& request) {
    Tag& added = *request.add_tags();
    added.set_name(Text(tag));
    added.set_value(Text(value));
  });
}

int sp_volume_set_limits(sp_cluster* cluster, const char* name, uint64_t iops, uint64_t bandwidth) {
  return Update(cluster, name, [=](VolumeUpdateRequest& request) {
    request.mutable_limits()->set_iops(iops);
    request.mutable_limits()->set_bandwidth_bytes(bandwidth);
    request.mutable_limits()->set_per_gib(false);
  });
}

int sp_volume_settings_stat(sp_cluster* cluster, const char* name, sp_settings_visitor visit,
                            void* context) {
  if (visit == nullptr) return Missing("visit");
  VolumeInfoAnswer info;
  if (const int error = Stat(cluster, name, info)) return error;
  std::vector<sp_tag> tags;
  for (const Tag& tag : info.volume().tags()) {
    tags.push_back({tag.name().c_str(), tag.value().c_str()});
  }
  const Limits& limits = info.limits_in_force();
  const sp_volume_settings settings = {limits.iops(), limits.bandwidth_bytes(), tags.data(),
                                       tags.size()};
  return visit(context, &settings);
}

int sp_snapshot_create_group(sp_cluster* cluster, const char* const* volumes,
                             const char* const* names, size_t count) {
  if (volumes == nullptr || names == nullptr || count == 0) return Missing("volumes or names");
  SnapshotCreateRequest request;
  request.set_group(true);
  for (size_t i = 0; i < count; ++i) {
    if (Text(names[i]).empty()) return Missing("names");
    SnapshotCreateRequest::One& snapshot = *request.add_volumes();
    snapshot.set_volume(Text(volumes[i]));
    snapshot.set_name(names[i]);
  }
  return Command(cluster, request);
}

int sp_trash_set_retention(sp_cluster* cluster, uint64_t seconds) {
  SettingsUpdateRequest request;
  request.mutable_settings()->set_trash_retention_seconds(seconds);
  return Command(cluster, request);
}

int sp_trash_list(sp_cluster* cluster, sp_trash_visitor visit, void* context) {
  return VisitEach(cluster, TrashListRequest(), &TrashListAnswer::mutable_volumes, TrashedOf, visit,
                   context);
}

int sp_trash_undelete(sp_cluster* cluster, const char* name, const char* new_name) {
  VolumeUndeleteRequest request;
  request.set_name(Text(name));
  request.set_rename(Text(new_name));
  return Command(cluster, request);
}

int sp_trash_purge(sp_cluster* cluster, const char* name) {
  if (Text(name).empty()) return Missing("name");
  TrashPurgeRequest request;
  request.set_name(name);
  return Command(cluster, request);
}

int sp_token_create(sp_cluster* cluster, const char* name, int role, uint64_t lifetime_s,
                    sp_token_visitor visit, void* context) {
  if (visit == nullptr) return Missing("visit");
  if (!AccessRole_IsValid(role)) return Report(SP_EINVAL, "the role is unknown");
  TokenCreateRequest request;
  request.set_name(Text(name));
  request.set_role(static_cast<AccessRole>(role));
  request.set_lifetime_seconds(lifetime_s);
  TokenCreateAnswer answer;
  if (const int error = Command(cluster, request, answer)) return error;
  return visit(context, answer.token().c_str(), cluster->authority().c_str());
}

int sp_token_delete(sp_cluster* cluster, const char* name) {
  TokenDeleteRequest request;
  request.set_name(Text(name));
  return Command(cluster, request);
}

}  // extern "C"

}  // namespace storpool::capi
