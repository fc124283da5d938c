// Snapshots that are copies of backups, and which ones a second site makes and keeps.
//
// Invariant: a group counts only when all its members are there, so a failover never mixes
// snapshots of different instants.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "lib/backup/bridge/location.h"

namespace storpool::backup {

struct Copy {
  Volume snapshot;
  std::string followed;  // the key of the location; empty: a user has asked for the copy
  BackupInfo of;         // as far as the snapshot's tags tell
};

// The tags of a copy. Those of a followed one also have what a failover needs.
void AddCopyTags(const BackupInfo& info, const std::string& followed, Tags& tags);
// Oldest backup first.
std::vector<Copy> CopiesAmong(const std::vector<Volume>& snapshots);

class Groups {
 public:
  void Add(const BackupInfo& info);
  bool IsWhole(const BackupInfo& info) const;
  static std::string KeyOf(const BackupInfo& info);

 private:
  std::map<std::string, std::set<std::string>> members_;  // their series
};

// Of the good backups at a location, and of the copies that following it has made.
Groups GroupsOf(const AllSeries& all);
Groups GroupsOf(const std::vector<Copy>& copies, const std::string& followed);

// Starts jobs that copy the newest backups of other clusters. `volumes`: only their groups, and at
// once; nullptr: all, a few at a time.
absl::Status StartFollowing(Cluster& cluster, const Location& location,
                            const std::vector<Copy>& copies,
                            const std::function<bool(const std::string& volume)>& volumes);

}  // namespace storpool::backup
