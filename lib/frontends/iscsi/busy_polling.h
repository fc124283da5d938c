// Makes the reactor poll instead of sleep while an initiator sends commands back to back at queue
// depth 1, where waking the thread would be much of the latency that iSCSI adds.
//
// Invariant: an initiator that pauses or has several commands in flight causes no polling. One that
// stops sending causes it once, for kPrompt.
#pragma once

#include <optional>

#include "lib/env/reactor.h"

namespace storpool::iscsi {

class BusyPolling {
 public:
  static constexpr Duration kPrompt = Duration::Micros(200);

  explicit BusyPolling(env::Reactor& reactor) : reactor_(reactor) {}

  void OnCommand() {
    is_prompt_ = idle_since_.has_value() && reactor_.Now() - *idle_since_ <= kPrompt;
    idle_since_.reset();
  }
  // No command is under way any more.
  void OnIdle() {
    idle_since_ = reactor_.Now();
    if (is_prompt_) reactor_.ExpectWork(kPrompt);
  }

 private:
  env::Reactor& reactor_;
  std::optional<Instant> idle_since_;
  bool is_prompt_ = false;
};

}  // namespace storpool::iscsi
