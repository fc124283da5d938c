#include "lib/metadata/state/restore/forgotten.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/attachments/fences.h"
#include "lib/metadata/state/attachments/sessions.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/restore/found_lines.h"
#include "lib/metadata/state/restore/jumps.h"
#include "lib/metadata/state/volumes/line_changes.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/trash.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/metadata/state/volumes/volumes.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

// These clients may still have a session, which only a fence can end.
void Reattach(Records& r, const ForgottenRecord& record, Outcome& out) {
  const uint64_t id = record.volume().id();
  for (const Attachment& a : record.attachments()) {
    if (!r.clients.contains(a.client())) continue;
    if (const AttachmentRecord* known = r.attachments.Find({id, a.client()})) {
      const Attachment& older = known->attachment();
      const bool same = older.rights() == a.rights() && (older.write_lock() || !a.write_lock());
      if (older.for_iscsi() || (!older.detaching() && same)) continue;
      DropFencesOf(r, id, a.client());
      RemoveAttachment(r, id, a.client(), out);
    }
    AddAttachment(r, id, a.client(), a.rights(), /*waits=*/false, out);
    if (a.write_lock()) SetWriteLock(r, id, a.client(), out);
    // After restore mode, a leased id may have another holder.
    const ClientRecord& client = *r.clients.Find(a.client());
    const bool is_gone =
        LosesAllVolumes(r, client) || (client.lease() != 0 && !r.cluster.restoring());
    StartFence(r, id, a.client(), is_gone ? FenceRecord::FORCE_DETACH : FenceRecord::GRANT, out);
  }
}

// The volume went to other clients in the lost history: its former writer must not return beside
// them. Attachments that clients have reported in this restore are newer than the metadata copy.
void DetachFormerWriters(Records& r, const ForgottenRecord& record, Outcome& out) {
  const uint64_t id = record.volume().id();
  auto it = r.attachments.all().lower_bound({id, 0});
  for (; it != r.attachments.all().end() && it->first.first == id; ++it) {
    const Attachment a = it->second.attachment();
    const bool stays =
        a.rights() != READ_WRITE || a.for_iscsi() || it->second.waits() ||
        r.volumes.Find(id)->next_generation() - a.first_generation() < kGenerationJump;
    if (stays || std::ranges::count(record.attachments(), a.client(), &Attachment::client) > 0) {
      continue;
    }
    StartFence(r, id, a.client(), FenceRecord::FORCE_DETACH, out);
  }
}

void Adopt(Records& r, ForgottenRecord record, Outcome& out) {
  Volume& volume = *record.mutable_volume();
  const Records::Pair key(volume.lineage(), volume.layer());
  r.forgotten.Erase(key);
  if (!r.templates.contains(volume.template_id())) volume.clear_template_id();
  if (FindProject(r, volume.project()) == nullptr) volume.clear_project();
  // Above every session from before the last restore.
  volume.set_next_generation(static_cast<uint32_t>(JumpsBefore(VersionNow(r))) * kGenerationJump +
                             1);
  if (volume.snapshot()) {
    LayerRecord layer = *r.layers.Find(key);
    layer.set_snapshot(volume.id());
    r.layers.Put(key, layer);
  } else {
    volume.clear_on_volume();
    volume.set_scsi_name(ScsiNameOf(r, volume));
    ResumeFill(r, volume);
    Line line = *r.lines.Find(volume.lineage());
    line.set_volume(volume.id());
    r.lines.Put(volume.lineage(), line);
    BumpLine(r, volume.lineage(), out);
  }
  r.volumes.Put(volume.id(), volume);
  Reattach(r, record, out);
}

// Completes what the metadata copy said about a layer, which may be nothing.
void DescribeForgotten(const Records& r, Records::Pair layer, Volume& volume) {
  const LayerRecord& record = *r.layers.Find(layer);
  const Line& line = *r.lines.Find(layer.first);
  if (volume.id() == 0) {
    volume.set_template_id(r.tables.Find(line.table())->template_id());
    volume.set_on_volume(line.volume());
    if (!record.sealed()) volume.set_id(line.volume());
  }
  volume.set_lineage(line.lineage());
  volume.set_snapshot(record.sealed());
  volume.set_layer(record.sealed() ? static_cast<uint32_t>(layer.second) : 0);
  volume.set_size_bytes(record.size_bytes());
  volume.clear_template_name();
  // Its time may be over when it is adopted, and it would vanish at once.
  volume.clear_delete_at_seconds();
  volume.clear_lifetime_end_seconds();
  if (volume.has_trash()) volume.mutable_trash()->set_held(true);
}

void AssignUnusedId(Records& r, std::set<uint64_t>& taken, ForgottenRecord& record) {
  Volume& volume = *record.mutable_volume();
  if (volume.id() == 0 || r.volumes.contains(volume.id()) || !taken.insert(volume.id()).second) {
    ClusterRecord cluster = r.cluster;
    volume.set_id(cluster.next_volume());
    cluster.set_next_volume(volume.id() + 1);
    PutCluster(r, cluster);
    volume.clear_name();
    volume.clear_scsi_name();
    record.clear_attachments();
  }
  volume.set_global_id(GlobalIdOf(r.cluster, volume.id()));
}

// Whether the layer is the content of a volume or snapshot that has no record.
bool IsOwnerless(const Records& r, uint64_t lineage, uint32_t layer) {
  const LayerRecord& record = *r.layers.Find({lineage, layer});
  const auto& formers = r.cluster.former_parents();
  if (record.snapshot() == 0 && layer == NewestLayer(r, lineage) &&
      std::ranges::count(formers, lineage, &FormerParent::parent_lineage) > 0) {
    return false;
  }
  if (record.sealed()) return record.snapshot() == 0 && !IsSourceOfMove(r, lineage, layer);
  const Volume* owner = r.volumes.Find(r.lines.Find(lineage)->volume());
  return layer == NewestLayer(r, lineage) && (owner == nullptr || owner->lineage() != lineage);
}

absl::Status NameInUse(const Volume& volume) {
  return ObjectExists({kinds::kVolume, volume.name()},
                      absl::StrCat("the name ", volume.name(), " is in use; run 'metadata adopt ~",
                                   volume.global_id(), " rename NEW'"));
}

std::string WhyNotAdoptable(const Records& r, const Line& line) {
  if (ClusterLevel(r) < model::kRecoveryLevel) {
    return "it needs feature level 4; run 'metadata level raise', then 'metadata rescan force yes'";
  }
  return absl::StrCat(
      "its chains or its parent were not found; start all nodes and run "
      "'metadata rescan force yes', or use 'storpool_disk export ",
      line.volume(), "'");
}

bool IsCalled(const Volume& volume, const std::string& name) {
  return name == NameOf(volume) || name == "~" + volume.global_id();
}

absl::Status NotAdoptable(const Records& r, const std::string& name) {
  for (const ForgottenListAnswer::One& one : ListForgotten(r)) {
    if (!IsCalled(one.volume(), name)) continue;
    return Busy(absl::StrCat(name, " cannot be adopted: ", one.obstacle()));
  }
  return ObjectDoesNotExist({kinds::kVolume, name},
                            absl::StrCat("no forgotten volume or snapshot is named '", name,
                                         "'; 'metadata forgotten' shows all"));
}

}  // namespace

std::set<Records::Pair> InternalLayers(const Records& r) {
  std::set<Records::Pair> internal;
  if (ClusterLevel(r) < model::kMergesLevel) return internal;
  for (const auto& [key, layer] : r.layers.all()) {
    if (layer.sealed() && layer.snapshot() == 0 && !r.forgotten.contains(key)) internal.insert(key);
  }
  return internal;
}

void RecordForgotten(Records& r, const std::set<Records::Pair>& internal, Outcome& out) {
  std::vector<Records::Pair> layers;  // newest first: a volume's last lineage keeps its id
  for (auto it = r.layers.all().rbegin(); it != r.layers.all().rend(); ++it) {
    const auto [lineage, layer] = it->first;
    if (internal.contains(it->first)) continue;
    if (IsOwnerless(r, lineage, static_cast<uint32_t>(layer))) layers.push_back(it->first);
  }
  std::map<Records::Pair, ForgottenRecord> described = r.forgotten.TakeAll();
  for (const auto& [key, record] : described) {
    const Volume* known = r.volumes.Find(record.volume().id());
    if (known == nullptr || record.attachments().empty()) continue;
    if (known->has_trash()) {
      TakeFromTrash(r, *known);  // The lost history has undeleted it.
    } else if (known->deleted()) {
      continue;
    }
    DetachFormerWriters(r, record, out);
    Reattach(r, record, out);
  }
  std::set<uint64_t> taken;
  for (const Records::Pair& layer : layers) {
    const Records::Pair key(layer.first, r.layers.Find(layer)->sealed() ? layer.second : 0);
    ForgottenRecord& record = described[key];
    Volume& volume = *record.mutable_volume();
    DescribeForgotten(r, layer, volume);
    AssignUnusedId(r, taken, record);
    r.forgotten.Put(key, record);
    if (!volume.transient() && !volume.deleted()) continue;
    // It returns to the trash, or exists only for its clones: there is nothing to decide.
    if (!volume.has_trash() && r.names.contains(volume.name())) volume.clear_name();
    Adopt(r, record, out);
  }
}

std::vector<ForgottenListAnswer::One> ListForgotten(const Records& r) {
  std::vector<ForgottenListAnswer::One> all;
  for (const auto& [key, record] : r.forgotten.all()) {
    ForgottenListAnswer::One& one = all.emplace_back();
    *one.mutable_volume() = Shown(r, record.volume());
    if (!r.names.contains(record.volume().name())) continue;
    one.set_obstacle(std::string(NameInUse(record.volume()).message()));
  }
  for (const auto& [lineage, line] : r.lost_lines.all()) {
    if (line.dropped() || line.layers().empty()) continue;
    ForgottenListAnswer::One& one = all.emplace_back();
    Volume& volume = *one.mutable_volume();
    volume.set_id(line.volume());
    volume.set_global_id(GlobalIdOf(r.cluster, line.volume()));
    volume.set_name(NameOf(volume));
    volume.set_lineage(lineage);
    volume.set_on_volume(line.volume());
    volume.set_size_bytes(line.layers().rbegin()->size_bytes());
    one.set_obstacle(WhyNotAdoptable(r, line));
  }
  return all;
}

absl::Status Apply(Records& r, const ForgottenAdoptRequest& c, Outcome& out) {
  if (c.all() != c.name().empty() || (c.all() && !c.rename().empty())) {
    return InvalidParam("adopt either one volume or snapshot by name, or all without renaming");
  }
  std::vector<ForgottenRecord> chosen;
  std::set<std::string> names;
  for (const auto& [key, record] : r.forgotten.all()) {
    if (!c.all() && !IsCalled(record.volume(), c.name())) continue;
    Volume& volume = *chosen.emplace_back(record).mutable_volume();
    if (!c.rename().empty()) {
      volume.set_name(c.rename());
      volume.clear_auto_name();
    }
    if (r.names.contains(volume.name()) || !names.insert(NameOf(volume)).second) {
      return NameInUse(volume);
    }
    SP_RETURN_IF_ERROR(CheckVolumeName(r, volume.name(), volume.snapshot()));
    if (!c.rename().empty()) SP_RETURN_IF_ERROR(CheckNameFitsOwner(r, volume));
  }
  if (chosen.empty()) return c.all() ? absl::OkStatus() : NotAdoptable(r, c.name());
  for (ForgottenRecord& record : chosen) Adopt(r, std::move(record), out);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
