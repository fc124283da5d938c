#include "lib/backup/bridge/work_volume.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/backup/state/owners.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"

namespace storpool::backup {
namespace {

// Chooses `work.start`.
absl::Status ChooseStart(const Slice& slice, const Manifest& manifest,
                         const std::vector<Copy>& copies, BackupJob::Work& work) {
  const BackupInfo& info = manifest.info();
  const BackupJobCreateRequest& request = slice.job.request();
  // A restored volume depends on nothing, and proves that the backup can be read.
  if (request.kind() != JobKind::FOLLOW && !MakesSnapshot(slice)) return absl::OkStatus();
  if (info.size_bytes() < kBlockBytes) return absl::OkStatus();  // No volume shrinks that far.
  if (request.kind() == JobKind::FAIL_BACK) {
    const bool is_local = !info.origin_id().empty() && slice.location.IsOwn(info.origin_series()) &&
                          slice.location.IsOfThisBranch(NumberOfGlobalId(info.origin_id()));
    if (!is_local) return absl::OkStatus();
    const auto origin = slice.cluster.Find(ByGlobalId(SnapshotIdOf(info.origin_id())));
    if (!origin.ok()) return absl::IsNotFound(origin.status()) ? absl::OkStatus() : origin.status();
    if (origin->volume().on_volume() != slice.item().volume_id()) return absl::OkStatus();
    work.set_start(origin->volume().global_id());
    work.set_start_is_origin(true);
    return absl::OkStatus();
  }
  // The newest ancestor, or else the newest: after a failback the two differ.
  bool has_ancestor = false;
  for (const Copy& copy : copies) {
    if (copy.of.series() != info.series() || !info.origin_id().empty()) continue;
    if (request.kind() == JobKind::FOLLOW && copy.followed != slice.location.key()) continue;
    const bool is_ancestor = std::ranges::count(manifest.ancestors(), copy.of.number()) > 0 ||
                             copy.of.number() == info.number();
    if (has_ancestor && !is_ancestor) continue;
    has_ancestor = is_ancestor;
    work.set_start(copy.snapshot.global_id());
    work.set_start_number(copy.of.number());
  }
  return absl::OkStatus();
}

// The project of what the work volume will become, against which it counts meanwhile.
absl::StatusOr<std::string> OwnerOfWork(const Slice& slice) {
  const BackupJobCreateRequest& request = slice.job.request();
  const bool fails_back = request.kind() == JobKind::FAIL_BACK;
  std::string owner;
  if (fails_back && MakesSnapshot(slice)) {
    SP_ASSIGN_OR_RETURN(const VolumeInfoAnswer stale, slice.cluster.Find(slice.item().volume()));
    owner = stale.volume().project();
  } else if (request.kind() != JobKind::FOLLOW) {
    SP_ASSIGN_OR_RETURN(const ProjectListAnswer projects, slice.cluster.Projects());
    SP_RETURN_IF_ERROR(CheckProjectOfJob(projects, slice.job));
    owner = fails_back ? ProjectOfName(projects, slice.item().volume()).project().name()
                       : slice.job.project();
  }
  if (owner.empty()) return owner;
  SP_ASSIGN_OR_RETURN(const bool takes_owners, slice.cluster.TakesOwners());
  return takes_owners ? owner : request.target().project();
}

// The name, tags and placement of a new work volume.
absl::StatusOr<VolumeCreateRequest> DescribeWork(const Slice& slice, const BackupInfo& info,
                                                 const BackupJob::Work& work) {
  const BackupJobCreateRequest& request = slice.job.request();
  VolumeCreateRequest create = request.target();
  create.clear_base_on();
  create.clear_request_id();
  create.clear_tags();
  create.set_name(work.name());
  SP_ASSIGN_OR_RETURN(*create.mutable_project(), OwnerOfWork(slice));
  create.set_parent(work.start().empty() ? "" : ByGlobalId(work.start()));
  create.set_size_bytes(work.start().empty() ? info.size_bytes() : 0);
  Tags& tags = *create.mutable_tags();
  if (request.kind() == JobKind::FOLLOW) {
    create.set_template_name(slice.location.record().template_name());
    SetTag(tags, kReplicaTag, slice.location.key() + ":" + SeriesAsTag(info.series()));
  } else {
    if (MakesSnapshot(slice)) AddCopyTags(info, "", tags);
    CopyUserTags(request.target().tags(), tags);
    SetTag(tags, kWorkTag, absl::StrCat(slice.job.id()));
  }
  if (request.kind() == JobKind::FAIL_BACK && MakesSnapshot(slice)) {
    SP_ASSIGN_OR_RETURN(const VolumeInfoAnswer stale, slice.cluster.Find(slice.item().volume()));
    create.set_template_name(stale.volume().template_name());
    if (create.template_name().empty()) create.set_replication(stale.table().replication());
    if (create.template_name().empty()) create.set_place_all(stale.table().place_all());
  }
  if (!create.template_name().empty() || create.replication() != 0 || !work.start().empty()) {
    return create;
  }
  SP_ASSIGN_OR_RETURN(const TemplateListAnswer all, slice.cluster.Call(TemplateListRequest()));
  for (const TemplateInfo& one : all.templates()) {
    if (one.template_().name() == info.template_name())
      create.set_template_name(info.template_name());
  }
  return create;
}

// Takes over the volume on which the copies of a followed series are made, so that they share one
// lineage. Returns false if there is none that can revert to the start.
absl::StatusOr<bool> ReuseReplica(const Slice& slice, const VolumeCreateRequest& wanted) {
  Cluster& cluster = slice.cluster;
  VolumeListRequest list;
  SetTag(*list.mutable_filter()->mutable_tags(), kReplicaTag, TagValue(wanted.tags(), kReplicaTag));
  SP_ASSIGN_OR_RETURN(const VolumeListAnswer replicas, cluster.Call(list));
  // Otherwise a replaced bridge could take the volume from its successor.
  SP_RETURN_IF_ERROR(cluster.Save(slice.job));
  bool reused = false;
  for (const VolumeInfoAnswer& replica : replicas.volumes()) {
    const Volume& volume = replica.volume();
    const bool fits =
        !reused && !wanted.parent().empty() &&
        (wanted.template_name().empty() || wanted.template_name() == volume.template_name());
    SP_RETURN_IF_ERROR(cluster.DetachByForce(volume.name()));
    if (!fits) {
      SP_RETURN_IF_ERROR(cluster.Delete(volume));
      continue;
    }
    VolumeUpdateRequest rename;
    rename.set_name(volume.name());
    rename.set_rename(wanted.name());
    SP_RETURN_IF_ERROR(cluster.Call(rename).status());
    VolumeRevertRequest revert;  // It fails if the volume was attached under its old name.
    revert.set_name(wanted.name());
    revert.set_to_snapshot(wanted.parent());
    revert.set_revert_size(true);
    SP_RETURN_IF_ERROR(cluster.Call(revert).status());
    reused = true;
  }
  return reused;
}

absl::Status ResizeWork(Cluster& cluster, const Volume& volume, uint64_t size_bytes) {
  if (volume.size_bytes() == size_bytes) return absl::OkStatus();
  VolumeUpdateRequest update;
  update.set_name(volume.name());
  update.set_shrink_ok(true);
  if (size_bytes < volume.size_bytes() && size_bytes % kBlockBytes != 0) {
    update.set_size_bytes(size_bytes / kBlockBytes * kBlockBytes);  // It shrinks by whole blocks.
    SP_RETURN_IF_ERROR(cluster.Call(update).status());
  }
  update.set_size_bytes(size_bytes);
  return cluster.Call(update).status();
}

}  // namespace

bool MakesSnapshot(const Slice& slice) {
  const BackupJobCreateRequest& request = slice.job.request();
  return request.kind() == JobKind::FAIL_BACK ? slice.item().volume_id() != 0
                                              : request.as_snapshot();
}

absl::StatusOr<BackupJob::Work> PrepareWork(const Slice& slice, const Manifest& manifest,
                                            const std::vector<Copy>& copies) {
  Cluster& cluster = slice.cluster;
  const bool follows = slice.job.request().kind() == JobKind::FOLLOW;
  BackupJob::Work work;
  work.set_name(absl::StrCat(follows ? "replica-" : kWorkPrefix,
                             absl::Hex(cluster.host().entropy().Next(), absl::kZeroPad16)));
  SP_RETURN_IF_ERROR(ChooseStart(slice, manifest, copies, work));
  SP_ASSIGN_OR_RETURN(const VolumeCreateRequest create, DescribeWork(slice, manifest.info(), work));
  SP_ASSIGN_OR_RETURN(const bool reused, follows ? ReuseReplica(slice, create) : false);
  if (!reused) SP_RETURN_IF_ERROR(cluster.Call(create).status());
  SP_ASSIGN_OR_RETURN(const VolumeInfoAnswer made, cluster.Find(work.name()));
  work.set_global_id(made.volume().global_id());
  // A template can give its volumes a parent.
  if (work.start().empty()) work.set_start(made.parent_global_id());
  SP_RETURN_IF_ERROR(ResizeWork(cluster, made.volume(), manifest.info().size_bytes()));
  return work;
}

VolumeUpdateRequest Publication(const std::string& work, const std::string& name) {
  VolumeUpdateRequest update;
  update.set_name(work);
  update.set_rename(name);
  SetTag(*update.mutable_tags(), kWorkTag, "");
  return update;
}

void AddSettings(const BackupInfo& info, const VolumeCreateRequest& request,
                 VolumeUpdateRequest& update) {
  CopyUserTags(info.volume_tags(), *update.mutable_tags());
  CopyUserTags(request.tags(), *update.mutable_tags());
  const Limits& limits = info.volume_limits();
  if (limits.ByteSizeLong() == 0) return;
  update.mutable_limits()->set_iops(limits.iops());
  update.mutable_limits()->set_bandwidth_bytes(limits.bandwidth_bytes());
  update.mutable_limits()->set_per_gib(limits.per_gib());
  update.mutable_limits()->MergeFrom(request.limits());
}

}  // namespace storpool::backup
