// Lets the threads of a host program run a reactor, so that a request needs no other thread. A
// background thread stays for what is posted, and for the timers while the program is busy
// elsewhere.
//
// Invariants: one thread at a time holds the reactor. The background thread never waits for its
// descriptors or for its lock, so neither a request nor an answer wakes it.
#pragma once

#include <condition_variable>
#include <mutex>

#include "absl/functional/function_ref.h"
#include "lib/env/posix/posix_reactor.h"

namespace storpool::server {

class ReactorSharing {
 public:
  // `reactor` outlives it, and calls OnPosted.
  explicit ReactorSharing(env::PosixReactor& reactor) : reactor_(reactor) {}

  // The background thread, until Stop.
  void Serve();
  // Any thread.
  void Stop();
  void OnPosted();

  // Runs `fn` as the reactor's thread. False, without waiting, if another thread holds the reactor.
  bool TryRun(absl::FunctionRef<void()> fn);

 private:
  env::PosixReactor& reactor_;
  std::mutex holder_;
  std::mutex mutex_;  // guards what follows
  std::condition_variable changed_;
  bool has_news_ = false;
  bool is_stopping_ = false;
};

}  // namespace storpool::server
