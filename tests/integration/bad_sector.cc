#include "tests/integration/bad_sector.h"

#include <unistd.h>

#include <cerrno>

namespace storpool::embed {

ssize_t ReadGoodSectors(int fd, char* bytes, size_t size, off_t at) __asm__("pread");
ssize_t ReadGoodSectors(int fd, char* bytes, size_t size, off_t at) {
  const ssize_t got = pread64(fd, bytes, size, at);
  for (ssize_t sector = 0; sector + 512 <= got; sector += 512) {
    if (!std::string_view(bytes + sector, 512).starts_with(kBadSector)) continue;
    errno = EIO;
    return -1;
  }
  return got;
}

}  // namespace storpool::embed
