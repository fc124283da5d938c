// The library inside its host program: signals, forks, callbacks, and a cluster that stands still.
#include <atomic>
#include <csignal>
#include <filesystem>
#include <future>
#include <memory>
#include <optional>

#include "bindings/cpp/testing/appliance_fixture.h"

namespace storpool::inline v1 {
namespace {

using namespace std::chrono_literals;
using enum ErrorCode;

class HostProgramTest : public ApplianceFixture {
 protected:
  // Parent and child use the library at the same time, so neither may have used it before the fork.
  void SetUp() override {
    ASSERT_EQ(testing::UnitTest::GetInstance()->test_to_run_count(), 1)
        << "each case needs its own process: raise shard_count, or use --gtest_filter";
  }

  ~HostProgramTest() override {
    if (server_ == 0) return;
    kill(server_, SIGKILL);
    waitpid(server_, nullptr, 0);
  }

  // Runs an appliance with the volume "db" in another process.
  ConnectOptions Serve() {
    server_ = fork();
    if (server_ == 0) {
      const auto box = Open().value();
      EnsureDb(box);
      std::ofstream(Path("address")) << box.admin_address() << std::flush;
      box.Wait().value();
    }
    Await([this] { return !ReadFile(Path("address")).empty(); });
    return {.metadata = ReadFile(Path("address")), .cluster_file = Path("box/appliance/cluster")};
  }

  // A signal takes effect later: on a busy machine the server could still answer a request.
  void StopServer() const {
    kill(server_, SIGSTOP);
    const std::string threads = "/proc/" + std::to_string(server_) + "/task";
    for (const auto& thread : std::filesystem::directory_iterator(threads)) {
      Await([&] {
        const std::string status = ReadFile((thread.path() / "status").string());
        return status.empty() || status.find("(stopped)") != std::string::npos;
      });
    }
  }

  pid_t server_ = 0;
};

TEST_F(HostProgramTest, SignalsArriveWhileAnyCallWaits) {
  ConnectOptions options = Serve();
  options.timeout = -1ms;
  const std::function<void(const Volume&)> calls[] = {
      [&](const Volume&) { (void)Cluster::Connect(options); },
      [](const Volume& volume) { (void)volume.CreateSnapshot("s"); },
      [](const Volume& volume) { (void)volume.Open({.timeout = -1ms}); }};
  for (const auto& call : calls) {
    const auto wait = [&] {
      const Volume volume = Cluster::Connect(options)->GetVolume("db").value();
      StopServer();
      alarm(1);
      call(volume);
    };
    EXPECT_EQ(InChild(wait), SIGALRM);
    kill(server_, SIGCONT);
  }
}

TEST_F(HostProgramTest, AForkedChildExits) {
#ifdef __has_feature
#if __has_feature(address_sanitizer)
  GTEST_SKIP() << "a child can inherit the sanitizer's allocator locked; ./test.sh runs this case";
#endif
#endif
  static int status = 0;
  std::atexit([] { status != 0 ? _exit(status) : void(); });
  const auto box = Open().value();
  auto device = EnsureDb(box).Open().value();
  const auto watch = box.cluster().WatchEvents([](const Event&) {}).value();
  EXPECT_EQ(InChild([] { alarm(60), std::exit(7); }), 7 << 8);
  EXPECT_EQ(InChild([] { alarm(60), status = 8, std::exit(7); }), 8 << 8) << "its own handlers";
  EXPECT_TRUE(device.Write(0, Block('x')));
}

TEST_F(HostProgramTest, ACallbackMayOwnItsDeviceAndTheAppliance) {
  const std::string block = Block('x');
  for (const bool polled : {false, true}) {
    const Volume volume = EnsureDb(Open().value());
    auto owner =
        std::make_shared<Device>(volume.Open({.exclusive = true, .polled = polled}).value());
    Device& device = *owner;
    const std::weak_ptr<Device> weak = owner;
    device.AsyncWrite(0, block, [keep = std::move(owner)](const Result<>&) {}).value();
    if (polled) device.Poll(-1ms).value();
    Await([&] { return weak.expired() && volume.Open({.exclusive = true}).ok(); });
  }
  auto last = std::make_shared<Device>(EnsureDb(Open().value()).Open().value());
  Device& device = *last;
  device.AsyncWrite(0, block, [keep = std::move(last)](const Result<>&) {}).value();
  Await([this] { return Open().ok(); });
}

TEST_F(HostProgramTest, AnEventCallbackMayCloseItsWatch) {
  const auto box = Open().value();
  Volume volume = EnsureDb(box);
  std::optional<Watch> watch;
  std::promise<uint64_t> size;
  watch = box.cluster()
              .WatchEvents([&](const Event& event) {
                if (event.type != Event::Type::kVolumeResized) return;
                watch.reset();
                size.set_value(box.cluster().GetVolume(event.volume).value().size());
              })
              .value();
  volume.Resize(96_MiB).value();
  EXPECT_EQ(size.get_future().get(), 96_MiB);
}

TEST_F(HostProgramTest, ALateWriteIsAbandonedAndNeverFollowsTheNextOpen) {
  const Volume volume = Cluster::Connect(Serve())->GetVolume("db").value();
  auto device = volume.Open({.exclusive = true}).value();
  device.Write(0, Block('a')).value();
  StopServer();
  device.SetTimeout(300ms).value();
  EXPECT_THAT(device.Write(0, Block('b')), FailsWith(kTimedOut, "volume db has had no answer"));
  EXPECT_THAT(device.Write(0, Block('c')), FailsWith(kTimedOut, "open the volume again"));
  static_cast<void>(device.Close());
  EXPECT_THAT(volume.Open({.timeout = 100ms}), FailsWith(kTimedOut, "db is still being closed"));
  kill(server_, SIGCONT);
  auto again = volume.Open({.exclusive = true}).value();
  std::string block = Block('?');
  again.Read(0, block).value();
  EXPECT_THAT(block, testing::AnyOf(Block('a'), Block('b')));
  EXPECT_TRUE(again.Write(0, Block('d')));
}

TEST_F(HostProgramTest, ACloseThatTimesOutStillFreesTheLock) {
  const ConnectOptions options = Serve();
  const Volume volume = Cluster::Connect(options)->GetVolume("db").value();
  auto device = volume.Open({.exclusive = true}).value();
  device.SetTimeout(200ms).value();
  StopServer();
  EXPECT_THAT(device.Close(), FailsWith(kTimedOut, "detach db"));
  kill(server_, SIGCONT);
  const Volume other = Cluster::Connect(options)->GetVolume("db").value();
  Await([&] { return other.Open({.exclusive = true}).ok(); });
}

TEST_F(HostProgramTest, APausedProgramGetsANewLeaseAndItsDevicesStayFenced) {
  const ConnectOptions options = Serve();
  const pid_t paused = fork();
  if (paused == 0) {
    const Cluster cluster = Cluster::Connect(options).value();
    const Volume volume = cluster.GetVolume("db").value();
    auto device = volume.Open({.exclusive = true}).value();
    raise(SIGSTOP);
    EXPECT_EQ(device.Write(0, Block('x')).error().code(), kFenced);
    auto again = volume.Open({.exclusive = true}).value();
    EXPECT_EQ(device.Write(0, Block('x')).error().code(), kFenced);
    EXPECT_TRUE(device.Close());
    EXPECT_TRUE(again.Write(0, Block('y')));
    _exit(HasFailure() ? 1 : 0);
  }
  int status = -1;
  waitpid(paused, &status, WUNTRACED);
  const Volume volume = Cluster::Connect(options)->GetVolume("db").value();
  Await([&] { return volume.Open({.exclusive = true}).ok(); });
  kill(paused, SIGCONT);
  waitpid(paused, &status, 0);
  EXPECT_EQ(status, 0);
  EXPECT_EQ(ReadBlock(volume), Block('y'));
}

}  // namespace
}  // namespace storpool::inline v1
