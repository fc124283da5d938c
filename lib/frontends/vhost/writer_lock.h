// Decides which connection to a writable disk may start requests (design 9.13).
//
// Invariants: at most one session holds the lock. A session that has found another one holding it
// is a second guest, because the destination of a migration starts only after its source has
// stopped. It therefore keeps waiting while the first guest is merely paused or reboots.
#pragma once

#include <map>

namespace storpool::vhost {

class Session;

class WriterLock {
 public:
  // Returns the session that `session` must wait for. nullptr: it holds the lock.
  const Session* Acquire(const Session* session) {
    if (holder_ == session) return nullptr;
    if (const auto it = waits_for_.find(session); it != waits_for_.end()) return it->second;
    if (holder_ != nullptr) return waits_for_[session] = holder_;
    holder_ = session;
    return nullptr;
  }

  // The session's queues have stopped, but may start again.
  void Release(const Session* session) {
    if (holder_ == session) holder_ = nullptr;
    waits_for_.erase(session);
  }

  // The session's guest has gone.
  void Forget(const Session* session) {
    Release(session);
    std::erase_if(waits_for_, [&](const auto& entry) { return entry.second == session; });
  }

 private:
  const Session* holder_ = nullptr;
  std::map<const Session*, const Session*> waits_for_;
};

}  // namespace storpool::vhost
