// A user of the dashboard amid faults. Views every page's data, and creates, grows, limits and
// deletes volumes with the requests that the page sends and repeats.
//
// Invariants: a change that is repeated with its id is made once. A read-only token changes
// nothing, and a project's token sees nothing of others.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "lib/sim/api_call.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

class DashboardUser {
 public:
  DashboardUser(Cluster& cluster, uint64_t seed) : cluster_(cluster), random_(seed ^ 0x70616765) {}

  // Creates the tokens. Without faults.
  absl::Status Start();
  // Every few milliseconds.
  void Look();
  // Waits until the last volume is deleted, and checks the history. The faults have ended.
  absl::Status Finish();
  const absl::Status& verdict() const { return verdict_; }

 private:
  struct Request {
    std::string token, path, body = "", id = "none";  // a GET has no body
    unsigned expected = 200;                          // the status, if metadata answers
  };
  struct Answer : ApiAnswer {
    unsigned code = 0;
    std::string body;
  };

  Request NextChange() const;
  Request AnyView();
  std::shared_ptr<Answer> Send(const Request& request);
  // Whether it has come, and is the expected one.
  bool Check(const Request& request, const Answer& answer);

  Cluster& cluster_;
  Random random_;
  bool runs_ = false, is_finishing_ = false;
  Instant next_;
  uint64_t step_ = 0;  // changes that are done
  Request view_;
  std::shared_ptr<Answer> viewed_, changed_;
  absl::Status verdict_;
};

}  // namespace storpool::sim
