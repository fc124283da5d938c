#include "lib/api/effects.h"

#include <google/protobuf/text_format.h>

#include <algorithm>
#include <set>
#include <string_view>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "lib/base/check.h"
#include "lib/base/digest.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/restricted_hosts.h"
#include "lib/metadata/state/core/find_by_name.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::api {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using metadata::Records;

constexpr size_t kEffectsDigestBytes = 16;

void SetField(DescribedObject& object, const std::string& name, const std::string& text) {
  if (!text.empty()) object.fields[name] = {text, text};
}

void SetFlag(DescribedObject& object, const std::string& name, bool value) {
  SetField(object, name, value ? "true" : "");
}

// `index` is negative for a field that is not repeated.
std::string TextOfValue(const Message& message, const FieldDescriptor& field, int index) {
  const google::protobuf::Reflection& values = *message.GetReflection();
  if (field.type() == FieldDescriptor::TYPE_STRING) {
    return index < 0 ? values.GetString(message, &field)
                     : values.GetRepeatedString(message, &field, index);
  }
  std::string text;
  google::protobuf::TextFormat::PrintFieldValueToString(message, &field, index, &text);
  return text;
}

void CopyField(const Message& message, const FieldDescriptor& field, const std::string& prefix,
               DescribedObject& object) {
  const google::protobuf::Reflection& values = *message.GetReflection();
  const std::string name = prefix + field.json_name();
  if (field.is_repeated()) {
    std::string text;
    for (int i = 0; i < values.FieldSize(message, &field); ++i) {
      absl::StrAppend(&text, i == 0 ? "" : ", ", TextOfValue(message, field, i));
    }
    SetField(object, name, text);
  } else if (field.message_type() != nullptr) {
    for (int i = 0; i < field.message_type()->field_count(); ++i) {
      CopyField(values.GetMessage(message, &field), *field.message_type()->field(i), name + ".",
                object);
    }
  } else if (values.HasField(message, &field)) {
    SetField(object, name, TextOfValue(message, field, -1));
  }
}

// `names` are separated by spaces. A message is copied with all of its fields.
void CopyFields(const Message& message, const char* names, DescribedObject& object) {
  for (const absl::string_view name : absl::StrSplit(names, ' ')) {
    const FieldDescriptor* field = message.GetDescriptor()->FindFieldByName(std::string(name));
    SP_CHECK(field != nullptr);
    CopyField(message, *field, "", object);
  }
}

std::string KeyOfVolume(uint64_t id) {
  return absl::StrCat("volume ", absl::Dec(id, absl::kZeroPad20));
}

class Describer {
 public:
  Describer(const Records& r, const std::string& project) : r_(r), project_(project) {}

  DescribedObjects Take() { return std::move(objects_); }

  void AddVolume(uint64_t id) {
    const Volume* volume = r_.volumes.Find(id);
    if (volume == nullptr || volume->transient() || (volume->deleted() && !volume->has_trash()) ||
        !metadata::Owns(project_, volume->project())) {
      return;
    }
    DescribedObject& object = objects_[KeyOfVolume(id)] = {
        .kind = volume->snapshot() ? "snapshot" : "volume",
        .id = "~" + volume->global_id(),
        .name = metadata::NameOf(*volume),
        .has_made_up_id = true,
        .has_made_up_name = volume->auto_name() || volume->name().empty()};
    CopyFields(*volume, "name size_bytes snapshot limits bound is_public project", object);
    for (const Tag& tag : volume->tags()) SetField(object, "tags." + tag.name(), tag.value());
    SetFlag(object, "inTrash", volume->has_trash());
    SetFlag(object, "expires", volume->delete_at_seconds() != 0);
    object.fields["template"] = NameOfTemplate(volume->template_id());
    if (const Line* line = r_.lines.Find(volume->lineage())) {
      object.fields["replication"] = {absl::StrCat(line->table()),
                                      absl::StrCat(r_.tables.Find(line->table())->replication())};
    }
    const Volume* of = r_.volumes.Find(volume->on_volume());
    if (of != nullptr && metadata::Owns(project_, of->project())) {
      object.fields["onVolume"] = {"", metadata::NameOf(*of)};
    }
  }

  void AddAttachment(Records::Pair key) {
    const metadata::AttachmentRecord* record = r_.attachments.Find(key);
    if (record == nullptr || record->attachment().for_iscsi()) return;
    const Volume& volume = *r_.volumes.Find(key.first);
    if (!metadata::Owns(project_, volume.project())) return;
    CopyFields(record->attachment(), "rights write_lock",
               Add("attachment", absl::StrCat("~", volume.global_id(), " ", key.second),
                   absl::StrCat(metadata::NameOf(volume), " at client ", key.second)));
  }

  void AddIscsi() {
    const IscsiSettings& iscsi = metadata::IscsiOf(r_);
    std::set<std::string> initiators;
    for (const IscsiInitiator& one : iscsi.initiators()) {
      if (!metadata::Owns(project_, one.project())) continue;
      initiators.insert(one.name());
      DescribedObject& object = Add("initiator", one.name(), one.name());
      CopyFields(one, "nets project", object);
      CopyFields(one.chap(), "username target_username", object);
    }
    for (const IscsiTarget& target : iscsi.targets()) {
      const Volume& volume = *r_.volumes.Find(target.volume());
      if (!metadata::Owns(project_, volume.project())) continue;
      Add("target", "~" + volume.global_id(), target.name());
    }
    for (const metadata::NamedExport& one : metadata::ExportsOf(iscsi)) {
      const Volume& volume = *r_.volumes.Find(one.volume);
      if (!metadata::Owns(project_, volume.project()) || !initiators.contains(one.initiator))
        continue;
      const std::string to = absl::StrCat(" to ", one.initiator, " by ", one.portal_group);
      Add("export", "~" + volume.global_id() + to, metadata::NameOf(volume) + to);
    }
    if (!project_.empty()) return;
    for (const IscsiPortalGroup& group : iscsi.portal_groups()) {
      Add("portalGroup", group.name(), group.name());
      for (const IscsiAddress& address : group.addresses()) {
        DescribedObject& object = Add("portal", address.ip(), address.ip());
        CopyFields(address, "prefix_bits port home", object);
        SetField(object, "portalGroup", group.name());
      }
    }
  }

  // No project sees any of the rest.
  void AddCluster() {
    DescribedObject& object = Add("cluster", r_.cluster.name(), r_.cluster.name());
    CopyFields(r_.cluster, "level locked relocator_off settings", object);
    CopyFields(r_.cluster.security(), "encrypts initial_token_revoked", object);
    CopyFields(r_.cluster.security().order(), "rotation disks", object);
    CopyFields(metadata::IscsiOf(r_), "base_name", object);
    for (const Maintenance& one : r_.cluster.maintenance()) {
      CopyFields(
          one, "duration_seconds description",
          Add("maintenance", absl::StrCat(one.node()), absl::StrCat("of node ", one.node())));
    }
  }

  void AddTemplates() {
    for (const auto& [id, one] : r_.templates.all()) {
      DescribedObject& object = AddNumbered("template", id, one.name());
      CopyFields(one,
                 "name replication place_head place_all place_tail size_bytes limits min_copies",
                 object);
      CopyFields(*r_.tables.Find(one.table()), "requested_chains", object);
      SetFlag(object, "acceptsLossOfHost", r_.tables.Find(one.table())->accepted_risk().host());
      SetFlag(object, "acceptsLossOfSite", r_.tables.Find(one.table())->accepted_risk().site());
      if (const Volume* parent = r_.volumes.Find(one.parent())) {
        object.fields["parent"] = {absl::StrCat(parent->id()), metadata::NameOf(*parent)};
      }
    }
  }

  void AddGroups() {
    for (const auto& [id, group] : r_.groups.all()) {
      CopyFields(group, "name disks encrypted_only",
                 AddNumbered("placementGroup", id, group.name()));
    }
  }

  void AddProjects() {
    for (const auto& [key, project] : r_.projects.all()) {
      DescribedObject& object =
          AddNumbered("project", project.id() != 0 ? project.id() : key, project.name());
      CopyFields(project, "prefix quota max_iops max_bandwidth_bytes metadata_budget_bytes",
                 object);
      for (const uint32_t id : project.template_ids()) {
        const DescribedObject::Value one = NameOfTemplate(id);
        DescribedObject::Value& all = object.fields["templates"];
        absl::StrAppend(&all.identity, one.identity, " ");
        absl::StrAppend(&all.text, all.text.empty() ? "" : ", ", one.text);
      }
    }
  }

  void AddTokens() {
    for (const auto& [version, record] : r_.tokens.all()) {
      CopyFields(record.token(), "role project",
                 AddNumbered("token", version, record.token().name()));
    }
  }

  void AddHosts() {
    for (const auto& [key, host] : r_.hosts.all()) {
      DescribedObject& object = Add("host", host.name(), host.name());
      CopyFields(host, "rack state site witness project", object);
      CopyFields(host.enrollment(), "address", object);
      SetFlag(object, "restricted", host.has_restriction());
      SetFlag(object, "revoked", metadata::IsRevoked(r_, host));
    }
  }

  void AddServices() {
    for (const auto& [id, node] : r_.nodes.all()) Add("node", absl::StrCat(id), absl::StrCat(id));
    for (const auto& [id, one] : r_.clients.all())
      Add("client", absl::StrCat(id), absl::StrCat(id));
  }

  void AddDisks() {
    for (const auto& [id, record] : r_.disks.all()) {
      DescribedObject& object = Add("disk", absl::StrCat(id), absl::StrCat(id));
      CopyFields(record.disk(), "description soft_eject", object);
      CopyFields(record, "ejected_by_operator", object);
    }
  }

  void AddKeptCopies() {
    for (const auto& [key, former] : r_.formers.all()) {
      if (former.kept_store() == 0) continue;
      Add("keptCopies", absl::StrCat(former.disk()), absl::StrCat("on disk ", former.disk()));
    }
  }

  void AddForgotten() {
    for (const auto& [key, record] : r_.forgotten.all()) {
      Add("forgottenVolume", absl::StrCat(key.first, ".", key.second), record.volume().name());
    }
  }

  void AddBucket(uint64_t key) {
    const metadata::BucketRecord* bucket = r_.buckets.Find(key);
    if (bucket == nullptr) return;
    DescribedObject& object = Add("bucket", bucket->bucket(), bucket->bucket());
    for (const Tag& one : bucket->values()) SetField(object, "values." + one.name(), one.value());
  }

 private:
  DescribedObject& Add(const std::string& kind, const std::string& id, const std::string& name) {
    return objects_[absl::StrCat(kind, " ", id)] = {.kind = kind, .id = id, .name = name};
  }
  DescribedObject& AddNumbered(const std::string& kind, uint64_t id, const std::string& name) {
    DescribedObject& object = Add(kind, absl::StrCat(id), name);
    object.has_made_up_id = true;
    return object;
  }
  DescribedObject::Value NameOfTemplate(uint32_t id) const {
    const Template* found = r_.templates.Find(id);
    const bool is_known = found != nullptr && metadata::MayUseTemplate(r_, project_, id);
    return {absl::StrCat(id), is_known ? found->name() : ""};
  }

  const Records& r_;
  const std::string& project_;
  DescribedObjects objects_;
};

// Either may be nullptr, for an object that does not exist then.
Effect EffectOn(const DescribedObject* before, const DescribedObject* after) {
  const DescribedObject none;
  const DescribedObject &was = before != nullptr ? *before : none,
                        &is = after != nullptr ? *after : none;
  const DescribedObject& object = before != nullptr ? was : is;
  Effect effect;
  effect.set_action(before == nullptr  ? Effect::CREATED
                    : after == nullptr ? Effect::DESTROYED
                                       : Effect::CHANGED);
  effect.set_kind(object.kind);
  if (before != nullptr || !object.has_made_up_id) effect.set_id(object.id);
  if (before != nullptr || !object.has_made_up_name) effect.set_name(object.name);
  std::map<std::string, std::pair<DescribedObject::Value, DescribedObject::Value>> values;
  for (const auto& [name, value] : was.fields) values[name].first = value;
  for (const auto& [name, value] : is.fields) values[name].second = value;
  for (const auto& [name, pair] : values) {
    const bool is_same = effect.action() == Effect::CHANGED
                             ? pair.first.identity == pair.second.identity
                             : name == "name" || name == "snapshot";  // The effect says these.
    if (is_same || pair.first.text == pair.second.text) continue;
    Effect::Field& field = *effect.add_fields();
    field.set_name(name);
    field.set_before(pair.first.text);
    field.set_after(pair.second.text);
  }
  return effect;
}

}  // namespace

DescribedObjects DescribeObjects(const Records& r, const std::string& project,
                                 const std::vector<metadata::FormerState>* changes) {
  Describer describer(r, project);
  std::set<const metadata::AnyCollection*> touched;
  const auto add_each = [&](const auto& collection, auto add) {
    if (changes == nullptr) {
      for (const auto& [key, record] : collection.all()) (describer.*add)(key);
      return;
    }
    for (const metadata::FormerState& change : *changes) {
      touched.insert(change.collection);
      if (change.collection == &collection) (describer.*add)(collection.KeyOf(change.key));
    }
  };
  const auto is_touched = [&](const auto&... collections) {
    return changes == nullptr || (touched.contains(&collections) || ...);
  };
  add_each(r.volumes, &Describer::AddVolume);
  add_each(r.attachments, &Describer::AddAttachment);
  if (is_touched(r.iscsi)) describer.AddIscsi();
  if (!project.empty()) return describer.Take();
  add_each(r.buckets, &Describer::AddBucket);
  describer.AddCluster();
  describer.AddTemplates();  // They lose a parent that is deleted, without a change of their own.
  if (is_touched(r.groups)) describer.AddGroups();
  if (is_touched(r.projects)) describer.AddProjects();
  if (is_touched(r.tokens)) describer.AddTokens();
  if (is_touched(r.hosts, r.revocations)) describer.AddHosts();
  if (is_touched(r.nodes, r.clients)) describer.AddServices();
  if (is_touched(r.disks)) describer.AddDisks();
  if (is_touched(r.formers)) describer.AddKeptCopies();
  if (is_touched(r.forgotten)) describer.AddForgotten();
  return describer.Take();
}

void NoteReplacedData(const Records& r, const metadata::Command& command, DescribedObjects& after) {
  const VolumeRevertRequest& revert = command.revert_volume().revert();
  const VolumeUpdateRequest& update = command.update_volume().update();
  if (!command.has_revert_volume() && !update.discard_writes()) return;
  const std::string& renamed = update.rename().empty() ? update.name() : update.rename();
  const absl::StatusOr<Volume> volume =
      metadata::FindVolume(r, command.has_revert_volume() ? revert.name() : renamed);
  const auto object = after.find(KeyOfVolume(volume.ok() ? volume->id() : 0));
  if (object == after.end()) return;
  const absl::StatusOr<Volume> snapshot = metadata::FindVolume(r, revert.to_snapshot());
  SetField(object->second, "data",
           snapshot.ok() ? absl::StrCat("that of snapshot ", metadata::NameOf(*snapshot), " (~",
                                        snapshot->global_id(), "); later writes are lost")
                         : "that from before its move; later writes are lost");
}

std::vector<Effect> EffectsBetween(const DescribedObjects& before, const DescribedObjects& after) {
  std::vector<Effect> effects;
  for (const auto& [key, was] : before) {
    const auto is = after.find(key);
    Effect effect = EffectOn(&was, is == after.end() ? nullptr : &is->second);
    if (is == after.end() || !effect.fields().empty()) effects.push_back(std::move(effect));
  }
  for (const auto& [key, is] : after) {
    if (!before.contains(key)) effects.push_back(EffectOn(nullptr, &is));
  }
  std::ranges::stable_sort(effects, {}, &Effect::action);
  return effects;
}

std::string DigestOfEffects(const std::vector<Effect>& effects) {
  Sha256 sum;
  for (const Effect& effect : effects) {
    const std::string bytes = effect.SerializeAsString();
    sum.Add(absl::StrCat(bytes.size(), " ", bytes));
  }
  const Digest digest = sum.Finish();
  return absl::BytesToHexString({AsText(digest).data(), kEffectsDigestBytes});
}

}  // namespace storpool::api
