#include "bindings/c/uses.h"

#include <algorithm>
#include <utility>

#include "lib/env/posix/steady_wait.h"

namespace storpool::capi {

// A volume may have been renamed while it is open, and another one may have its name by now. Of one
// that is being opened only that name is known.
bool Uses::AreOfOne(const Use& a, const Use& b) {
  if (!a.identity.empty() && !b.identity.empty())
    return a.identity == b.identity && a.session == b.session;
  return a.name == b.name || a.name == b.identity || a.identity == b.name;
}

bool Uses::HasOneOf(const std::list<Use>& uses, const Use& use) {
  return std::ranges::any_of(uses, [&use](const Use& other) { return AreOfOne(use, other); });
}

std::optional<Uses::Ref> Uses::Begin(const std::string& name, Deadline deadline) {
  std::unique_lock lock(mutex_);
  const Use use = {name, ""};
  const auto is_free = [&] { return !HasOneOf(leaving_, use); };
  if (!env::WaitUntil(left_, lock, deadline, is_free)) return std::nullopt;
  return uses_.insert(uses_.end(), use);
}

bool Uses::Opened(Ref use, std::string identity, const void* session, bool exclusive) {
  const std::lock_guard lock(mutex_);
  const bool conflicts = std::ranges::any_of(uses_, [&](const Use& other) {
    return other.session == session && (exclusive || other.exclusive);
  });
  use->identity = std::move(identity);
  use->session = session;
  use->exclusive = exclusive && !conflicts;
  return !conflicts;
}

bool Uses::IsOpen(const void* session) {
  const std::lock_guard lock(mutex_);
  return std::ranges::find(uses_, session, &Use::session) != uses_.end();
}

absl::Status Uses::End(Ref use, absl::FunctionRef<absl::Status()> detach) {
  std::unique_lock lock(mutex_);
  leaving_.splice(leaving_.end(), uses_, use);
  absl::Status status;
  if (!HasOneOf(uses_, *use)) {
    lock.unlock();
    status = detach();
    lock.lock();
  }
  leaving_.erase(use);
  left_.notify_all();
  return status;
}

Uses::Ref Uses::Hold(const std::string& name, const std::string& identity) {
  const std::lock_guard lock(mutex_);
  return leaving_.insert(leaving_.end(), {name, identity});
}

void Uses::Release(Ref held) {
  const std::lock_guard lock(mutex_);
  leaving_.erase(held);
  left_.notify_all();
}

}  // namespace storpool::capi
