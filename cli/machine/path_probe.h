// Tries the way from this machine to a daemon of the cluster, as any user may.
//
// Always holds: it sends nothing over the connections that it makes, and a few datagrams to the
// same address, where nobody listens for them.
#pragma once

#include <cstdint>
#include <string>

namespace storpool::cli {

struct PathProbe {
  std::string error;  // no connection came about
  uint32_t tries = 0;
  uint32_t lost = 0;           // of those: they failed, or needed a second packet
  uint32_t round_trip_us = 0;  // the median
  uint32_t mtu = 0;            // here
  uint32_t mtu_there = 0;      // as far as it is lower
  bool drops_large = false;    // packets of `mtu` bytes vanish, and small ones do not
};

PathProbe ProbePath(const std::string& address);

}  // namespace storpool::cli
