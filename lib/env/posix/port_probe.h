// Finds out whether a TCP port accepts connections from here. Reactor thread only; never blocks.
//
// Invariant: the connection is reset before its handshake ends, so the server normally does not see
// it. etcd logs a warning for each connection to its peer port that is not a member's.
#pragma once

#include <algorithm>
#include <array>
#include <bitset>
#include <optional>
#include <string>

#include "lib/env/posix/descriptor.h"
#include "lib/env/reactor.h"

namespace storpool::env {

class PortProbe {
 public:
  // `reactor` outlives it. An address with a name in place of an IP address is never blocked.
  PortProbe(Reactor& reactor, std::string address, Duration timeout);

  // Does nothing while an attempt is under way.
  void Try();
  bool is_trying() const { return look_.active(); }
  // By the last attempt that has ended.
  bool is_blocked() const { return is_blocked_; }
  // Four of the last 32 handshakes that succeeded needed a second try, as with some 7 % of loss in
  // each direction. An outage adds one at most.
  bool loses_packets() const { return were_repeated_.count() >= 4; }
  // The least of the last three handshakes, as the kernel timed them; zero before there were three.
  Duration round_trip() const { return std::ranges::min(round_trips_); }

 private:
  void Look();
  void End(bool is_blocked);

  Reactor& reactor_;
  const std::string address_;
  const Duration timeout_;
  std::optional<Descriptor> socket_;
  Instant deadline_;
  bool is_blocked_ = false;
  std::array<Duration, 3> round_trips_ = {};
  std::bitset<32> were_repeated_;
  Timer look_;
};

}  // namespace storpool::env
