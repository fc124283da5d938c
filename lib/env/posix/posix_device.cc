#include "lib/env/posix/posix_device.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <bit>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"

namespace storpool::env {
namespace {

static_assert(sizeof(iocb) <= sizeof(DeviceIo::scratch));
// Slices are given to the kernel as they are.
static_assert(sizeof(IoSlice) == sizeof(iovec));
static_assert(offsetof(IoSlice, data) == offsetof(iovec, iov_base));
static_assert(offsetof(IoSlice, size_bytes) == offsetof(iovec, iov_len));

// The head of the completion ring that the kernel shares with us (fs/aio.c, struct aio_ring); the
// events follow it.
struct Ring {
  uint32_t id;
  uint32_t size;
  uint32_t head;  // ours
  uint32_t tail;  // the kernel's
  uint32_t magic;
  uint32_t compatible_features;
  uint32_t incompatible_features;
  uint32_t header_bytes;
};
static_assert(sizeof(Ring) == 32);
constexpr uint32_t kRingMagic = 0xa10a10a1;

constexpr Duration kRetryDelay = Duration::Millis(5);
constexpr int kAttemptsMax = 1000;

iocb* Control(DeviceIo* io) { return reinterpret_cast<iocb*>(io->scratch); }

uint64_t SizeOf(const DeviceIo& io) {
  uint64_t size = 0;
  for (const IoSlice& slice : io.slices) size += slice.size_bytes;
  return size;
}

bool IsFlush(const iocb* control) { return control->aio_lio_opcode == IO_CMD_FDSYNC; }

void SetTransfer(iocb* control, bool write, std::span<const IoSlice> slices) {
  if (slices.size() == 1) {
    control->aio_lio_opcode = write ? IO_CMD_PWRITE : IO_CMD_PREAD;
    control->u.c.buf = slices[0].data;
    control->u.c.nbytes = slices[0].size_bytes;
  } else {
    control->aio_lio_opcode = write ? IO_CMD_PWRITEV : IO_CMD_PREADV;
    control->u.c.buf = const_cast<IoSlice*>(slices.data());
    control->u.c.nbytes = slices.size();
  }
}

std::vector<IoSlice> SlicesAfter(std::span<const IoSlice> slices, uint64_t skip_bytes) {
  std::vector<IoSlice> rest;
  for (const IoSlice& slice : slices) {
    const size_t skipped = std::min<uint64_t>(skip_bytes, slice.size_bytes);
    skip_bytes -= skipped;
    if (skipped < slice.size_bytes)
      rest.push_back({slice.data + skipped, slice.size_bytes - skipped});
  }
  return rest;
}

// The same request for io_uring.
void Translate(const iocb& control, io_uring_sqe& entry) {
  entry.fd = control.aio_fildes;
  entry.user_data = std::bit_cast<uint64_t>(control.data);
  if (IsFlush(&control)) {
    entry.opcode = IORING_OP_FSYNC;
    entry.fsync_flags = IORING_FSYNC_DATASYNC;
    return;
  }
  const int what = control.aio_lio_opcode;
  entry.opcode = what == IO_CMD_PREAD    ? IORING_OP_READ
                 : what == IO_CMD_PWRITE ? IORING_OP_WRITE
                 : what == IO_CMD_PREADV ? IORING_OP_READV
                                         : IORING_OP_WRITEV;
  entry.addr = std::bit_cast<uint64_t>(control.u.c.buf);
  entry.len = static_cast<uint32_t>(control.u.c.nbytes);
  entry.off = static_cast<uint64_t>(control.u.c.offset);
  entry.rw_flags = control.aio_rw_flags;
}

}  // namespace

absl::StatusOr<std::unique_ptr<PosixDevice>> PosixDevice::Open(PosixReactor& reactor,
                                                               const std::string& place,
                                                               const Options& options) {
  return Over(reactor, place, OpenDisk(place, options.disk), options);
}

absl::StatusOr<std::unique_ptr<PosixDevice>> PosixDevice::Over(
    PosixReactor& reactor, const std::string& place, const absl::StatusOr<OpenedDisk>& disk,
    const Options& options) {
  if (!disk.ok()) return disk.status();
  std::unique_ptr<PosixDevice> device(new PosixDevice(reactor, place, *disk, options));
  try {
    SP_RETURN_IF_ERROR(device->Start());
  } catch (const std::system_error& error) {
    return absl::ErrnoToStatus(error.code().value(), place + ": cannot start a thread");
  }
  return device;
}

PosixDevice::PosixDevice(PosixReactor& reactor, std::string path, const OpenedDisk& disk,
                         const Options& options)
    : reactor_(reactor),
      path_(std::move(path)),
      disk_(disk),
      options_(options),
      event_fd_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)),
      next_turn_(reactor, [this] { reactor_.Schedule(Phase::kSubmit, this); }),
      retry_timer_(reactor, [this] {
        for (DeviceIo* io : std::exchange(delayed_, {})) Enqueue(io);
      }) {
  queued_.reserve(kUnderWayMax);
}

absl::Status PosixDevice::Start() {
  if (event_fd_ < 0) return absl::ErrnoToStatus(EMFILE, path_);
  // Edge-triggered: nobody has to read it.
  reactor_.Watch(event_fd_, EPOLLIN | EPOLLET, this);
  // Not at the first discard, when a process at its thread limit could only abort.
  blocking_ = std::make_unique<BlockingThread>(reactor_);
  if (!disk_.is_memory) {
    thread_ = std::make_unique<SubmitThread>(
        kUnderWayMax, [this](std::span<iocb*> requests) { return SubmitOnThread(requests); });
  }
  if (options_.uses_io_uring) return StartRing();
  const int result = io_setup(options_.kernel_events, &context_);
  if (result == 0) return absl::OkStatus();
  context_ = nullptr;
  return absl::ErrnoToStatus(
      -result, absl::StrCat(path_, ": io_setup; raise fs.aio-max-nr if the system has run out"));
}

// io_uring hands each request for tmpfs to a thread of its own, unless it is told that the file
// never blocks; then it does it at once, as libaio does.
absl::Status PosixDevice::StartRing() {
  auto ring = IoRing::Open(kUnderWayMax);
  if (!ring.ok()) return ring.status();
  ring_ = *std::move(ring);
  reactor_.Watch(ring_->event_fd(), EPOLLIN | EPOLLET, this);
  if (!disk_.is_memory) {
    auto shared = IoRing::OpenShared(kUnderWayMax);
    if (!shared.ok()) return shared.status();
    thread_ring_ = *std::move(shared);
    reactor_.Watch(thread_ring_->event_fd(), EPOLLIN | EPOLLET, this);
    return absl::OkStatus();
  }
  ring_->Silence();
  if (fcntl(disk_.fd, F_SETFL, O_DIRECT | O_NONBLOCK) == 0) return absl::OkStatus();
  return absl::ErrnoToStatus(errno, path_);
}

PosixDevice::~PosixDevice() {
  blocking_.reset();
  reactor_.Unschedule(this);
  if (event_fd_ >= 0) reactor_.Unwatch(event_fd_, this);
  if (ring_ != nullptr) reactor_.Unwatch(ring_->event_fd(), this);
  if (thread_ring_ != nullptr) reactor_.Unwatch(thread_ring_->event_fd(), this);
  // Before the thread ends: the requests of its ring complete on it.
  while (ring_ != nullptr && under_way_ > 0) {
    ring_->Enter(0);
    for (IoRing::Answer answer; TakeAnswer(answer);) --under_way_;
    if (under_way_ > 0) usleep(1000);
  }
  thread_.reset();
  if (context_ != nullptr) io_destroy(context_);  // waits for what is under way
  close(event_fd_);
  close(disk_.fd);
}

Device::Counters PosixDevice::counters() const {
  Counters all = counters_;
  if (thread_ != nullptr) all.short_submits += thread_->short_submits();
  return all;
}

void PosixDevice::Queue(DeviceIo* io) {
  if (io->op == DeviceIo::Op::kDiscard) return Discard(io);
  if (io->op == DeviceIo::Op::kFlush) {
    PrepareFlush(io);
  } else {
    Prepare(io);
  }
  Enqueue(io);
}

void PosixDevice::Enqueue(DeviceIo* io) {
  queued_.push_back(Control(io));
  SubmitSoon();
}

// A request in memory ends while it is submitted. If its end asks for the next one, and that in the
// same turn for another, whoever reads a lot (cleaning, a scan) keeps everybody else waiting.
void PosixDevice::SubmitSoon() {
  if (in_phase_ && disk_.is_memory) {
    if (!next_turn_.active()) next_turn_.StartIn(Duration());
  } else {
    reactor_.Schedule(Phase::kSubmit, this);
  }
}

void PosixDevice::Prepare(DeviceIo* io) {
  iocb* control = Control(io);
  std::memset(control, 0, sizeof *control);
  const bool write = io->op == DeviceIo::Op::kWrite;
  control->data = io;
  control->aio_fildes = disk_.fd;
  control->u.c.offset = static_cast<long long>(disk_.offset_bytes + io->offset_bytes);
  SetTransfer(control, write, io->slices);
  const uint64_t size = SizeOf(*io);
  const bool is_block_read = !write && control->u.c.offset % kBlockBytes + size <= kBlockBytes;
  if (uses_nowait_ &&
      (disk_.is_block_device ||
       (is_block_read && IsExtentCached(disk_, disk_.offset_bytes + io->offset_bytes)))) {
    control->aio_rw_flags = RWF_NOWAIT;
  }
  const bool flushed = write && io->durable && disk_.info.volatile_cache;
  if (flushed && options_.flush_by == FlushBy::kDsyncWrite) {
    control->aio_rw_flags |= RWF_DSYNC;
    ++counters_.flushes;
  }
  if (!disk_.is_memory) io_set_eventfd(control, event_fd_);
  if (!write) ++reads_unanswered_;
  ++(write ? counters_.writes : counters_.reads);
  (write ? counters_.bytes_written : counters_.bytes_read) += size;
}

void PosixDevice::PrepareFlush(DeviceIo* io) {
  iocb* control = Control(io);
  std::memset(control, 0, sizeof *control);
  control->data = io;
  control->aio_fildes = disk_.fd;
  control->aio_lio_opcode = IO_CMD_FDSYNC;
  io_set_eventfd(control, event_fd_);
  ++counters_.flushes;
}

// Writes that have ended are told before the phases: so their reports leave with the forwards of
// this turn, and the batch that has waited for them goes to the drive in this turn, too. Not beside
// reads: the drive would stand idle while their answers are sent.
void PosixDevice::OnEvents(uint32_t) {
  if (ring_ == nullptr && reads_unanswered_ == 0) {
    reactor_.OnWritesEnded();
    return Reap();
  }
  ring_has_news_ = true;
  reactor_.Schedule(Phase::kSubmit, this);
}

void PosixDevice::OnPhase(Phase) {
  in_phase_ = true;
  const size_t count = HandToThread(std::min<size_t>(queued_.size(), kUnderWayMax - under_way_));
  if (ring_ == nullptr) {
    SubmitToContext(count);
    Reap();
  } else {
    SubmitToRing(count);
    ReapRings();
  }
  in_phase_ = false;
}

// Takes what may sleep out of the first `count` queued requests; returns how many of them remain.
// While the thread waits for the drive's queue it gets everything, so that it is not overtaken.
size_t PosixDevice::HandToThread(size_t count) {
  if (thread_ == nullptr) return count;
  const bool is_congested = !thread_->idle();
  size_t kept = 0;
  for (iocb* control : std::span(queued_).first(count)) {
    if (!is_congested && (control->aio_rw_flags & RWF_NOWAIT) != 0) {
      queued_[kept++] = control;
      continue;
    }
    control->aio_rw_flags &= ~RWF_NOWAIT;
    if (thread_ring_ != nullptr) Translate(*control, thread_ring_->Queue());
    thread_->Push(control);
    ++under_way_;
  }
  if (kept == count) return kept;
  queued_.erase(queued_.begin() + static_cast<ptrdiff_t>(kept),
                queued_.begin() + static_cast<ptrdiff_t>(count));
  if (thread_ring_ != nullptr) thread_ring_->HandOver();
  thread_->Wake();
  ++thread_wakeups_;
  ++counters_.submits;
  ++reactor_.counters().io_submits;
  return kept;
}

size_t PosixDevice::SubmitOnThread(std::span<iocb*> requests) {
  if (thread_ring_ != nullptr) return thread_ring_->Submit(requests.size());
  const int taken = io_submit(context_, std::ssize(requests), requests.data());
  if (taken >= 0) return static_cast<size_t>(taken);
  if (taken == -EAGAIN || taken == -EINTR) return 0;
  reactor_.Post([this, alive = std::weak_ptr(alive_), refused = requests.front(), taken] {
    if (alive.expired()) return;
    --under_way_;
    SubmitSoon();
    Ended(static_cast<DeviceIo*>(refused->data), taken);
  });
  return 1;
}

void PosixDevice::SubmitToContext(size_t count) {
  for (auto left = static_cast<int>(count); left > 0;) {
    const int taken = io_submit(context_, left, queued_.data());
    ++counters_.submits;
    ++reactor_.counters().io_submits;
    if (taken < left) ++counters_.short_submits;
    if (taken == -EAGAIN || taken == -EINTR) return;  // Reap asks for another attempt
    if (taken < 0) {
      auto* refused = static_cast<DeviceIo*>(queued_.front()->data);
      queued_.erase(queued_.begin());
      --left;
      Ended(refused, taken);
      continue;
    }
    for (int i = 0; i < taken; ++i) {
      if ((queued_[i]->u.c.flags & 1) == 0) ++silent_under_way_;
    }
    queued_.erase(queued_.begin(), queued_.begin() + taken);
    under_way_ += taken;
    left -= taken;
  }
}

// One call submits, and lets the kernel say what has ended.
void PosixDevice::SubmitToRing(size_t count) {
  for (const iocb* control : std::span(queued_).first(count)) Translate(*control, ring_->Queue());
  queued_.erase(queued_.begin(), queued_.begin() + static_cast<ptrdiff_t>(count));
  under_way_ += static_cast<int>(count);
  const auto awaited = static_cast<uint32_t>(disk_.is_memory ? under_way_ : 0);
  if (!std::exchange(ring_has_news_, false) && ring_->idle() && awaited == 0) return;
  ring_->Enter(awaited);
  counters_.submits += count > 0;
  ++(count > 0 ? reactor_.counters().io_submits : reactor_.counters().io_getevents);
  if (!ring_->idle()) ++counters_.short_submits;
}

bool PosixDevice::TakeAnswer(IoRing::Answer& answer) {
  return ring_->Take(answer) || (thread_ring_ != nullptr && thread_ring_->Take(answer));
}

void PosixDevice::ReapRings() {
  for (IoRing::Answer answer; TakeAnswer(answer);) {
    --under_way_;
    ++reactor_.counters().io_done;
    Ended(std::bit_cast<DeviceIo*>(answer.tag), answer.result);
  }
  // More room in the queue, or a signal has ended the wait for a ring that is silent.
  if ((!queued_.empty() && under_way_ < kUnderWayMax) || (disk_.is_memory && under_way_ > 0)) {
    SubmitSoon();
  }
}

void PosixDevice::Reap() {
  auto* ring = reinterpret_cast<Ring*>(context_);
  SP_CHECK(ring->magic == kRingMagic && ring->incompatible_features == 0);
  const auto* events = reinterpret_cast<const io_event*>(ring + 1);
  // Only we move the head. The kernel publishes an event before it moves the tail.
  const std::atomic_ref<uint32_t> tail(ring->tail);
  const std::atomic_ref<uint32_t> head(ring->head);
  uint32_t at = head.load(std::memory_order_relaxed);
  while (at != tail.load(std::memory_order_acquire)) {
    const io_event event = events[at];
    at = at + 1 == ring->size ? 0 : at + 1;
    head.store(at, std::memory_order_release);
    --under_way_;
    ++reactor_.counters().io_done;
    auto* control = reinterpret_cast<iocb*>(event.obj);
    if ((control->u.c.flags & 1) == 0) --silent_under_way_;
    Ended(static_cast<DeviceIo*>(event.data), static_cast<int64_t>(event.res));
  }
  // More room in the queue, or a request that should have ended and signals nothing.
  if (!queued_.empty() || silent_under_way_ > 0) {
    if (under_way_ < kUnderWayMax) SubmitSoon();
  }
}

void PosixDevice::Ended(DeviceIo* io, int64_t result) {
  const bool flush = IsFlush(Control(io));
  if (result < 0) return OnError(io, static_cast<int>(-result));
  const auto retry = retries_.find(io);
  const uint64_t done_bytes =
      static_cast<uint64_t>(result) + (retry == retries_.end() ? 0 : retry->second.done_bytes);
  if (!flush && done_bytes != SizeOf(*io)) return OnShortTransfer(io, done_bytes);
  const bool flush_it = !flush && io->op == DeviceIo::Op::kWrite && io->durable &&
                        disk_.info.volatile_cache && options_.flush_by == FlushBy::kFdsync;
  if (!flush_it) return Finish(io, absl::OkStatus());
  PrepareFlush(io);
  Enqueue(io);
}

void PosixDevice::OnError(DeviceIo* io, int error) {
  iocb* control = Control(io);
  if ((control->aio_rw_flags & RWF_NOWAIT) != 0 && (error == EAGAIN || error == EOPNOTSUPP)) {
    if (error == EOPNOTSUPP) uses_nowait_ = false;
    control->aio_rw_flags &= ~RWF_NOWAIT;
    return Enqueue(io);
  }
  const bool is_transient = error == EAGAIN || error == EINTR;
  if (!is_transient || ++retries_[io].attempts == kAttemptsMax)
    return Finish(io, Failure(*io, error));
  delayed_.push_back(io);
  if (!retry_timer_.active()) retry_timer_.StartIn(kRetryDelay);
}

// The rest either succeeds or fails with the real cause, such as a full file system.
void PosixDevice::OnShortTransfer(DeviceIo* io, uint64_t done_bytes) {
  Retry& retry = retries_[io];
  const uint64_t aligned_bytes = done_bytes - done_bytes % disk_.info.logical_sector_bytes;
  if (aligned_bytes == retry.done_bytes) {
    return Finish(io, Failure(*io, absl::StrCat("only ", done_bytes, " bytes were done"),
                              absl::StatusCode::kDataLoss));
  }
  Control(io)->u.c.offset += static_cast<long long>(aligned_bytes - retry.done_bytes);
  retry.done_bytes = aligned_bytes;
  retry.rest = SlicesAfter(io->slices, aligned_bytes);
  SetTransfer(Control(io), io->op == DeviceIo::Op::kWrite, retry.rest);
  Enqueue(io);
}

void PosixDevice::Finish(DeviceIo* io, const absl::Status& status) {
  if (!retries_.empty()) retries_.erase(io);
  if (io->op == DeviceIo::Op::kRead) --reads_unanswered_;
  io->OnDone(status);
}

absl::Status PosixDevice::Failure(const DeviceIo& io, int error) const {
  if (error == ENOSPC || error == EDQUOT) {
    return Failure(io, std::strerror(error), absl::StatusCode::kResourceExhausted);
  }
  // A sector that cannot be read, as against a disk that is gone.
  const bool medium = error == EIO || error == ENODATA || error == EILSEQ;
  const bool read = io.op == DeviceIo::Op::kRead;
  return Failure(io, std::strerror(error),
                 read && !medium ? absl::StatusCode::kUnavailable : absl::StatusCode::kDataLoss);
}

absl::Status PosixDevice::Failure(const DeviceIo& io, const std::string& why,
                                  absl::StatusCode code) const {
  static constexpr const char* kNames[] = {"read", "write", "flush", "discard"};
  const uint64_t size = io.op == DeviceIo::Op::kDiscard ? io.discard_bytes : SizeOf(io);
  return absl::Status(code, absl::StrCat("disk ", path_, ": ", kNames[static_cast<int>(io.op)],
                                         " of ", size, " bytes at ", io.offset_bytes, ": ", why));
}

void PosixDevice::Discard(DeviceIo* io) {
  ++counters_.discards;
  auto error = std::make_shared<int>(0);
  auto work = [fd = disk_.fd, block = disk_.is_block_device, error,
               offset = disk_.offset_bytes + io->offset_bytes, size = io->discard_bytes] {
    uint64_t range[2] = {offset, size};
    const int result = block ? ioctl(fd, BLKDISCARD, range)
                             : fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                         static_cast<off_t>(offset), static_cast<off_t>(size));
    if (result != 0) *error = errno;
  };
  auto done = [this, io, error] {
    io->OnDone(*error == 0 ? absl::OkStatus() : Failure(*io, *error));
  };
  blocking_->Run(std::move(work), std::move(done));
}

}  // namespace storpool::env
