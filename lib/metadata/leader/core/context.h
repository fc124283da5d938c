// What every part of the leader may use of the whole: the state to decide by, the volatile facts,
// the peers to tell, and a way to change the state by a command.
//
// Invariant: `propose` and `changed` never call back, so that a part may use them from anywhere.
// What a part needs of another one is given to it by name, not by this.
#pragma once

#include <functional>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "lib/env/log_sink.h"
#include "lib/env/reactor.h"
#include "lib/metadata/leader/core/options.h"
#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/leader/live/peers.h"
#include "lib/metadata/state/state.h"

namespace storpool::metadata {

using ProposalDone = absl::AnyInvocable<void(absl::StatusOr<CommandResult>)>;

struct Context {
  env::Reactor& reactor;
  env::LogSink& sink;
  const Options& options;
  const State& state;
  LiveView& live;
  Peers& peers;
  std::function<void(Command command, ProposalDone done)> propose;  // Leader::Propose
  // Something may have to be decided, told or finished: the leader's next turn does it.
  std::function<void()> changed;

  Instant Now() const { return reactor.Now(); }
  // For people: it is shown until they have read it, and logged.
  void AddAlarm(const std::string& from, const std::string& text) const;
};

}  // namespace storpool::metadata
