// Who in this process has which volume open, or is opening it: the last to leave detaches it, and
// whoever wants to open it meanwhile waits until that is over. Any thread.
#pragma once

#include <condition_variable>
#include <list>
#include <mutex>
#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "bindings/c/attachments.h"

namespace storpool::capi {

class Uses {
  struct Use {
    std::string name;               // by which it is opened
    std::string identity;           // "~" and its global id; empty until it is open
    const void* session = nullptr;  // its device, once it is open
    bool exclusive = false;
  };

 public:
  using Ref = std::list<Use>::iterator;

  // None: the volume was still being detached at the deadline.
  std::optional<Ref> Begin(const std::string& name, Deadline deadline);
  // Metadata's write lock belongs to the whole client, so its handles exclude each other here.
  // False if another handle has the session and either is exclusive; the caller then ends the use.
  bool Opened(Ref use, std::string identity, const void* session, bool exclusive);
  bool IsOpen(const void* session);
  // Calls `detach` if nobody else here uses the volume, and returns what it does.
  absl::Status End(Ref use, absl::FunctionRef<absl::Status()> detach);
  // Makes Begin wait for this volume until Release.
  Ref Hold(const std::string& name, const std::string& identity);
  void Release(Ref held);

 private:
  static bool AreOfOne(const Use& a, const Use& b);
  static bool HasOneOf(const std::list<Use>& uses, const Use& use);

  std::mutex mutex_;  // guards what follows
  std::condition_variable left_;
  std::list<Use> uses_;
  std::list<Use> leaving_;  // their volumes are being detached
};

}  // namespace storpool::capi
