#include "lib/api/testing/random_history/request_drawer.h"

#include <google/protobuf/text_format.h>

#include <algorithm>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "lib/backup/state/state.h"
#include "lib/base/check.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::api {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using Words = std::vector<std::string>;

struct FieldValues {
  const char* messages;  // how their names begin; empty: all
  const char* fields;    // "*_bytes": all that end so
  const char* values;    // "$kind": one from the state
};

// For strings and numbers. The first row that matches counts.
constexpr FieldValues kFieldValues[] = {
    {"Tag", "name", "k1 k2 vc-policy"},
    {"VolumeCreate SnapshotCreate", "name", "$new_volume"},
    {"Volume Forgotten", "rename", "$new_volume"},
    {"VolumeUndelete Trash", "name", "$trash"},
    {"Forgotten", "name", "$forgotten"},
    {"Volume Space", "name names", "$volume $snapshot"},
    {"Template", "name rename", "$template t1 t2"},
    {"PlacementGroup", "name rename", "$group g1 g2"},
    {"Project", "name", "$project p1 p2 p3 p4"},
    {"Host Restricted", "name", "$host h1 h2 h3"},
    {"Token", "name", "$token k1 k2 k3"},
    {"BackupJob", "id", "$job"},
    {"Backup", "name rename location id", "b1 b2"},
    {"Detach AttachReconnect", "volume", "$attached"},
    {"IscsiCommand.", "volume", "$target"},
    {"SecretRotation", "number", "$next_secret"},
    {"", "volume volumes base_on create_target", "$volume $volume $volume $snapshot"},
    {"", "snapshot to_snapshot parent since", "$snapshot"},
    {"", "delete_target", "$target"},
    {"", "template_name templates", "$template"},
    {"", "place_all place_head place_tail", "$group"},
    {"", "project", "$project"},
    {"", "prefix", "p1- p2- p3- v"},
    {"", "host client_name replaces", "$host"},
    {"", "node", "$node"},
    {"", "client controller rw ro detach", "$client"},
    {"", "disk *_disk *disks", "$disk"},
    {"", "cluster_name", "$cluster"},
    {"", "request_id", "$unique"},
    {"", "*at_seconds", "$future"},
    {"", "*_seconds", "1 60 3600"},
    {"", "*_bytes *_per_second", "1048576 1073741824 8589934592"},
    {"", "*iops objects", "10 1000"},
    {"", "chains", "64 128"},
    {"", "bucket key rack site description", "a b"},
    {"", "path", "/dev/a"},
    {"", "address", "10.1.0.1:7480 10.1.0.2:7480 10.1.0.3:7480"},
    {"", "*initiator set_base_name", "iqn.2020-01.a:1 iqn.2020-01.a:2"},
    {"", "*portal_group", "pg1 pg1 pg2"},
    {"", "of", "pg1 iqn.2020-01.a:1"},
    {"", "net", "10.0.0.9/24 10.0.1.9/24"},
    {"", "ip", "10.0.0.1 10.0.0.2"},
    {"", "*secret", "0123456789ab ba9876543210"},
};

Words WordsOf(const char* text) { return absl::StrSplit(text, ' '); }

const char* ValuesOf(const FieldDescriptor& field) {
  const auto is_message = [&field](const std::string& start) {
    return field.full_name().starts_with("storpool." + start);
  };
  const auto is_field = [&field](const std::string& name) {
    return name[0] == '*' ? field.name().ends_with(name.substr(1)) : field.name() == name;
  };
  for (const FieldValues& row : kFieldValues) {
    if (std::ranges::any_of(WordsOf(row.messages), is_message) &&
        std::ranges::any_of(WordsOf(row.fields), is_field)) {
      return row.values;
    }
  }
  return field.type() == FieldDescriptor::TYPE_STRING ? "a b c $volume $template $project $host"
                                                      : "1 2 3";
}

void AddVolumes(const metadata::State& state, const std::string& kind, Words& all) {
  const IscsiSettings* iscsi = state.records().iscsi.Find(0);
  for (const auto& [id, volume] : state.volumes()) {
    const auto attachment = state.attachments().lower_bound({id, 0});
    const bool is_attached =
        attachment != state.attachments().end() && attachment->first.first == id;
    const bool is_target =
        iscsi != nullptr && std::ranges::count(iscsi->targets(), id, &IscsiTarget::volume) > 0;
    if (kind == "$trash" && volume.has_trash()) all.push_back("~" + volume.global_id());
    if (volume.deleted()) continue;
    if (kind == (volume.snapshot() ? "$snapshot" : "$volume") ||
        (kind == "$attached" && is_attached) || (kind == "$target" && is_target)) {
      all.push_back(metadata::NameOf(volume));
    }
  }
}

Words ObjectsOf(const metadata::State& state, const std::string& kind) {
  const metadata::Records& r = state.records();
  Words all;
  const auto add = [&](const char* of_kind, const auto& collection, const auto& value_of) {
    if (kind != of_kind) return;
    for (const auto& [key, record] : collection) all.push_back(absl::StrCat(value_of(record)));
  };
  const auto name = [](const auto& record) { return record.name(); };
  const auto id = [](const auto& record) { return record.id(); };
  AddVolumes(state, kind, all);
  add("$forgotten", r.forgotten.all(), [](const auto& f) { return "~" + f.volume().global_id(); });
  add("$template", r.templates.all(), name);
  add("$group", r.groups.all(), name);
  add("$project", r.projects.all(), name);
  add("$host", r.hosts.all(), name);
  add("$host", r.clients.all(), [](const auto& client) { return client.host(); });
  add("$token", r.tokens.all(), [](const auto& record) { return record.token().name(); });
  add("$node", r.nodes.all(), id);
  add("$client", r.clients.all(), id);
  add("$disk", r.disks.all(), [](const auto& record) { return record.disk().id(); });
  if (const auto* bucket = kind == "$job" ? state.FindBucket(backup::kStateBucket) : nullptr) {
    add("$job", backup::DecodeState(bucket->values(), bucket->version()).jobs, id);
  }
  if (kind == "$cluster") all.push_back(r.cluster.name());
  if (kind == "$next_secret") {
    all.push_back(absl::StrCat(std::max(r.cluster.security().order().rotation().number(), 1u) + 1));
  }
  if (kind == "$new_volume") {
    all = WordsOf("v1 v2 v3 v4 v5 v6 v7 v8");
    for (const char* suffix : {"a", "b", "c"}) {
      add("$new_volume", r.projects.all(), [suffix](const auto& p) { return p.prefix() + suffix; });
    }
  }
  return all;
}

}  // namespace

std::set<std::string> FieldsBelow(const google::protobuf::Descriptor& message) {
  std::set<std::string> names;
  std::vector<const google::protobuf::Descriptor*> left = {&message};
  for (size_t next = 0; next < left.size(); ++next) {
    for (int i = 0; i < left[next]->field_count(); ++i) {
      const FieldDescriptor& field = *left[next]->field(i);
      const bool is_new = names.insert(field.full_name()).second;
      if (is_new && field.message_type() != nullptr) left.push_back(field.message_type());
    }
  }
  return names;
}

uint64_t RequestDrawer::SuccessesOf(const std::string& name) const {
  const auto found = successes_.find(name);
  return found == successes_.end() ? 0 : found->second;
}

void RequestDrawer::CountSuccess(const Message& request) {
  ++successes_[request.GetDescriptor()->full_name()];
  const google::protobuf::Reflection& values = *request.GetReflection();
  std::vector<const Field*> fields;
  values.ListFields(request, &fields);
  for (const Field* field : fields) {
    ++successes_[field->full_name()];
    if (field->message_type() == nullptr) continue;
    if (!field->is_repeated()) CountSuccess(values.GetMessage(request, field));
    for (int i = 0; field->is_repeated() && i < values.FieldSize(request, field); ++i) {
      CountSuccess(values.GetRepeatedMessage(request, field, i));
    }
  }
}

void RequestDrawer::Focus(const google::protobuf::Descriptor& request) {
  focus_.clear();
  const google::protobuf::Descriptor* type = random_.OneIn(3, 4) ? &request : nullptr;
  while (type != nullptr && type->field_count() > 0) {
    const auto draw = [&] {
      return type->field(static_cast<int>(random_.Below(type->field_count())));
    };
    const Field *one = draw(), *other = draw();
    if (SuccessesOf(other->full_name()) < SuccessesOf(one->full_name())) one = other;
    type = focus_.insert(one).second ? one->message_type() : nullptr;
  }
}

bool RequestDrawer::IsDrawn(const Field& field) {
  // The first field names the object, and many requests do nothing without it.
  if (field.index() == 0 && field.type() != Field::TYPE_BOOL) return random_.OneIn(15, 16);
  const uint64_t of_message = SuccessesOf(field.containing_type()->full_name());
  if (of_message == 0) return random_.OneIn(field.containing_type()->field_count() > 8 ? 1 : 2, 4);
  return random_.OneIn(4 * SuccessesOf(field.full_name()) + 1, 5 * of_message + 2);
}

// In text format.
std::string RequestDrawer::DrawValue(const metadata::State& state, int64_t now_seconds,
                                     const Field& field) {
  const auto one_of = [this](const Words& words) { return words[random_.Below(words.size())]; };
  if (field.type() == Field::TYPE_BOOL) {
    return field.has_presence() && random_.OneIn(1, 3) ? "false" : "true";
  }
  if (const google::protobuf::EnumDescriptor* type = field.enum_type()) {
    return type->value(static_cast<int>(random_.Below(type->value_count())))->name();
  }
  if (field.type() == Field::TYPE_FIXED64) return absl::StrCat(random_.Next());
  if (field.type() == Field::TYPE_BYTES) {  // as long as a key or a digest
    return absl::StrCat("'", absl::Hex(random_.Next(), absl::kZeroPad16), std::string(16, '0'),
                        "'");
  }
  std::string value = one_of(WordsOf(ValuesOf(field)));
  if (value == "$unique") value = absl::StrCat(random_.Next());
  if (value == "$future") value = absl::StrCat(now_seconds + (random_.OneIn(1, 2) ? 5 : 5000));
  if (value.starts_with('$')) {
    const Words objects = ObjectsOf(state, value);
    value = objects.empty() ? "1" : one_of(objects);
  }
  if (field.type() == Field::TYPE_STRING) return absl::StrCat("'", value, "'");
  int64_t number = 0;
  const bool is_wide =
      field.cpp_type() == Field::CPPTYPE_UINT64 || field.cpp_type() == Field::CPPTYPE_INT64;
  return absl::SimpleAtoi(value, &number) && (is_wide || number <= INT32_MAX) ? value : "1";
}

void RequestDrawer::Fill(const metadata::State& state, int64_t now_seconds, Message& request) {
  const google::protobuf::Descriptor& type = *request.GetDescriptor();
  std::vector<const Field*> fields;
  for (int i = 0; i < type.field_count(); ++i) {
    const Field* field = type.field(i);
    if (field->real_containing_oneof() != nullptr) continue;
    if (focus_.contains(field) || IsDrawn(*field)) fields.push_back(field);
  }
  for (int i = 0; i < type.real_oneof_decl_count(); ++i) {
    const google::protobuf::OneofDescriptor& oneof = *type.oneof_decl(i);
    fields.push_back(oneof.field(static_cast<int>(random_.Below(oneof.field_count()))));
    for (const Field* field : focus_) {
      if (field->containing_oneof() == &oneof) fields.back() = field;
    }
  }
  const google::protobuf::Reflection& values = *request.GetReflection();
  for (const Field* field : fields) {
    for (int left = field->is_repeated() && random_.OneIn(1, 4) ? 2 : 1; left > 0; --left) {
      if (field->message_type() != nullptr) {
        Fill(state, now_seconds,
             field->is_repeated() ? *values.AddMessage(&request, field)
                                  : *values.MutableMessage(&request, field));
      } else {
        SP_CHECK(google::protobuf::TextFormat::ParseFieldValueFromString(
            DrawValue(state, now_seconds, *field), field, &request));
      }
    }
  }
}

}  // namespace storpool::api
