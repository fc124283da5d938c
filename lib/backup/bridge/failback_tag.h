// The tag by which a volume remembers the changes that it has failed back to.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "lib/backup/state/state.h"

namespace storpool::backup {

// Of changes: a later failover comes first, then a later upload.
using Age = std::pair<uint64_t, uint64_t>;
Age AgeOf(const BackupInfo& changes);

struct Applied {
  std::string origin_series;  // empty if the volume has no such tag
  Age age;
};
Applied AppliedTo(const Volume& volume);

// Whether the volume's tag names these changes, or later ones.
bool HasFailedBackTo(const Volume& volume, const BackupInfo& changes);
void AddFailedBackTag(const BackupInfo& changes, Tags& tags);

}  // namespace storpool::backup
