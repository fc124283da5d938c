#include "lib/env/posix/testing/loop_device.h"

#include <fcntl.h>
#include <linux/loop.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <fstream>
#include <utility>

#include "absl/strings/str_cat.h"

namespace storpool::env {
namespace {

absl::Status NoneHere(const std::string& what) {
  return absl::UnavailableError(
      absl::StrCat("no loop device can be had here: ", what, ": ", std::strerror(errno)));
}

}  // namespace

absl::StatusOr<std::unique_ptr<LoopDevice>> LoopDevice::Make(const std::string& file,
                                                             uint64_t size_bytes,
                                                             uint32_t sector_bytes) {
  const int control = open("/dev/loop-control", O_RDWR | O_CLOEXEC);
  if (control < 0) return NoneHere("/dev/loop-control");
  const int backing = open(file.c_str(), O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (backing < 0 || ftruncate(backing, static_cast<off_t>(size_bytes)) != 0) {
    close(control);
    return NoneHere(file);
  }
  absl::Status status;
  for (int attempt = 0; attempt < 8; ++attempt) {  // somebody else may take the same one
    const int number = ioctl(control, LOOP_CTL_GET_FREE);
    const std::string path = absl::StrCat("/dev/loop", number);
    const int fd = number < 0 ? -1 : open(path.c_str(), O_RDWR | O_CLOEXEC);
    status = NoneHere(path);
    if (fd < 0) break;
    loop_config config = {};
    config.fd = static_cast<uint32_t>(backing);
    config.block_size = sector_bytes;
    config.info.lo_flags = LO_FLAGS_AUTOCLEAR;
    if (ioctl(fd, LOOP_CONFIGURE, &config) == 0) {
      close(control);
      close(backing);
      std::unique_ptr<LoopDevice> loop(new LoopDevice(file, number, fd));
      // An earlier user may have left "write through", with which the kernel drops flushes.
      if (!loop->WriteQueue("write_cache", "write back")) return NoneHere(loop->queue_);
      return loop;
    }
    status = NoneHere(path);
    close(fd);
  }
  close(control);
  close(backing);
  unlink(file.c_str());
  return status;
}

LoopDevice::LoopDevice(std::string file, int number, int fd)
    : file_(std::move(file)),
      path_(absl::StrCat("/dev/loop", number)),
      queue_(absl::StrCat("/sys/block/loop", number, "/queue/")),
      fd_(fd) {}

LoopDevice::~LoopDevice() {
  for (const auto& [name, value] : original_settings_) std::ofstream(queue_ + name) << value;
  close(fd_);  // the last one takes the loop away
  unlink(file_.c_str());
}

std::string LoopDevice::ReadQueue(const std::string& name) const {
  std::ifstream in(queue_ + name);
  std::string line;
  std::getline(in, line);
  return line;
}

bool LoopDevice::WriteQueue(const std::string& name, const std::string& value) {
  const std::string current = ReadQueue(name);
  if (current == value) return true;
  original_settings_.try_emplace(name, current);
  std::ofstream out(queue_ + name);
  return static_cast<bool>(out << value << std::flush);
}

uint64_t LoopDevice::Flushes() const {
  constexpr int kFlushesColumn = 16;
  std::ifstream in(queue_ + "../stat");
  uint64_t value = 0;
  for (int i = 0; i < kFlushesColumn; ++i) in >> value;
  return value;
}

}  // namespace storpool::env
