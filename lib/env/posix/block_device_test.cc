// Raw block devices, on loop devices: what is asked of the system at open, exclusive use, discard.
#include <fcntl.h>
#include <linux/fs.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <future>
#include <iostream>
#include <vector>

#include "gtest/gtest.h"
#include "lib/base/buffer.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/posix_device.h"
#include "lib/env/posix/testing/loop_device.h"

namespace storpool::env {
namespace {

constexpr uint64_t kSize = uint64_t{16} << 20;

class Io : public DeviceIo {
 public:
  void OnDone(const absl::Status& s) override {
    status = s;
    done = true;
  }
  absl::Status status;
  bool done = false;
};

class BlockDeviceTest : public testing::Test {
 protected:
  void SetUp() override { Make(512); }
  void Make(uint32_t sector_bytes) {
    loop = nullptr;
    auto made = LoopDevice::Make(
        testing::TempDir() + "/block_device_test." + std::to_string(getpid()), kSize, sector_bytes);
    if (!made.ok()) {
      std::cerr << "*** NOT TESTED: raw block devices: " << made.status() << "\n";
      GTEST_SKIP() << made.status();
    }
    loop = *std::move(made);
  }
  OpenedDisk Inspect() {
    const auto disk = OpenDisk(loop->path(), {});
    EXPECT_TRUE(disk.ok()) << disk.status();
    if (!disk.ok()) return {};
    close(disk->fd);
    return *disk;
  }
  void Run(Device& device, Io& io) {
    device.Queue(&io);
    ASSERT_TRUE(reactor.RunUntil([&] { return io.done; }, Duration::Seconds(10)));
    ASSERT_TRUE(io.status.ok()) << io.status;
  }
  void Transfer(Device& device, DeviceIo::Op op, uint64_t offset, const Buffer& memory) {
    const IoSlice slice{memory.data(), memory.size()};
    Io io;
    io.op = op;
    io.durable = op == DeviceIo::Op::kWrite;
    io.offset_bytes = offset;
    io.slices = {&slice, 1};
    Run(device, io);
  }
  PosixReactor reactor;
  BufferPool pool;
  std::unique_ptr<LoopDevice> loop;
};

TEST_F(BlockDeviceTest, ItsSizeAndSectorsAreAskedFor) {
  EXPECT_EQ(Inspect().info.size_bytes, kSize);
  EXPECT_EQ(Inspect().info.sector_bytes, 512u);
  EXPECT_TRUE(Inspect().is_block_device);
  EXPECT_FALSE(Inspect().is_stacked);
  Make(4096);
  EXPECT_EQ(Inspect().info.sector_bytes, 4096u);
}

TEST_F(BlockDeviceTest, ItsCacheCountsAsVolatileUnlessTheCallerVouchesForIt) {
  EXPECT_TRUE(Inspect().info.volatile_cache);
  ASSERT_TRUE(loop->WriteQueue("write_cache", "write through"));
  EXPECT_TRUE(Inspect().info.volatile_cache);
  const auto told = OpenDisk(loop->path(), {.volatile_cache = false});
  ASSERT_TRUE(told.ok());
  EXPECT_FALSE(told->info.volatile_cache);
  close(told->fd);
}

TEST_F(BlockDeviceTest, ACacheThatIsSwitchedOnAfterOpenIsFlushed) {
  using enum PosixDevice::FlushBy;
  const Buffer memory = pool.Allocate(4096);
  std::memset(memory.data(), 7, memory.size());
  for (const bool uses_io_uring : {false, true}) {
    if (uses_io_uring && !IoRing::Open(1).ok()) GTEST_SKIP() << "io_uring is not available";
    for (const PosixDevice::FlushBy flush_by : {kDsyncWrite, kFdsync}) {
      ASSERT_TRUE(loop->WriteQueue("write_cache", "write through"));
      const auto device =
          PosixDevice::Open(reactor, loop->path(),
                            {.disk = {}, .flush_by = flush_by, .uses_io_uring = uses_io_uring});
      ASSERT_TRUE(device.ok()) << device.status();
      const uint64_t flushes = loop->Flushes();
      Transfer(**device, DeviceIo::Op::kWrite, 0, memory);
      EXPECT_EQ(loop->Flushes(), flushes) << "a drive without a cache needs no flush";
      ASSERT_TRUE(loop->WriteQueue("write_cache", "write back"));
      for (int i = 0; i < 10; ++i) Transfer(**device, DeviceIo::Op::kWrite, 0, memory);
      EXPECT_GE(loop->Flushes(), flushes + 10) << (*device)->way();
    }
  }
}

TEST_F(BlockDeviceTest, TheFixtureRestoresTheSettingsThatItChanged) {
  EXPECT_EQ(loop->ReadQueue("write_cache"), "write back");
  // Keeps other tests from taking the device before it is inspected.
  const Descriptor held(open(loop->path().c_str(), O_RDONLY | O_CLOEXEC));
  const std::string setting = "/sys/block/" + loop->path().substr(5) + "/queue/rotational";
  const std::string original = loop->ReadQueue("rotational");
  ASSERT_TRUE(loop->WriteQueue("rotational", original == "0" ? "1" : "0"));
  loop = nullptr;
  std::string restored;
  std::ifstream(setting) >> restored;
  EXPECT_EQ(restored, original);
}

TEST_F(BlockDeviceTest, WhoeverHoldsItHoldsItAlone) {
  const auto first = PosixDevice::Open(reactor, loop->path());
  ASSERT_TRUE(first.ok()) << first.status();
  const absl::Status second = OpenDisk(loop->path(), {}).status();
  EXPECT_EQ(second.code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_TRUE(IsInUse(second));
  EXPECT_NE(second.message().find(loop->path()), absl::string_view::npos) << second;
  EXPECT_NE(second.message().find("in use (mounted"), absl::string_view::npos) << second;
}

TEST_F(BlockDeviceTest, ItsRangesAreHeldApartAndNotBesideTheWhole) {
  const std::string low = loop->path() + "@0+1M", high = loop->path() + "@1M+1M";
  {
    const auto first = PosixDevice::Open(reactor, low);
    ASSERT_TRUE(first.ok()) << first.status();
    const auto second = PosixDevice::Open(reactor, high);
    ASSERT_TRUE(second.ok()) << second.status();
    EXPECT_EQ((*second)->info().size_bytes, 1u << 20);
    EXPECT_EQ(OpenDisk(low, {}).status().code(), absl::StatusCode::kFailedPrecondition);
    EXPECT_EQ(OpenDisk(loop->path(), {}).status().code(), absl::StatusCode::kFailedPrecondition);
  }
  const auto whole = PosixDevice::Open(reactor, loop->path());
  ASSERT_TRUE(whole.ok()) << whole.status();
  EXPECT_EQ(OpenDisk(low, {}).status().code(), absl::StatusCode::kFailedPrecondition);
}

// A file system on the drive, another's RAID: they have claimed all of it.
TEST_F(BlockDeviceTest, ARangeOfWhatOthersHaveClaimedIsRefused) {
  const int claim = open(loop->path().c_str(), O_RDONLY | O_EXCL | O_CLOEXEC);
  ASSERT_GE(claim, 0);
  const absl::Status status = OpenDisk(loop->path() + "@0+1M", {}).status();
  EXPECT_EQ(status.code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_NE(status.message().find("in use (mounted"), absl::string_view::npos) << status;
  close(claim);
}

TEST_F(BlockDeviceTest, WritesAndDiscards) {
  auto opened = PosixDevice::Open(reactor, loop->path());
  ASSERT_TRUE(opened.ok()) << opened.status();
  PosixDevice& device = **opened;
  const Buffer memory = pool.Allocate(1 << 20);
  std::memset(memory.data(), 7, memory.size());
  Transfer(device, DeviceIo::Op::kWrite, 1 << 20, memory);
  EXPECT_EQ(device.info().can_discard, loop->ReadQueue("discard_max_bytes") != "0");
  if (!device.info().can_discard) GTEST_SKIP() << "this loop device does not discard";
  Io discard;
  discard.op = DeviceIo::Op::kDiscard;
  discard.offset_bytes = (1 << 20) + (256 << 10);
  discard.discard_bytes = 512 << 10;
  Run(device, discard);
  const Buffer back = pool.Allocate(1 << 20);
  Transfer(device, DeviceIo::Op::kRead, 1 << 20, back);
  for (size_t i = 0; i < back.size(); ++i) {
    const bool inside = i >= 256 << 10 && i < 768 << 10;
    ASSERT_EQ(back.data()[i], inside ? 0 : 7) << i;
  }
  EXPECT_EQ(device.counters().discards, 1u);
}

// Drives hang because they are on a file system that is frozen.
class HungDriveTest : public BlockDeviceTest {
 protected:
  void SetUp() override {
    Make(512);
    if (IsSkipped()) return;
    ASSERT_NE(mkdtemp(directory.data()), nullptr);
    below = LoopDevice::Make(directory + ".fs", 4 * kSize, 512).value();
    // NOLINTNEXTLINE(cert-env33-c): a fixed command
    if (std::system(("/sbin/mkfs.ext4 -q -b 4096 " + below->path()).c_str()) != 0 ||
        unshare(CLONE_NEWNS) != 0 ||
        mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0 ||
        mount(below->path().c_str(), directory.c_str(), "ext4", 0, nullptr) != 0) {
      GTEST_SKIP() << "cannot mount an ext4 file system";
    }
    ASSERT_TRUE(loop->WriteQueue("max_sectors_kb", "128"));  // larger writes may block
  }
  void TearDown() override {
    umount2(directory.c_str(), MNT_DETACH);
    rmdir(directory.c_str());
  }

  // With `read_bytes`, the requests are reads, behind one write that stops the loop device.
  void ExpectAnotherDriveToServe(const std::string& hung_path, bool uses_io_uring,
                                 size_t read_bytes = 0) {
    const PosixDevice::Options options = {.disk = {}, .uses_io_uring = uses_io_uring};
    const Buffer memory = pool.AllocateZeroed(512 << 10);
    const Buffer target = pool.Allocate(std::max<size_t>(read_bytes, 4096));
    const IoSlice slice{memory.data(), 4096}, read_slice{target.data(), target.size()};
    std::vector<Io> writes(PosixDevice::kUnderWayMax + 10);
    const auto hung = PosixDevice::Open(reactor, hung_path, options).value();
    const auto healthy = PosixDevice::Open(reactor, loop->path(), options).value();
    const Descriptor root(open(directory.c_str(), O_RDONLY | O_CLOEXEC));
    ASSERT_EQ(ioctl(root.fd(), FIFREEZE, 0), 0);
    std::promise<void> served;
    // It also thaws if the reactor is stuck.
    auto thawed = std::async(std::launch::async, [&root, done = served.get_future()] {
      const std::future_status status = done.wait_for(std::chrono::seconds(20));
      ioctl(root.fd(), FITHAW, 0);
      return status;
    });
    for (size_t i = 0; i < writes.size(); ++i) {
      writes[i].op = DeviceIo::Op::kWrite;
      writes[i].offset_bytes = i * 8192;
      writes[i].slices = {&slice, 1};
      if (i > 0 && read_bytes > 0) {
        writes[i].op = DeviceIo::Op::kRead;
        writes[i].slices = {&read_slice, 1};
      }
      hung->Queue(&writes[i]);
      if (i == 0) reactor.RunUntil([] { return false; }, Duration::Millis(100));
    }
    for (int i = 0; i < 3; ++i) Transfer(*healthy, DeviceIo::Op::kWrite, 0, memory);
    EXPECT_TRUE(std::ranges::none_of(writes, &Io::done)) << read_bytes;
    served.set_value();
    EXPECT_EQ(thawed.get(), std::future_status::ready) << hung->way();
    ASSERT_TRUE(reactor.RunUntil([&] { return std::ranges::all_of(writes, &Io::done); },
                                 Duration::Seconds(30)));
    for (const Io& write : writes) ASSERT_EQ(write.status, absl::OkStatus());
  }

  std::string directory = testing::TempDir() + "/hung.XXXXXX";
  std::unique_ptr<LoopDevice> below;
};

TEST_F(HungDriveTest, ABlockDeviceWithAFullQueueBlocksNoOtherDrive) {
  const auto drive = LoopDevice::Make(directory + "/drive", kSize, 512).value();
  ASSERT_TRUE(drive->WriteQueue("nr_requests", "16"));
  ExpectAnotherDriveToServe(drive->path(), false);
  if (IoRing::Open(1).ok()) ExpectAnotherDriveToServe(drive->path(), true);
}

TEST_F(HungDriveTest, ReadsOfAFileOnASilentDriveBlockNoOtherDrive) {
  const auto drive = LoopDevice::Make(directory + "/drive", 2 * kSize, 512).value();
  const std::string inner = directory + "/inner", file = inner + "/file";
  // NOLINTNEXTLINE(cert-env33-c): a fixed command
  ASSERT_EQ(std::system(("/sbin/mkfs.ext4 -q -b 4096 " + drive->path()).c_str()), 0);
  ASSERT_EQ(mkdir(inner.c_str(), 0700), 0);
  ASSERT_EQ(mount(drive->path().c_str(), inner.c_str(), "ext4", 0, nullptr), 0);
  ASSERT_TRUE(drive->WriteQueue("nr_requests", "16"));
  ASSERT_TRUE(CreateDiskFile(file, kSize, false).ok());
  for (const size_t read_bytes : {4096, 8192, 1 << 20}) {
    ExpectAnotherDriveToServe(file, false, read_bytes);
    if (IoRing::Open(1).ok()) ExpectAnotherDriveToServe(file, true, read_bytes);
  }
  umount2(inner.c_str(), MNT_DETACH);
}

TEST_F(HungDriveTest, ReadsOfASilentBlockDeviceBlockNoOtherDrive) {
  const auto drive = LoopDevice::Make(directory + "/drive", kSize, 512).value();
  ASSERT_TRUE(drive->WriteQueue("nr_requests", "16"));
  for (const size_t read_bytes : {4096, 1 << 20})
    ExpectAnotherDriveToServe(drive->path(), false, read_bytes);
}

TEST_F(HungDriveTest, BlockReadsOfAHealthyFileNeedNoThreadWhereTheKernelAllowsThat) {
  const std::string file = directory + "/file";
  ASSERT_TRUE(CreateDiskFile(file, kSize, false).ok());
  const absl::StatusOr<OpenedDisk> opened = OpenDisk(file, {});
  const auto device = PosixDevice::Over(reactor, file, opened, {}).value();
  const Buffer block = pool.AllocateZeroed(4096);
  Transfer(*device, DeviceIo::Op::kWrite, 0, block);
  reactor.RunUntil([] { return false; }, Duration::Millis(100));  // The thread goes to sleep.
  const uint64_t before = device->thread_wakeups();
  for (uint64_t i = 0; i < 100; ++i) Transfer(*device, DeviceIo::Op::kRead, i * 4096, block);
  EXPECT_EQ(device->thread_wakeups() - before, opened->has_nowait_block_reads ? 0u : 100u);
  RecordProperty("nowait", opened->has_nowait_block_reads);

  // As under memory pressure. Finding the block may then sleep for the drive.
  constexpr unsigned long kExt4ClearCachedExtents = _IO('f', 40);
  ASSERT_EQ(ioctl(opened->fd, kExt4ClearCachedExtents), 0);
  const uint64_t cached = device->thread_wakeups();
  Transfer(*device, DeviceIo::Op::kRead, 0, block);
  EXPECT_EQ(device->thread_wakeups() - cached, 1u);
}

TEST_F(HungDriveTest, AFileBlocksNoOtherDrive) {
  ASSERT_TRUE(CreateDiskFile(directory + "/file", kSize, true).ok());
  ExpectAnotherDriveToServe(directory + "/file", false);
  if (IoRing::Open(1).ok()) ExpectAnotherDriveToServe(directory + "/file", true);
}

}  // namespace
}  // namespace storpool::env
