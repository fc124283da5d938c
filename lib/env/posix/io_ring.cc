#include "lib/env/posix/io_ring.h"

#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/syscall.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "lib/base/check.h"

namespace storpool::env {
namespace {

std::atomic<uint32_t>* Word(void* rings, uint32_t offset) {
  return reinterpret_cast<std::atomic<uint32_t>*>(static_cast<uint8_t*>(rings) + offset);
}

// Returns the number of requests that the kernel has taken.
uint32_t EnterRing(int ring, size_t requests, uint32_t answers) {
  const long taken =
      syscall(__NR_io_uring_enter, ring, requests, answers, IORING_ENTER_GETEVENTS, nullptr, 0);
  SP_CHECK(taken >= 0 || errno == EINTR || errno == EAGAIN || errno == EBUSY || errno == ENOMEM);
  return static_cast<uint32_t>(std::max(taken, 0L));
}

}  // namespace

absl::StatusOr<std::unique_ptr<IoRing>> IoRing::Open(uint32_t entries, bool long_answers) {
  return SetUp(entries, IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN |
                            IORING_SETUP_TASKRUN_FLAG | (long_answers ? IORING_SETUP_CQE32 : 0));
}

absl::StatusOr<std::unique_ptr<IoRing>> IoRing::OpenShared(uint32_t entries) {
  return SetUp(entries, 0);
}

absl::StatusOr<std::unique_ptr<IoRing>> IoRing::SetUp(uint32_t entries, uint32_t flags) {
  io_uring_params params = {};
  params.flags = IORING_SETUP_SQE128 | flags;
  const long ring = syscall(__NR_io_uring_setup, entries, &params);
  if (ring < 0) {
    return absl::ErrnoToStatus(errno,
                               "io_uring is unavailable; check the sysctl kernel.io_uring_disabled "
                               "and any seccomp filter");
  }
  std::unique_ptr<IoRing> made(
      new IoRing(static_cast<int>(ring), eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)));
  SP_RETURN_IF_ERROR(made->Map(params));
  return made;
}

absl::Status IoRing::Map(const io_uring_params& params) {
  const int event = event_.fd();
  if (event < 0 ||
      syscall(__NR_io_uring_register, ring_.fd(), IORING_REGISTER_EVENTFD, &event, 1) != 0) {
    return absl::ErrnoToStatus(errno, "the event of an io_uring");
  }
  const auto map = [this](Mapping& mapping, size_t size_bytes, off_t offset) {
    void* at = mmap(nullptr, size_bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_POPULATE,
                    ring_.fd(), offset);
    if (at == MAP_FAILED) return false;
    mapping = {at, size_bytes};
    return true;
  };
  // Both rings are in one mapping, since Linux 5.4.
  answer_stride_ = (params.flags & IORING_SETUP_CQE32) != 0 ? 2 : 1;
  const size_t rings_bytes =
      std::max(params.cq_off.cqes + params.cq_entries * answer_stride_ * sizeof(io_uring_cqe),
               params.sq_off.array + params.sq_entries * sizeof(uint32_t));
  if (!map(rings_, rings_bytes, IORING_OFF_SQ_RING) ||
      !map(entries_, params.sq_entries * kEntryBytes, IORING_OFF_SQES)) {
    return absl::ErrnoToStatus(errno, "the memory of an io_uring");
  }
  queue_tail_ = Word(rings_.at, params.sq_off.tail);
  queue_flags_ = Word(rings_.at, params.sq_off.flags);
  queue_mask_ = params.sq_entries - 1;
  answers_head_ = Word(rings_.at, params.cq_off.head);
  answers_tail_ = Word(rings_.at, params.cq_off.tail);
  answers_flags_ = Word(rings_.at, params.cq_off.flags);
  answers_mask_ = params.cq_entries - 1;
  answers_ = reinterpret_cast<const io_uring_cqe*>(Word(rings_.at, params.cq_off.cqes));
  auto* order = reinterpret_cast<uint32_t*>(Word(rings_.at, params.sq_off.array));
  for (uint32_t i = 0; i < params.sq_entries; ++i) order[i] = i;
  return absl::OkStatus();
}

IoRing::~IoRing() {
  for (const Mapping& mapping : {rings_, entries_}) {
    if (mapping.at != nullptr) munmap(mapping.at, mapping.size_bytes);
  }
}

// The kernel looks at it in Enter, not before.
io_uring_sqe& IoRing::Queue() {
  SP_CHECK(queued_ <= queue_mask_);
  const uint32_t tail = queue_tail_->load(std::memory_order_relaxed);
  auto* entry = reinterpret_cast<io_uring_sqe*>(static_cast<uint8_t*>(entries_.at) +
                                                (tail & queue_mask_) * kEntryBytes);
  std::memset(static_cast<void*>(entry), 0, kEntryBytes);
  queue_tail_->store(tail + 1, std::memory_order_release);
  ++queued_;
  return *entry;
}

void IoRing::Queue(int file, uint32_t operation, const void* body, size_t size_bytes,
                   uint64_t tag) {
  io_uring_sqe& entry = Queue();
  entry.opcode = IORING_OP_URING_CMD;
  entry.fd = file;
  entry.cmd_op = operation;
  entry.user_data = tag;
  std::memcpy(entry.cmd, body, size_bytes);
}

void IoRing::Silence() { answers_flags_->fetch_or(IORING_CQ_EVENTFD_DISABLED); }

// Newer kernels do only so much work in one call, and give no event for the rest: requests that
// have ended would wait for ever. Their flag tells of it, but may be left standing when nothing is
// there, so it is believed only as often as there can be requests.
void IoRing::Enter(uint32_t answers) {
  for (uint32_t calls = 0; calls <= queue_mask_; ++calls) {
    queued_ -= EnterRing(ring_.fd(), queued_, answers);
    if ((queue_flags_->load(std::memory_order_acquire) & IORING_SQ_TASKRUN) == 0) break;
  }
  // The kernel stops at a request that it refuses, and when it lacks memory.
  if (queued_ > 0) eventfd_write(event_.fd(), 1);
}

size_t IoRing::Submit(size_t count) const { return EnterRing(ring_.fd(), count, 0); }

bool IoRing::Take(Answer& answer) {
  const uint32_t head = answers_head_->load(std::memory_order_relaxed);
  if (head == answers_tail_->load(std::memory_order_acquire)) return false;
  const io_uring_cqe& entry = answers_[(head & answers_mask_) * answer_stride_];
  answer = {entry.user_data, entry.res};
  answers_head_->store(head + 1, std::memory_order_release);
  return true;
}

}  // namespace storpool::env
