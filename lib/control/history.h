// How two histories of one cluster are related (design 6.20).
//
// Invariant: every history replaces the first one, so id 0 is in no list. Lists are bounded.
#pragma once

#include "storpool/v1/history.pb.h"

namespace storpool::control {

inline constexpr int kReplacedHistoriesMax = 64;

// What `other` is to `own`.
enum class Kinship {
  kSame,
  kFormer,     // it was given up for `own`
  kSuccessor,  // `own` was given up for it
  kRival,      // both were restored, and neither knows of the other
};
Kinship KinshipOf(const MetadataHistory& own, const MetadataHistory& other);

// From now on `own` also replaces `other`, and all that `other` has replaced.
void Replace(MetadataHistory& own, const MetadataHistory& other);

// Makes `known` the later of the two. Of rivals, `known` stays.
void TakeLater(MetadataHistory& known, const MetadataHistory& other);

}  // namespace storpool::control
