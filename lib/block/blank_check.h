// Whether a device holds no data at all, by its block status: nothing is read.
//
// Always holds: "blank" is said only when every byte was told to be a hole; any error ends the
// check with that error.
#pragma once

#include <functional>
#include <memory>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "lib/block/block_device.h"

namespace storpool::block {

// `done` comes once, on the device's reactor, with kCancelled soon after `is_wanted` has said no.
// The device is let go before.
void CheckBlank(std::shared_ptr<BlockDevice> device, std::function<bool()> is_wanted,
                absl::AnyInvocable<void(absl::StatusOr<bool> blank)> done);

}  // namespace storpool::block
