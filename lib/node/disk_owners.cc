#include "lib/node/disk_owners.h"

namespace storpool::node {

bool DiskOwners::Claims(ReactorId reactor, const wire::DiskHere& here, bool other_connected) {
  const auto known = owners_.find(here.disk);
  if (known != owners_.end() && known->second.reactor != reactor) {
    const wire::DiskHere& last = known->second.here;
    const bool same_store = last.store == here.store;
    const bool later = same_store && here.incarnation > last.incarnation;
    const auto told = told_.find(here.disk);
    const bool named = told != told_.end() && told->second.reactor == reactor &&
                       told->second.here.store == here.store &&
                       told->second.here.incarnation == here.incarnation;
    // An older life of a store whose later one is connected is a disk that has been taken away,
    // whatever a late map says.
    if (!later && (!named || (same_store && other_connected))) return false;
  }
  owners_.insert_or_assign(here.disk, Owner{reactor, here});
  return true;
}

}  // namespace storpool::node
