// Lets the storage hosts stop one at a time, whoever deletes their pods. Blocks.
//
// Invariant: a host stops only once metadata has put it into maintenance, which it does for one
// node at a time and while no other copy of its data is missing. The exception is a cluster that is
// complete and still cannot spare the host, where waiting would not help.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "google/protobuf/message.h"

namespace storpool::kubernetes {

struct PodHost {
  std::string name;
  uint32_t id = 0;
  std::string address;  // of its metadata daemon, if it has one
  bool witness = false;
  // Sends an admin command, and waits for the answer.
  std::function<absl::Status(const google::protobuf::Message& request,
                             google::protobuf::Message& answer)>
      call;
};

class Departure {
 public:
  // Call it about once a second. Returns a warning, or nothing, once the host may stop.
  // kFailedPrecondition says what it waits for; other errors mean that metadata has not answered.
  absl::StatusOr<std::string> Check(const PodHost& host);

 private:
  uint32_t futile_checks_ = 0;  // in a row: the cluster was complete, and needed this host's copies
  uint32_t clear_checks_ = 0;   // in a row: nothing spoke against stopping
};

// Ends the maintenance once the host serves again and has caught up.
class Return {
 public:
  // kUnavailable says what it waits for.
  absl::Status Check(const PodHost& host);

 private:
  absl::Status CheckCopies(const PodHost& host);

  int idle_checks_ = 0;  // in a row: copies were missing, but not on their way to this host
};

}  // namespace storpool::kubernetes
