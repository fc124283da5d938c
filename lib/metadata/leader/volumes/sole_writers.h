// The leases by which a client knows that it is still the only writer of its volumes, and the wait
// of a second writer for their end (design 5.13).
//
// Invariant: a second writer is granted only when each other writer has confirmed attachments that
// list it, or when every lease has expired that was given before, by this leader or a former one.
#pragma once

#include <cstdint>
#include <map>

#include "lib/env/replicated_log.h"
#include "lib/metadata/leader/core/context.h"

namespace storpool::metadata {

class SoleWriters {
 public:
  SoleWriters(const Context& context, env::ReplicatedLog& log) : context_(context), log_(log) {}

  void OnHeartbeat(const PeerState& peer, const Heartbeat& heartbeat);
  void Decide();

 private:
  // From when this leader first saw it.
  struct SecondWriter {
    uint32_t first_generation = 0;
    Instant since;
    uint64_t version = 0;  // of the state
    bool is_proposed = false;
  };

  bool MayBegin(uint64_t volume, uint32_t client, const SecondWriter& writer) const;

  const Context& context_;
  env::ReplicatedLog& log_;
  std::map<Records::Pair, SecondWriter> second_writers_;  // by volume, client
};

}  // namespace storpool::metadata
