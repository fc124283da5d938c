// storpool_admin.h: volumes and snapshots.
#include "absl/strings/str_cat.h"
#include "bindings/c/arguments.h"
#include "bindings/c/extent_merger.h"
#include "bindings/c/storpool_admin.h"
#include "lib/model/names.h"

namespace storpool::capi {
namespace {

constexpr uint32_t kVolumesPerPage = 1000;

int VisitVolume(const VolumeInfoAnswer& answer, sp_volume_visitor visit, void* context) {
  const Volume& volume = answer.volume();
  const sp_volume_info info = {.name = volume.name().c_str(),
                               .global_id = volume.global_id().c_str(),
                               .template_name = volume.template_name().c_str(),
                               .parent = answer.parent_name().c_str(),
                               .size = volume.size_bytes(),
                               .created = volume.created_seconds(),
                               .replication = answer.table().replication(),
                               .is_snapshot = volume.snapshot()};
  return visit(context, &info);
}

template <class Request>
int VisitPages(sp_cluster* cluster, Request request, sp_volume_visitor visit, void* context) {
  if (visit == nullptr) return Missing("visit");
  request.set_page_size(kVolumesPerPage);
  do {
    VolumeListAnswer page;
    if (const int error = Command(cluster, request, page)) return error;
    for (const VolumeInfoAnswer& info : page.volumes()) {
      if (info.volume().deleted() || info.volume().transient()) continue;
      if (const int stop = VisitVolume(info, visit, context)) return stop;
    }
    request.set_page(page.next_page());
  } while (!request.page().empty());
  return SP_OK;
}

int Delete(sp_cluster* cluster, const char* name, bool snapshot) {
  VolumeDeleteRequest request;
  request.set_name(Text(name));
  request.set_snapshot(snapshot);
  return Command(cluster, request);
}

// Metadata's refusal to shrink names the option of the command line. Any other refusal stays.
int ExplainShrinking(sp_cluster* cluster, const char* name, uint64_t size) {
  const std::string refusal = sp_last_message();
  const ApiError details = LastDetails();
  VolumeInfoAnswer info;
  if (Stat(cluster, name, info) != SP_OK || info.volume().snapshot() ||
      size >= info.volume().size_bytes()) {
    return Report(SP_EINVAL, refusal, details);
  }
  const Volume& volume = info.volume();
  return Report(SP_EINVAL,
                absl::StrCat("volume ", volume.name().empty() ? name : volume.name(), " has ",
                             volume.size_bytes(), " bytes; to discard the data beyond ", size,
                             " permanently, set allow_shrink"));
}

}  // namespace

extern "C" {

int sp_volume_create(sp_cluster* cluster, const char* name, uint64_t size,
                     const char* template_name) {
  if (Text(name).empty()) return Missing("name");
  VolumeCreateRequest request;
  request.set_name(name);
  request.set_size_bytes(size);
  request.set_template_name(Text(template_name));
  return Command(cluster, request);
}

int sp_volume_clone(sp_cluster* cluster, const char* source, const char* name) {
  if (Text(name).empty()) return Missing("name");
  VolumeInfoAnswer info;
  if (const int error = Stat(cluster, source, info)) return error;
  VolumeCreateRequest request;
  request.set_name(name);
  *(info.volume().snapshot() ? request.mutable_parent() : request.mutable_base_on()) = Text(source);
  return Command(cluster, request);
}

int sp_volume_resize(sp_cluster* cluster, const char* name, uint64_t size, int allow_shrink) {
  VolumeUpdateRequest request;
  request.set_name(Text(name));
  request.set_size_bytes(size);
  request.set_shrink_ok(allow_shrink != 0);
  if (const int error = Command(cluster, request)) {
    const bool may_be_shrinking =
        error == SP_EINVAL && allow_shrink == 0 && model::ValidateVolumeSize(size).ok();
    return may_be_shrinking ? ExplainShrinking(cluster, name, size) : error;
  }
  // Lets the caller's open handles learn the size. The resize has succeeded either way.
  ClientStatusRequest catch_up;
  catch_up.set_client(sp_cluster_client(cluster));
  catch_up.set_wait(true);
  if (catch_up.client() != 0) Command(cluster, catch_up);
  return SP_OK;
}

int sp_snapshot_create(sp_cluster* cluster, const char* volume, const char* name) {
  if (Text(name).empty()) return Missing("name");
  SnapshotCreateRequest request;
  SnapshotCreateRequest::One& snapshot = *request.add_volumes();
  snapshot.set_volume(Text(volume));
  snapshot.set_name(name);
  return Command(cluster, request);
}

int sp_volume_delete(sp_cluster* cluster, const char* name) { return Delete(cluster, name, false); }

int sp_snapshot_delete(sp_cluster* cluster, const char* name) {
  return Delete(cluster, name, true);
}

int sp_volume_detach(sp_cluster* cluster, const char* name, uint32_t client, int force) {
  DetachRequest request;
  request.set_volume(Text(name));
  request.set_client(client);
  request.set_all(client == 0);
  request.set_force(force != 0);
  return Command(cluster, request);
}

int sp_volume_stat(sp_cluster* cluster, const char* name, sp_volume_visitor visit, void* context) {
  if (visit == nullptr) return Missing("visit");
  VolumeInfoAnswer info;
  if (const int error = Stat(cluster, name, info)) return error;
  return VisitVolume(info, visit, context);
}

int sp_volume_list(sp_cluster* cluster, sp_volume_visitor visit, void* context) {
  return VisitPages(cluster, VolumeListRequest(), visit, context);
}

int sp_snapshot_list(sp_cluster* cluster, const char* volume, sp_volume_visitor visit,
                     void* context) {
  SnapshotListRequest request;
  request.set_volume(Text(volume));
  return VisitPages(cluster, request, visit, context);
}

int sp_snapshot_changes(sp_cluster* cluster, const char* snapshot, const char* since,
                        sp_extent_visitor visit, void* context) {
  if (visit == nullptr) return Missing("visit");
  SnapshotChangesRequest request;
  request.set_snapshot(Text(snapshot));
  request.set_since(Text(since));
  ExtentMerger merger(visit, context);
  SnapshotChangesAnswer page;
  do {
    if (const int error = Command(cluster, request, page)) return error;
    for (const SnapshotChangesAnswer::Range& range : page.ranges()) {
      if (const int stop = merger.Add(range.offset_bytes(), range.size_bytes())) return stop;
    }
    request.set_offset_bytes(page.next_offset_bytes());
  } while (page.next_offset_bytes() < page.size_bytes());
  return merger.Flush();
}

}  // extern "C"

}  // namespace storpool::capi
