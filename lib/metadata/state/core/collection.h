// The records of one kind: a map in memory and its image in the key-value store.
//
// Invariant: after the batch of a command has been written, memory and store are equal. Changes go
// through Put and Erase only, which add to the batch of the command being applied, and tell whoever
// keeps an index of the records: so no caller can forget that.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "lib/base/check.h"
#include "lib/env/key_value.h"
#include "lib/metadata/state/core/keys.h"

namespace storpool::metadata {

// Key: an unsigned integer or a pair of them (keys.h). Record: a protobuf message.
template <class Key, class Record>
class Collection {
 public:
  // Hears of each record that was loaded, put or erased, as it was and as it is now. nullptr: it
  // was not there, or is not there any more.
  using OnChange = std::function<void(Key key, const Record* before, const Record* now)>;

  Collection(std::string prefix, env::KeyValueBatch& batch, OnChange on_change = nullptr)
      : prefix_(std::move(prefix)), batch_(batch), on_change_(std::move(on_change)) {}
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
    batch_.Put(prefix_ + EncodeKey(key), record.SerializeAsString());
    Keep(key, std::move(record));
  }
  void Erase(Key key) {
    const auto erased = records_.extract(key);
    if (erased.empty()) return;
    batch_.Delete(prefix_ + EncodeKey(key));
    if (on_change_) on_change_(key, &erased.mapped(), nullptr);
  }
  // Erases all records, and returns them.
  std::map<Key, Record> TakeAll() {
    std::map<Key, Record> taken = records_;
    for (const auto& [key, record] : taken) Erase(key);
    return taken;
  }

  // Once, before anything is put.
  absl::Status Load(const env::KeyValueStore& store) {
    SP_CHECK(records_.empty());
    absl::Status parsed;
    const auto take = [&](std::string_view key, std::string_view value) {
      Key k{};
      Record record;
      if (!DecodeKey(key.substr(prefix_.size()), k) ||
          !record.ParseFromArray(value.data(), static_cast<int>(value.size()))) {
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
  void Keep(Key key, Record record) {
    const auto [it, added] = records_.try_emplace(key);
    std::swap(it->second, record);
    if (on_change_) on_change_(key, added ? nullptr : &record, &it->second);
  }

  const std::string prefix_;
  env::KeyValueBatch& batch_;
  const OnChange on_change_;
  std::map<Key, Record> records_;
};

}  // namespace storpool::metadata
