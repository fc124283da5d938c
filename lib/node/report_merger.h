// Merges what the reactors of a node send to metadata into the messages of one node. One object
// serves one life of the link.
//
// Invariants: a Register or Heartbeat has a part from every reactor, and no later message of a
// reactor but Leaving overtakes its part. So a node with a stalled reactor falls silent as a whole.
// An answer in several parts is final only when every reactor has given its last part.
#pragma once

#include <compare>
#include <cstdint>
#include <deque>
#include <map>
#include <vector>

#include "storpool/v1/control.pb.h"

namespace storpool::node {

// How many parts a reactor has sent.
struct ReportRound {
  uint64_t registrations = 0;
  uint64_t heartbeats = 0;  // since the last registration

  void Count(const ToMetadata& message) {
    if (message.has_register_()) *this = {registrations + 1, 0};
    if (message.has_heartbeat()) ++heartbeats;
  }
  auto operator<=>(const ReportRound&) const = default;
};

class ReportMerger {
 public:
  class Sink {
   public:
    virtual ~Sink() = default;
    virtual void OnMerged(const ToMetadata& message) = 0;
    // Every reactor that has not reached `round` is to send its part now.
    virtual void OnRoundBegun(ReportRound round) = 0;
  };

  ReportMerger(size_t reactors, Sink& sink) : sink_(sink), sources_(reactors) {}

  void Add(size_t reactor, ToMetadata message);

 private:
  struct Source {
    ReportRound round;
    std::deque<ToMetadata> queue;  // empty, or begins with a part that waits for the others
    std::vector<ToMetadata> copy;  // pieces of its metadata copy, during a restore
    bool has_reported_lines = false;
  };
  struct PartialAnswer {
    size_t parts = 0;
    ToMetadata merged;
  };
  using PartialAnswers = std::map<uint64_t, PartialAnswer>;  // by the id of the order

  // False if it has to wait for a reactor.
  bool Advance();
  void SendRegister();
  void SendHeartbeat();
  void Pass(size_t reactor, ToMetadata& message);
  void PassLines(Source& source, ToMetadata& message);
  void Gather(PartialAnswers& answers, uint64_t id, const ToMetadata& part);

  Sink& sink_;
  std::vector<Source> sources_;
  ReportRound begun_;
  std::map<uint32_t, size_t> registered_;  // reactors by disk, as of the last Register
  PartialAnswers spaces_, marks_;
  std::vector<ToMetadata> newest_copy_;
};

}  // namespace storpool::node
