// Asks the tails of chains which blocks were written in a set of layers (design 9.10).
//
// Invariant: a query ends by its deadline, with a result for all its chunks or an error. A partial
// result would silently leave data out of a backup.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "lib/metadata/leader/core/caller.h"
#include "lib/metadata/leader/core/context.h"

namespace storpool::metadata {

class ChangedBlockQueries {
 public:
  static constexpr uint64_t kBlocksPerBitmap = 64;
  using Bitmaps = std::map<uint64_t, uint64_t>;  // as in MarksAnswer
  struct Answer {
    Bitmaps marks;
    std::map<uint32_t, MarksAnswer::Sampled> sample;  // by chunk; of the order with most data there
  };
  using Done = absl::AnyInvocable<void(absl::StatusOr<Answer>)>;

  explicit ChangedBlockQueries(const Context& context) : context_(context) {}

  // Each of `orders` says lineage, layers and chunks; the answer has the marks of them all.
  void Ask(const std::vector<MarksOrder>& orders, Done done, Caller caller);
  void OnAnswer(const MarksAnswer& message);
  // Answers the questions that wait for nobody any more. Every turn.
  void Finish();

 private:
  struct Question {
    Instant deadline;
    std::map<uint64_t, uint32_t> waits_for;  // nodes, by the id of their order
    Answer answer;
    absl::Status failure;
    Done done;
    Caller caller;
  };

  absl::Status Send(const MarksOrder& order, Question& question);

  const Context& context_;
  std::vector<Question> questions_;
  uint64_t next_order_ = 1;
};

}  // namespace storpool::metadata
