// A volume that is to be made: planned and checked first, then put.
#pragma once

#include <cstdint>
#include <optional>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

struct NewVolume {
  Volume volume;
  Line line;
  Table policy;  // of the table where it is to lie
};

// A volume and its line, ready but for their ids. `parent`: the snapshot that it is a clone of.
absl::StatusOr<NewVolume> PlanVolume(const Records& r, const CreateVolume& c, const Volume* parent);
// Only the `policy` of that plan; none if it has none.
std::optional<Table> PlaceOfNewVolume(const Records& r, const VolumeCreateRequest& create,
                                      const Volume* parent);
// Where it is to lie; fails before it changes anything.
absl::Status ChooseTable(Records& r, NewVolume& plan, Outcome& out);
void PutNewVolume(Records& r, NewVolume plan, uint64_t id, Outcome& out);

}  // namespace storpool::metadata
