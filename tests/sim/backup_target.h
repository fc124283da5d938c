// A directory or bucket with faults, which several sites share.
//
// Invariant: it changes no object. A lost or unreadable one is whole when it returns.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "lib/backup/repository/envelope.h"
#include "lib/backup/repository/repository.h"
#include "tests/sim/backup_site.h"

namespace storpool::sim {

class BackupTarget {
 public:
  // Sees what one site does, and may spoil what it reads. All optional.
  struct Tap {
    std::function<void(const std::string& name, const std::string& bytes)> on_put = nullptr;
    std::function<void(const std::string& name)> on_delete = nullptr;
    std::function<bool(const std::string& prefix)> hides = nullptr;
    std::function<void(backup::Index& index)> on_index = nullptr;
  };

  explicit BackupTarget(uint64_t seed) : random_(seed), entropy_(random_.Fork()) {}

  Objects& objects() { return objects_; }
  // Restarts its bridge.
  void Connect(BackupSite& site, Tap tap);
  // Sees the damage, but has no passing errors.
  backup::Repository Reader();
  // Oldest first.
  std::vector<std::string> Names(const std::string& prefix) const;

  void Lose(const std::string& name);
  void MakeUnreadable(const std::string& name, absl::StatusCode error) { errors_[name] = error; }
  size_t damaged() const { return lost_.size() + errors_.size(); }
  void Heal();
  // One in so many requests fails; 0: none. Some of the writes among them land later.
  void SetFailures(uint64_t one_in, bool late_writes);
  // Every request fails.
  void SetDown(bool is_down) { is_down_ = is_down; }
  // Returns how many there were.
  size_t LandLateWrites();
  // From now on nothing fits unless something is deleted first; or all does.
  void SetFull(bool is_full);
  uint64_t used_bytes() const;

 private:
  class View;

  bool is_down_ = false;
  Random random_;
  SeededEntropy entropy_;
  Objects objects_, lost_;
  std::map<std::string, absl::StatusCode> errors_;
  std::vector<std::function<void()>> late_writes_;
  uint64_t failures_one_in_ = 0;
  bool has_late_writes_ = false;
  std::optional<uint64_t> capacity_bytes_;
};

// The content of an index or manifest.
template <class Message>
Message Decoded(const std::string& name, const std::string& bytes) {
  Message message;
  EXPECT_TRUE(message.ParseFromString(backup::Unseal(name, bytes, BackupSite::kKey).value()));
  return message;
}

}  // namespace storpool::sim
