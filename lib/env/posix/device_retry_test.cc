// Results of the kernel that are not final. The disk is on tmpfs, where a request has completed
// when io_submit returns, so that the test can change its result.
#include <gtest/gtest.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <deque>
#include <filesystem>
#include <optional>

#include "lib/env/posix/posix_device.h"

namespace {
std::deque<long> next_results;
}  // namespace

extern "C" int io_submit(io_context_t context, long count, iocb* requests[]) {
  auto* ring = reinterpret_cast<uint32_t*>(context);  // struct aio_ring of the kernel
  io_event& event = reinterpret_cast<io_event*>(ring + 8)[ring[3]];
  const long taken = syscall(SYS_io_submit, context, count, requests);
  if (taken < 0) return -errno;
  if (!next_results.empty()) {
    event.res = next_results.front();
    next_results.pop_front();
  }
  return static_cast<int>(taken);
}

namespace storpool::env {
namespace {

class DeviceRetryTest : public testing::Test, public DeviceIo {
 protected:
  void SetUp() override { ASSERT_NE(mkdtemp(directory_.data()), nullptr); }
  void TearDown() override {
    umount2(directory_.c_str(), MNT_DETACH);
    std::filesystem::remove_all(directory_);
  }
  void Open() {
    ASSERT_TRUE(CreateDiskFile(directory_ + "/d", 1 << 20, true).ok());
    device_ = PosixDevice::Open(reactor_, directory_ + "/d").value();
  }
  // In two slices.
  absl::Status Transfer(Op what, const Buffer& memory) {
    const size_t half = memory.size() / 2;
    halves_ = {{{memory.data(), half}, {memory.data() + half, half}}};
    op = what;
    slices = halves_;
    result_.reset();
    device_->Queue(this);
    reactor_.RunUntil([this] { return result_.has_value(); }, Duration::Seconds(30));
    return result_.value_or(absl::DeadlineExceededError("no answer"));
  }
  void OnDone(const absl::Status& status) override { result_ = status; }

  std::string directory_ = "/dev/shm/storpool-retry-test.XXXXXX";
  PosixReactor reactor_;
  std::unique_ptr<PosixDevice> device_;
  std::array<IoSlice, 2> halves_;
  std::optional<absl::Status> result_;
};

TEST_F(DeviceRetryTest, TransientErrorsAndShortTransfersAreContinued) {
  Open();
  const Buffer data = reactor_.pool().Allocate(8192), back = reactor_.pool().AllocateZeroed(8192);
  for (size_t i = 0; i < data.size(); ++i) data.data()[i] = static_cast<uint8_t>(i % 251);
  next_results = {-EAGAIN, 1024, -EINTR, 4100};
  EXPECT_EQ(Transfer(Op::kWrite, data), absl::OkStatus());
  next_results = {-EINTR, 4096};
  EXPECT_EQ(Transfer(Op::kRead, back), absl::OkStatus());
  EXPECT_EQ(device_->counters().submits, 8u);
  EXPECT_TRUE(std::ranges::equal(data.span(), back.span()));
}

TEST_F(DeviceRetryTest, AFailedWriteIsNotRetried) {
  Open();
  next_results = {-EIO};
  EXPECT_FALSE(Transfer(Op::kWrite, reactor_.pool().AllocateZeroed(8192)).ok());
}

TEST_F(DeviceRetryTest, AWriteThatFillsTheFileSystemNamesTheCause) {
  if (unshare(CLONE_NEWNS) != 0 ||
      mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0 ||
      mount("none", directory_.c_str(), "tmpfs", 0, "size=64k") != 0) {
    GTEST_SKIP() << "cannot mount a tmpfs";
  }
  Open();
  const absl::Status status = Transfer(Op::kWrite, reactor_.pool().AllocateZeroed(256 << 10));
  EXPECT_TRUE(absl::IsResourceExhausted(status)) << status;
  const FileSpace space = SpaceOfFile(directory_ + "/d").value_or(FileSpace());
  EXPECT_EQ(space.size_bytes, 64u << 10);
  EXPECT_EQ(space.free_bytes, 0u);
  EXPECT_EQ(space.unallocated_bytes, 960u << 10);
}

}  // namespace
}  // namespace storpool::env
