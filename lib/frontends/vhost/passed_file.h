// What the protocol does with the file descriptors that a hypervisor passes along with its
// messages. A descriptor of the wrong kind is an error. Reactor thread only.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"

namespace storpool::vhost {

// Memory that another process can change at any moment.
class SharedMemory {
 public:
  virtual ~SharedMemory() = default;
  // Accessible for the life of this object, whatever happens to the file.
  virtual std::span<uint8_t> bytes() const = 0;
  // An access found the file truncated. Since then, the bytes are meaningless.
  virtual bool lost() const = 0;
};

class PassedFile {
 public:
  virtual ~PassedFile() = default;
  // The mapping may outlive the file.
  virtual absl::StatusOr<std::unique_ptr<SharedMemory>> Map(uint64_t offset_bytes,
                                                            uint64_t size_bytes) = 0;
  // Once, and before Signal. `on_signal` may be null.
  virtual absl::Status UseAsEvent(absl::AnyInvocable<void()> on_signal) = 0;
  virtual void Signal() = 0;
  // As a socket. The bytes are dropped if it does not take them.
  virtual void Send(std::span<const uint8_t> bytes) = 0;
};

using PassedFiles = std::vector<std::unique_ptr<PassedFile>>;

}  // namespace storpool::vhost
