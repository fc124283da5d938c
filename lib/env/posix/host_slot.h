// A number that lets metadata tell a restarted process from a clone of its machine (design 6.18).
//
// Invariant: no two running processes hold the same number for one name. A process that starts
// after another has ended, in the same boot and network namespace, gets that one's number.
#pragma once

#include <cstdint>
#include <string_view>

#include "lib/env/posix/descriptor.h"

namespace storpool::env {

class HostSlot {
 public:
  // Takes the first free slot of `name`, until the object is destroyed or the process ends.
  explicit HostSlot(std::string_view name);

  // 0 if the system does not provide one.
  uint64_t number() const { return number_; }

 private:
  const Descriptor lock_;
  uint64_t number_ = 0;
};

}  // namespace storpool::env
