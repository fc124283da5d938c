// Whatever a table of mounts says, a volume of ours has an id that is no path.
#include <cstddef>
#include <cstdint>

#include "lib/base/check.h"
#include "lib/csi/mount_table.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  for (const auto& mount :
       storpool::csi::ParseMounts({reinterpret_cast<const char*>(data), size})) {
    SP_CHECK(mount.volume_id.find('/') == std::string::npos && !mount.volume_id.starts_with('.'));
    SP_CHECK(!mount.is_raw || !mount.volume_id.empty());
  }
  return 0;
}
