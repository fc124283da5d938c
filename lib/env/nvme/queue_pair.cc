#include "lib/env/nvme/queue_pair.h"

#include <atomic>
#include <utility>

namespace storpool::env::nvme {
namespace {

// A page of commands, one of completions, for each slot the list of its pages, then the slots.
constexpr size_t kPagesPerSlot = kSlotBytes / kPageBytes;
constexpr size_t kListsAt = size_t{2} * kPageBytes;
constexpr size_t kDataAt = kListsAt + QueuePair::kEntries * kPagesPerSlot * sizeof(uint64_t);
static_assert(QueuePair::kEntries * sizeof(Command) <= kPageBytes && kDataAt % kPageBytes == 0);

// Orders memory accesses as the drive sees them. On arm64 the fences of C++ cover only the inner
// shareable domain, that of the processors. x86 keeps loads in order, and stores behind all else.
void DeviceBarrier() {
#if defined(__aarch64__)
  asm volatile("dmb osh" ::: "memory");
#elif defined(__x86_64__)
  std::atomic_signal_fence(std::memory_order_seq_cst);
#else
  std::atomic_thread_fence(std::memory_order_seq_cst);
#endif
}

}  // namespace

size_t QueuePair::BytesFor(uint32_t slots) { return kDataAt + size_t{slots} * kSlotBytes; }

QueuePair::QueuePair(std::unique_ptr<Mapping> memory, uint64_t address, uint32_t slots)
    : memory_(std::move(memory)), address_(address) {
  for (uint32_t slot = 0; slot < slots; ++slot) {
    for (size_t page = 1; page < kPagesPerSlot; ++page) {
      ListOf(slot)[page - 1] = AddressOf(DataOf(slot) + page * kPageBytes);
    }
  }
}

void QueuePair::SetBells(volatile uint32_t* of_commands, volatile uint32_t* of_completions) {
  command_bell_ = of_commands;
  completion_bell_ = of_completions;
}

uint64_t QueuePair::AddressOf(const void* at) const {
  return address_ + (static_cast<const uint8_t*>(at) - memory_->data());
}

uint64_t* QueuePair::ListOf(uint32_t slot) const {
  return reinterpret_cast<uint64_t*>(memory_->data() + kListsAt) + slot * kPagesPerSlot;
}

uint8_t* QueuePair::DataOf(uint32_t slot) const {
  return memory_->data() + kDataAt + size_t{slot} * kSlotBytes;
}

void QueuePair::Push(uint32_t slot, Command command, uint32_t size_bytes) {
  command.id = static_cast<uint16_t>(slot);
  if (size_bytes > 0) command.data = AddressOf(DataOf(slot));
  if (size_bytes > kPageBytes) {
    command.more_data = size_bytes > 2 * kPageBytes ? AddressOf(ListOf(slot)) : ListOf(slot)[0];
  }
  reinterpret_cast<Command*>(memory_->data())[tail_] = command;
  tail_ = (tail_ + 1) % kEntries;
  ++under_way_;
}

void QueuePair::Ring() {
  if (std::exchange(rung_tail_, tail_) == tail_) return;
  DeviceBarrier();  // The commands come before the bell.
  *command_bell_ = tail_;
}

std::optional<Completion> QueuePair::Take() {
  Completion& next = reinterpret_cast<Completion*>(memory_->data() + kPageBytes)[head_];
  if ((std::atomic_ref(next.status).load(std::memory_order_acquire) & 1) != round_) {
    if (std::exchange(rung_head_, head_) != head_) {
      DeviceBarrier();  // Entries are read before the drive may reuse them.
      *completion_bell_ = head_;
    }
    return std::nullopt;
  }
  DeviceBarrier();  // The phase bit is read before the entry and its data.
  head_ = (head_ + 1) % kEntries;
  if (head_ == 0) round_ ^= 1;
  --under_way_;
  return next;
}

}  // namespace storpool::env::nvme
