// Whether an initiator sends one command at a time, each promptly after the answer to the last.
// Then the time in which this thread falls asleep and is woken is much of what iSCSI adds to a
// command, and it is told to stay awake.
//
// Always holds: who pauses, or has several commands under way, keeps nobody awake; who ceases to be
// prompt does so once, for kPrompt.
#pragma once

#include <optional>

#include "lib/env/reactor.h"

namespace storpool::iscsi {

class Promptness {
 public:
  static constexpr Duration kPrompt = Duration::Micros(200);

  explicit Promptness(env::Reactor& reactor) : reactor_(reactor) {}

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
