// Commands that an operator gives at random moments, whatever else is going on: growing an attached
// volume, draining a disk and using it again, raising the feature level, resending a change,
// replacing the recovery key.
//
// Invariant: it draws from its own random numbers. Refusals are expected, and ignored.
#pragma once

#include <cstdint>
#include <memory>

#include "absl/status/status.h"
#include "lib/sim/api_call.h"
#include "lib/sim/cluster.h"
#include "lib/sim/features.h"

namespace storpool::sim {

class AdminLoad {
 public:
  AdminLoad(Cluster& cluster, Features features, uint64_t seed);

  void Start() { runs_ = true; }
  // Every few milliseconds.
  void Look();
  // Gives no more commands, and waits until no chain is being relocated. The faults have ended.
  absl::Status Finish();

 private:
  void Count();
  void Resize();
  void Drain();
  void Resend();
  void Protect();
  void CheckProtection();
  // The disk that is being drained, or nullptr.
  const Disk* Draining() const;
  bool IsEmpty(uint32_t disk) const;
  bool IsRelocating() const;

  Cluster& cluster_;
  const Features features_;
  Random random_;
  bool runs_ = false;
  Instant next_;
  std::shared_ptr<ApiAnswer> resize_, raise_, resent_, protect_;
  std::string key_asked_, key_confirmed_;  // recovery keys, which grow with each change
  int resent_number_ = 0;                  // of the change that is being resent
  bool has_reply_ = false;                 // to it, which was then taken for lost
  absl::Status verdict_;
  uint32_t emptied_ = 0;  // the last disk that was counted
};

}  // namespace storpool::sim
