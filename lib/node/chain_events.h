// What happens in the disks and replicas of a node and concerns parts that they do not know. None
// of it is on the path of a write or a read.
#pragma once

#include "lib/base/types.h"

namespace storpool::node {

class ChainHost;

class ChainEvents {
 public:
  virtual ~ChainEvents() = default;
  // A replica has adopted this epoch, or its epoch is open now.
  virtual void OnConfig(ChainId chain, Epoch epoch) = 0;
  // From now on promises to this tail name the chain and the epoch (R1).
  virtual void OnNamedAgainst(DiskId tail, ChainId chain, Epoch epoch) = 0;
  // Replica::OnLineKnown when a line as new as this is here, perhaps at once.
  virtual void OnLineNeeded(ChainHost& host, LineageId lineage, LineVersion version) = 0;
  // Nobody waits for this line, but disks are to have it.
  virtual void OnLineWanted(LineageId lineage) = 0;
  // A disk has come further with this line.
  virtual void OnLineKept(DiskId disk, LineageId lineage) = 0;
  // Nothing is appended to this disk or read from it any more.
  virtual void OnDiskFailed(DiskId disk) = 0;
};

}  // namespace storpool::node
