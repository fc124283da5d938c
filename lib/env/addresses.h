// IP addresses that this machine has for a while, and others at other times.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"

namespace storpool::env {

class Addresses {
 public:
  // The address is here while this lives.
  class Claim {
   public:
    virtual ~Claim() = default;
    // Tells the neighbours again: a machine that had it may have answered for it meanwhile.
    virtual void Announce() = 0;
  };
  struct Wish {
    std::string ip;
    uint32_t prefix_bits = 0;
    bool is_taken_over = false;  // take it even if another host still answers for it
  };
  struct Place {
    bool moves = false;  // else it is this machine's own, and stays whatever becomes of the claim
    std::string interface;
    std::string mac;
  };
  // Errors name the address and the way out.
  using Done = std::function<void(const absl::StatusOr<Place>& place)>;

  virtual ~Addresses() = default;
  // `done` comes once, later, unless the claim has gone; it does not destroy the claim.
  virtual std::unique_ptr<Claim> Take(const Wish& wish, Done done) = 0;
};

}  // namespace storpool::env
