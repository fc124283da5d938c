// The operator after a rollback or restore of metadata, who knows what should exist: adopts what
// was forgotten, repeats the lost deletions and detaches, and confirms
// (docs/operations/disaster-recovery.md).
//
// Invariant: it gives one command at a time and never waits, so any fault may strike meanwhile.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "lib/sim/api_call.h"

namespace storpool::sim {

class RollbackOperator {
 public:
  // Before the rollback: the current state is the goal.
  explicit RollbackOperator(SimMetadata& metadata);

  // Every few milliseconds. True when it is done.
  bool Act();
  // Metadata has been in restore mode.
  bool has_noticed() const { return has_noticed_; }
  // Every volume and snapshot from before the rollback is listed again.
  bool has_all() const { return has_all_; }
  const std::string& waits_for() const { return waits_for_; }

 private:
  std::optional<metadata::Command> NextCommand();
  std::optional<metadata::Command> FixAttachments() const;
  std::optional<metadata::Command> FixVolumes() const;

  SimMetadata& metadata_;
  std::map<uint64_t, Volume> volumes_;
  std::set<metadata::State::Pair> attachments_;
  std::shared_ptr<ApiAnswer> answer_;
  int pause_ = 0;  // calls of Act until the next command
  bool has_noticed_ = false, has_all_ = false, confirms_ = false;
  std::string waits_for_ = "the end of restore mode";
};

}  // namespace storpool::sim
