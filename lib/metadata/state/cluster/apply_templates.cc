// Templates: what new volumes get.
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/state/chains/chain_tables.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/chains/table_size.h"
#include "lib/metadata/state/cluster/automatic_policy.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/find_by_name.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/metadata/state/volumes/volumes.h"
#include "lib/model/names.h"

namespace storpool::metadata {
namespace {

// The same error, of this template.
absl::Status Of(const std::string& name, const absl::Status& status) {
  return About({kinds::kTemplate, name}, WithContext("template " + name, status));
}

// The id of a snapshot; 0 for no name.
absl::StatusOr<uint64_t> ParentOf(const Records& r, const std::string& snapshot) {
  if (snapshot.empty()) return 0;
  const absl::StatusOr<Volume> parent = FindVolume(r, snapshot);
  if (!parent.ok()) return parent.status();
  if (parent->snapshot()) return parent->id();
  return InvalidParam(
      absl::StrCat(snapshot, " is a volume; a template's parent must be ", "a snapshot"));
}

absl::Status CheckMinCopies(const Template& t) {
  if (t.min_copies() <= t.replication()) return absl::OkStatus();
  return InvalidParam(absl::StrCat("template ", t.name(), ": minCopies ", t.min_copies(),
                                   " is more than its replication ", t.replication()));
}

// The clients of its volumes learn how many copies their writes need now.
void TellMinCopies(Records& r, uint32_t id, Outcome& out) {
  for (const auto& [key, attachment] : r.attachments.all()) {
    if (r.volumes.Find(key.first)->template_id() == id)
      TouchAttachment(r, key.first, key.second, out);
  }
}

// The template that the command makes, its parent and its table apart.
Template Created(const Records& r, const CreateTemplate& c) {
  Template t;
  t.set_id(r.cluster.next_template());
  t.set_name(c.name());
  t.set_replication(c.replication());
  t.set_place_all(c.place_all().empty() ? "default" : c.place_all());
  t.set_place_head(c.place_head().empty() ? t.place_all() : c.place_head());
  t.set_place_tail(c.place_tail().empty() ? t.place_all() : c.place_tail());
  t.set_size_bytes(c.size_bytes());
  t.set_min_copies(c.min_copies());
  if (c.has_limits()) *t.mutable_limits() = c.limits();
  return t;
}

// What the update makes of the template, its table apart.
absl::StatusOr<Template> Updated(const Records& r, const Template& known,
                                 const TemplateUpdateRequest& update) {
  Template t = known;
  if (!update.rename().empty() && update.rename() != known.name()) {
    SP_RETURN_IF_ERROR(AsInvalid(model::ValidateTemplateName(update.rename())));
    if (FindTemplate(r, update.rename()) != nullptr) {
      return ObjectExists({kinds::kTemplate, update.rename()},
                          absl::StrCat("template ", update.rename(), " exists"));
    }
    t.set_name(update.rename());
  }
  if (update.has_size_bytes()) {
    if (update.size_bytes() != 0) {
      SP_RETURN_IF_ERROR(AsInvalid(model::ValidateVolumeSize(update.size_bytes())));
    }
    t.set_size_bytes(update.size_bytes());
  }
  if (update.has_replication()) t.set_replication(update.replication());
  if (update.has_min_copies()) t.set_min_copies(update.min_copies());
  SP_RETURN_IF_ERROR(CheckMinCopies(t));
  if (update.has_place_all()) {
    t.set_place_all(update.place_all().empty() ? "default" : update.place_all());
  }
  const auto other = [&](const std::string& group) {
    return group.empty() ? t.place_all() : group;
  };
  if (update.has_place_head()) t.set_place_head(other(update.place_head()));
  if (update.has_place_tail()) t.set_place_tail(other(update.place_tail()));
  if (update.limits().has_iops()) t.mutable_limits()->set_iops(update.limits().iops());
  if (update.limits().has_bandwidth_bytes()) {
    t.mutable_limits()->set_bandwidth_bytes(update.limits().bandwidth_bytes());
  }
  if (update.limits().has_per_gib()) t.mutable_limits()->set_per_gib(update.limits().per_gib());
  if (update.has_parent()) {
    const absl::StatusOr<uint64_t> parent = ParentOf(r, update.parent());
    if (!parent.ok()) return parent.status();
    t.set_parent(*parent);
  }
  return t;
}

// The leader splits the table up to that size (table_size.h).
void RequestChains(Records& r, uint32_t id, uint32_t chains) {
  Table table = *r.tables.Find(id);
  table.set_requested_chains(chains);
  r.tables.Put(id, table);
}

absl::Status CheckLargerChainCount(const Records& r, uint32_t table, const Table& place,
                                   uint32_t chains) {
  const uint32_t present = r.tables.Find(table)->chains();
  if (chains == present) return absl::OkStatus();
  SP_RETURN_IF_ERROR(CheckChainCount(r, place, chains));
  if (chains > present) return absl::OkStatus();
  return InvalidParam(absl::StrCat("it has ", present, " chains, and chains cannot be merged; for ",
                                   "fewer, create another template and move the volumes"));
}

// The template's volumes and snapshots get its limits; its tables its policy.
// The relocator does the rest: chains that are not where their table's policy wants them.
void Propagate(Records& r, const Template& t, Outcome& out) {
  const Table policy = PolicyOfTemplate(t);
  const std::map<uint64_t, Table> tables = r.tables.all();
  for (const auto& [id, table] : tables) {
    if (table.template_id() != t.id() || SamePolicy(table, policy)) continue;
    Table changed = policy;
    changed.set_id(table.id());
    changed.set_chains(table.chains());
    changed.set_first_chains(table.first_chains());
    changed.set_requested_chains(table.requested_chains());
    r.tables.Put(id, changed);
  }
  std::vector<Volume> volumes;
  for (const auto& [id, volume] : r.volumes.all()) {
    if (volume.template_id() == t.id()) volumes.push_back(volume);
  }
  std::set<uint64_t> changed;
  for (Volume& volume : volumes) {
    const std::string before = volume.limits().SerializeAsString();
    *volume.mutable_limits() = t.limits();
    if (volume.limits().SerializeAsString() == before) continue;
    r.volumes.Put(volume.id(), volume);
    changed.insert(volume.id());
  }
  for (const auto& [key, attachment] : r.attachments.all()) {
    if (changed.contains(key.first)) TouchAttachment(r, key.first, key.second, out);
  }
}

// Volumes of template `id` show another one, or its new name.
void ShowTemplate(Records& r, uint32_t id, uint32_t now, const std::string& name) {
  std::vector<Volume> shown;
  for (const auto& [volume_id, volume] : r.volumes.all()) {
    const bool same = volume.template_id() == now && volume.template_name() == name;
    if (volume.template_id() == id && !same) shown.push_back(volume);
  }
  for (Volume& volume : shown) {
    volume.set_template_id(now);
    volume.set_template_name(name);
    r.volumes.Put(volume.id(), volume);
  }
}

}  // namespace

std::optional<Table> PlaceOf(const Records& r, const CreateTemplate& c) {
  return PolicyOfTemplate(Created(r, c));
}

std::optional<Table> PlaceOf(const Records& r, const UpdateTemplate& c) {
  const Template* known = FindTemplate(r, c.update().name());
  if (known == nullptr || c.update().propagate()) return std::nullopt;
  const absl::StatusOr<Template> t = Updated(r, *known, c.update());
  return t.ok() ? std::optional(PolicyOfTemplate(*t)) : std::nullopt;
}

absl::Status Apply(Records& r, const CreateTemplate& c, Outcome& out) {
  SP_RETURN_IF_ERROR(AsInvalid(model::ValidateTemplateName(c.name())));
  if (FindTemplate(r, c.name()) != nullptr) {
    return ObjectExists({kinds::kTemplate, c.name()},
                        absl::StrCat("template ", c.name(), " exists"));
  }
  if (c.size_bytes() != 0) SP_RETURN_IF_ERROR(AsInvalid(model::ValidateVolumeSize(c.size_bytes())));
  Template t = Created(r, c);
  SP_RETURN_IF_ERROR(CheckMinCopies(t));
  const absl::StatusOr<uint64_t> parent = ParentOf(r, c.parent());
  if (!parent.ok()) return parent.status();
  t.set_parent(*parent);
  if (c.chains() != 0) {
    const absl::Status allowed = CheckChainCount(r, PolicyOfTemplate(t), c.chains());
    if (!allowed.ok()) return Of(c.name(), allowed);
    r.table_chains = c.chains();
  }
  const absl::StatusOr<uint32_t> table = MakeTable(r, PolicyOfTemplate(t), out);
  if (!table.ok()) return Of(c.name(), table.status());
  t.set_table(*table);
  if (c.chains() != 0) RequestChains(r, *table, c.chains());
  ClusterRecord cluster = r.cluster;
  cluster.set_next_template(cluster.next_template() + 1);
  PutCluster(r, cluster);
  r.templates.Put(t.id(), t);
  out.result.set_id(t.id());
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const UpdateTemplate& c, Outcome& out) {
  const TemplateUpdateRequest& update = c.update();
  const Template* known = FindTemplate(r, update.name());
  if (known == nullptr) return NoTemplate(update.name());
  absl::StatusOr<Template> t = Updated(r, *known, update);
  if (!t.ok()) return t.status();
  const Table policy = PolicyOfTemplate(*t);
  if (!SamePolicy(policy, PolicyOfTemplate(*known))) {
    if (absl::Status can = CheckPolicy(r, policy); !can.ok()) return Of(update.name(), can);
  }
  const uint32_t before = t->table();
  if (update.chains() != 0) {
    const absl::Status allowed = CheckLargerChainCount(r, before, policy, update.chains());
    if (!allowed.ok()) return Of(update.name(), allowed);
  }
  if (!update.propagate() && !SamePolicy(policy, *r.tables.Find(before))) {
    // New volumes lie elsewhere; those that are there stay.
    const absl::StatusOr<uint32_t> table = FindOrMakeTable(r, policy, out);
    if (!table.ok()) return Of(update.name(), table.status());
    t->set_table(*table);
  }
  if (update.has_chains()) RequestChains(r, t->table(), update.chains());
  if (known->min_copies() != 0 || t->min_copies() != 0) TellMinCopies(r, t->id(), out);
  r.templates.Put(t->id(), *t);
  if (t->table() != before) EraseTableIfUnused(r, before, out);
  if (update.propagate()) Propagate(r, *t, out);
  ShowTemplate(r, t->id(), t->id(), t->name());
  NoteOverride(r, t->id(), update);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

// What lives goes on as it is, now with values of its own (6.11).
absl::Status Apply(Records& r, const DeleteTemplate& c, Outcome& out) {
  const Template* known = FindTemplate(r, c.name());
  if (known == nullptr) return NoTemplate(c.name());
  const uint32_t id = known->id();
  if (known->min_copies() != 0) TellMinCopies(r, id, out);
  r.templates.Erase(id);
  ShowTemplate(r, id, 0, "");
  const std::map<uint64_t, Table> tables = r.tables.all();
  for (const auto& [table_id, table] : tables) {
    if (table.template_id() != id) continue;
    Table alone = table;
    alone.clear_template_id();
    r.tables.Put(table_id, alone);
    EraseTableIfUnused(r, static_cast<uint32_t>(table_id), out);
  }
  BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
