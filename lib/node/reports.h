// What the parts of a node tell metadata. It arrives only while the node is registered there.
//
// Invariant: everything is safe to repeat; what metadata must not miss, failed disks and fences
// that were raised, is said again after each registration.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "lib/base/reasons.h"
#include "lib/control/link.h"
#include "lib/env/reactor.h"
#include "lib/node/services.h"

namespace storpool::node {

// A path may be any bytes, and metadata could not read a message with a text that is no UTF-8.
std::string Legible(const std::string& text);
ErrorCause LegibleCause(const absl::Status& status);

class Reports {
 public:
  Reports(Services& services, control::MetadataLink& link);

  // MetadataSession says when metadata listens, and when all is to be said again.
  void set_registered(bool registered) { registered_ = registered; }
  bool registered() const { return registered_; }
  void Repeat();

  void Send(const ToMetadata& message);
  void Alarm(const std::string& text, const std::vector<NamedObject>& objects = {});
  // The link to `node` is bad; `why` is its last failure.
  void Suspect(NodeId node, const absl::Status& why);
  // kCancelled: it was removed on purpose.
  void DiskFailed(DiskId disk, const absl::Status& why);
  // It begins another life: how the last one ended is not repeated.
  void Returned(DiskId disk) { failed_.erase(disk); }
  void Raised(uint64_t fence, DiskId disk, ChainId chain, Epoch epoch);
  void Discarded(DiskId disk, const std::vector<ChainId>& chains);

 private:
  void SendRaised();

  Services& services_;
  control::MetadataLink& link_;
  bool registered_ = false;
  std::map<DiskId, absl::Status> failed_;
  std::map<std::pair<uint64_t, DiskId>, std::map<ChainId, Epoch>> raised_;  // to be sent
  env::Timer raised_timer_;
};

}  // namespace storpool::node
