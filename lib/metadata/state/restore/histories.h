// The history of this metadata, and the other metadata services that it has met (design 6.20).
//
// Invariant: the list of others is bounded, and never loses the one that this was given up for.
#pragma once

#include <cstdint>
#include <set>

#include "lib/control/history.h"
#include "lib/metadata/state/core/records.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::metadata {

using Sides = google::protobuf::RepeatedPtrField<MetadataSide>;

// Adds to `sides` what is new of `side`, which a peer has reported. Returns whether anything was.
bool NoteSide(const MetadataHistory& own, const MetadataSide& side, Sides& sides);

// The first of that kinship against which the operator has not decided; nullptr if there is none.
const MetadataSide* FindSide(const MetadataHistory& own, const Sides& sides,
                             control::Kinship kinship);

// Whether keeping this side takes a restore, to get above all that the others have issued.
bool MustOvertake(const MetadataHistory& own, uint64_t version, const Sides& sides);

// The volumes whose data or snapshots a node has freed, although this history has them. Nothing
// undoes that on a disk.
std::set<uint64_t> VolumesFreedAt(const Records& r, const LayersHere& node);

}  // namespace storpool::metadata
