// Moves attached volumes to other tables (design 9.14): waits until their clients have paused, has
// the sessions fenced, and then has the volume switched. Cancels a move whose destination is
// running out of space, before the volume's writes fail there.
//
// Invariant: safety rests on the fences alone. The pause only lets the clients go on in their next
// sessions without failing a request, so a client that answers is never fenced before it has
// paused.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "lib/base/types.h"
#include "lib/metadata/leader/core/context.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class VolumeMoves {
 public:
  explicit VolumeMoves(const Context& context) : context_(context), state_(context.state) {}

  void Decide();
  void Tick(Instant now);
  // False: the message is not about a move.
  bool OnPaused(uint32_t client, const SnapshotHeld& message);

 private:
  struct Progress {
    Instant since;  // of the present step
    bool is_proposing = false;
    std::set<std::pair<uint32_t, uint32_t>> paused;  // client, generation
  };
  Progress& ProgressOf(uint64_t operation);
  void Step(const OperationRecord& operation);
  // Empty if the sessions can be fenced.
  std::string WhyNotPaused(const VolumeMove& move, const Progress& progress) const;
  void Advance(uint64_t operation, bool finish);
  void Abort(uint64_t operation, const std::string& why);
  void Return(const Volume& volume, uint32_t full_disk);

  const Context& context_;
  const State& state_;
  std::map<uint64_t, Progress> moves_;   // by operation
  std::map<uint64_t, Instant> returns_;  // by lineage: when it may be tried again
};

}  // namespace storpool::metadata
