// How the storage nodes agree on one cluster. Each reports in a shared Secret which cluster its
// files belong to. The hosts hold the truth, so the Secret may be lost at any time.
//
// Invariant: a node creates a cluster only if every storage node has reported that it has none, and
// its claim to be the founder was written first.
#pragma once

#include <map>
#include <set>
#include <string>

#include "absl/status/statusor.h"

namespace storpool::kubernetes {

inline constexpr char kRosterSecret[] = "storpool-cluster";
// Its keys for the chosen cluster: the uuid, the cluster file, and a join token for storage nodes.
inline constexpr char kUuidKey[] = "uuid", kClusterFileKey[] = "cluster", kJoinKey[] = "token";

class Roster {
 public:
  // A node's report, unless that is a uuid: it is in no cluster, and its drives are blank.
  static constexpr char kBlank[] = "blank";

  // `nodes`: all storage nodes, with the witness. Reports of other nodes do not count.
  Roster(std::map<std::string, std::string> data, std::set<std::string> nodes);

  const std::map<std::string, std::string>& data() const { return data_; }

  // An empty `report` withdraws the last one.
  void Report(const std::string& node, const std::string& report);
  // The uuid of the nodes' cluster; empty while that is undecided.
  std::string Chosen() const;
  // Fails if the cluster is known to be another.
  absl::Status CheckIsChosen(const std::string& uuid) const;
  // Empty unless the chosen cluster has published one.
  std::string JoinToken() const;
  // The node may create the cluster once data() is stored. kUnavailable says what it waits for.
  absl::Status ClaimFounding(const std::string& node, bool has_drives);

 private:
  std::string Get(const std::string& key) const;

  std::map<std::string, std::string> data_;
  const std::set<std::string> nodes_;
};

}  // namespace storpool::kubernetes
