// I/O on an open volume or snapshot (volume.h opens one).
//
// Offsets and sizes are in bytes and multiples of 512; multiples of 4096 are fastest. A completed
// write is durable on every serving copy and visible to every client, so there is no flush.
// Requests that overlap in time have no order. During a failover they wait, then succeed. They time
// out only if OpenOptions::io_timeout is set.
#pragma once

#include <storpool/detail.h>
#include <storpool/result.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <new>
#include <ranges>
#include <span>
#include <type_traits>
#include <utility>
#include <vector>

namespace storpool::inline v1 {

struct OpenOptions {
  bool read_only = false;  // snapshots always are
  // Holds the volume's write lock until the device is closed or fenced: opening fails with kBusy if
  // there is another writer, and so do later writers. Other clients can still read.
  bool exclusive = false;
  // Callbacks run in Device::Poll instead of on the library's thread.
  bool polled = false;
  std::chrono::milliseconds timeout = std::chrono::seconds(60);  // for opening; negative: no limit
  std::chrono::milliseconds io_timeout = std::chrono::milliseconds(-1);  // see Device::SetTimeout
  // Reads go to the nearest copy. SP_DIRECT_READS in <storpool.h> says when, and what is promised.
  bool direct_reads = false;
};

struct Extent {
  uint64_t offset = 0;
  uint64_t size = 0;

  bool operator==(const Extent&) const = default;
};

// A string, vector, array or span of char, uint8_t or std::byte.
template <class T>
concept Bytes = std::ranges::contiguous_range<T> && sizeof(std::ranges::range_value_t<T>) == 1;

// Bytes that outlive the call: not a temporary container.
template <class T>
concept BorrowedBytes = Bytes<T> && std::ranges::borrowed_range<T>;

// A callable that takes a Result<> and does not throw, which is moved to the heap for the request.
// Or a pointer to one, which must stay valid until it is called; then nothing is allocated.
template <class T>
concept Completion = std::is_invocable_v<std::remove_pointer_t<T>&, Result<>>;

// Move-only. Thread-safe, except for Close. The destructor closes it; in a callback, once that has
// returned.
class Device {
 public:
  // The current size, which may grow while the device is open.
  uint64_t size() const { return sp_volume_size(native_handle()); }

  // Limits how long requests wait, also those in flight, and so Close; negative: no limit. After
  // one is late, all fail with kTimedOut, and the volume must be opened again. An abandoned write
  // may be done or not, but not later than that. sp_volume_set_timeout has the details.
  Result<> SetTimeout(std::chrono::milliseconds timeout) {
    return detail::Check(sp_volume_set_timeout(native_handle(), timeout.count()));
  }

  // ---- Synchronous I/O ----

  Result<> Read(uint64_t offset, BorrowedBytes auto&& buffer) {
    return detail::Check(sp_read(native_handle(), std::data(buffer), std::size(buffer), offset));
  }
  Result<> Write(uint64_t offset, const Bytes auto& data) {
    return detail::Check(sp_write(native_handle(), std::data(data), std::size(data), offset));
  }
  // The buffers may have any sizes whose sum is a multiple of 512.
  Result<> Read(uint64_t offset, std::span<const iovec> buffers) {
    return detail::Check(sp_readv(native_handle(), buffers.data(), Count(buffers), offset));
  }
  Result<> Write(uint64_t offset, std::span<const iovec> buffers) {
    return detail::Check(sp_writev(native_handle(), buffers.data(), Count(buffers), offset));
  }
  // Frees the range, which then reads as zeroes.
  Result<> Trim(uint64_t offset, uint64_t size) {
    return detail::Check(sp_trim(native_handle(), size, offset));
  }
  // The parts of the range that hold data, in ascending order. The rest reads as zeroes.
  Result<std::vector<Extent>> AllocatedExtents(uint64_t offset, uint64_t size) {
    return detail::Collect<Extent>(ToExtent, sp_extents, native_handle(), size, offset);
  }

  // ---- Asynchronous I/O ----
  //
  //   device.AsyncRead(0, buffer, [](const storpool::Result<>& result) { ... }).value();
  //
  // If the call succeeds, `done` runs exactly once, later; the memory must stay valid until then.
  // Callbacks run one at a time on the connection's thread. They may start more asynchronous
  // requests but must not block; blocking calls of this API return kDeadlock there.

  Result<> AsyncRead(uint64_t offset, BorrowedBytes auto&& buffer, Completion auto done) {
    return detail::Submit(std::move(done), sp_aio_read, native_handle(), std::data(buffer),
                          std::size(buffer), offset);
  }
  Result<> AsyncWrite(uint64_t offset, BorrowedBytes auto&& data, Completion auto done) {
    return detail::Submit(std::move(done), sp_aio_write, native_handle(), std::data(data),
                          std::size(data), offset);
  }
  Result<> AsyncRead(uint64_t offset, std::span<const iovec> buffers, Completion auto done) {
    return detail::Submit(std::move(done), sp_aio_readv, native_handle(), buffers.data(),
                          Count(buffers), offset);
  }
  Result<> AsyncWrite(uint64_t offset, std::span<const iovec> buffers, Completion auto done) {
    return detail::Submit(std::move(done), sp_aio_writev, native_handle(), buffers.data(),
                          Count(buffers), offset);
  }
  Result<> AsyncTrim(uint64_t offset, uint64_t size, Completion auto done) {
    return detail::Submit(std::move(done), sp_aio_trim, native_handle(), size, offset);
  }

  // ---- Event loops, with OpenOptions::polled ----

  // A descriptor that is readable while callbacks wait for Poll; negative if not polled.
  int fd() const { return sp_volume_fd(native_handle()); }
  // Runs the waiting callbacks on this thread, where they may block, and returns their number. If
  // there are none, first waits up to `timeout` (negative: no limit) or for a signal.
  Result<int> Poll(std::chrono::milliseconds timeout = {}) {
    const int count = sp_volume_poll(native_handle(), timeout.count());
    if (count < 0) return detail::LastError(count);
    return count;
  }

  // Waits for the requests in flight and their callbacks, then detaches the volume unless another
  // device of this connection has it open. Later requests fail with kInvalidArgument.
  Result<> Close() {
    Result<> result = detail::Check(sp_volume_close(volume_));
    if (!result && result.error().code() == ErrorCode::kDeadlock) return result;
    volume_ = nullptr;
    connection_.reset();
    return result;
  }

  // For the C API. The device keeps ownership.
  sp_volume* native_handle() const { return volume_; }

  Device(Device&& other) noexcept
      : connection_(std::move(other.connection_)), volume_(std::exchange(other.volume_, nullptr)) {}
  Device& operator=(Device other) noexcept {
    std::swap(connection_, other.connection_);
    std::swap(volume_, other.volume_);
    return *this;
  }
  ~Device() {
    if (volume_ == nullptr) return;
    const auto drop = [](void* held) { delete static_cast<detail::Connection*>(held); };
    sp_volume_release(volume_, drop, new (std::nothrow) detail::Connection(std::move(connection_)));
  }

 private:
  friend class Image;
  friend class Snapshot;

  Device(detail::Connection connection, sp_volume* volume)
      : connection_(std::move(connection)), volume_(volume) {}
  static int Count(std::span<const iovec> buffers) { return static_cast<int>(buffers.size()); }
  static Extent ToExtent(uint64_t offset, uint64_t size) { return {offset, size}; }

  detail::Connection connection_;
  sp_volume* volume_;
};

}  // namespace storpool::inline v1
