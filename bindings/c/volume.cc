// The requests of an open volume, as storpool.h describes them.
#include "bindings/c/volume.h"

#include <poll.h>
#include <sys/epoll.h>

#include <algorithm>
#include <array>
#include <climits>
#include <condition_variable>
#include <mutex>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "bindings/c/cluster.h"
#include "bindings/c/errors.h"
#include "bindings/c/extent_merger.h"
#include "bindings/c/requests.h"
#include "bindings/c/storpool.h"
#include "lib/base/limits.h"

using storpool::Duration;
using storpool::block::BlockOp;
using storpool::capi::Access;
using storpool::capi::Missing;
using storpool::capi::Report;
using storpool::capi::Wanted;

namespace {

constexpr int64_t kNoLimitMs = int64_t{365} * 86'400'000;

// Any thread. SP_OK: done will be called.
int Submit(sp_volume* volume, const Wanted& wanted) {
  if (volume == nullptr) return Missing("volume");
  if (storpool::capi::IsForked()) return Report(storpool::capi::ForkedError());
  sp_cluster& cluster = volume->cluster;
  const auto invalid = [&](const char* what) {
    return cluster.Failed(SP_EINVAL, absl::StrCat("volume ", volume->name, ": ", what));
  };
  const bool copies = wanted.op == BlockOp::kRead || wanted.op == BlockOp::kWrite;
  if (wanted.done == nullptr) return invalid("the request has no callback");
  if (copies && wanted.memory == nullptr && wanted.buffers.empty()) {
    return invalid("the request has no buffer");
  }
  if (wanted.op != BlockOp::kFlush &&
      (wanted.size_bytes == 0 || wanted.size_bytes % storpool::kSectorBytes != 0 ||
       wanted.offset_bytes % storpool::kSectorBytes != 0)) {
    return invalid("offset and size must be multiples of 512, and size must not be 0");
  }
  const bool changes = wanted.op != BlockOp::kRead && wanted.op != BlockOp::kFlush &&
                       wanted.op != BlockOp::kBlockStatus;
  if (changes && volume->access == Access::kReadOnly) {
    return cluster.Failed(SP_EACCES,
                          absl::StrCat("volume ", volume->name, " was opened for reading only"));
  }
  if (!cluster.requests().Submit(volume->target, wanted)) {
    return cluster.Failed(SP_EUNAVAILABLE,
                          absl::StrCat("volume ", volume->name, " is being closed"));
  }
  return SP_OK;
}

// A thread that waits for its request.
struct Waiting {
  std::mutex mutex;
  std::condition_variable changed;
  bool ended = false;
  int error = SP_OK;
  std::string message;
};

void EndWaiting(void* context, int error, const char* message) {
  auto* waiting = static_cast<Waiting*>(context);
  // Notified below the lock: the waiter frees it when it has seen the end.
  const std::lock_guard lock(waiting->mutex);
  waiting->ended = true;
  waiting->error = error;
  waiting->message = message;
  waiting->changed.notify_one();
}

int SubmitAndWait(sp_volume* volume, Wanted wanted) {
  if (volume == nullptr) return Missing("volume");
  if (const int why = volume->cluster.WhyNotWait(); why != SP_OK) return why;
  Waiting waiting;
  wanted.done = EndWaiting;
  wanted.context = &waiting;
  const int refused = Submit(volume, wanted);
  if (refused != SP_OK) return refused;
  const auto has_ended = [&waiting] {
    const std::lock_guard lock(waiting.mutex);
    return waiting.ended;
  };
  while (volume->cluster.caller_drives() && !has_ended()) {
    volume->cluster.requests().Drive(Duration::Millis(kNoLimitMs), has_ended);
  }
  std::unique_lock lock(waiting.mutex);
  waiting.changed.wait(lock, [&waiting] { return waiting.ended; });
  if (waiting.error == SP_OK) return SP_OK;
  return volume->cluster.Failed(waiting.error, waiting.message);
}

Wanted Reads(void* buffer, size_t size, uint64_t offset) {
  return {BlockOp::kRead, static_cast<uint8_t*>(buffer), size, offset};
}

// Of a write's memory, bytes are only read.
Wanted Writes(const void* buffer, size_t size, uint64_t offset) {
  return {BlockOp::kWrite, static_cast<uint8_t*>(const_cast<void*>(buffer)), size, offset};
}

Wanted Clears(BlockOp op, uint64_t size, uint64_t offset) { return {op, nullptr, size, offset}; }

// An invalid list gives a request without a buffer, which Submit refuses.
Wanted Vectored(BlockOp op, const iovec* buffers, int count, uint64_t offset) {
  Wanted wanted = {op, nullptr, 0, offset};
  if (buffers == nullptr || count <= 0) return wanted;
  const std::span<const iovec> list(buffers, count);
  for (const iovec& buffer : list) {
    if (buffer.iov_base == nullptr && buffer.iov_len > 0) return wanted;
    if (__builtin_add_overflow(wanted.size_bytes, buffer.iov_len, &wanted.size_bytes))
      return wanted;
  }
  if (count == 1) {
    wanted.memory = static_cast<uint8_t*>(buffers->iov_base);
  } else {
    wanted.buffers = list;
  }
  return wanted;
}

int SubmitAsync(sp_volume* volume, Wanted wanted, sp_done done, void* context) {
  wanted.done = done;
  wanted.context = context;
  wanted.polled = volume != nullptr && volume->target.ready.fd() >= 0;
  return Submit(volume, wanted);
}

int CheckPolled(const sp_volume* volume) {
  if (volume == nullptr) return Missing("volume");
  if (storpool::capi::IsForked()) return Report(storpool::capi::ForkedError());
  if (volume->target.ready.fd() >= 0) return SP_OK;
  return volume->cluster.Failed(SP_EINVAL,
                                "volume " + volume->name + " was not opened for polling");
}

// A new epoll descriptor, or -1.
int WatchAll(std::initializer_list<int> descriptors) {
  storpool::env::Descriptor epoll(epoll_create1(EPOLL_CLOEXEC));
  for (const int fd : descriptors) {
    epoll_event event = {.events = EPOLLIN, .data = {}};
    if (epoll_ctl(epoll.fd(), EPOLL_CTL_ADD, fd, &event) != 0) return -1;
  }
  return epoll.Release();
}

int DriveAndPoll(sp_volume& volume, int64_t timeout_ms) {
  storpool::capi::Requests& requests = volume.cluster.requests();
  requests.DriveForPoll(
      volume.target,
      Duration::Millis(timeout_ms < 0 ? kNoLimitMs : std::min(timeout_ms, kNoLimitMs)));
  const int count = requests.Poll(volume.target);
  if (count > 0) requests.Flush();  // what the callbacks have submitted
  return count;
}

int WaitAndPoll(sp_volume& volume, int64_t timeout_ms) {
  const int count = volume.cluster.requests().Poll(volume.target);
  if (count > 0 || timeout_ms == 0) return count;
  pollfd ready = {volume.target.ready.fd(), POLLIN, 0};
  poll(&ready, 1, static_cast<int>(std::clamp<int64_t>(timeout_ms, -1, INT_MAX)));
  return volume.cluster.requests().Poll(volume.target);
}

}  // namespace

// ---- storpool.h ---------------------------------------------------------------------------------

uint64_t sp_volume_size(const sp_volume* volume) {
  if (volume == nullptr || storpool::capi::IsForked()) return 0;
  const auto size_now = [volume] { return volume->target.device->info().size_bytes; };
  if (volume->cluster.OnOwnThread()) return size_now();
  uint64_t size_bytes = 0;
  const auto ask = [&] { size_bytes = size_now(); };
  if (!volume->cluster.client()->TryRun(ask)) volume->cluster.client()->Run(ask);
  return size_bytes;
}

int sp_read(sp_volume* volume, void* buffer, size_t size, uint64_t offset) {
  return SubmitAndWait(volume, Reads(buffer, size, offset));
}

int sp_write(sp_volume* volume, const void* buffer, size_t size, uint64_t offset) {
  return SubmitAndWait(volume, Writes(buffer, size, offset));
}

int sp_trim(sp_volume* volume, uint64_t size, uint64_t offset) {
  return SubmitAndWait(volume, Clears(BlockOp::kTrim, size, offset));
}

int sp_write_zeroes(sp_volume* volume, uint64_t size, uint64_t offset) {
  return SubmitAndWait(volume, Clears(BlockOp::kWriteZeroes, size, offset));
}

int sp_flush(sp_volume* volume) { return SubmitAndWait(volume, Clears(BlockOp::kFlush, 0, 0)); }

int sp_aio_read(sp_volume* volume, void* buffer, size_t size, uint64_t offset, sp_done done,
                void* context) {
  return SubmitAsync(volume, Reads(buffer, size, offset), done, context);
}

int sp_aio_write(sp_volume* volume, const void* buffer, size_t size, uint64_t offset, sp_done done,
                 void* context) {
  return SubmitAsync(volume, Writes(buffer, size, offset), done, context);
}

int sp_aio_trim(sp_volume* volume, uint64_t size, uint64_t offset, sp_done done, void* context) {
  return SubmitAsync(volume, Clears(BlockOp::kTrim, size, offset), done, context);
}

int sp_aio_write_zeroes(sp_volume* volume, uint64_t size, uint64_t offset, sp_done done,
                        void* context) {
  return SubmitAsync(volume, Clears(BlockOp::kWriteZeroes, size, offset), done, context);
}

int sp_aio_flush(sp_volume* volume, sp_done done, void* context) {
  return SubmitAsync(volume, Clears(BlockOp::kFlush, 0, 0), done, context);
}

int sp_readv(sp_volume* volume, const iovec* buffers, int count, uint64_t offset) {
  return SubmitAndWait(volume, Vectored(BlockOp::kRead, buffers, count, offset));
}

int sp_aio_readv(sp_volume* volume, const iovec* buffers, int count, uint64_t offset, sp_done done,
                 void* context) {
  return SubmitAsync(volume, Vectored(BlockOp::kRead, buffers, count, offset), done, context);
}

int sp_writev(sp_volume* volume, const iovec* buffers, int count, uint64_t offset) {
  return SubmitAndWait(volume, Vectored(BlockOp::kWrite, buffers, count, offset));
}

int sp_aio_writev(sp_volume* volume, const iovec* buffers, int count, uint64_t offset, sp_done done,
                  void* context) {
  return SubmitAsync(volume, Vectored(BlockOp::kWrite, buffers, count, offset), done, context);
}

int sp_extents(sp_volume* volume, uint64_t size, uint64_t offset, sp_extent_visitor visit,
               void* context) {
  if (visit == nullptr) return Missing("visit");
  storpool::capi::ExtentMerger merger(visit, context);
  do {
    std::array<storpool::block::Extent, 512> extents;
    Wanted wanted = {BlockOp::kBlockStatus, nullptr, size, offset};
    wanted.extents = extents;
    if (const int error = SubmitAndWait(volume, wanted)) return error;
    for (const auto& [length, is_hole] : extents) {
      if (length == 0) break;
      if (const int stop = is_hole ? merger.Flush() : merger.Add(offset, length)) return stop;
      offset += length;
      size -= length;
    }
  } while (size > 0);
  return merger.Flush();
}

int sp_volume_fd(const sp_volume* volume) {
  if (const int why = CheckPolled(volume); why != SP_OK) return why;
  if (!volume->cluster.caller_drives()) return volume->target.ready.fd();
  std::call_once(volume->has_epoll, [volume] {
    volume->epoll.emplace(
        WatchAll({volume->target.ready.fd(), volume->cluster.client()->descriptor()}));
  });
  if (volume->epoll->fd() >= 0) return volume->epoll->fd();
  return volume->cluster.Failed(
      SP_EUNAVAILABLE, "the process has no free file descriptor to poll; open the volume again");
}

int sp_volume_poll(sp_volume* volume, int64_t timeout_ms) {
  if (const int why = CheckPolled(volume); why != SP_OK) return why;
  if (const int why = volume->cluster.WhyNotWait(); why != SP_OK) return why;
  const int count = volume->cluster.caller_drives() ? DriveAndPoll(*volume, timeout_ms)
                                                    : WaitAndPoll(*volume, timeout_ms);
  if (count > 0 && volume->after_poll) std::exchange(volume->after_poll, nullptr)();
  return count;
}
