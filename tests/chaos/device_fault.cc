// Loaded before all other libraries into a node (LD_PRELOAD), it makes one disk of it slow or
// silent: requests are taken from the node at once, and given to the kernel when their time has
// come, or when the fault is over. The node sees what it would see of a drive that does this.
// The disk can also hang with a full queue, or be slow to report one bad sector.
//
// The file that DEVICE_FAULT names is mapped here and by the test: which disk, and how slow.
#include <dlfcn.h>
#include <fcntl.h>
#include <libaio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <cstdlib>
#include <deque>
#include <mutex>
#include <thread>

namespace {

using Clock = std::chrono::steady_clock;
constexpr std::chrono::milliseconds kLook(2);  // how exactly delays are kept

enum class Kind : uint64_t { kSlow, kFullQueue, kBadSector };

struct Fault {
  std::atomic<uint64_t> inode;  // of the disk's file; 0: no fault
  std::atomic<uint64_t> delay_ms;
  std::atomic<Kind> kind;
  std::atomic<uint64_t> bad_offset;  // set here, by the first read; 0: not yet
};
static_assert(sizeof(Fault) == 32);

Fault* Open() {
  const char* path = std::getenv("DEVICE_FAULT");
  const int fd = path == nullptr ? -1 : open(path, O_RDWR | O_CLOEXEC);
  void* memory = mmap(nullptr, sizeof(Fault), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (memory == MAP_FAILED) std::abort();
  close(fd);
  return static_cast<Fault*>(memory);
}

// The function that would have been called without us.
template <class Function>
Function Next(const char* name) {
  return reinterpret_cast<Function>(dlsym(RTLD_NEXT, name));
}

bool IsRead(const iocb& control) {
  return control.aio_lio_opcode == IO_CMD_PREAD || control.aio_lio_opcode == IO_CMD_PREADV;
}

bool Covers(const iocb& read, uint64_t offset) {
  uint64_t bytes = read.u.c.nbytes;
  if (read.aio_lio_opcode == IO_CMD_PREADV) {
    const auto* vectors = static_cast<const iovec*>(read.u.c.buf);
    bytes = 0;
    for (uint64_t i = 0; i < read.u.c.nbytes; ++i) bytes += vectors[i].iov_len;
  }
  const auto first = static_cast<uint64_t>(read.u.c.offset);
  return first <= offset && offset < first + bytes;
}

class Line {
 public:
  Line() { std::thread(&Line::Run, this).detach(); }

  bool Takes(const iocb* control) const {
    const uint64_t inode = fault_->inode;
    struct stat status = {};
    return inode != 0 && fstat(control->aio_fildes, &status) == 0 && status.st_ino == inode;
  }

  // Whether the request is to be held. A full queue puts the caller to sleep, as the kernel does.
  bool Strikes(iocb* control) {
    while (fault_->kind == Kind::kFullQueue && Takes(control)) std::this_thread::sleep_for(kLook);
    if (fault_->kind != Kind::kBadSector) return true;
    if (!IsRead(*control)) return false;
    if (fault_->bad_offset == 0) fault_->bad_offset = static_cast<uint64_t>(control->u.c.offset);
    if (!Covers(*control, fault_->bad_offset)) return false;
    control->aio_fildes = empty_file_;  // The read will return no data.
    return true;
  }

  bool WouldRefuse(const iocb* control) const {
    return fault_->kind == Kind::kFullQueue && (control->aio_rw_flags & RWF_NOWAIT) != 0;
  }

  void Hold(io_context_t context, iocb* control) {
    const auto due = Clock::now() + std::chrono::milliseconds(fault_->delay_ms);
    const std::lock_guard lock(mutex_);
    held_.push_back({context, control, due});
    changed_.notify_all();
  }

  // As the kernel does: a context is there until its last request has ended.
  void WaitFor(io_context_t context) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [&] {
      return std::none_of(held_.begin(), held_.end(),
                          [&](const Held& held) { return held.context == context; });
    });
  }

 private:
  struct Held {
    io_context_t context;
    iocb* control;
    Clock::time_point due;
  };

  [[noreturn]] void Run() {
    static const auto submit = Next<decltype(&io_submit)>("io_submit");
    std::unique_lock lock(mutex_);
    while (true) {
      changed_.wait(lock, [&] { return !held_.empty(); });
      Held& first = held_.front();
      if (fault_->inode != 0 && Clock::now() < first.due) {
        changed_.wait_for(lock, kLook);
        continue;
      }
      const int taken = submit(first.context, 1, &first.control);
      if (taken == 1) {
        held_.pop_front();
        changed_.notify_all();
      } else if (taken == -EAGAIN || taken == -EINTR) {
        changed_.wait_for(lock, kLook);
      } else {
        std::abort();
      }
    }
  }

  Fault* const fault_ = Open();
  const int empty_file_ = open("/dev/null", O_RDONLY | O_CLOEXEC);
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<Held> held_;
};

// Lives as long as its thread.
Line& TheLine() {
  static auto* const line = new Line;
  return *line;
}

}  // namespace

extern "C" {

// A context is of one disk: so are all requests of a call.
int io_submit(io_context_t context, long count, iocb* controls[]) {
  static const auto next = Next<decltype(&io_submit)>("io_submit");
  if (count == 0 || !TheLine().Takes(controls[0])) return next(context, count, controls);
  for (int i = 0; i < count; ++i) {
    if (TheLine().WouldRefuse(controls[i])) return i == 0 ? -EAGAIN : i;
    if (TheLine().Strikes(controls[i])) {
      TheLine().Hold(context, controls[i]);
    } else if (const int taken = next(context, 1, &controls[i]); taken != 1) {
      return i == 0 ? taken : i;
    }
  }
  return static_cast<int>(count);
}

int io_destroy(io_context_t context) {
  static const auto next = Next<decltype(&io_destroy)>("io_destroy");
  TheLine().WaitFor(context);
  return next(context);
}

}  // extern "C"
