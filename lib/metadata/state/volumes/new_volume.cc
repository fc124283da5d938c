#include "lib/metadata/state/volumes/new_volume.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/chains/chain_tables.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/core/find_by_name.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/volumes/line_changes.h"
#include "lib/metadata/state/volumes/volume_limits.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/cluster_level.h"
#include "lib/model/names.h"

namespace storpool::metadata {
namespace {

// The template's, or the parent's where there is no template; with what the request has of its own.
absl::Status SetPolicy(const Records& r, const VolumeCreateRequest& create, const Volume* parent,
                       NewVolume& plan) {
  const Template* t = FindTemplate(r, create.template_name());
  if (!create.template_name().empty() && t == nullptr) return NoTemplate(create.template_name());
  if (create.template_name().empty() && parent != nullptr) {
    t = r.templates.Find(parent->template_id());
    plan.policy = *r.tables.Find(r.lines.Find(parent->lineage())->table());
  }
  if (t == nullptr && parent == nullptr && create.replication() == 0 && r.cluster.has_automatic()) {
    t = r.templates.Find(r.cluster.automatic().default_template());
  }
  if (t != nullptr) plan.policy = PolicyOfTemplate(*t);
  const Table before = plan.policy;
  if (create.replication() != 0) plan.policy.set_replication(create.replication());
  if (!create.place_all().empty()) plan.policy.set_place_all(create.place_all());
  if (!create.place_head().empty()) plan.policy.set_place_head(create.place_head());
  if (!create.place_tail().empty()) plan.policy.set_place_tail(create.place_tail());
  if (plan.policy.replication() == 0) {
    return InvalidParam(absl::StrCat("volume ", create.name(),
                                     " needs a template, a parent, or a replication of its own"));
  }
  if (plan.policy.place_all().empty()) plan.policy.set_place_all("default");
  if (plan.policy.place_head().empty()) plan.policy.set_place_head(plan.policy.place_all());
  if (plan.policy.place_tail().empty()) plan.policy.set_place_tail(plan.policy.place_all());
  if (t != nullptr) plan.volume.set_template_id(t->id());
  const bool own = t == nullptr || !SamePolicy(before, plan.policy);
  plan.policy.set_id(own ? 0 : t->table());
  if (own) plan.policy.set_template_id(0);
  plan.policy.set_chains(0);
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<NewVolume> PlanVolume(const Records& r, const CreateVolume& c,
                                     const Volume* parent) {
  const VolumeCreateRequest& create = c.create();
  SP_RETURN_IF_ERROR(CheckTags(create.tags(), ClusterLevel(r)));
  const std::string what = absl::StrCat("volume ", create.name());
  NewVolume plan;
  SP_RETURN_IF_ERROR(SetPolicy(r, create, parent, plan));
  const Template* t = r.templates.Find(plan.volume.template_id());
  Volume& volume = plan.volume;
  volume.set_name(create.name());
  volume.set_size_bytes(create.size_bytes());
  if (volume.size_bytes() == 0) {
    // A parent that is named gives its size; that of a template may be smaller than its volumes.
    const bool named = !create.parent().empty() || !create.base_on().empty();
    if (t != nullptr && !named) volume.set_size_bytes(t->size_bytes());
    if (parent != nullptr && volume.size_bytes() == 0) volume.set_size_bytes(parent->size_bytes());
  }
  if (volume.size_bytes() == 0) {
    return InvalidParam(absl::StrCat(what, " needs a size: its template has none"));
  }
  SP_RETURN_IF_ERROR(AsInvalid(model::ValidateVolumeSize(volume.size_bytes())));
  volume.set_created_seconds(c.now_seconds());
  volume.set_next_generation(1);
  Limits limits;
  if (t != nullptr) limits = t->limits();
  Merge(create.limits(), limits);
  if (IsLimited(limits)) *volume.mutable_limits() = limits;
  MergeTags(create.tags(), volume);
  SP_RETURN_IF_ERROR(CheckTagCount(volume));
  if (parent != nullptr && !create.base_on().empty()) {
    // A later command may make this clone, so its transient snapshot keeps what the caller implies.
    volume.set_project(parent->project());
    *volume.mutable_admin_tags() = parent->admin_tags();
  } else {
    SP_ASSIGN_OR_RETURN(*volume.mutable_project(), OwnerOfNew(r, create.name(), create.project()));
    NoteWhoSetTags(r, create.tags(), volume);
  }
  if (parent == nullptr) return plan;
  if (volume.size_bytes() < parent->size_bytes()) {
    return Because(
        reasons::kSmallerThanParent,
        InvalidParam(absl::StrCat(what, " would be smaller than its parent, which has ",
                                  parent->size_bytes(), " bytes; clone it, then shrink it")));
  }
  SP_RETURN_IF_ERROR(SetParent(r, plan.line, *parent));
  return plan;
}

std::optional<Table> PlaceOfNewVolume(const Records& r, const VolumeCreateRequest& create,
                                      const Volume* parent) {
  NewVolume plan;
  return SetPolicy(r, create, parent, plan).ok() ? std::optional(plan.policy) : std::nullopt;
}

absl::Status ChooseTable(Records& r, NewVolume& plan, Outcome& out) {
  uint32_t table = plan.policy.id();
  if (table == 0) {
    const absl::StatusOr<uint32_t> found = FindOrMakeTable(r, plan.policy, out);
    if (!found.ok()) return found.status();
    table = *found;
  }
  plan.line.set_table(table);
  return absl::OkStatus();
}

void PutNewVolume(Records& r, NewVolume plan, uint64_t id, Outcome& out) {
  ClusterRecord cluster = r.cluster;
  plan.volume.set_id(id);
  plan.volume.set_global_id(GlobalIdOf(cluster, id));
  if (ClusterLevel(r) >= model::kIscsiLevel) plan.volume.set_scsi_name(ScsiNameOf(r, plan.volume));
  plan.volume.set_lineage(cluster.next_lineage());
  plan.line.set_lineage(cluster.next_lineage());
  plan.line.set_volume(id);
  cluster.set_next_volume(std::max(cluster.next_volume(), id + 1));
  cluster.set_next_lineage(cluster.next_lineage() + 1);
  PutCluster(r, cluster);
  r.volumes.Put(id, plan.volume);
  NewLine(r, std::move(plan.line), plan.volume.size_bytes(), out);
  FillIfFarFromBase(r, plan.volume);
  out.result.set_id(id);
  out.result.set_global_id(plan.volume.global_id());
}

}  // namespace storpool::metadata
