// All that needs no drive: what becomes of requests, of what a drive says, of sysfs, of SIGBUS.

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/mman.h>

#include <array>
#include <filesystem>
#include <fstream>

#include "lib/env/nvme/any_disk.h"
#include "lib/env/nvme/binding.h"
#include "lib/env/nvme/mapping.h"
#include "lib/env/nvme/nvme_device.h"
#include "lib/env/nvme/testing/fake_channel.h"
#include "lib/env/nvme/testing/one_io.h"

namespace storpool::env::nvme {
namespace {

using Op = DeviceIo::Op;
using testing::HasSubstr;
constexpr uint64_t kMib = 1 << 20;

class NvmeDeviceTest : public testing::Test {
 protected:
  // The second of four MiB.
  std::unique_ptr<NvmeDevice> Open(bool is_only_read = false) {
    NvmeDevice::Options options = {.name = "nvme:x",
                                   .way = "",
                                   .identity = {},
                                   .offset_bytes = kMib,
                                   .is_only_read = is_only_read,
                                   .deadline = Duration::Millis(60)};
    options.identity.info.size_bytes = kMib;
    options.identity.transfer_bytes_max = 64 << 10;
    return std::make_unique<NvmeDevice>(reactor_, options, std::make_unique<FakeChannel>(drive_));
  }
  absl::Status Run(OneIo io) { return io.Run(reactor_, *device_); }

  PosixReactor reactor_;
  FakeDrive drive_ = {std::vector<uint8_t>(4 * kMib)};
  std::unique_ptr<NvmeDevice> device_ = Open();
};

TEST_F(NvmeDeviceTest, ADurableWriteIsCutAtWhatTheDriveTakesAndEachPieceIsForced) {
  OneIo write(Op::kWrite, 60 << 10, 72 << 10, 7);
  write.durable = true;
  ASSERT_EQ(write.Run(reactor_, *device_), absl::OkStatus());
  std::vector<std::pair<uint32_t, uint32_t>> pieces;
  pieces.reserve(drive_.commands.size());
  for (const Command& command : drive_.commands) pieces.emplace_back(command.dw10, command.dw12);
  EXPECT_EQ(pieces, (decltype(pieces){{2048 + 120, 7 | kForceUnitAccess},
                                      {2048 + 128, 127 | kForceUnitAccess},
                                      {2048 + 256, 7 | kForceUnitAccess}}));
}

TEST_F(NvmeDeviceTest, NothingBeyondItsRangeAndNoWriteOfAReaderReachesTheDrive) {
  EXPECT_TRUE(absl::IsOutOfRange(Run({Op::kWrite, kMib - 512, 1024})));
  EXPECT_TRUE(absl::IsOutOfRange(Run({Op::kWrite, 100, 512})));
  device_ = Open(true);
  EXPECT_TRUE(absl::IsPermissionDenied(Run({Op::kWrite, 0, 512})));
  EXPECT_TRUE(drive_.commands.empty());
}

TEST_F(NvmeDeviceTest, ABadSectorEndsOneRead) {
  drive_.bad_sector = 2048 + 300;
  EXPECT_TRUE(absl::IsDataLoss(Run({Op::kRead, 0, kMib})));
  EXPECT_EQ(Run({Op::kRead, 0, 300 * 512}), absl::OkStatus());
}

TEST_F(NvmeDeviceTest, ACommandIsRetriedUnlessTheDriveForbidsIt) {
  constexpr uint32_t kNotReady = 0x82, kAbortedByHost = 0x371, kDoNotRetry = 0x4000;
  drive_.failures = {kNotReady, kAbortedByHost};
  EXPECT_EQ(Run({Op::kWrite, 0, 512, 7}), absl::OkStatus());
  EXPECT_EQ(drive_.bytes[kMib + 511], 7);
  EXPECT_EQ(drive_.commands.size(), 3u);
  drive_.failures = {kNotReady | kDoNotRetry};
  EXPECT_TRUE(absl::IsUnavailable(Run({Op::kWrite, 0, 512})));
  EXPECT_EQ(drive_.commands.size(), 4u);
}

TEST_F(NvmeDeviceTest, ASilentDriveIsGivenUpAtItsDeadlineWithAllThatWaits) {
  drive_.is_silent = true;
  std::vector<std::unique_ptr<OneIo>> ios;
  for (uint32_t i = 0; i < 2 * kSlots; ++i)
    device_->Queue(ios.emplace_back(new OneIo(Op::kRead, 0, 512)).get());
  const Instant began = reactor_.Now();
  EXPECT_TRUE(absl::IsDeadlineExceeded(Run({Op::kRead, 0, kMib})));
  EXPECT_GE(reactor_.Now() - began, Duration::Millis(60));
  for (const auto& io : ios)
    EXPECT_TRUE(absl::IsDeadlineExceeded(io->ended.value_or(absl::OkStatus())));
  drive_.is_silent = false;
  EXPECT_FALSE(Run({Op::kRead, 0, 512}).ok()) << "an error is final";
  EXPECT_EQ(drive_.commands.size(), kSlots);
}

TEST_F(NvmeDeviceTest, ADriveThatIsGoneIsSeenToBeBeforeTheDeadline) {
  drive_.is_gone = true;
  EXPECT_THAT(Run({Op::kWrite, 512, 512}).ToString(),
              HasSubstr("disk nvme:x: write of 512 bytes at 512: the drive is gone"));
}

TEST_F(NvmeDeviceTest, AnAnswerToNoCommandEndsTheDrive) {
  for (const uint32_t slot : {0u, 65535u}) {
    drive_.given_up = absl::OkStatus();
    drive_.wrong_slot = slot;
    device_ = Open();
    EXPECT_THAT(Run({Op::kRead, 0, 512}).ToString(), HasSubstr("that it was not given"));
  }
}

TEST(NvmeProtocolTest, TakesWhatADriveSaysAndRefusesOtherFormats) {
  std::array<uint8_t, kPageBytes> controller = {}, name_space = {};
  std::ranges::copy(std::string("S1\n  "), controller.begin() + 4);
  controller[77] = 4;
  controller[525] = 1;
  name_space[0] = 100;
  name_space[26] = 1;
  name_space[128 + 4 + 2] = 9;
  absl::StatusOr<Identity> identity = IdentityOf(controller, 1, name_space);
  ASSERT_TRUE(identity.ok()) << identity.status();
  EXPECT_EQ(identity->info.size_bytes, 100u * 512);
  EXPECT_EQ(identity->transfer_bytes_max, 64u << 10);
  EXPECT_EQ(identity->facts.serial, "S1");
  EXPECT_TRUE(identity->info.volatile_cache);
  name_space[24] = 16;
  name_space[64] = 7;
  EXPECT_EQ(IdentityOf(controller, 1, name_space)->info.size_bytes, 12u * 4096);
  name_space[128 + 4] = 8;
  EXPECT_THAT(IdentityOf(controller, 1, name_space).status().ToString(),
              HasSubstr("8 of metadata"));
  name_space[26] = 0x6f;
  EXPECT_FALSE(IdentityOf(controller, 1, name_space).ok());
}

TEST(NvmeProtocolTest, FindsTheNamespaceWithAndWithoutAList) {
  std::array<uint8_t, kPageBytes> controller = {}, active = {3};
  controller[516] = 1;
  EXPECT_EQ(OnlyNamespace(controller, std::nullopt).value_or(0), 1u);
  controller[516] = 32;
  EXPECT_FALSE(OnlyNamespace(controller, std::nullopt).ok());
  EXPECT_EQ(OnlyNamespace(controller, Page(active)).value_or(0), 3u);
  active[4] = 4;
  EXPECT_FALSE(OnlyNamespace(controller, Page(active)).ok());
}

TEST(NvmeProtocolTest, ShutdownGetsTheTimeThatTheDriveAsksFor) {
  std::array<uint8_t, kPageBytes> controller = {}, name_space = {100};
  name_space[128 + 2] = 9;
  EXPECT_EQ(IdentityOf(controller, 1, name_space)->shutdown_limit, Duration::Seconds(5));
  controller[91] = 1;
  EXPECT_EQ(IdentityOf(controller, 1, name_space)->shutdown_limit, Duration::Micros(1 << 24));
  controller[91] = 255;
  EXPECT_EQ(IdentityOf(controller, 1, name_space)->shutdown_limit, Duration::Seconds(60));
}

TEST(MappingTest, MemoryComesInWholePagesOfTheKernel) {
  EXPECT_EQ(Mapping::OfMemory(1).value()->size_bytes(), static_cast<size_t>(sysconf(_SC_PAGESIZE)));
}

TEST(NvmeProtocolTest, AddressesAndQuirks) {
  EXPECT_EQ(ParsePciAddress("4A:00.0").value_or(""), "0000:4a:00.0");
  for (const char* wrong : {"", "0000:41:00", "../../:00:00.0", "0000:41:00.0/"})
    EXPECT_FALSE(ParsePciAddress(wrong).ok()) << wrong;
  EXPECT_GT(PauseAfterReset(0x144d, 0xa821), Duration::Seconds(2));
  EXPECT_EQ(PauseAfterReset(0x1b36, 0x0010), Duration());
  PosixReactor reactor;
  EXPECT_THAT(OpenAnyDevice(reactor, "nvme:sda").status().ToString(),
              HasSubstr("not a PCI address"));
}

// A file that has shrunk does to its mapping what a pulled drive may.
TEST(MappingTest, RegistersOfAPulledDriveReadAsAllOnes) {
  const Descriptor file(memfd_create("registers", MFD_CLOEXEC));
  ASSERT_EQ(ftruncate(file.fd(), 8192), 0);
  const auto registers = Mapping::OfRegisters(file.fd(), 0, 8192);
  ASSERT_TRUE(registers.ok());
  EXPECT_EQ(uint32_t{(*registers)->Register(0x1c)}, 0u);
  ASSERT_EQ(ftruncate(file.fd(), 0), 0);
  (*registers)->Register(0x1008) = 1;
  EXPECT_EQ(uint32_t{(*registers)->Register(0x1c)}, UINT32_MAX);
}

TEST(BindingsTest, RefusesBeforeItChangesAnything) {
  namespace fs = std::filesystem;
  const fs::path root = fs::path(testing::TempDir()) / "machine",
                 all = root / "sys/bus/pci/devices";
  const std::string address = "0000:41:00.0";
  const auto add = [&](const std::string& name, const char* kind, const char* driver) {
    fs::create_directories(all / name);
    std::ofstream(all / name / "class") << kind;
    std::ofstream(all / name / "driver_override") << "";
    fs::create_symlink(driver, all / name / "driver");
    fs::create_directories(root / "7/devices" / name);
  };
  const Bindings bindings(root);
  const auto refusal = [&] { return bindings.Bind(address).ToString(); };
  EXPECT_THAT(refusal(), HasSubstr("no NVMe drive"));
  add(address, "0x010802", "nvme");
  add("0000:40:00.0", "0x060400", "pcieport");
  EXPECT_THAT(refusal(), HasSubstr("not behind an IOMMU"));
  fs::create_symlink(root / "7", all / address / "iommu_group");
  EXPECT_THAT(bindings.GroupOfBound(address).status().ToString(), HasSubstr("storpool_disk bind"));
  EXPECT_THAT(refusal(), HasSubstr("modprobe vfio-pci"));
  fs::create_directories(root / "sys/bus/pci/drivers/vfio-pci");
  fs::create_directories(all / address / "nvme/nvme3/nvme2c3n1");
  fs::create_directories(root / "dev/nvme2n1");
  fs::create_directories(root / "sys/block/nvme2n1/nvme2n1p1");
  fs::create_directories(root / "proc/55/fd");
  fs::create_symlink("/dev/nvme2n1p1", root / "proc/55/fd/4");
  EXPECT_THAT(refusal(), HasSubstr("process 55 has /dev/nvme2n1p1 open"));
  add("0000:41:00.1", "0x020000", "ixgbe");
  EXPECT_THAT(refusal(), HasSubstr("shares IOMMU group 7 with 0000:41:00.1 (ixgbe)"));
  EXPECT_EQ(fs::file_size(all / address / "driver_override"), 0u);
  fs::remove_all(root);
}

}  // namespace
}  // namespace storpool::env::nvme
