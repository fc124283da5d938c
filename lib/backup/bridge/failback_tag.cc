#include "lib/backup/bridge/failback_tag.h"

#include <algorithm>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace storpool::backup {

Age AgeOf(const BackupInfo& changes) {
  return {std::max(changes.origin_order(), NumberOfGlobalId(changes.origin_id())), changes.order()};
}

Applied AppliedTo(const Volume& volume) {
  const std::vector<std::string> parts =
      absl::StrSplit(TagValue(volume.tags(), kFailedBackTag), ':');
  Applied applied;
  if (parts.size() == 4 && absl::SimpleAtoi(parts[2], &applied.age.first) &&
      absl::SimpleAtoi(parts[3], &applied.age.second)) {
    applied.origin_series = parts[0] + "/" + parts[1];
  }
  return applied;
}

bool HasFailedBackTo(const Volume& volume, const BackupInfo& changes) {
  const Applied applied = AppliedTo(volume);
  return applied.origin_series == changes.origin_series() && AgeOf(changes) <= applied.age;
}

void AddFailedBackTag(const BackupInfo& changes, Tags& tags) {
  SetTag(tags, kFailedBackTag,
         absl::StrCat(SeriesAsTag(changes.origin_series()), ":", AgeOf(changes).first, ":",
                      changes.order()));
}

}  // namespace storpool::backup
