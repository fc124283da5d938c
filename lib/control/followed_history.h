// Which history of metadata a node or client follows, and where it looks for others (design 6.20).
// The link to metadata shows it every registration and answer.
//
// Invariant: it never follows a history that its own has replaced, whatever that leader says.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "lib/model/history_note.h"
#include "storpool/v1/control.pb.h"

namespace storpool::control {

class FollowedHistory {
 public:
  using OnNote = std::function<void(const model::HistoryNote& note)>;

  // `note` is the last that `on_note` got in an earlier life. `on_note` may be null.
  FollowedHistory(model::HistoryNote note, OnNote on_note);

  // `hello.history` is that of a node's disks, and is replaced by the one that counts.
  void Complete(Register& hello);
  // False: the daemon at `address` must be left, and the message dropped.
  bool OnMessage(const std::string& address, const FromMetadata& message);
  void OnLinkDown() { has_leader_ = false; }
  // Of the leader that is followed, then of its other daemons.
  void OnAddresses(const std::vector<std::string>& addresses);

  // Where another history may run. Empty until the cluster was restored.
  std::vector<std::string> AddressesToVisit(const std::vector<std::string>& configured) const;
  // A visit says that the own history runs, so it is made only while its leader is connected.
  bool has_leader() const { return has_leader_; }
  ToMetadata Visit() const;
  // What the own leader has to hear of the answer to a visit, if anything.
  std::optional<ToMetadata> OnVisited(const std::string& address, MetadataSide side) const;

 private:
  bool Follow(const MetadataSide& side);
  void NoteMet(const MetadataSide& side);
  void Save(model::HistoryNote note);

  model::HistoryNote note_;
  const OnNote on_note_;
  MetadataHistory history_;
  MetadataVisit visit_;            // without `side`
  uint64_t version_ = 0;           // of the state that is followed; only its jumps matter
  std::vector<MetadataSide> met_;  // since the last registration
  bool has_leader_ = false;
  bool has_histories_ = false;  // by the cluster's feature level
};

}  // namespace storpool::control
