// Every backup that was ever written to a target, with what it must hold and whether it may go.
//
// Invariant: it judges from the objects and the operator's commands alone, never by the bridge's
// rules, and orders backups by when they were written.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/backup_target.h"

namespace storpool::sim {

class BackupLedger {
 public:
  struct Entry {
    BackupInfo info;
    Content content;
    std::set<std::string> objects = {};  // its manifest and packs
    bool was_listed = false;             // by an index that was the highest
    bool may_go = false;                 // retention or a command says so
    bool is_gone = false;
  };

  explicit BackupLedger(BackupTarget& target) : target_(target) {}

  // Of the one schedule.
  void SetKeepLast(uint32_t count);
  void AllowDeletion(const std::string& id);

  // `content_of` tells what the snapshot of a finished backup holds.
  void OnPut(const std::string& name, const std::string& bytes,
             const std::function<Content(const BackupInfo&)>& content_of);
  // Returns the backups that it harms.
  std::vector<const Entry*> OnDelete(const std::string& name);

  // Oldest first.
  const std::deque<Entry>& entries() const { return entries_; }
  // The latest one of this id, or nullptr.
  const Entry* Find(const std::string& series, const std::string& id) const;
  const Entry* Find(const BackupInfo& info) const;

 private:
  void ApplyRetention();

  BackupTarget& target_;
  std::deque<Entry> entries_;
  uint32_t keep_last_ = UINT32_MAX;
  std::set<std::string> deleted_ids_;
};

}  // namespace storpool::sim
