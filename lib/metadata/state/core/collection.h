// The records of one kind: a map in memory and its image in the key-value store.
//
// Invariant: after the batch of a command has been written, memory and store are equal. Changes go
// through Put and Erase only, which add to the batch of the command being applied, and tell whoever
// keeps an index of the records: so no caller can forget that.
#pragma once

#include <google/protobuf/message.h>

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "lib/base/check.h"
#include "lib/env/key_value.h"
#include "lib/metadata/state/core/keys.h"

namespace storpool::metadata {

// For code that treats all kinds of records alike.
class AnyCollection {
 public:
  virtual ~AnyCollection() = default;
  virtual const std::string& prefix() const = 0;
  virtual const google::protobuf::Message& prototype() const = 0;
  virtual size_t size() const = 0;
  // Of its keys and values in the store.
  virtual uint64_t bytes() const = 0;
  // Once, before anything is put.
  virtual absl::Status Load(const env::KeyValueStore& store) = 0;
  // Key and value as in the store. Only what is valid may be put.
  virtual bool IsValid(std::string_view key, std::string_view value) const = 0;
  virtual void PutEncoded(std::string_view key, std::string_view value) = 0;
  virtual void Clear() = 0;
  // In memory alone. nullptr: there is no such record.
  virtual void Reset(std::string_view key, const google::protobuf::Message* record) = 0;
};

// A record as it was before one Put or Erase.
struct FormerState {
  AnyCollection* collection = nullptr;
  std::string key;                                    // as in the store
  std::unique_ptr<google::protobuf::Message> record;  // nullptr: there was none
};

// What the collections of one state share.
struct Collections {
  env::KeyValueBatch& batch;
  std::vector<AnyCollection*> all = {};        // in order of construction
  std::vector<FormerState>* former = nullptr;  // while changes may be undone (tentative.h)

  // nullptr if the key is of none.
  AnyCollection* OfKey(std::string_view key) const {
    for (AnyCollection* one : all) {
      if (key.starts_with(one->prefix())) return one;
    }
    return nullptr;
  }
};

// Key: an unsigned integer or a pair of them (keys.h). Record: a protobuf message.
template <class Key, class Record>
class Collection final : public AnyCollection {
 public:
  // Hears of each record that was loaded, put or erased, as it was and as it is now. nullptr: it
  // was not there, or is not there any more.
  using OnChange = std::function<void(Key key, const Record* before, const Record* now)>;

  Collection(std::string prefix, Collections& collections, OnChange on_change = nullptr)
      : prefix_(std::move(prefix)), shared_(collections), on_change_(std::move(on_change)) {
    collections.all.push_back(this);
  }
  Collection(const Collection&) = delete;
  Collection& operator=(const Collection&) = delete;

  const std::map<Key, Record>& all() const { return records_; }
  const Record* Find(Key key) const {
    const auto it = records_.find(key);
    return it == records_.end() ? nullptr : &it->second;
  }
  bool contains(Key key) const { return records_.contains(key); }

  // Of a key that is there: iterators stay valid.
  void Put(Key key, Record record) {
    shared_.batch.Put(prefix_ + EncodeKey(key), record.SerializeAsString());
    Keep(key, std::move(record));
  }
  void Erase(Key key) {
    if (!records_.contains(key)) return;
    shared_.batch.Delete(prefix_ + EncodeKey(key));
    Forget(key);
  }
  // Of a change to this collection.
  Key KeyOf(std::string_view key) const {
    Key decoded{};
    SP_CHECK(DecodeKey(key.substr(prefix_.size()), decoded));
    return decoded;
  }
  // Erases all records, and returns them.
  std::map<Key, Record> TakeAll() {
    std::map<Key, Record> taken = records_;
    for (const auto& [key, record] : taken) Erase(key);
    return taken;
  }

  const std::string& prefix() const override { return prefix_; }
  const google::protobuf::Message& prototype() const override { return Record::default_instance(); }
  size_t size() const override { return records_.size(); }
  uint64_t bytes() const override {
    return value_bytes_ + size() * (prefix_.size() + EncodeKey(Key()).size());
  }
  bool IsValid(std::string_view key, std::string_view value) const override {
    Key k{};
    Record record;
    return Decode(key, value, k, record);
  }
  void PutEncoded(std::string_view key, std::string_view value) override {
    Key k{};
    Record record;
    SP_CHECK(Decode(key, value, k, record));
    Put(k, std::move(record));
  }
  void Clear() override {
    while (!records_.empty()) Erase(records_.rbegin()->first);
  }
  void Reset(std::string_view key, const google::protobuf::Message* record) override {
    record == nullptr ? Forget(KeyOf(key)) : Keep(KeyOf(key), static_cast<const Record&>(*record));
  }
  absl::Status Load(const env::KeyValueStore& store) override {
    SP_CHECK(records_.empty());
    absl::Status parsed;
    const auto take = [&](std::string_view key, std::string_view value) {
      Key k{};
      Record record;
      if (!Decode(key, value, k, record)) {
        parsed = absl::DataLossError("metadata store: the record " + std::string(key) +
                                     " is damaged; restore a backup");
        return false;
      }
      Keep(k, std::move(record));
      return true;
    };
    SP_RETURN_IF_ERROR(store.Scan(prefix_, take));
    return parsed;
  }

 private:
  bool Decode(std::string_view key, std::string_view value, Key& k, Record& record) const {
    return DecodeKey(key.substr(prefix_.size()), k) &&
           record.ParseFromArray(value.data(), static_cast<int>(value.size()));
  }
  void Keep(Key key, Record record) {
    const auto [it, added] = records_.try_emplace(key);
    value_bytes_ += record.ByteSizeLong() - it->second.ByteSizeLong();
    std::swap(it->second, record);
    if (on_change_) on_change_(key, added ? nullptr : &record, &it->second);
    NoteFormer(key, added ? nullptr : &record);
  }
  void Forget(Key key) {
    const auto erased = records_.extract(key);
    value_bytes_ -= erased.mapped().ByteSizeLong();
    if (on_change_) on_change_(key, &erased.mapped(), nullptr);
    NoteFormer(key, &erased.mapped());
  }
  // Takes the record's content.
  void NoteFormer(Key key, Record* record) {
    if (shared_.former == nullptr) return;
    shared_.former->push_back(
        {this, prefix_ + EncodeKey(key),
         record == nullptr ? nullptr : std::make_unique<Record>(std::move(*record))});
  }

  const std::string prefix_;
  Collections& shared_;
  const OnChange on_change_;
  std::map<Key, Record> records_;
  uint64_t value_bytes_ = 0;
};

}  // namespace storpool::metadata
