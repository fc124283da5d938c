// Runs in a guest: eight threads write, zero, discard and read the first 32 MiB of a blank disk,
// and exit with a message at the first error or wrong byte. The number of requests of the slowest
// thread is kept in a file.
//
// Usage: disk_verifier DEVICE PROGRESS_FILE
#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <random>
#include <string>
#include <thread>

namespace {

constexpr size_t kThreads = 8;
constexpr size_t kBlocks = 1024;  // of each thread
constexpr size_t kRunBlocksMax = 16;

struct alignas(4096) Block {
  std::array<uint64_t, 512> words;
};

struct Worker {
  std::array<Block, kRunBlocksMax> outgoing;
  // Only the device writes these pages, so a migration copies them again only if it logs them.
  std::array<Block, kBlocks> incoming;
  std::array<uint64_t, kBlocks> last_read;
  std::array<uint64_t, kBlocks> on_disk;  // each word of a block has this value
  std::atomic<uint64_t> requests;
};
std::array<Worker, kThreads> workers;

void Require(bool condition, const char* failure) {
  if (condition) return;
  std::fprintf(stderr, "%s\n", failure);
  std::_Exit(1);
}

void CheckIncoming(const Worker& worker, size_t first, size_t count, const char* failure) {
  for (size_t i = first; i < first + count; ++i) {
    for (uint64_t word : worker.incoming[i].words) Require(word == worker.last_read[i], failure);
  }
}

void Work(int disk, size_t thread) {
  Worker& worker = workers[thread];
  for (std::mt19937_64 random(thread);; ++worker.requests) {
    const size_t first = random() % kBlocks;
    const size_t count = std::min<size_t>(1 + random() % kRunBlocksMax, kBlocks - first);
    const uint64_t range[2] = {(thread * kBlocks + first) * sizeof(Block), count * sizeof(Block)};
    const auto offset = static_cast<off_t>(range[0]);
    const auto bytes = static_cast<ssize_t>(range[1]);
    const uint64_t choice = random() % 16;
    if (choice < 2) {
      Require(ioctl(disk, choice == 0 ? BLKDISCARD : BLKZEROOUT, range) == 0, "cannot zero");
      std::fill_n(&worker.on_disk[first], count, 0);
    } else if (choice < 9) {
      for (size_t i = 0; i < count; ++i)
        worker.outgoing[i].words.fill(worker.on_disk[first + i] = random());
      Require(pwrite(disk, worker.outgoing.data(), range[1], offset) == bytes, "cannot write");
    } else {
      CheckIncoming(worker, first, count, "memory has changed since it was read into");
      Require(pread(disk, &worker.incoming[first], range[1], offset) == bytes, "cannot read");
      std::copy_n(&worker.on_disk[first], count, &worker.last_read[first]);
      CheckIncoming(worker, first, count, "a read returned wrong data");
    }
  }
}

}  // namespace

int main(int argc, char** argv) {
  Require(argc == 3, "usage: disk_verifier DEVICE PROGRESS_FILE");
  const int disk = open(argv[1], O_RDWR | O_DIRECT);
  Require(disk >= 0, "cannot open the device");
  for (size_t thread = 0; thread < kThreads; ++thread) std::thread(Work, disk, thread).detach();
  for (const std::string draft = std::string(argv[2]) + ".new";; usleep(100'000)) {
    uint64_t least = UINT64_MAX;
    for (const Worker& worker : workers) least = std::min(least, worker.requests.load());
    std::ofstream(draft) << least;
    std::rename(draft.c_str(), argv[2]);
  }
}
