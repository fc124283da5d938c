#include "lib/metadata/state/core/find_by_name.h"

namespace storpool::metadata {

const PlacementGroup* FindGroup(const Records& r, std::string_view name) {
  for (const auto& [id, group] : r.groups.all()) {
    if (group.name() == name) return &group;
  }
  return nullptr;
}

const Template* FindTemplate(const Records& r, std::string_view name) {
  for (const auto& [id, t] : r.templates.all()) {
    if (t.name() == name) return &t;
  }
  return nullptr;
}

const BucketRecord* FindBucket(const Records& r, std::string_view name) {
  for (const auto& [id, bucket] : r.buckets.all()) {
    if (bucket.bucket() == name) return &bucket;
  }
  return nullptr;
}

}  // namespace storpool::metadata
