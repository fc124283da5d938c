// The way by which the commands of one disk reach a drive: queues of our own (vfio_channel.h), or
// the kernel's (kernel_channel.h).
//
// Contract: each command under way has a slot, and the drive reaches no memory but that of slots,
// also after the channel has ended. Reactor thread only.
#pragma once

#include <cstdint>
#include <optional>

#include "absl/status/status.h"
#include "lib/env/nvme/protocol.h"

namespace storpool::env::nvme {

// With their queues a little less than the 8 MiB that Linux lets a process lock.
inline constexpr uint32_t kSlots = 60;
inline constexpr uint32_t kSlotBytes = 128 << 10;

class Channel {
 public:
  struct Answer {
    uint32_t slot = 0;  // as the drive says it
    absl::Status status;
    bool is_transient = false;
  };

  virtual ~Channel() = default;

  virtual uint8_t* DataOf(uint32_t slot) = 0;
  // With so many bytes of its slot's data. It leaves with the next Exchange.
  virtual void Push(uint32_t slot, const Command& command, uint32_t size_bytes) = 0;
  // Sends what was pushed, and looks for answers.
  virtual void Exchange() = 0;
  virtual std::optional<Answer> Take() = 0;
  // Is signalled for answers, and at the end.
  virtual int event_fd() const = 0;

  // Not OK: it has ended, and what has no answer by now gets none.
  virtual absl::Status ended() const = 0;
  // Now and then while commands are under way: asks the drive whether it is still there.
  virtual void Check() = 0;
  // The drive has broken the rules, or missed its deadline.
  virtual void GiveUp(const absl::Status& why) = 0;
};

}  // namespace storpool::env::nvme
