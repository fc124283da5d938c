#include "lib/server/process/polling_setting.h"

#include <string>

#include "lib/server/process/reactor_count.h"

namespace storpool::server {

absl::StatusOr<env::PosixReactor::Options> ParsePolling(std::string_view text) {
  constexpr Duration kWindow = Duration::Micros(200);  // a round trip and a read of flash
  if (text != "auto" && text != "on" && text != "off") {
    return absl::InvalidArgumentError("poll: '" + std::string(text) + "' is not auto, on or off");
  }
  env::PosixReactor::Options options;
  options.spin_needs_own_core = text == "auto";
  // Under a CPU quota an idle core is not free: polling would use up the time for requests.
  if (text == "on" || (text == "auto" && !CgroupCores("/").has_value())) options.spin = kWindow;
  return options;
}

}  // namespace storpool::server
