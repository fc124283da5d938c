// Reads and writes the two key headers of an encrypted disk.
//
// Invariant: a copy is overwritten only while the other one is whole, if any is. Each key of either
// copy opens the disk, so after a crash in a key change the old or the new key does.
#pragma once

#include <array>
#include <optional>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "lib/base/buffer.h"
#include "lib/chunkstore/format/key_header.h"
#include "lib/env/device.h"

namespace storpool::chunkstore {

struct KeyArea {
  std::array<std::optional<KeyHeader>, 2> copies;  // none: damaged

  size_t newer_copy() const {
    const std::optional<KeyHeader> first = copies[0], second = copies[1];
    return !first || (second && second->generation > first->generation) ? 1 : 0;
  }
  // An area that was read has at least one copy.
  KeyHeader header() const { return copies[newer_copy()].value_or(KeyHeader()); }
};

// `device` is the one below the encryption. It and `pool` stay valid until `done`, which may come
// from a completion of the device.

// kNotFound: the device is not an encrypted disk.
void ReadKeyArea(env::Device& device, BufferPool& pool,
                 absl::AnyInvocable<void(absl::StatusOr<KeyArea>)> done);
// Replaces both copies of `former`, which is empty for a new disk. Each is durable and read back
// before the next.
void WriteKeyArea(env::Device& device, BufferPool& pool, const KeyArea& former,
                  const KeyHeader& header, absl::AnyInvocable<void(absl::Status)> done);

}  // namespace storpool::chunkstore
