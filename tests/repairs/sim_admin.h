// The admin client of the command line and of lib/host, connected to a simulated cluster.
//
// Invariant: virtual time passes only within its calls, so the code that uses it needs no thread.
#pragma once

#include <chrono>
#include <cstdint>

#include "lib/rpc/admin_client.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

class SimAdmin final : public rpc::AdminClient {
 public:
  explicit SimAdmin(Cluster& cluster) : AdminClient({"sim"}, Options()), cluster_(cluster) {}

  // Ignores the limit, which is in real time. A lost request is sent again with the same ID.
  rpc::CallOutcome Send(const Message& request, Message& answer, rpc::TimeLimit limit) override;
  rpc::Deadline Now() const override;
  void Pause(std::chrono::milliseconds time) override;
  uint64_t changes() const { return changes_; }  // that have succeeded
  // From then on every call fails.
  void set_interrupt_at(rpc::Deadline time) { interrupt_at_ = time; }

 private:
  Cluster& cluster_;
  uint64_t requests_ = 0, changes_ = 0;
  rpc::Deadline interrupt_at_ = rpc::Deadline::max();
};

}  // namespace storpool::sim
