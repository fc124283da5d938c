#include "lib/frontends/kernel/device_state.h"

namespace storpool::kernel {

Step NextStep(const DeviceState& wanted, const std::optional<DeviceState>& there) {
  if (!there.has_value()) return Step::kCreate;
  if (there->first_generation.has_value() && there->first_generation != wanted.first_generation) {
    return Step::kDiscard;
  }
  if (!there->served) return Step::kReconnect;
  if (there->read_only != wanted.read_only) return Step::kReplace;
  if (there->size_bytes != wanted.size_bytes) return Step::kResize;
  if (there->file_name != wanted.file_name || there->position != wanted.position) {
    return Step::kRename;
  }
  return Step::kNone;
}

}  // namespace storpool::kernel
