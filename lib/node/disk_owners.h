// Which node has which disk, where hellos and metadata do not agree: a disk may have moved, been
// replaced by an empty one of its number, or been put back to an older copy of itself.
//
// Invariants: incarnations are compared within one store only; whatever a node says in its hello of
// a disk that it was the last to have is so; another node takes a disk over by a later life of the
// same store, or because metadata says so.
#pragma once

#include <map>

#include "lib/node/reactor_id.h"
#include "lib/wire/messages.h"

namespace storpool::node {

class DiskOwners {
 public:
  // A node says that it has this life of a disk. False: another node has the disk, as far as is
  // known; to be asked again when metadata has said something. `other_connected`: that node is.
  bool Claims(ReactorId reactor, const wire::DiskHere& here, bool other_connected);
  // What metadata says last.
  void Learn(ReactorId reactor, const wire::DiskHere& here) { told_[here.disk] = {reactor, here}; }

 private:
  struct Owner {
    ReactorId reactor;
    wire::DiskHere here;
  };
  std::map<DiskId, Owner> owners_;  // by the hellos that counted
  std::map<DiskId, Owner> told_;
};

}  // namespace storpool::node
