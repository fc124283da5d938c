// What layers hold, asked of the nodes on demand: the tail of each chain counts.
//
// Invariant: every question is answered in time. What a node did not count by then is missing from
// the answer, which says so.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "lib/base/types.h"
#include "lib/metadata/leader/core/caller.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class SpaceQuestions {
 public:
  // What each layer (lineage, layer) of these lineages holds, counted by the nodes now.
  struct Space {
    std::map<State::Pair, LayerSpace> layers;
    std::string missing;  // why something is not counted; empty: all is
  };
  // Answers kCancelled once `caller` is seen to have gone.
  using Done = absl::AnyInvocable<void(absl::StatusOr<Space>)>;

  explicit SpaceQuestions(const Context& context) : context_(context), state_(context.state) {}

  void Ask(const std::set<uint64_t>& lineages, Done done, Caller caller);
  void OnAnswer(uint32_t node, const SpaceAnswer& message);
  // Answers the questions that wait for nobody any more. Every turn.
  void Finish();

 private:
  struct Question {
    Instant deadline;
    std::set<uint32_t> waits_for;  // nodes
    Space space;
    Done done;
    Caller caller;
  };

  const Context& context_;
  const State& state_;
  std::map<uint64_t, Question> questions_;
  uint64_t next_question_ = 1;
};

}  // namespace storpool::metadata
