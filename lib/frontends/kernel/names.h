// Under which names the device of a volume is found below /dev, and what udev is told of it. Pure.
//
// Invariant: whatever a volume is called, its link is one file of the folder that it belongs to.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace storpool::kernel {

// The name of a file, in udev's own way of writing: what it would not take stands as \x and two
// digits, such as "\x7ehome.b.3" for "~home.b.3".
std::string FileName(std::string_view name);

// Paths below /dev: "storpool/db1", "storpool-byid/home.b.1", "sp-3".
std::string LinkByName(std::string_view volume);
std::string LinkById(std::string_view global_id);
std::string LinkByPosition(uint32_t position);

// What 61-storpool.rules reads of a device, and back.
std::string UdevText(std::string_view volume, std::string_view global_id, uint32_t position,
                     uint32_t first_generation = 0);
// The name of the volume as it stands there, in the way of FileName; empty if there is none.
std::string FileNameIn(std::string_view udev_text);
// Likewise the global id, which has only characters that stand for themselves.
std::string GlobalIdIn(std::string_view udev_text);
std::optional<uint32_t> PositionIn(std::string_view udev_text);
std::optional<uint32_t> FirstGenerationIn(std::string_view udev_text);

}  // namespace storpool::kernel
