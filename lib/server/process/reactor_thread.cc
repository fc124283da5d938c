#include "lib/server/process/reactor_thread.h"

#include <pthread.h>

#include <condition_variable>
#include <memory>
#include <mutex>
#include <utility>

namespace storpool::server {

// Opened once, by any thread. Shared, since the opener may still hold it when the waiter goes on.
class ReactorThread::Gate {
 public:
  void Open() {
    std::lock_guard lock(mutex_);
    open_ = true;
    opened_.notify_all();
  }
  void Wait() {
    std::unique_lock lock(mutex_);
    opened_.wait(lock, [this] { return open_; });
  }

 private:
  std::mutex mutex_;
  std::condition_variable opened_;
  bool open_ = false;
};

ReactorThread::ReactorThread() : thread_([this] { reactor_.Run(); }) {}

ReactorThread::ReactorThread(const std::string& name, const env::PosixReactor::Options& options,
                             bool is_shared)
    : reactor_([&] {
        env::PosixReactor::Options own = options;
        if (is_shared) own.on_posted = [this] { sharing_->OnPosted(); };
        return own;
      }()) {
  if (is_shared) sharing_.emplace(reactor_);
  thread_ = std::thread([this] { sharing_ ? sharing_->Serve() : reactor_.Run(); });
  Run([&name] { pthread_setname_np(pthread_self(), name.c_str()); });
}

ReactorThread::~ReactorThread() {
  sharing_ ? sharing_->Stop() : reactor_.Stop();
  thread_.join();
}

// `start` goes with its call: it may be running still when the waiter goes on.
void ReactorThread::RunAndWait(absl::AnyInvocable<void(absl::AnyInvocable<void()> open)> start) {
  const auto gate = std::make_shared<Gate>();
  reactor_.Post([gate, start = std::move(start)]() mutable { start([gate] { gate->Open(); }); });
  gate->Wait();
}

void ReactorThread::Run(absl::AnyInvocable<void()> fn) {
  RunAndWait([&fn](absl::AnyInvocable<void()> open) {
    fn();
    open();
  });
}

}  // namespace storpool::server
