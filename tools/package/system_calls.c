// Replaces, in the portable binaries, the functions that not every supported system has: those
// added after glibc 2.34, and libaio's, whose soname differs between distributions.
#define _DEFAULT_SOURCE  // for syscall()
#include <errno.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <unistd.h>

int epoll_pwait2(int epoll, void* events, int count, const void* timeout, const void* mask) {
  return (int)syscall(SYS_epoll_pwait2, epoll, events, count, timeout, mask, (size_t)_NSIG / 8);
}

int open_tree(int directory, const char* path, unsigned flags) {
  return (int)syscall(SYS_open_tree, directory, path, flags);
}

int mount_setattr(int directory, const char* path, unsigned flags, void* attributes, size_t size) {
  return (int)syscall(SYS_mount_setattr, directory, path, flags, attributes, size);
}

int move_mount(int from, const char* from_path, int to, const char* to_path, unsigned flags) {
  return (int)syscall(SYS_move_mount, from, from_path, to, to_path, flags);
}

// For libstdc++'s std::random_device. Like glibc's, it has no way to report a failure.
uint32_t arc4random(void) {
  uint32_t value = 0;
  while (getrandom(&value, sizeof value, 0) != sizeof value) {
    if (errno != EINTR) abort();
  }
  return value;
}

// libaio returns errors as negative numbers.
static int AioResult(long result) { return result < 0 ? -errno : (int)result; }

int io_setup(int events, void* context) {
  return AioResult(syscall(SYS_io_setup, events, context));
}

int io_destroy(void* context) { return AioResult(syscall(SYS_io_destroy, context)); }

int io_submit(void* context, long count, void* requests) {
  return AioResult(syscall(SYS_io_submit, context, count, requests));
}
