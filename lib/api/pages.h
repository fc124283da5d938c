// Lists of volumes and snapshots, whole or in pages.
//
// What holds: whatever is there all the time, under one name, is in exactly one of the pages.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::api {

// What a page ends with: a name, and an id among those of one name. Callers get it as a text that
// says nothing to them.
struct PagePlace {
  std::string name;
  uint64_t id = 0;
};
std::string TextOf(const PagePlace& place);
// kInvalidArgument if no answer can have given this text.
absl::StatusOr<PagePlace> ReadPlace(const std::string& text);

struct VolumePage {
  std::vector<const Volume*> volumes;  // by name; those without one first, by id
  std::string next;                    // empty: this was the last
};
// Of all that `project` sees, and for which `wanted` holds.
// An error names what the filter names and is not there.
absl::StatusOr<VolumePage> PageOfVolumes(const metadata::State& state, const std::string& project,
                                         const VolumeFilter& filter, uint32_t page_size,
                                         const std::string& page,
                                         const std::function<bool(const Volume&)>& wanted);

}  // namespace storpool::api
