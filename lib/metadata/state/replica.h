// One daemon's copy of what metadata knows: it follows the log, applies each command to the state
// and keeps that durable. Every daemon has one; the one that leads has a Leader above it.
//
// Invariant: the state is what the log says up to `state().applied()`, and nobody else changes it.
// Reactor thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "absl/status/status.h"
#include "lib/env/key_value.h"
#include "lib/env/log_sink.h"
#include "lib/env/replicated_log.h"
#include "lib/metadata/state/state.h"

namespace storpool::metadata {

class Replica {
 public:
  // Hears of each command when it was applied, and calls WriteApplied once it has answered those
  // who wait for it.
  class Listener {
   public:
    virtual ~Listener() = default;
    // `generation_before`: that of the configuration.
    virtual void OnApplied(const Command& command, const Outcome& outcome,
                           uint64_t generation_before) = 0;
  };

  // All outlive the replica.
  Replica(env::KeyValueStore& store, env::ReplicatedLog& log, env::LogSink& sink);
  Replica(const Replica&) = delete;
  Replica& operator=(const Replica&) = delete;
  ~Replica();

  // Loads the state and begins to follow the log. `on_gap`: this copy is too old for it. Once.
  absl::Status Start(std::function<void()> on_gap);

  // nullptr: nobody listens.
  void set_listener(Listener* listener) { listener_ = listener; }
  // Brings the store up to the state. What a crash keeps from that, the log has.
  void WriteApplied() { state_.WriteApplied(); }
  const State& state() const { return state_; }
  absl::Status Preview(std::span<const Command> earlier, const Command& command,
                       const PreviewReaders& readers) {
    return state_.Preview(earlier, command, readers);
  }

 private:
  void OnEntry(const env::ReplicatedLog::LogEntry& entry);

  env::ReplicatedLog& log_;
  env::LogSink& sink_;
  State state_;
  Listener* listener_ = nullptr;
  uint64_t bytes_since_trim_ = 0;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace storpool::metadata
