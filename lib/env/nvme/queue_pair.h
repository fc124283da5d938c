// A queue of commands and one of completions, in memory that a drive reaches, with the slots of
// their data. One thread at a time.
//
// Always holds: fewer commands are under way than it has entries, so neither queue runs over.
#pragma once

#include <memory>
#include <optional>

#include "lib/env/nvme/channel.h"
#include "lib/env/nvme/mapping.h"

namespace storpool::env::nvme {

class QueuePair {
 public:
  static constexpr uint32_t kEntries = 64;
  static_assert(kSlots < kEntries);

  static size_t BytesFor(uint32_t slots);
  // `address`: of `memory`, as the drive sees it.
  QueuePair(std::unique_ptr<Mapping> memory, uint64_t address, uint32_t slots);

  // Before the first command.
  void SetBells(volatile uint32_t* of_commands, volatile uint32_t* of_completions);
  uint64_t commands_address() const { return address_; }
  uint64_t completions_address() const { return address_ + kPageBytes; }

  // As those of Channel.
  uint8_t* DataOf(uint32_t slot) const;
  void Push(uint32_t slot, Command command, uint32_t size_bytes);
  void Ring();
  // The drive hears that they were taken once there is no more.
  std::optional<Completion> Take();
  bool idle() const { return under_way_ == 0; }

 private:
  uint64_t AddressOf(const void* at) const;
  uint64_t* ListOf(uint32_t slot) const;

  const std::unique_ptr<Mapping> memory_;
  const uint64_t address_;
  volatile uint32_t* command_bell_ = nullptr;
  volatile uint32_t* completion_bell_ = nullptr;
  uint32_t tail_ = 0, rung_tail_ = 0;
  uint32_t head_ = 0, rung_head_ = 0;
  uint16_t round_ = 1;
  int under_way_ = 0;
};

}  // namespace storpool::env::nvme
