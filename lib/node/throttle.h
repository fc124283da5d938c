// The node's end of the governor (design 6.10): says when each disk may begin its next step of work
// in the background.
//
// Always holds: what a disk reads for such work stays below the operator's limit, and beside
// clients below the pace or, for a rebuild, its minimum rate; a hold ends by itself.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "lib/base/types.h"
#include "lib/env/reactor.h"
#include "storpool/v1/control.pb.h"

namespace storpool::node {

class Throttle {
 public:
  // Beside clients, until metadata says another; an older one never does.
  static constexpr uint64_t kPaceBytesPerSecond = 16u << 20;
  // For chains with one copy, whatever clients feel.
  static constexpr uint64_t kLastCopyBytesPerSecond = 16u << 20;
  static constexpr Duration kOrderLasts = Duration::Seconds(3);

  explicit Throttle(env::Reactor& reactor) : reactor_(reactor) {}

  void OnOrder(const PaceOrder& order);
  // With each read or write of a client.
  void OnClient(Instant now) { clients_until_ = now + kClientsLinger; }

  // The wear budget of each disk, per day; none: metadata does not know defragmenting at rest.
  std::optional<uint32_t> defragmentation_percent() const {
    if (!order_.has_defragmentation_budget_percent()) return std::nullopt;
    return order_.defragmentation_budget_percent();
  }
  bool is_beside_clients() const {
    return reactor_.Now() < clients_until_ || (is_ordered() && order_.clients_are_active());
  }
  // If not, disks do as much at once as they can.
  bool is_tight() const { return RateFor(/*is_last_copy=*/false) != 0; }
  // How long the disk's next step must wait, as things stand.
  Duration WaitOf(DiskId disk) const;

  struct Step {
    Instant began;
    uint64_t size_bytes = 0;
    bool is_last_copy = false;
    uint64_t cleaned_bytes = 0;  // by the disk, ever
    bool is_copy = false;        // not a scrub
  };
  // It has ended.
  void Charge(DiskId disk, const Step& step);

 private:
  static constexpr Duration kClientsLinger = Duration::Millis(200);
  struct Account {
    Instant next_step;
    uint64_t cleaned_bytes = 0;
  };
  bool is_ordered() const { return reactor_.Now() < order_until_; }
  // Bytes a second; 0: any.
  uint64_t RateFor(bool is_last_copy) const;
  // The most seconds that a step may be charged, given the minimum rate of rebuilds.
  double ChargeMax(DiskId disk, const Step& step, double size_bytes) const;

  env::Reactor& reactor_;
  PaceOrder order_;
  Instant order_until_;
  Instant clients_until_;
  std::map<DiskId, Account> accounts_;
};

}  // namespace storpool::node
