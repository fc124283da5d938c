#include "lib/frontends/vhost/linux/file_mapping.h"

#include <linux/magic.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <mutex>
#include <utility>

namespace storpool::vhost {
namespace {

// Guests get half of the address space, and a quarter of Linux's default limit on mappings. The
// process itself must not run out of either.
constexpr uint64_t kBudgetBytes = uint64_t{64} << 40;
constexpr uint64_t kMappingsMax = 16384;
std::atomic<uint64_t> budget_left_bytes = kBudgetBytes;

uint64_t ChargeFor(uint64_t size_bytes) {
  return std::max(size_bytes, kBudgetBytes / kMappingsMax);
}

bool TakeFromBudget(uint64_t charge) {
  for (uint64_t left = budget_left_bytes; left >= charge;) {
    if (budget_left_bytes.compare_exchange_weak(left, left - charge)) return true;
  }
  return false;
}

class FileMapping final : public SharedMemory {
 public:
  FileMapping(std::span<uint8_t> pages, std::span<uint8_t> bytes)
      : pages_(pages), bytes_(bytes), next_(std::exchange(first_, this)) {}
  ~FileMapping() override {
    FileMapping** link = &first_;
    while (*link != this) link = &(*link)->next_;
    *link = next_;
    munmap(pages_.data(), pages_.size());
    budget_left_bytes += ChargeFor(pages_.size());
  }

  std::span<uint8_t> bytes() const override { return bytes_; }
  bool lost() const override {
    std::atomic_signal_fence(std::memory_order_seq_cst);
    return lost_.load(std::memory_order_relaxed);
  }

  // In the signal handler. Whether the access to `address` can be repeated.
  static bool Replace(const uint8_t* address) {
    for (FileMapping* mapping = first_; mapping != nullptr; mapping = mapping->next_) {
      const std::span<uint8_t> pages = mapping->pages_;
      if (address < pages.data() || address >= pages.data() + pages.size()) continue;
      mapping->lost_ = true;
      return mmap(pages.data(), pages.size(), PROT_READ | PROT_WRITE,
                  MAP_FIXED | MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0) != MAP_FAILED;
    }
    return false;
  }

 private:
  // The signal goes to the thread that caused it, so a list for each thread needs no lock.
  static inline thread_local FileMapping* first_ = nullptr;

  const std::span<uint8_t> pages_;
  const std::span<uint8_t> bytes_;
  FileMapping* next_;
  std::atomic<bool> lost_ = false;
};

struct sigaction previous_action;

void OnBusError(int number, siginfo_t* info, void* context) {
  if (FileMapping::Replace(static_cast<const uint8_t*>(info->si_addr))) return;
  if ((previous_action.sa_flags & SA_SIGINFO) != 0) {
    return previous_action.sa_sigaction(number, info, context);
  }
  sigaction(SIGBUS, &previous_action, nullptr);
  raise(SIGBUS);
}

void CatchBusErrors() {
  struct sigaction action = {};
  action.sa_sigaction = OnBusError;
  action.sa_flags = SA_SIGINFO;
  sigaction(SIGBUS, &action, &previous_action);
}

uint64_t PageBytesOf(int fd) {
  struct statfs system = {};
  const bool huge = fstatfs(fd, &system) == 0 && system.f_type == HUGETLBFS_MAGIC;
  return static_cast<uint64_t>(huge ? system.f_bsize : sysconf(_SC_PAGESIZE));
}

}  // namespace

absl::StatusOr<std::unique_ptr<SharedMemory>> MapFile(int fd, uint64_t offset_bytes,
                                                      uint64_t size_bytes) {
  static std::once_flag once;
  std::call_once(once, CatchBusErrors);
  struct stat file = {};
  if (fstat(fd, &file) != 0 || !S_ISREG(file.st_mode)) {
    return absl::InvalidArgumentError("shared memory is not a regular file");
  }
  const auto file_bytes = static_cast<uint64_t>(file.st_size);
  if (offset_bytes > file_bytes || size_bytes > file_bytes - offset_bytes) {
    return absl::InvalidArgumentError("shared memory extends beyond its file");
  }
  const uint64_t page_bytes = PageBytesOf(fd);
  const uint64_t within = offset_bytes % page_bytes;
  const uint64_t mapped_bytes = (within + size_bytes + page_bytes - 1) / page_bytes * page_bytes;
  if (!TakeFromBudget(ChargeFor(mapped_bytes))) {
    return absl::ResourceExhaustedError(
        "too much guest memory is mapped; run another client for further guests");
  }
  void* start = mmap(nullptr, mapped_bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, fd,
                     static_cast<off_t>(offset_bytes - within));
  if (start == MAP_FAILED) {
    budget_left_bytes += ChargeFor(mapped_bytes);
    return absl::ErrnoToStatus(errno, "cannot map shared memory");
  }
  madvise(start, mapped_bytes, MADV_DONTDUMP);
  madvise(start, mapped_bytes, MADV_DONTFORK);
  const std::span pages(static_cast<uint8_t*>(start), mapped_bytes);
  return std::make_unique<FileMapping>(pages, pages.subspan(within, size_bytes));
}

}  // namespace storpool::vhost
