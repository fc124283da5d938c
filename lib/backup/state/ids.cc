#include "lib/backup/state/ids.h"

#include <array>
#include <charconv>

namespace storpool::backup {

uint64_t NumberOfGlobalId(const std::string& global_id) {
  const char* const end = global_id.data() + global_id.size();
  uint64_t number = 0;
  const auto result =
      std::from_chars(global_id.data() + (global_id.rfind('.') + 1), end, number, 36);
  return result.ptr == end ? number : 0;
}

std::string BackupIdOf(const std::string& id, uint32_t branch) {
  const uint64_t snapshot = SnapshotNumberOf(NumberOfGlobalId(id));
  if (snapshot == 0) return id;
  std::array<char, 16> digits = {};
  const uint64_t order = snapshot | uint64_t{branch} << kBranchShift;
  char* const end = std::to_chars(digits.data(), digits.data() + digits.size(), order, 36).ptr;
  return id.substr(0, id.rfind('.') + 1).append(digits.data(), end);
}

std::string ClusterOf(const std::string& series) { return series.substr(0, series.find('/')); }

std::string UniqueIdOf(const BackupInfo& info) {
  const size_t dot = info.id().find('.');
  return dot == std::string::npos ? info.id() : info.series().substr(0, 8) + info.id().substr(dot);
}

bool HasId(const BackupInfo& info, const std::string& id) {
  return info.id() == id || UniqueIdOf(info) == id;
}

}  // namespace storpool::backup
