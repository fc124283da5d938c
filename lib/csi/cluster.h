// The cluster as the controller sees it: admin commands whose errors are in the codes of CSI.
//
// Always holds: whatever may have been done, or may still be, has a code after which the sidecars
// call again; else they would forget a volume that is there.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "lib/api/admin_methods.h"

namespace storpool::csi {

class Cluster {
 public:
  virtual ~Cluster() = default;

  // Waits for the answer. Errors are those of StatusForCsi.
  virtual absl::Status Ask(const google::protobuf::Message& request,
                           google::protobuf::Message& answer) = 0;
  // What NameIfFit has said, once that was a name.
  virtual absl::StatusOr<std::string> Name() = 0;

  template <class Request>
  absl::StatusOr<api::AnswerOf<Request>> Call(const Request& request) {
    api::AnswerOf<Request> answer;
    if (absl::Status status = Ask(request, answer); !status.ok()) return status;
    return answer;
  }
};

// Also of a call that metadata has not answered: then the name is "internalError".
absl::Status StatusForCsi(const ApiError& error);

// "location.cluster". kFailedPrecondition: its level is too low to keep two writers apart.
absl::StatusOr<std::string> NameIfFit(Cluster& cluster);

}  // namespace storpool::csi
