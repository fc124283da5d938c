// Tells nodes which of their disks is to leave for being slow (slow_disks.h). They do the rest, as
// for a drive that falls silent.
//
// Invariant: a disk is told to leave only while each of its chains has all of its mirrors.
#pragma once

#include <cstdint>

#include "lib/base/types.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/disks/slow_disks.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class SlowOrders {
 public:
  explicit SlowOrders(const Context& context) : context_(context), state_(context.state) {}

  // What a node says of a disk that it has.
  void Heard(uint32_t node, const DiskRoom& room);
  void Tick(Instant now);
  const SlowDisks& slow_disks() const { return slow_disks_; }

 private:
  const Context& context_;
  const State& state_;
  SlowDisks slow_disks_;
};

}  // namespace storpool::metadata
