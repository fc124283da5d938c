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
// In the order of their backups.
std::vector<Copy> CopiesAmong(const std::vector<Volume>& snapshots);

// Of those that following this location has made, or with an empty key a user. May be nullptr.
const Copy* FindCopy(const std::vector<Copy>& copies, const std::string& followed,
                     const BackupInfo& of);
absl::StatusOr<std::vector<Copy>> ListCopies(Cluster& cluster);
// The global ids of the copies that these volumes have failed over to.
std::set<std::string> OriginsOf(const std::vector<Volume>& volumes);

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

// Whether it is of another cluster's volume.
bool CanBeFollowed(const Location& location, const std::string& series);
// A failover chooses itself what is copied, and needs all copies to stay.
bool IsFailingOver(const State& state, const std::string& key);
// Unless it is done.
bool IsFollowJob(const BackupJob& job, const std::string& key);

// Starts jobs for the first few groups that have none.
using BackupGroups = std::vector<std::vector<const BackupInfo*>>;
absl::Status StartCopying(Cluster& cluster, const std::string& key, const BackupGroups& groups);

// Starts to copy the newest backups of other clusters, the longest due first. `copied` has the
// order of the newest backup of each series that was ever copied, so that deleted copies stay away.
absl::Status StartFollowing(Cluster& cluster, const Location& location,
                            const std::function<uint64_t(const std::string& series)>& copied);

}  // namespace storpool::backup
