#include "lib/metadata/state/restore/copy_stream.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/base/sealed_text.h"
#include "lib/metadata/state/core/keys.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

constexpr size_t kCopyLengthBytes = 4;
constexpr size_t kCopyRecordBytesMax = 64u << 20;
constexpr uint64_t kCopyFrameBytes = 10;  // of a record, besides key and value
constexpr uint64_t kOwnerRecordBytes = 64;
constexpr char kSealedMark[] = "sealed";  // in place of a secret, so that the field stays present
constexpr size_t kReplacedSecretBytes = 16;
// Volumes belong to it too, reduced to their owners.
constexpr std::string_view kAccessPrefixes[] = {kClusterKey, "token/", "revocation/", "host/",
                                                "project/",  "iscsi/", "attachment/"};

bool IsAccessKey(std::string_view key) {
  return std::ranges::any_of(kAccessPrefixes, [key](auto one) { return key.starts_with(one); });
}

Digest SealingKeyOf(const ClusterKey& secret) { return KeyedDigest(secret.key, "metadata copy"); }

const Message* PrototypeOfKey(const Records& r, std::string_view key) {
  if (key == kClusterKey) return &ClusterRecord::default_instance();
  const AnyCollection* collection = r.collections.OfKey(key);
  return collection == nullptr ? nullptr : &collection->prototype();
}

bool IsSecretField(const FieldDescriptor& field) {
  return field.cpp_type() == FieldDescriptor::CPPTYPE_STRING && !field.is_repeated() &&
         field.name().ends_with("secret");
}

bool CanHoldSecret(const Descriptor& type, std::set<const Descriptor*>& seen) {
  if (!seen.insert(&type).second) return false;
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor& field = *type.field(i);
    const Descriptor* inner = field.message_type();
    if (IsSecretField(field) || (inner != nullptr && CanHoldSecret(*inner, seen))) return true;
  }
  return false;
}

// Most records are copied without being parsed.
bool CanHoldSecret(const Message& prototype) {
  static const auto* const kTypes = [] {
    auto* types = new std::set<const Descriptor*>{ClusterRecord::descriptor()};
    const Records r;
    for (const AnyCollection* one : r.collections.all) {
      std::set<const Descriptor*> seen;
      const Descriptor* type = one->prototype().GetDescriptor();
      if (CanHoldSecret(*type, seen)) types->insert(type);
    }
    return types;
  }();
  return kTypes->contains(prototype.GetDescriptor());
}

// Gets each secret and what it belongs to, such as "secret of IscsiInitiator NAME".
using SecretReplacer =
    std::function<std::string(const std::string& value, const std::string& what)>;

void ReplaceSecrets(Message& message, std::string owner, const SecretReplacer& replace) {
  const google::protobuf::Reflection& values = *message.GetReflection();
  const FieldDescriptor* name = message.GetDescriptor()->FindFieldByName("name");
  if (name != nullptr && name->cpp_type() == FieldDescriptor::CPPTYPE_STRING) {
    owner = absl::StrCat(message.GetDescriptor()->name(), " ", values.GetString(message, name));
  }
  std::vector<const FieldDescriptor*> fields;
  values.ListFields(message, &fields);
  for (const FieldDescriptor* field : fields) {
    if (IsSecretField(*field)) {
      const std::string what = absl::StrCat(field->name(), " of ", owner);
      values.SetString(&message, field, replace(values.GetString(message, field), what));
    } else if (field->message_type() != nullptr && !field->is_repeated()) {
      ReplaceSecrets(*values.MutableMessage(&message, field), owner, replace);
    } else if (field->message_type() != nullptr) {
      for (int i = 0; i < values.FieldSize(message, field); ++i) {
        ReplaceSecrets(*values.MutableRepeatedMessage(&message, field, i), owner, replace);
      }
    }
  }
}

void AppendCopyRecord(const CopyRecord& record, std::string& stream) {
  const size_t size = record.ByteSizeLong();
  for (size_t i = 0; i < kCopyLengthBytes; ++i) stream += static_cast<char>(size >> (8 * i));
  record.AppendToString(&stream);
}

std::string OwnerRecordOf(const std::string& value) {
  Volume volume, reduced;
  SP_CHECK(volume.ParseFromString(value));  // The state has made or loaded it.
  reduced.set_id(volume.id());
  reduced.set_project(volume.project());
  reduced.set_is_public(volume.is_public());
  return reduced.SerializeAsString();
}

absl::Status DamagedCopy() {
  return absl::DataLossError("the metadata copy on the disks is damaged");
}

CopyRecord::Secrets OpenSecrets(const CopyRecord& record, const std::vector<ClusterKey>& secrets) {
  for (const ClusterKey& secret : secrets) {
    for (const std::string& sealed : record.sealed()) {
      const absl::StatusOr<std::string> text = Unseal(SealingKeyOf(secret), sealed);
      CopyRecord::Secrets opened;
      if (text.ok() && opened.ParseFromString(*text)) return opened;
    }
  }
  return {};
}

}  // namespace

bool IsBucketOfUser(const BucketRecord& bucket) {
  return !bucket.bucket().starts_with("storpool.");
}

uint64_t CopyBytesOf(const Records& r, CopyScope scope) {
  const bool is_access = scope == MetadataCopyExtent::ACCESS;
  uint64_t bytes =
      r.cluster.ByteSizeLong() + (is_access ? r.volumes.size() * kOwnerRecordBytes : 0);
  for (const AnyCollection* one : r.collections.all) {
    const bool is_included =
        is_access ? IsAccessKey(one->prefix())
                  : scope == MetadataCopyExtent::WHOLE || one->prefix() != r.buckets.prefix();
    if (is_included) bytes += one->bytes() + one->size() * kCopyFrameBytes;
  }
  if (scope != MetadataCopyExtent::WITHOUT_BUCKETS) return bytes;
  for (const auto& [id, bucket] : r.buckets.all()) {
    if (!IsBucketOfUser(bucket)) bytes += bucket.ByteSizeLong();
  }
  return bytes;
}

CopyEncoder::CopyEncoder(const Records& r, const std::vector<ClusterKey>& secrets) : records_(r) {
  for (const ClusterKey& secret : secrets) keys_.push_back(SealingKeyOf(secret));
}

void CopyEncoder::Append(CopyScope scope, const std::string& key, std::optional<std::string> value,
                         std::string& stream) const {
  if (key == kAppliedKey || key == kDigestKey) return;  // They are of one log only.
  if (scope == MetadataCopyExtent::ACCESS && !IsAccessKey(key)) {
    if (!key.starts_with(records_.volumes.prefix())) return;
    if (value) value = OwnerRecordOf(*value);
  }
  if (scope != MetadataCopyExtent::WHOLE && value && key.starts_with(records_.buckets.prefix())) {
    BucketRecord bucket;
    if (bucket.ParseFromString(*value) && IsBucketOfUser(bucket)) return;
  }
  CopyRecord record;
  record.set_key(key);
  if (value) record.set_value(*std::move(value));
  const Message* prototype = PrototypeOfKey(records_, key);
  if (record.has_value() && prototype != nullptr && CanHoldSecret(*prototype)) {
    SealSecrets(*prototype, record);
  }
  AppendCopyRecord(record, stream);
}

absl::Status CopyEncoder::AppendSecrets(CopyScope scope, const env::KeyValueStore& store,
                                        std::string& stream) const {
  const auto append = [&](std::string_view key, std::string_view value) {
    Append(scope, std::string(key), std::string(value), stream);
    return true;
  };
  absl::Status status = store.Scan(kClusterKey, append);
  for (const AnyCollection* one : records_.collections.all) {
    if (CanHoldSecret(*PrototypeOfKey(records_, one->prefix()))) {
      status.Update(store.Scan(one->prefix(), append));
    }
  }
  return status;
}

void CopyEncoder::SealSecrets(const Message& prototype, CopyRecord& record) const {
  const std::unique_ptr<Message> message(prototype.New());
  SP_CHECK(message->ParseFromString(record.value()));  // The state has made or loaded it.
  CopyRecord::Secrets secrets;
  ReplaceSecrets(*message, "", [&secrets](const std::string& value, const std::string&) {
    secrets.add_values(value);
    return std::string(kSealedMark);
  });
  if (secrets.values().empty()) return;
  record.set_value(message->SerializeAsString());
  const std::string text = secrets.SerializeAsString();
  for (const Digest& key : keys_) {
    // The nonce follows from the text, so only equal texts share one.
    record.add_sealed(SealWithNonce(key, text, KeyedDigest(KeyedDigest(key, "nonce"), text)));
  }
}

void AppendPlainRecord(const std::string& key, const std::string& value, std::string& stream) {
  CopyRecord record;
  record.set_key(key);
  record.set_value(value);
  AppendCopyRecord(record, stream);
}

absl::Status CopyDecoder::Add(std::string_view bytes) {
  partial_ += bytes;
  std::string_view rest = partial_;
  while (rest.size() >= kCopyLengthBytes) {
    size_t size = 0;
    for (size_t i = 0; i < kCopyLengthBytes; ++i) {
      size |= size_t{static_cast<uint8_t>(rest[i])} << (8 * i);
    }
    if (size > kCopyRecordBytesMax) return DamagedCopy();
    if (rest.size() < kCopyLengthBytes + size) break;
    CopyRecord record;
    if (!record.ParseFromArray(rest.data() + kCopyLengthBytes, static_cast<int>(size))) {
      return DamagedCopy();
    }
    rest.remove_prefix(kCopyLengthBytes + size);
    const std::string key = std::move(*record.mutable_key());
    records_.erase(key);
    if (record.has_value()) records_.emplace(key, std::move(record));
  }
  partial_.erase(0, partial_.size() - rest.size());
  return absl::OkStatus();
}

absl::StatusOr<CopiedState> CopyDecoder::Finish(const std::vector<ClusterKey>& secrets,
                                                std::string_view fallback) {
  if (!partial_.empty()) return DamagedCopy();
  const Records kinds;
  const Digest replacing_key = SecretKey(fallback);
  CopiedState state;
  while (!records_.empty()) {
    auto entry = records_.extract(records_.begin());
    const std::string& key = entry.key();
    CopyRecord& record = entry.mapped();
    std::string& value = state.values[key] = std::move(*record.mutable_value());
    if (record.sealed().empty()) continue;
    const Message* prototype = PrototypeOfKey(kinds, key);
    const std::unique_ptr<Message> message(prototype == nullptr ? nullptr : prototype->New());
    if (message == nullptr || !message->ParseFromString(value)) return DamagedCopy();
    const CopyRecord::Secrets opened = OpenSecrets(record, secrets);
    int next = 0;
    ReplaceSecrets(*message, "", [&](const std::string&, const std::string& what) {
      if (next < opened.values_size()) return opened.values(next++);
      if (key == kClusterKey) return std::string(fallback);
      state.missing.push_back(what);
      return absl::BytesToHexString(std::string(AsText(KeyedDigest(replacing_key, what))))
          .substr(0, kReplacedSecretBytes);
    });
    value = message->SerializeAsString();
  }
  return state;
}

absl::Status CheckCopiedState(const CopiedState& state, std::string_view uuid) {
  const auto found = state.values.find(kClusterKey);
  ClusterRecord cluster;
  if (found == state.values.end() || !cluster.ParseFromString(found->second) ||
      cluster.uuid() != uuid) {
    return DamagedCopy();
  }
  if (cluster.level() > model::kClusterLevelMax) {
    return absl::DataLossError(absl::StrCat("the metadata copy on the disks is of feature level ",
                                            cluster.level(), ", which needs a newer release"));
  }
  const Records kinds;
  for (const auto& [key, value] : state.values) {
    const AnyCollection* collection = kinds.collections.OfKey(key);
    uint64_t version = 0;
    const bool is_valid = collection != nullptr             ? collection->IsValid(key, value)
                          : key.starts_with(kSectionPrefix) ? DecodeKey(value, version)
                                                            : key == kClusterKey;
    if (!is_valid) return DamagedCopy();
    Table table;
    if (collection == &kinds.tables && table.ParseFromString(value) &&
        table.chains() > kChainsPerTableMax) {
      return DamagedCopy();
    }
  }
  return absl::OkStatus();
}

absl::Status LoadCopiedState(const CopiedState& state, env::KeyValueStore& store, Records& r) {
  env::KeyValueBatch batch;
  for (const auto& [key, value] : state.values) batch.Put(key, value);
  SP_RETURN_IF_ERROR(store.Write(batch, /*sync=*/false));
  return r.Load(store);
}

}  // namespace storpool::metadata
