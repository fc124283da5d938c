// What only the real reactor and its streams have: threads, sleeping, and what a turn costs.
#include "lib/env/posix/posix_reactor.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cstring>
#include <thread>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "lib/base/limits.h"
#include "lib/env/posix/blocking_thread.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/posix_network.h"
#include "lib/env/posix/posix_stream.h"
#include "lib/env/posix/socket_address.h"
#include "lib/env/posix/testing/allocation_counter.h"

namespace storpool::env {
namespace {

TEST(PosixReactorTest, OtherThreadsPostInOrderAndStopIt) {
  PosixReactor reactor;
  std::vector<int> seen[2];
  std::vector<std::thread> threads;
  for (int t = 0; t < 2; ++t) {
    threads.emplace_back([&reactor, &seen, t] {
      for (int i = 0; i < 20'000; ++i) {
        reactor.Post([&seen, t, i] { seen[t].push_back(i); });
      }
    });
  }
  std::thread stopper([&] {
    for (std::thread& thread : threads) thread.join();
    reactor.Post([&] { reactor.Stop(); });
  });
  reactor.Run();
  stopper.join();
  for (const std::vector<int>& numbers : seen) {
    ASSERT_EQ(numbers.size(), 20'000u);
    for (int i = 0; i < 20'000; ++i) ASSERT_EQ(numbers[static_cast<size_t>(i)], i);
  }
}

TEST(BlockingThreadTest, NobodyHearsOfAnythingOnceItIsGone) {
  PosixReactor reactor;
  std::atomic<int> begun = 0;
  int heard = 0;
  auto thread = std::make_unique<BlockingThread>(reactor);
  thread->Run([&] { ++begun; }, [&] { ++heard; });
  ASSERT_TRUE(reactor.RunUntil([&] { return heard == 1; }, Duration::Seconds(5)));
  thread->Run([&] { ++begun; }, [&] { ++heard; });
  while (begun < 2) usleep(100);
  thread.reset();  // the end of the second is posted now, and not yet told
  reactor.Post([&] { reactor.Stop(); });
  reactor.Run();
  EXPECT_EQ(heard, 1);
}

TEST(PosixReactorTest, SleepsWhenThereIsNothingToDoAndWakesForAPost) {
  PosixReactor reactor;
  std::thread poster([&] {
    usleep(30'000);
    reactor.Post([&] { reactor.Stop(); });
  });
  reactor.Run();
  poster.join();
  EXPECT_LE(reactor.counters().turns, 4u);
  EXPECT_EQ(reactor.counters().wakes, 1u);
}

// Of this thread: the fourth number of struct sched_attr (sched_setattr(2)).
uint64_t SliceOfCoreNanos() {
  std::array<uint64_t, 6> attributes = {};
  const long got = syscall(SYS_sched_getattr, 0, attributes.data(), sizeof attributes, 0);
  return got == 0 ? attributes[3] : 0;
}

TEST(PosixReactorTest, ItsThreadAsksForShortSlices) {
  if (SliceOfCoreNanos() == 0) GTEST_SKIP() << "this kernel gives nobody a slice of its own";
  uint64_t slice_ns = 0;
  std::thread thread([&] {
    PosixReactor reactor;
    reactor.Stop();
    reactor.Run();
    slice_ns = SliceOfCoreNanos();
  });
  thread.join();
  EXPECT_EQ(slice_ns, 300'000u);
}

TEST(PosixReactorTest, StopBeforeRunEndsIt) {
  PosixReactor reactor;
  reactor.Stop();
  reactor.Run();
  EXPECT_EQ(reactor.counters().sleeps, 0u);
}

// On a busy machine others may have the core for all of a run: then there is another.
TEST(PosixReactorTest, SpinsBeforeItSleepsOnlyWhenAsked) {
  for (const bool spin : {false, true}) {
    bool has_slept_as_asked = false;
    for (int run = 0; run < 1000 && !has_slept_as_asked; ++run) {
      PosixReactor reactor({.spin = spin ? Duration::Millis(5) : Duration()});
      Timer timer(reactor, [&] { reactor.Stop(); });
      timer.StartIn(Duration::Millis(10));
      reactor.Run();
      const ReactorCounters& counters = reactor.counters();
      ASSERT_TRUE(spin || counters.polls <= 20) << counters.polls;
      has_slept_as_asked = counters.sleeps >= 1 && (!spin || counters.polls > 20);
    }
    EXPECT_TRUE(has_slept_as_asked) << spin;
  }
}

// It has set an alarm for its first, far limit by then.
TEST(PosixReactorTest, ABusyOneWakesForATimerThatIsSoonerThanAllBefore) {
  struct Ignoring final : FdHandler {
    void OnEvents(uint32_t) override {}
  } handler;
  PosixReactor reactor;
  const int ready = eventfd(1, EFD_CLOEXEC);
  reactor.Watch(ready, EPOLLIN, &handler);
  const uint64_t controls = reactor.counters().controls;
  for (int turn = 0; turn < 100; ++turn) reactor.Turn(Duration::Seconds(3600));
  EXPECT_EQ(reactor.counters().controls, controls + 1) << "one alarm serves all these sleeps";
  reactor.Unwatch(ready, &handler);
  close(ready);
  for (int round = 0; round < 3; ++round) {
    Timer timer(reactor, [&] { reactor.Stop(); });
    timer.StartIn(Duration::Millis(2));
    reactor.Run();
    EXPECT_FALSE(timer.active());
  }
}

TEST(PosixReactorTest, StaysAwakeForWorkThatIsExpectedButOnlyOnce) {
  PosixReactor reactor;
  reactor.ExpectWork(Duration::Seconds(60));
  std::thread other([&] {
    usleep(20'000);
    reactor.Post([] {});
  });
  reactor.Turn(Duration::Seconds(60));
  other.join();
  EXPECT_EQ(reactor.counters().sleeps, 0u);
  reactor.Turn(Duration::Millis(1));
  EXPECT_EQ(reactor.counters().sleeps, 1u);
}

TEST(PosixReactorTest, TimersDoNotFireEarlyThoughTheReactorWasIdleBefore) {
  PosixReactor reactor;
  usleep(20'000);
  const Instant armed = reactor.clock().Now();
  Instant fired;
  Timer timer(reactor, [&] { fired = reactor.Now(); });
  timer.StartIn(Duration::Millis(10));
  ASSERT_TRUE(reactor.RunUntil([&] { return !timer.active(); }, Duration::Seconds(5)));
  EXPECT_GE(fired - armed, Duration::Millis(10));
}

// Sends back a message of the same size for each that is complete.
class Echo : public StreamHandler {
 public:
  static constexpr size_t kMessage = 4096 + 64;
  void OnConnected() override { connected = true; }
  void OnBytes(std::span<const uint8_t> bytes) override {
    received += bytes.size();
    while (received >= kMessage) {
      received -= kMessage;
      ++messages;
      if (messages < limit) Send();
    }
  }
  void OnClosed(const absl::Status&) override { closed = true; }
  void Send() {
    stream->Send({header, sizeof header});
    stream->Send(payload);
  }
  std::unique_ptr<Stream> stream;
  Buffer payload;
  uint8_t header[64] = {};
  size_t received = 0;
  int messages = 0;
  int limit = 0;
  bool connected = false;
  bool closed = false;
};

TEST(PosixStreamTest, SteadyStateAllocatesNothingAndTakesThreeSystemCallsAMessage) {
  PosixReactor reactor;
  PosixNetwork network(reactor);
  BufferPool pool;
  Echo client, server;
  auto listener = network.Listen("127.0.0.1:0", [&](auto stream) {
    server.stream = std::move(stream);
    return &server;
  });
  ASSERT_TRUE(listener.ok()) << listener.status();
  client.stream = network.Connect((*listener)->address(), &client);
  client.payload = pool.AllocateZeroed(4096);
  server.payload = pool.AllocateZeroed(4096);
  const auto run = [&](int messages) {
    client.limit = server.limit = client.messages + messages;
    ++server.limit;
    client.Send();
    return reactor.RunUntil([&] { return client.messages >= client.limit; }, Duration::Seconds(20));
  };
  ASSERT_TRUE(run(100));
  const uint64_t allocations = AllocationsOfThisThread();
  const ReactorCounters before = reactor.counters();
  const uint64_t blocks = reactor.pool().blocks_allocated();
  ASSERT_TRUE(run(1000));
  const ReactorCounters& after = reactor.counters();
  EXPECT_LE(AllocationsOfThisThread() - allocations, 2u);  // RunUntil's function
  EXPECT_EQ(reactor.pool().blocks_allocated(), blocks);
  // A message: one send, one receive (rarely two), at most one poll. Only headers are copied.
  EXPECT_EQ(after.sends - before.sends, 2000u);
  EXPECT_LE(after.system_calls() - before.system_calls(), 2000u * 3 + 200);
  EXPECT_EQ(after.bytes_copied - before.bytes_copied, 2000u * 64);
}

// A stream beside a disk, which is asked in each turn.
class OrderOfSendsTest : public testing::Test, private PhaseHook {
 protected:
  struct Happens {
    size_t forward_bytes = 100;
    bool disk_reports = false;
    bool writes_have_ended = false;
  };

  OrderOfSendsTest() { stream_.set_handler(&handler_); }
  uint64_t SendsOfTurn(const Happens& happens) {
    const uint64_t before = reactor_.counters().sends;
    reports_ = happens.disk_reports;
    reactor_.Post([&] {
      stream_.Send(reactor_.pool().AllocateZeroed(happens.forward_bytes));
      if (happens.writes_have_ended) reactor_.OnWritesEnded();
    });
    reactor_.Schedule(Phase::kSubmit, this);
    reactor_.Turn(Duration());
    EXPECT_EQ(stream_.unsent_bytes(), 0u);
    return reactor_.counters().sends - before;
  }
  bool DiskComesFirst(const Happens& happens) {
    SendsOfTurn(happens);
    return disk_came_first_;
  }

 private:
  static std::array<int, 2> MakeEnds() {
    std::array<int, 2> ends = {};
    EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()), 0);
    return ends;
  }
  void OnPhase(Phase) override {
    disk_came_first_ = stream_.unsent_bytes() > 0;
    if (reports_) stream_.Send(std::array<uint8_t, 8>{});
  }

  PosixReactor reactor_;
  const std::array<int, 2> ends_ = MakeEnds();
  const Descriptor peer_{ends_[1]};
  Echo handler_;
  PosixStream stream_{reactor_, ends_[0], "peer"};
  bool reports_ = false;
  bool disk_came_first_ = false;
};

TEST_F(OrderOfSendsTest, ForwardsWaitForReportsOnlyWhileSuchFollowThem) {
  EXPECT_EQ(SendsOfTurn({.disk_reports = true}), 2u);
  for (int i = 0; i < 20; ++i) EXPECT_EQ(SendsOfTurn({.disk_reports = i % 4 == 3}), 1u);
  EXPECT_EQ(SendsOfTurn({.forward_bytes = 64 << 10, .disk_reports = true}), 2u)
      << "a large one does not wait";
  for (int i = 0; i < 19; ++i) SendsOfTurn({});
  EXPECT_FALSE(DiskComesFirst({}));
}

TEST_F(OrderOfSendsTest, SmallSendsWaitForADriveWhoseWritesHaveEnded) {
  EXPECT_TRUE(DiskComesFirst({.writes_have_ended = true}));
  EXPECT_FALSE(DiskComesFirst({}));
  EXPECT_FALSE(DiskComesFirst({.forward_bytes = 64 << 10, .writes_have_ended = true}));
}

TEST(PosixStreamTest, AfterALargePayloadLittleIsTakenInBulk) {
  struct Receiver final : StreamHandler {
    void OnBytes(std::span<const uint8_t> bytes) override { bulks.push_back(bytes.size()); }
    std::span<uint8_t> DirectTarget() override { return target; }
    void OnFilled(size_t size_bytes) override { target = target.subspan(size_bytes); }
    void OnClosed(const absl::Status&) override {}
    std::span<uint8_t> target;
    std::vector<size_t> bulks;
  } receiver;
  PosixReactor reactor;
  std::array<int, 2> ends = {};
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()), 0);
  const Descriptor peer(ends[1]);
  PosixStream stream(reactor, ends[0], "peer");
  stream.set_handler(&receiver);
  std::vector<uint8_t> memory(1 << 20);
  const auto bulks_of = [&](size_t bytes) {
    EXPECT_EQ(write(ends[1], memory.data(), bytes), static_cast<ssize_t>(bytes));
    for (int turn = 0; turn < 4; ++turn) reactor.Turn(Duration());
    return std::exchange(receiver.bulks, {});
  };
  using Sizes = std::vector<size_t>;
  EXPECT_EQ(bulks_of(64 << 10), Sizes{64 << 10});
  receiver.target = memory;
  for (int i = 0; i < 16; ++i) EXPECT_EQ(bulks_of(64 << 10), Sizes{});
  EXPECT_EQ(bulks_of(100), Sizes{100}) << "a report between two large ones changes nothing";
  EXPECT_EQ(bulks_of(64 << 10), (Sizes{16 << 10, 48 << 10}));
  EXPECT_EQ(bulks_of(64 << 10), Sizes{64 << 10});
}

TEST(PosixStreamTest, QueuesWhatTheSocketDoesNotTake) {
  PosixReactor reactor;
  PosixNetwork network(reactor);
  BufferPool pool;
  Echo client, server;
  auto listener = network.Listen("127.0.0.1:0", [&](auto stream) {
    server.stream = std::move(stream);
    server.stream->PauseReading();
    return &server;
  });
  ASSERT_TRUE(listener.ok()) << listener.status();
  client.stream = network.Connect((*listener)->address(), &client);
  for (int i = 0; i < 64; ++i) client.stream->Send(pool.Allocate(1 << 20));
  const auto accepted = [&] { return server.stream != nullptr; };
  ASSERT_TRUE(reactor.RunUntil(accepted, Duration::Seconds(5)));
  server.stream->PauseReading();
  reactor.RunUntil([] { return false; }, Duration::Millis(50));
  EXPECT_GT(client.stream->unsent_bytes(), 32u << 20);
  server.stream->ResumeReading();
  const auto all = [&] { return client.stream->unsent_bytes() == 0; };
  EXPECT_TRUE(reactor.RunUntil(all, Duration::Seconds(20)));
  EXPECT_EQ(pool.blocks_in_use(), 0u);
}

int OptionOf(int fd, int level, int option) {
  int value = -1;
  socklen_t size = sizeof value;
  getsockopt(fd, level, option, &value, &size);
  return value;
}

// The socket of this process that has this address and is connected.
int AcceptedAt(const std::string& address) {
  for (int fd = 3; fd < 1024; ++fd) {
    SocketAddress peer;
    const bool connected = getpeername(fd, peer.raw(), &peer.size_bytes) == 0;
    if (connected && SocketAddress::Local(fd).ToString() == address) return fd;
  }
  return -1;
}

TEST(PosixStreamTest, APeerThatIsGoneWithoutAWordIsFoundOut) {
  PosixReactor reactor;
  PosixNetwork network(reactor);
  Echo client, server;
  auto listener = network.Listen("127.0.0.1:0", [&](auto stream) {
    server.stream = std::move(stream);
    return &server;
  });
  ASSERT_TRUE(listener.ok()) << listener.status();
  client.stream = network.Connect((*listener)->address(), &client);
  ASSERT_TRUE(reactor.RunUntil([&] { return server.stream != nullptr; }, Duration::Seconds(5)));
  const int fd = AcceptedAt((*listener)->address());
  ASSERT_GE(fd, 0);
  EXPECT_EQ(OptionOf(fd, SOL_SOCKET, SO_KEEPALIVE), 1);
  const int probes_ms =
      OptionOf(fd, IPPROTO_TCP, TCP_KEEPCNT) * OptionOf(fd, IPPROTO_TCP, TCP_KEEPINTVL) * 1000;
  EXPECT_EQ(OptionOf(fd, IPPROTO_TCP, TCP_KEEPIDLE) * 1000 + probes_ms, kPeerSilenceMs);
  EXPECT_EQ(OptionOf(fd, IPPROTO_TCP, TCP_USER_TIMEOUT), kPeerSilenceMs);
}

TEST(PosixNetworkTest, AnAbandonedUnixSocketIsReplacedALivingOneIsNot) {
  PosixReactor reactor;
  PosixNetwork network(reactor);
  const std::string path = "/tmp/posix_network_test." + std::to_string(getpid());
  const std::string address = "unix:" + path;
  auto parsed = SocketAddress::Parse(address);
  ASSERT_TRUE(parsed.ok());
  const int fd = socket(AF_UNIX, SOCK_STREAM, 0);
  ASSERT_EQ(bind(fd, parsed->raw(), parsed->size_bytes), 0);
  close(fd);  // as a killed process leaves it
  auto first = network.Listen(address, [](auto) { return nullptr; });
  EXPECT_TRUE(first.ok()) << first.status();
  const auto second = network.Listen(address, [](auto) { return nullptr; });
  EXPECT_EQ(second.status().code(), absl::StatusCode::kAlreadyExists);
  *first = nullptr;
  EXPECT_NE(access(path.c_str(), F_OK), 0);
}

TEST(SocketAddressTest, ReadsAndWritesAddresses) {
  for (const char* text : {"127.0.0.1:80", "[::1]:65535", "unix:/run/x.sock"}) {
    const auto address = SocketAddress::Parse(text);
    ASSERT_TRUE(address.ok()) << text;
    EXPECT_EQ(address->ToString(), text);
  }
  EXPECT_EQ(SocketAddress::Parse("localhost:1")->ToString(), "127.0.0.1:1");
}

TEST(SocketAddressTest, RefusesWhatIsNone) {
  for (const std::string text :
       {"", "127.0.0.1", ":80", "127.0.0.1:", "127.0.0.1:65536", "127.0.0.1:-1", "::1:80x",
        "host.example:80", "[::1:80", "unix:", "127.0.0.1:8 0"}) {
    EXPECT_FALSE(SocketAddress::Parse(text).ok()) << text;
  }
  EXPECT_FALSE(SocketAddress::Parse("unix:/" + std::string(200, 'x')).ok());
}

}  // namespace
}  // namespace storpool::env
