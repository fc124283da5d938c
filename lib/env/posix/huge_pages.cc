#include "lib/env/posix/huge_pages.h"

#include <sys/mman.h>

#include <bit>

#include "lib/base/check.h"

namespace storpool::env {
namespace {

void UnmapPart(uint8_t* memory, size_t size_bytes) {
  if (size_bytes > 0) munmap(memory, size_bytes);
}

// Only newer kernels align a mapping by themselves.
uint8_t* MapArena() {
  constexpr size_t kBytes = ArenaSource::kArenaBytes;
  void* mapped =
      mmap(nullptr, 2 * kBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  SP_CHECK(mapped != MAP_FAILED);
  const size_t before = -std::bit_cast<uintptr_t>(mapped) % kBytes;
  uint8_t* const arena = static_cast<uint8_t*>(mapped) + before;
  UnmapPart(arena - before, before);
  UnmapPart(arena + kBytes, kBytes - before);
  madvise(arena, kBytes, MADV_HUGEPAGE);
  return arena;
}

}  // namespace

const ArenaSource& HugePages() {
  static constexpr ArenaSource kSource{.take = MapArena, .give_back = UnmapPart};
  return kSource;
}

}  // namespace storpool::env
