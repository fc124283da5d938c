#include "lib/metadata/leader/testing/store_comparison.h"

#include <google/protobuf/text_format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/check.h"
#include "lib/env/memory/memory_key_value.h"
#include "lib/metadata/state/state.h"

namespace storpool::metadata {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using RecordTypes = std::map<std::string, const Message*>;  // by kind; nullptr: plain text

const RecordTypes& AllRecordTypes() {
  static const auto* const all = [] {
    auto* types = new RecordTypes{{kClusterKey, &ClusterRecord::default_instance()},
                                  {kAppliedKey, nullptr},
                                  {kDigestKey, nullptr},
                                  {kSectionPrefix, nullptr}};
    const Records records;
    for (const AnyCollection* one : records.collections.all) {
      types->emplace(one->prefix(), &one->prototype());
    }
    return types;
  }();
  return *all;
}

struct ReadRecorder final : env::MemoryKeyValueStore {
  absl::StatusOr<std::string> Get(std::string_view key) const override {
    kinds.insert(KindOfKey(key));
    return MemoryKeyValueStore::Get(key);
  }
  absl::Status Scan(std::string_view prefix,
                    const std::function<bool(std::string_view, std::string_view)>&) const override {
    kinds.insert(KindOfKey(prefix));
    return absl::OkStatus();
  }
  mutable std::set<std::string> kinds;
};

struct Difference {
  std::string path;  // empty: the whole record
  std::string text;
};

// `index` is -1 for a field that is not repeated.
std::string TextOf(const Message& message, const FieldDescriptor& field, int index) {
  const google::protobuf::Reflection& values = *message.GetReflection();
  if (index >= 0 ? index >= values.FieldSize(message, &field)
                 : field.has_presence() && !values.HasField(message, &field)) {
    return "absent";
  }
  google::protobuf::TextFormat::Printer printer;
  printer.SetSingleLineMode(true);
  std::string text;
  printer.PrintFieldValueToString(message, &field, index, &text);
  return field.message_type() == nullptr ? text : "{ " + text + "}";
}

void CompareMessages(const Message& left, const Message& right, const std::string& above,
                     std::vector<Difference>& found) {
  if (left.SerializeAsString() == right.SerializeAsString()) return;
  const google::protobuf::Reflection& values = *left.GetReflection();
  const size_t before = found.size();
  for (int i = 0; i < left.GetDescriptor()->field_count(); ++i) {
    const FieldDescriptor* field = left.GetDescriptor()->field(i);
    const std::string path = absl::StrCat(above, above.empty() ? "" : ".", field->name());
    const auto compare_as_text = [&](const std::string& at, int index) {
      const std::string a = TextOf(left, *field, index), b = TextOf(right, *field, index);
      if (a != b) found.push_back({at, absl::StrCat(a, " != ", b)});
    };
    const bool is_message = field->message_type() != nullptr;
    if (!field->is_repeated()) {
      if (is_message && values.HasField(left, field) && values.HasField(right, field)) {
        CompareMessages(values.GetMessage(left, field), values.GetMessage(right, field), path,
                        found);
      } else {
        compare_as_text(path, -1);
      }
      continue;
    }
    const int sizes[] = {values.FieldSize(left, field), values.FieldSize(right, field)};
    for (int index = 0; index < std::ranges::max(sizes); ++index) {
      const std::string at = absl::StrCat(path, "[", index, "]");
      if (is_message && index < std::ranges::min(sizes)) {
        CompareMessages(values.GetRepeatedMessage(left, field, index),
                        values.GetRepeatedMessage(right, field, index), at, found);
      } else {
        compare_as_text(at, index);
      }
    }
  }
  if (found.size() == before || !values.GetUnknownFields(left).empty() ||
      !values.GetUnknownFields(right).empty()) {
    found.push_back({above, "differs, and has fields that this program does not know"});
  }
}

// nullptr: the store lacks the key.
std::vector<Difference> CompareValues(const Message* type, const std::string* left,
                                      const std::string* right) {
  if (left != nullptr && right != nullptr && *left == *right) return {};
  std::vector<Difference> found;
  std::unique_ptr<Message> records[2];
  std::string texts[2] = {"absent", "absent"};
  const std::string* const values[] = {left, right};
  for (int side = 0; side < 2; ++side) {
    if (values[side] == nullptr) continue;
    if (type != nullptr) records[side].reset(type->New());
    if (type != nullptr && !records[side]->ParseFromString(*values[side])) records[side].reset();
  }
  if (records[0] && records[1]) {
    CompareMessages(*records[0], *records[1], "", found);
    return found;
  }
  for (int side = 0; side < 2; ++side) {
    if (values[side] == nullptr) continue;
    texts[side] = records[side] ? "{ " + records[side]->ShortDebugString() + " }"
                                : absl::CEscape(*values[side]);
  }
  return {{"", absl::StrCat(texts[0], " != ", texts[1])}};
}

std::string WithoutIndexes(std::string path) {
  for (size_t at = path.find('['); at != std::string::npos; at = path.find('[')) {
    path.erase(at, path.find(']') + 1 - at);
  }
  return path;
}

}  // namespace

std::string KindOfKey(std::string_view key) {
  const size_t slash = key.find('/');
  return std::string(slash == std::string_view::npos ? key : key.substr(0, slash + 1));
}

std::set<std::string> AllKindsOfKeys() {
  ReadRecorder store;
  SP_CHECK(State(store).Load().ok());
  return store.kinds;
}

std::vector<std::string> StoreComparison::Differences(const env::KeyValueStore& left,
                                                      const env::KeyValueStore& right) {
  std::map<std::string, std::pair<std::unique_ptr<std::string>, std::unique_ptr<std::string>>> all;
  for (const bool is_left : {true, false}) {
    const auto take = [&](std::string_view key, std::string_view value) {
      auto& both = all[std::string(key)];
      (is_left ? both.first : both.second) = std::make_unique<std::string>(value);
      return true;
    };
    SP_CHECK((is_left ? left : right).Scan("", take).ok());
  }
  std::vector<std::string> lines;
  for (const auto& [key, both] : all) {
    const auto type = AllRecordTypes().find(KindOfKey(key));
    if (type == AllRecordTypes().end()) {
      lines.push_back(key + ": unknown kind; add it to AllRecordTypes in store_comparison.cc");
      continue;
    }
    for (const Difference& one : CompareValues(type->second, both.first.get(), both.second.get())) {
      if (UseException(key, WithoutIndexes(one.path))) continue;
      lines.push_back(absl::StrCat(key, one.path.empty() ? "" : " ", one.path, ": ", one.text));
    }
  }
  return lines;
}

bool StoreComparison::UseException(const std::string& key, const std::string& path) {
  const auto covers = [&path](const std::string& field) {
    return path == field || path.starts_with(field + ".");
  };
  for (size_t i = 0; i < exceptions_.size(); ++i) {
    const Exception& exception = exceptions_[i];
    if (!key.starts_with(exception.key_prefix)) continue;
    if (!exception.fields.empty() && std::ranges::none_of(exception.fields, covers)) continue;
    used_.insert(i);
    return true;
  }
  return false;
}

std::vector<std::string> StoreComparison::UnusedExceptions() const {
  std::vector<std::string> unused;
  for (size_t i = 0; i < exceptions_.size(); ++i) {
    const Exception& one = exceptions_[i];
    if (used_.contains(i)) continue;
    unused.push_back(
        absl::StrCat(one.key_prefix, " {", absl::StrJoin(one.fields, ", "), "}: ", one.reason));
  }
  return unused;
}

}  // namespace storpool::metadata
