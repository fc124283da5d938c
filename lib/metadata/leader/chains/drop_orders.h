// What disks are to delete: lines that are dropped, and chains that they are no members of any more
// (design 5.7). They are told again until the log has that they did.
#pragma once

#include <cstdint>
#include <set>

#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

void SendDrops(const Context& context, const std::set<uint32_t>& disks);
// A disk that was rolled back may have chains that it had left. Nobody resyncs their copies, which
// would keep the disk damaged, and layers from being removed, for ever.
void DropStrayCopies(const Context& context, const PeerState& peer, const DiskRoom& room);
void OnDropped(const Context& context, const PeerState& peer, const Dropped& message);

}  // namespace storpool::metadata
