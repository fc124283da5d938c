#include "cli/image/interrupt_guard.h"

#include <atomic>

namespace storpool::cli {
namespace {

std::atomic<bool> was_interrupted = false;

}  // namespace

InterruptGuard::InterruptGuard() {
  was_interrupted = false;
  struct sigaction action = {};
  action.sa_handler = [](int) { was_interrupted = true; };
  action.sa_flags = static_cast<int>(SA_RESTART | SA_RESETHAND);
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) {
    sigaction(number, nullptr, &previous_[number]);
    if (previous_[number].sa_handler != SIG_IGN) sigaction(number, &action, nullptr);  // not nohup
  }
}

InterruptGuard::~InterruptGuard() {
  for (const auto& [number, action] : previous_) sigaction(number, &action, nullptr);
}

bool InterruptGuard::interrupted() { return was_interrupted; }

}  // namespace storpool::cli
