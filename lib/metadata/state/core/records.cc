#include "lib/metadata/state/core/records.h"

#include <algorithm>
#include <functional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "lib/base/check.h"
#include "lib/metadata/state/access/metadata_use.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/quotas.h"
#include "lib/metadata/state/access/withdrawals.h"
#include "lib/metadata/state/core/keys.h"
#include "lib/metadata/state/core/tentative.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::metadata {
namespace {

using Kind = ChangeHistory::Kind;

// What is loaded has not changed.
void Remember(Records& r, const ChangeHistory::Object& object, std::string name = {},
              std::string project = {}) {
  if (r.log_index == 0) return;
  OnceFinal(r, [&r, object, name = std::move(name), project = std::move(project)] {
    r.history.Changed(object, VersionNow(r), name, project);
  });
}

template <class Record>
void NoteWithdrawal(Records& r, uint64_t /*key*/, const Record* before, const Record* now) {
  if (r.log_index != 0 && Withdraws(r, before, now)) r.withdrawn_version = VersionNow(r);
}

void CountIfRemoved(Records& r, const Volume* snapshot, int sign) {
  if (snapshot == nullptr || !snapshot->deleted() || snapshot->project().empty() ||
      !r.removed_snapshots.contains(snapshot->id())) {
    return;
  }
  ProjectAmounts& use = r.removed_uses[snapshot->project()];
  AddAmounts(*snapshot, sign, use);
  if (use.objects() == 0) r.removed_uses.erase(snapshot->project());
}

void IndexRemoved(Records& r, Records::Pair /*key*/, const RemovedRecord* before,
                  const RemovedRecord* now) {
  if (before != nullptr) {
    CountIfRemoved(r, r.volumes.Find(before->snapshot()), -1);
    r.removed_snapshots.erase(before->snapshot());
  }
  if (now != nullptr && r.removed_snapshots.insert(now->snapshot()).second) {
    CountIfRemoved(r, r.volumes.Find(now->snapshot()), 1);
  }
}

void CountForProject(Records& r, const Volume& volume, int sign) {
  if (volume.project().empty()) return;
  CountIfRemoved(r, &volume, sign);
  Records::ProjectUse& use = r.project_uses[volume.project()];
  AddAmounts(volume, sign, use.all);
  if (volume.deleted()) AddAmounts(volume, sign, use.deleted);
  if (!volume.deleted() && IsOfBackups(volume)) AddAmounts(volume, sign, use.of_backups);
  if (use.all.objects() == 0) r.project_uses.erase(volume.project());
}

void CountForProject(Records& r, const OperationRecord& operation, int sign) {
  for (const auto& one : operation.snapshots()) CountForProject(r, one.snapshot(), sign);
  if (!operation.has_clone()) return;
  Volume clone = operation.snapshots(0).snapshot();
  clone.set_snapshot(false);
  clone.set_size_bytes(std::max(clone.size_bytes(), operation.clone().create().size_bytes()));
  CountForProject(r, clone, sign);
}

// But for what each session counts up.
bool LooksTheSame(const Volume& before, const Volume& now) {
  Volume counted = before;
  counted.set_next_generation(now.next_generation());
  return counted.SerializeAsString() == now.SerializeAsString();
}

template <class Record>
ChangeHistory::Kind KindOf() {
  return std::is_same_v<Record, Node> ? Kind::kNode : Kind::kClient;
}

template <class Record>
void IndexService(Records& r, uint64_t id, const Record* before, const Record* now) {
  if (before != nullptr && now != nullptr &&
      before->SerializeAsString() == now->SerializeAsString()) {
    return;
  }
  Remember(r, {KindOf<Record>(), id});
}

void IndexVolume(Records& r, uint64_t id, const Volume* before, const Volume* now) {
  CountChange(r, id, before, now);
  NoteWithdrawal(r, id, before, now);
  if (before != nullptr) CountForProject(r, *before, -1);
  if (now != nullptr) CountForProject(r, *now, 1);
  // Its former project must forget it, and its new one learn of its attachments.
  if (before != nullptr && now != nullptr && before->project() != now->project()) ResetHistory(r);
  // For watchers and all other indexes, a volume in the trash does not exist.
  if (before != nullptr && before->has_trash()) {
    r.trash.erase({before->trash().deleted_version(), id});
    before = nullptr;
  }
  if (now != nullptr && now->has_trash()) {
    r.trash.insert({now->trash().deleted_version(), id});
    now = nullptr;
  }
  if (before == nullptr && now == nullptr) return;
  if (before == nullptr || now == nullptr || !LooksTheSame(*before, *now)) {
    Remember(r, {Kind::kVolume, id}, now == nullptr ? NameOf(*before) : "",
             (now == nullptr ? before : now)->project());
  }
  if (before != nullptr && !before->deleted()) {
    r.names.erase(before->name());
    r.expiring.erase({before->delete_at_seconds(), id});
  }
  if (now == nullptr || now->deleted()) return;
  if (!now->name().empty()) r.names[now->name()] = id;
  if (now->delete_at_seconds() != 0) r.expiring.insert({now->delete_at_seconds(), id});
}

void IndexLine(Records& r, uint64_t lineage, const Line* before, const Line* now) {
  if (before != nullptr) {
    if (--r.lines_on[before->table()] == 0) r.lines_on.erase(before->table());
    if (before->has_foreign_parent()) {
      r.clones.erase({before->parent_lineage(), before->parent_layer(), lineage});
    }
  }
  if (now == nullptr) return;
  ++r.lines_on[now->table()];
  if (now->has_foreign_parent()) {
    r.clones.insert({now->parent_lineage(), now->parent_layer(), lineage});
  }
}

// Sessions that may still write a layer that is not the newest.
void FindBehind(Records& r, uint64_t volume) {
  r.behind.erase(r.behind.lower_bound({volume, 0}), r.behind.lower_bound({volume + 1, 0}));
  const Volume* known = r.volumes.Find(volume);
  if (known == nullptr || known->snapshot()) return;
  const uint32_t newest = NewestLayer(r, known->lineage());
  auto it = r.attachments.all().lower_bound({volume, 0});
  for (; it != r.attachments.all().end() && it->first.first == volume; ++it) {
    const uint32_t layer = it->second.attachment().layer();
    if (layer != 0 && layer < newest) r.behind.insert(it->first);
  }
}

void IndexLayer(Records& r, Records::Pair key, const LayerRecord* before, const LayerRecord* now) {
  const auto [lineage, id] = key;
  const auto layer = static_cast<uint32_t>(id);
  if (before != nullptr) r.layer_changes.erase({lineage, before->changed(), layer});
  if (now != nullptr) r.layer_changes.insert({lineage, now->changed(), layer});
  if (before != nullptr && now != nullptr) return;
  // Another one may be the newest now.
  if (const Line* line = r.lines.Find(lineage)) FindBehind(r, line->volume());
}

void IndexOperation(Records& r, uint64_t id, const OperationRecord* before,
                    const OperationRecord* now) {
  CountChange(r, id, before, now);
  if (before != nullptr) {
    CountForProject(r, *before, -1);
    for (const auto& one : before->snapshots()) {
      r.operations_of.erase(one.snapshot().lineage());
      r.names.erase(one.snapshot().name());
    }
    r.names.erase(before->clone().create().name());
    if (before->has_move()) r.operations_of.erase(before->move().lineage());
  }
  if (now == nullptr) return;
  CountForProject(r, *now, 1);
  if (now->has_move()) r.operations_of[now->move().lineage()] = id;
  for (const auto& one : now->snapshots()) {
    r.operations_of[one.snapshot().lineage()] = id;
    if (!one.snapshot().name().empty()) r.names[one.snapshot().name()] = one.snapshot().id();
  }
  const std::string& clone = now->clone().create().name();
  if (!clone.empty()) r.names[clone] = now->clone_id();
}

void IndexAttachment(Records& r, Records::Pair key, const AttachmentRecord* before,
                     const AttachmentRecord* now) {
  CountChange(r, key, before, now);
  NoteWithdrawal(r, key.first, before, now);
  const auto [volume, client] = key;
  const Volume* attached = r.volumes.Find(volume);
  Remember(r, {Kind::kAttachment, volume, client}, "",
           attached == nullptr ? "" : attached->project());
  if (now != nullptr) {
    r.attachments_by_client.insert({client, volume});
  } else {
    r.attachments_by_client.erase({client, volume});
  }
  r.second_writers.erase(key);
  if (now != nullptr && now->second_writer()) r.second_writers.insert(key);
  r.targets_served.erase(key);
  if (now != nullptr && now->attachment().for_iscsi() && !now->attachment().detaching()) {
    r.targets_served.insert(key);
  }
  FindBehind(r, volume);
}

void IndexRequest(Records& r, uint64_t version, const RequestRecord* before,
                  const RequestRecord* now) {
  CountChange(r, version, before, now);
  if (before != nullptr) r.done.erase({before->request().project(), before->request().id()});
  if (now != nullptr) r.done[{now->request().project(), now->request().id()}] = version;
}

void IndexProject(Records& r, uint64_t key, const Project* before, const Project* now) {
  NoteWithdrawal(r, key, before, now);
  if (before != nullptr) r.project_names.erase(before->name());
  if (now != nullptr) r.project_names[now->name()] = key;
}

void IndexIscsi(Records& r, uint64_t key, const IscsiSettings* before, const IscsiSettings* now) {
  CountChange(r, key, before, now);
  NoteWithdrawal(r, key, before, now);
}

void IndexHost(Records& r, uint64_t key, const Host* before, const Host* now) {
  CountChange(r, key, before, now);
  NoteWithdrawal(r, key, before, now);
  if (before != nullptr) r.restricted_clients.erase({before->restriction().client(), key});
  if (now == nullptr || !now->has_restriction()) return;
  r.restricted_clients.insert({now->restriction().client(), key});
}

}  // namespace

Records::Records()
    : hosts("host/", collections, std::bind_front(IndexHost, std::ref(*this))),
      nodes("node/", collections, std::bind_front(IndexService<Node>, std::ref(*this))),
      disks("disk/", collections),
      clients("client/", collections, std::bind_front(IndexService<ClientRecord>, std::ref(*this))),
      groups("group/", collections),
      templates("template/", collections),
      tables("table/", collections),
      chains("chain/", collections),
      volumes("volume/", collections, std::bind_front(IndexVolume, std::ref(*this))),
      lines("line/", collections, std::bind_front(IndexLine, std::ref(*this))),
      layers("layer/", collections, std::bind_front(IndexLayer, std::ref(*this))),
      removed("removed/", collections, std::bind_front(IndexRemoved, std::ref(*this))),
      lost_lines("lost/", collections),
      forgotten("forgotten/", collections),
      found_tables("found_table/", collections),
      found_chains("found_chain/", collections),
      operations("operation/", collections, std::bind_front(IndexOperation, std::ref(*this))),
      fills("fill/", collections),
      merges("merge/", collections),
      buckets("bucket/", collections),
      attachments("attachment/", collections, std::bind_front(IndexAttachment, std::ref(*this))),
      fences("fence/", collections),
      drops("drop/", collections),
      formers("former/", collections),
      requests("request/", collections, std::bind_front(IndexRequest, std::ref(*this))),
      tokens("token/", collections, std::bind_front(NoteWithdrawal<TokenRecord>, std::ref(*this))),
      iscsi("iscsi/", collections, std::bind_front(IndexIscsi, std::ref(*this))),
      reservations("reservations/", collections,
                   std::bind_front(CountChange<uint64_t, ScsiReservations>, std::ref(*this))),
      projects("project/", collections, std::bind_front(IndexProject, std::ref(*this))),
      revocations("revocation/", collections,
                  std::bind_front(NoteWithdrawal<Revocation>, std::ref(*this))),
      staged("staged/", collections),
      to_repeat("repeat/", collections) {}

Records::ProjectUse Records::UseOf(const std::string& name) const {
  const auto found = project_uses.find(name);
  ProjectUse use = found == project_uses.end() ? ProjectUse() : found->second;
  const auto waiting = removed_uses.find(name);
  if (waiting == removed_uses.end() || !HasProjectRules(*this)) return use;
  for (ProjectAmounts* part : {&use.all, &use.deleted}) {
    part->set_objects(part->objects() - waiting->second.objects());
    part->set_snapshot_bytes(part->snapshot_bytes() - waiting->second.snapshot_bytes());
  }
  return use;
}

absl::Status Records::Load(const env::KeyValueStore& store) {
  for (AnyCollection* one : collections.all) SP_RETURN_IF_ERROR(one->Load(store));
  const auto known = store.Get(kClusterKey);
  if (known.ok() && !cluster.ParseFromString(*known)) {
    return absl::DataLossError("metadata store: the cluster record is damaged; restore a backup");
  }
  if (!known.ok() && !absl::IsNotFound(known.status())) return known.status();
  const std::string prefix = kSectionPrefix;
  return store.Scan(prefix, [&](std::string_view key, std::string_view value) {
    uint64_t version = 0;
    if (DecodeKey(value, version)) sections[std::string(key.substr(prefix.size()))] = version;
    return true;
  });
}

void ResetHistory(Records& r) {
  OnceFinal(r, [&r] { r.history.Begin(VersionNow(r)); });
}

void PutCluster(Records& r, const ClusterRecord& cluster) {
  NoteWithdrawal(r, 0, &r.cluster, &cluster);
  if (r.tentative != nullptr) r.tentative->SaveCluster();
  r.cluster = cluster;
  r.batch.Put(kClusterKey, cluster.SerializeAsString());
}

}  // namespace storpool::metadata
