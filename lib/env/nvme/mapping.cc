#include "lib/env/nvme/mapping.h"

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <csignal>
#include <cstring>
#include <mutex>

#include "lib/base/check.h"

namespace storpool::env::nvme {
namespace {

// What the handler looks through, without a lock.
std::array<std::atomic<Mapping*>, 256> guarded;
struct sigaction former_handler;

void OnBusError(int number, siginfo_t* info, void* context) {
  const auto* at = static_cast<const uint8_t*>(info->si_addr);
  for (const std::atomic<Mapping*>& place : guarded) {
    Mapping* mapping = place.load();
    if (mapping != nullptr && at >= mapping->data() &&
        at < mapping->data() + mapping->size_bytes()) {
      return mapping->LetGo();
    }
  }
  if ((former_handler.sa_flags & SA_SIGINFO) != 0)
    return former_handler.sa_sigaction(number, info, context);
  sigaction(SIGBUS, &former_handler, nullptr);
  raise(SIGBUS);
}

bool Exchange(Mapping* old, Mapping* other) {
  return std::ranges::any_of(guarded, [&](std::atomic<Mapping*>& place) {
    Mapping* expected = old;
    return place.compare_exchange_strong(expected, other);
  });
}

}  // namespace

absl::StatusOr<std::unique_ptr<Mapping>> Mapping::OfMemory(size_t size_bytes) {
  // The IOMMU maps whole pages of the kernel, which have up to 64 KiB on arm64.
  const auto page_bytes = static_cast<size_t>(sysconf(_SC_PAGESIZE));
  size_bytes = (size_bytes + page_bytes - 1) / page_bytes * page_bytes;
  void* data =
      mmap(nullptr, size_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (data == MAP_FAILED) return absl::ErrnoToStatus(errno, "memory for its commands");
  madvise(data, size_bytes, MADV_DONTFORK);
  return std::unique_ptr<Mapping>(new Mapping(data, size_bytes));
}

absl::StatusOr<std::unique_ptr<Mapping>> Mapping::OfRegisters(int fd, uint64_t offset_bytes,
                                                              size_t size_bytes) {
  static std::once_flag once;
  std::call_once(once, [] {
    struct sigaction handler = {};
    handler.sa_sigaction = OnBusError;
    handler.sa_flags = SA_SIGINFO;
    sigaction(SIGBUS, &handler, &former_handler);
  });
  void* data = mmap(nullptr, size_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd,
                    static_cast<off_t>(offset_bytes));
  if (data == MAP_FAILED) return absl::ErrnoToStatus(errno, "its registers");
  madvise(data, size_bytes, MADV_DONTFORK);
  std::unique_ptr<Mapping> mapping(new Mapping(data, size_bytes));
  if (Exchange(nullptr, mapping.get())) return mapping;
  return absl::ResourceExhaustedError("this process has too many drives open");
}

Mapping::~Mapping() {
  Exchange(this, nullptr);
  munmap(data_, size_bytes_);
}

// In one step: no thread sees anything between the two.
void Mapping::LetGo() {
  void* ones =
      mmap(nullptr, size_bytes_, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  SP_CHECK(ones != MAP_FAILED);
  std::memset(ones, 0xff, size_bytes_);
  SP_CHECK(mremap(ones, size_bytes_, size_bytes_, MREMAP_MAYMOVE | MREMAP_FIXED, data_) == data_);
}

}  // namespace storpool::env::nvme
