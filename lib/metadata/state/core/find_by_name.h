// What has a name and is few: found by looking at all. nullptr if there is none.
#pragma once

#include <string_view>

#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

const PlacementGroup* FindGroup(const Records& r, std::string_view name);
const Template* FindTemplate(const Records& r, std::string_view name);
const BucketRecord* FindBucket(const Records& r, std::string_view name);

}  // namespace storpool::metadata
