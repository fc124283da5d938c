#include "lib/backup/state/tags.h"

#include <algorithm>

#include "absl/strings/numbers.h"
#include "lib/base/limits.h"

namespace storpool::backup {

std::string TagValue(const Tags& tags, const std::string& name) {
  for (const Tag& tag : tags) {
    if (tag.name() == name) return tag.value();
  }
  return "";
}

uint64_t TagNumber(const Tags& tags, const std::string& name) {
  uint64_t number = 0;
  return absl::SimpleAtoi(TagValue(tags, name), &number) ? number : 0;
}

void SetTag(Tags& tags, const std::string& name, const std::string& value) {
  Tag& tag = *tags.Add();
  tag.set_name(name);
  tag.set_value(value);
}

void CopyUserTags(const Tags& from, Tags& to) {
  constexpr int kUserTagsMax = kTagsPerVolumeMax - 16;
  for (const Tag& tag : from) {
    if (!tag.name().starts_with(kOwnTagPrefix) && to.size() < kUserTagsMax) *to.Add() = tag;
  }
}

std::string SeriesAsTag(std::string series) {
  std::ranges::replace(series, '/', ':');
  return series;
}

std::string SeriesOfTag(std::string value) {
  std::ranges::replace(value, ':', '/');
  return value;
}

bool IsWorkVolume(const Volume& volume) {
  // The name, too: a user's volume may have a copied tag, or have been renamed after a restore.
  return TagNumber(volume.tags(), kWorkTag) != 0 && volume.name().starts_with(kWorkPrefix);
}

}  // namespace storpool::backup
