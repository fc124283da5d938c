// What a block device of this machine is, or is to be, and the one step that brings it nearer.
// Pure, and the same for each driver of Linux.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace storpool::kernel {

struct DeviceState {
  std::string file_name;                            // below /dev/storpool
  std::optional<uint32_t> position = std::nullopt;  // N of /dev/sp-N
  uint64_t size_bytes = 0;
  bool read_only = false;
  bool served = false;  // by this process; else its requests wait in the kernel
  // Of the attachment that it was made for; none: that is not known any more.
  std::optional<uint32_t> first_generation = 0;

  bool operator==(const DeviceState&) const = default;
};

enum class Step {
  kNone,
  kCreate,
  kReconnect,  // serve what a former connection, or life of this client, has left
  kResize,
  kRename,
  kReplace,  // the kernel asks only once whether a device may be written: it ends, and is made anew
  // Of a former attachment: others may have written since, and what the kernel still has in memory
  // would land on that. It ends unserved, whoever has it open.
  kDiscard,
};

// The next step from `there` to `wanted`; nullopt: there is no device yet. First of all it is
// served: all other steps may wait for requests that wait for that.
Step NextStep(const DeviceState& wanted, const std::optional<DeviceState>& there);

}  // namespace storpool::kernel
