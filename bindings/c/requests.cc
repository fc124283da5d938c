#include "bindings/c/requests.h"

#include <sys/eventfd.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "bindings/c/errors.h"
#include "lib/base/check.h"

namespace storpool::capi {
namespace {

// Writes are copied and sent in pieces of so much, at multiples of it: bounds the memory of a
// request, and is the largest that the pool keeps.
constexpr uint64_t kCopyBytesMax = 2 << 20;
// While another thread has the reactor. Nobody signals its release, which would cost each request.
constexpr std::chrono::microseconds kTryAgain{50};

}  // namespace

class Requests::Request final : public block::BlockIo {
 public:
  explicit Request(Requests& owner) : owner_(owner) {}

  Target& about() const { return *about_; }

  void Prepare(Target& about, const Wanted& wanted) {
    about_ = &about;
    wanted_ = wanted;
    op = wanted.op;
    direct = about.reads_directly;
    offset_bytes = wanted.offset_bytes;
    size_bytes = wanted.size_bytes;
    target = {};
    extents = wanted.extents.data();
    extents_max = static_cast<uint32_t>(wanted.extents.size());
    extents_count = 0;
    buffers_.assign(wanted.buffers.begin(), wanted.buffers.end());
    next_buffer_ = 0;
    if (op == block::BlockOp::kRead && !IsCopied()) target = {wanted.memory, wanted.size_bytes};
  }

  Duration WaitedFor(const Target& about, Instant now) {
    if (!is_in_flight_ || about_ != &about) return {};
    if (!first_seen_) first_seen_ = now;
    return now - *first_seen_;
  }

  void Start() {
    is_in_flight_ = true;
    first_seen_.reset();
    if (!IsCopied()) return about_->device->Start(this);
    // The whole of it, before the first piece is written.
    const uint64_t end = about_->device->info().size_bytes;
    if (offset_bytes > end || size_bytes > end - offset_bytes) {
      return OnDone(absl::OutOfRangeError(
          absl::StrCat(op == block::BlockOp::kWrite ? "a write" : "a read",
                       " goes beyond the end of the volume, which has ", end, " bytes")));
    }
    StartPiece(0);
  }

  void OnDone(const absl::Status& status) override {
    if (op == block::BlockOp::kRead && IsCopied() && status.ok()) Transfer(target);
    payload = Buffer();
    const uint64_t next = offset_bytes + size_bytes - wanted_.offset_bytes;
    if (IsCopied() && status.ok() && next < wanted_.size_bytes) return StartPiece(next);
    status_ = status;
    is_in_flight_ = false;
    if (wanted_.polled) return owner_.QueueForPoll(this);
    CallBack();
  }

  void CallBack() {
    const std::string message = status_.ok() ? "" : std::string(status_.message());
    wanted_.done(wanted_.context, ErrorOf(status_), message.c_str());
    owner_.Return(this);
  }

 private:
  // A vectored read is copied too, so that its many small buffers are one request to the cluster.
  bool IsCopied() const { return op == block::BlockOp::kWrite || !buffers_.empty(); }

  // Gathers `piece` from the caller's next buffers, or scatters it to them.
  void Transfer(std::span<uint8_t> piece) {
    while (!piece.empty()) {
      while (buffers_[next_buffer_].iov_len == 0) ++next_buffer_;
      iovec& buffer = buffers_[next_buffer_];
      const size_t size = std::min(buffer.iov_len, piece.size());
      if (op == block::BlockOp::kWrite) {
        std::memcpy(piece.data(), buffer.iov_base, size);
      } else {
        std::memcpy(buffer.iov_base, piece.data(), size);
      }
      buffer = {static_cast<uint8_t*>(buffer.iov_base) + size, buffer.iov_len - size};
      piece = piece.subspan(size);
    }
  }

  void StartPiece(uint64_t at) {
    offset_bytes = wanted_.offset_bytes + at;
    size_bytes = std::min(kCopyBytesMax - offset_bytes % kCopyBytesMax, wanted_.size_bytes - at);
    BufferPool& pool = about_->device->pool();
    if (buffers_.empty()) {
      payload = pool.Copy({wanted_.memory + at, size_bytes});
    } else {
      payload = pool.Allocate(size_bytes);
      const std::span<uint8_t> piece(payload.data(), size_bytes);
      if (op == block::BlockOp::kWrite) Transfer(piece);
      if (op == block::BlockOp::kRead) target = piece;
    }
    about_->device->Start(this);
  }

  Requests& owner_;
  Target* about_ = nullptr;
  Wanted wanted_;
  std::vector<iovec> buffers_;  // the parts that are not transferred yet
  size_t next_buffer_ = 0;
  absl::Status status_;
  bool is_in_flight_ = false;  // reactor only, like the next
  std::optional<Instant> first_seen_;
};

Requests::Requests(embed::ClientServer& client, bool caller_drives)
    : client_(client), caller_drives_(caller_drives) {}

Requests::~Requests() {
  SP_CHECK(submitted_.empty());
  for (const auto& request : all_) SP_CHECK(request->payload.empty());
}

bool Requests::Submit(Target& target, const Wanted& wanted) {
  bool wake = false;
  {
    const std::lock_guard lock(mutex_);
    if (target.closing) return false;
    if (spare_.empty()) {
      all_.push_back(std::make_unique<Request>(*this));
      spare_.Push(all_.back().get());
    }
    auto* request = static_cast<Request*>(spare_.Pop());
    request->Prepare(target, wanted);
    ++target.under_way;
    wake = submitted_.empty();
    submitted_.Push(request);
  }
  const auto start = [this] { StartSubmitted(); };
  if (wake && !(caller_drives_ && client_.TryRun(start))) client_.Post(start);
  return true;
}

void Requests::StartSubmitted() {
  block::IoQueue now;
  {
    const std::lock_guard lock(mutex_);
    now.Swap(submitted_);
  }
  while (!now.empty()) static_cast<Request*>(now.Pop())->Start();
}

void Requests::Return(Request* request) {
  const std::lock_guard lock(mutex_);
  Target& target = request->about();
  spare_.Push(request);
  // Below the lock: a target may go as soon as Close has seen that it is idle.
  if (--target.under_way == 0 && target.closing) idle_.notify_all();
}

void Requests::QueueForPoll(Request* request) {
  const std::lock_guard lock(mutex_);
  Target& target = request->about();
  if (!target.is_driven && !std::exchange(target.is_signalled, true)) {
    eventfd_write(target.ready.fd(), 1);
  }
  target.completed.Push(request);
  if (target.closing) idle_.notify_all();
}

int Requests::Poll(Target& target) {
  std::unique_lock lock(mutex_);
  if (target.completed.empty()) return 0;
  block::IoQueue completed;
  completed.Swap(target.completed);
  eventfd_t ignored = 0;
  if (std::exchange(target.is_signalled, false)) eventfd_read(target.ready.fd(), &ignored);
  ++target.polling;
  lock.unlock();
  int count = 0;
  for (; !completed.empty(); ++count) static_cast<Request*>(completed.Pop())->CallBack();
  lock.lock();
  --target.polling;
  return count;
}

void Requests::Drive(Duration limit, absl::FunctionRef<bool()> done) {
  if (!client_.TryRun([&] { client_.Drive(limit, done); })) std::this_thread::sleep_for(kTryAgain);
}

void Requests::DriveForPoll(Target& target, Duration limit) {
  const auto has_completed = [&] {
    const std::lock_guard lock(mutex_);
    return !target.completed.empty();
  };
  const auto drive = [&] {
    target.is_driven = true;
    client_.Drive(limit, has_completed);
    target.is_driven = false;
  };
  while (!client_.TryRun(drive) && limit > Duration() && !has_completed()) {
    const auto began = std::chrono::steady_clock::now();
    std::this_thread::sleep_for(kTryAgain);
    limit = limit - Duration::Nanos((std::chrono::steady_clock::now() - began).count());
  }
}

void Requests::Flush() {
  client_.TryRun([this] { client_.Drive(Duration(), [] { return true; }); });
}

Duration Requests::LongestWait(const Target& target, Instant now) {
  const std::lock_guard lock(mutex_);
  Duration longest;
  for (const auto& request : all_) longest = std::max(longest, request->WaitedFor(target, now));
  return longest;
}

bool Requests::Close(Target& target) {
  std::unique_lock lock(mutex_);
  if (target.polling > 0) return false;
  target.closing = true;
  while (target.under_way > 0) {
    if (!caller_drives_) {
      idle_.wait(lock, [&target] { return target.under_way == 0 || !target.completed.empty(); });
    }
    lock.unlock();
    if (caller_drives_) DriveForPoll(target, Duration::Millis(10));
    Poll(target);
    lock.lock();
  }
  return true;
}

}  // namespace storpool::capi
