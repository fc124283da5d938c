// The server with real sockets, eventfds and shared memory.
#include "lib/frontends/vhost/linux/server.h"

#include <gtest/gtest.h>
#include <sys/mman.h>

#include <array>
#include <csignal>
#include <filesystem>
#include <thread>

#include "absl/strings/match.h"
#include "lib/base/check.h"
#include "lib/block/testing/delay_device.h"
#include "lib/block/testing/memory_block_device.h"
#include "lib/block/testing/test_io.h"
#include "lib/frontends/vhost/linux/file_mapping.h"
#include "lib/frontends/vhost/linux/testing/driver_device.h"

namespace storpool::vhost {
namespace {

namespace fs = std::filesystem;
constexpr char kId[] = "a.b.1";

class ServerTest : public testing::Test, protected env::LogSink {
 protected:
  ServerTest() {
    SP_CHECK(mkdtemp(directory.data()) != nullptr);
    server = Server::Start(reactor, *this, directory + "/vhost").value();
    server->Offer(kId, delay, ClientId(1));
  }
  ~ServerTest() override { fs::remove_all(directory); }

  bool Enabled(env::LogLevel) const override { return true; }
  void Log(env::LogLevel, std::string_view, std::string_view text) override { logged += text; }

  // Only the handshake needs a second thread.
  std::unique_ptr<DriverDevice> Connect() {
    std::unique_ptr<DriverDevice> device;
    std::jthread hypervisor([&, path = server->SocketOf(kId)] {
      device = DriverDevice::Connect(guest_reactor, path, {.depth = 4}).value();
      reactor.Stop();
    });
    reactor.Run();
    hypervisor.join();
    return device;
  }
  void RunUntil(const std::function<bool()>& done) {
    while (!done()) {
      guest_reactor.Turn(Duration());
      reactor.Turn(Duration::Millis(1));
    }
  }
  absl::Status Read(DriverDevice& device) {
    block::TestIo io;
    device.Start(block::Prepare(&io, block::BlockOp::kRead, 0, 4096));
    RunUntil([&] { return io.done > 0; });
    return io.status;
  }
  static auto OpenFiles() { return std::distance(fs::directory_iterator("/proc/self/fd"), {}); }

  std::string directory = "/tmp/vhost-" + std::string(6, 'X');  // short enough for a socket
  std::string logged;
  env::PosixReactor reactor;
  env::PosixReactor guest_reactor;
  block::MemoryBlockDevice stored{reactor, {.size_bytes = 16 << 20}};
  block::DelayDevice delay{reactor, stored, Duration(), Duration::Millis(1), 1};
  std::unique_ptr<Server> server;
};

TEST_F(ServerTest, ServesDataAndFreesEverythingAfterAHangUp) {
  EXPECT_EQ(fs::status(directory + "/vhost/a.b.1").permissions(), fs::perms{0660});
  const auto files = OpenFiles();
  auto device = Connect();
  EXPECT_EQ(device->info().size_bytes, 16u << 20);
  EXPECT_EQ(server->UsersOf(kId).size(), 1u);
  std::array<block::TestIo, 16> ios;
  for (uint8_t i = 0; i < 16; ++i) {
    device->Start(block::PrepareWrite(&ios[i], device->pool(), i * 65536u, 65536, i));
  }
  RunUntil([&] { return ios.back().done == 1; });
  for (uint8_t i = 0; i < 16; ++i) {
    device->Start(block::Prepare(&ios[i], block::BlockOp::kRead, i * 65536u, 65536));
  }
  RunUntil([&] { return ios.back().done == 2; });
  for (uint8_t i = 0; i < 16; ++i) EXPECT_EQ(std::ranges::count(ios[i].bytes, i), 65536);
  device.reset();
  RunUntil([&] { return server->UsersOf(kId).empty(); });
  EXPECT_EQ(OpenFiles(), files);
  EXPECT_EQ(logged, "");
}

TEST_F(ServerTest, TruncatedMemoryEndsOnlyThatConnectionAndWritesNothing) {
  const auto reader = Connect();
  ASSERT_EQ(ftruncate(reader->memory_fd(), DriverDevice::kDataOffset), 0);
  EXPECT_TRUE(absl::IsUnavailable(Read(*reader)));

  const auto writer = Connect();
  const auto bystander = Connect();
  block::TestIo io;
  writer->Start(block::PrepareWrite(&io, writer->pool(), 0, 4096, 1));
  guest_reactor.Turn(Duration());
  ASSERT_EQ(ftruncate(writer->memory_fd(), DriverDevice::kDataOffset), 0);
  RunUntil([&] { return io.done > 0; });
  EXPECT_TRUE(absl::IsUnavailable(io.status));
  EXPECT_TRUE(absl::StrContains(logged, "truncated")) << logged;
  EXPECT_TRUE(absl::StrContains(logged, "until it disconnects: process ")) << logged;
  EXPECT_TRUE(Read(*bystander).ok());
  EXPECT_EQ(stored.stored_bytes(), 0u);
}

TEST_F(ServerTest, RefusesUnsuitableFiles) {
  const std::pair<const char*, DriverMessage> cases[] = {
      {"not an eventfd", DriverMessage(MessageType::kSetRingKick, BytesOf(RingNumber{}))},
      {"beyond its file", RegionMessage(MessageType::kAddRegion, 0, 1 << 30)},
  };
  for (const auto& [reason, message] : cases) {
    const auto device = Connect();
    ASSERT_TRUE(device->Send(message, device->memory_fd()).ok());
    RunUntil([&] { return device->hung_up(); });
    EXPECT_TRUE(absl::StrContains(logged, reason)) << logged;
  }
}

TEST_F(ServerTest, RequestsOutliveAWithdrawnVolume) {
  const auto device = Connect();
  delay.Hold();
  block::TestIo io;
  device->Start(block::Prepare(&io, block::BlockOp::kRead, 0, 4096));
  RunUntil([&] { return stored.pool().blocks_in_use() == 1; });
  server->Withdraw(kId);
  EXPECT_TRUE(fs::is_empty(directory + "/vhost"));
  RunUntil([&] { return io.done > 0; });
  EXPECT_EQ(stored.pool().blocks_in_use(), 1u);
  delay.Release();
  RunUntil([&] { return stored.pool().blocks_in_use() == 0; });
}

TEST_F(ServerTest, ReportsUnusablePaths) {
  EXPECT_FALSE(Server::Start(reactor, *this, directory + "/no/parent").ok());
  EXPECT_FALSE(Server::Start(reactor, *this, directory + "/" + std::string(100, 'd')).ok());
  const auto rival = Server::Start(reactor, *this, directory + "/vhost").value();
  rival->Offer(kId, stored, ClientId(2));
  EXPECT_EQ(rival->SocketOf(kId), "");
  EXPECT_TRUE(absl::StrContains(logged, "already in use")) << logged;
  EXPECT_TRUE(Read(*Connect()).ok());
}

TEST(FileMappingTest, AllMappingsShareOneBudget) {
  const env::Descriptor file(memfd_create("guest", MFD_CLOEXEC));
  ASSERT_EQ(ftruncate(file.fd(), off_t{64} << 40), 0);
  const auto is_refused = [&](uint64_t size_bytes) {
    return absl::StrContains(MapFile(file.fd(), 0, size_bytes).status().message(), "too much");
  };
  std::vector<std::unique_ptr<SharedMemory>> held;
  while (held.size() < 16384) held.push_back(MapFile(file.fd(), 0, 4096).value());
  EXPECT_TRUE(is_refused(4096));
  while (held.size() > 1) held.pop_back();
  EXPECT_FALSE(is_refused(4096));
  EXPECT_TRUE(is_refused(uint64_t{64} << 40));
}

TEST(FileMappingDeathTest, OtherBusErrorsStayFatal) {
  const env::Descriptor file(memfd_create("guest", MFD_CLOEXEC));
  ASSERT_EQ(ftruncate(file.fd(), 4096), 0);
  const auto mapping = MapFile(file.fd(), 0, 4096);
  ASSERT_TRUE(mapping.ok());
  EXPECT_DEATH(raise(SIGBUS), "");
}

}  // namespace
}  // namespace storpool::vhost
