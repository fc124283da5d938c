#include "lib/env/posix/host_slot.h"

#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <cstddef>
#include <cstring>
#include <fstream>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/base/digest.h"

namespace storpool::env {
namespace {

constexpr int kSlotsMax = 16;

uint64_t HashOf(std::string_view text) {
  Sha256 hash;
  hash.Add(text);
  uint64_t number = 0;
  std::memcpy(&number, hash.Finish().data(), sizeof number);
  return number;
}

}  // namespace

// The lock is the name of an abstract socket that never listens: it needs no writable directory,
// and no copy of a disk contains it.
HostSlot::HostSlot(std::string_view name) : lock_(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
  std::string boot;
  std::ifstream("/proc/sys/kernel/random/boot_id") >> boot;
  struct stat network = {};
  if (boot.empty() || stat("/proc/thread-self/ns/net", &network) != 0) return;
  for (int slot = 0; slot < kSlotsMax; ++slot) {
    const std::string lock = absl::StrCat("storpool/", absl::Hex(HashOf(name)), "/", slot);
    sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = {}};
    lock.copy(address.sun_path + 1, lock.size());
    const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + lock.size());
    if (bind(lock_.fd(), reinterpret_cast<const sockaddr*>(&address), size) != 0) continue;
    number_ = HashOf(absl::StrCat(boot, "/", network.st_ino, "/", lock)) | 1;
    return;
  }
}

}  // namespace storpool::env
