// Finds out whether full-sized packets pass to a metadata daemon and back. A path with an MTU
// mismatch lets a connection open, and then stalls it.
//
// Invariant: one call is under way at most, on a thread of its own. For one thread; never blocks.
#pragma once

#include <future>
#include <memory>
#include <string>

#include "lib/base/types.h"
#include "lib/rpc/key.h"

namespace grpc {
class ClientContext;
}  // namespace grpc

namespace storpool::rpc {

// Request and answer each fill a jumbo frame. An older daemon answers that it lacks the method.
inline constexpr char kPacketProbePath[] = "/storpool.Control/Probe";
inline constexpr size_t kPacketProbeBytes = 9 << 10;

class PacketProbe {
 public:
  PacketProbe(std::string address, Key key, Duration timeout);
  ~PacketProbe();

  // Takes the result of the last call, and begins another if one is due.
  void Try(Instant now);
  // Two calls in a row had no answer in time. A refusal is an answer.
  bool is_blocked() const { return failures_ >= 2; }

 private:
  const std::string address_;
  const Key key_;
  const Duration timeout_;
  int failures_ = 0;
  Instant due_;
  std::unique_ptr<grpc::ClientContext> context_;
  std::future<bool> is_answered_;
};

}  // namespace storpool::rpc
