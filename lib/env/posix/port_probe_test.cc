#include "lib/env/posix/port_probe.h"

#include <gtest/gtest.h>
#include <sys/socket.h>

#include "lib/env/posix/posix_reactor.h"
#include "lib/env/posix/socket_address.h"

namespace storpool::env {
namespace {

TEST(PortProbeTest, FollowsThePortAndLeavesNoConnectionToAccept) {
  PosixReactor reactor;
  const Descriptor server(socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0));
  const SocketAddress any = *SocketAddress::Parse("127.0.0.1:0");
  ASSERT_EQ(bind(server.fd(), any.raw(), any.size_bytes), 0);
  PortProbe probe(reactor, SocketAddress::Local(server.fd()).ToString(), Duration::Millis(500));
  const auto is_blocked = [&] {
    probe.Try();
    EXPECT_TRUE(reactor.RunUntil([&] { return !probe.is_trying(); }, Duration::Seconds(20)));
    return probe.is_blocked();
  };
  EXPECT_TRUE(is_blocked());
  ASSERT_EQ(listen(server.fd(), 0), 0);
  for (int i = 0; i < 3; ++i) {
    EXPECT_EQ(probe.round_trip(), Duration());
    EXPECT_FALSE(is_blocked());
  }
  EXPECT_GT(probe.round_trip(), Duration());
  EXPECT_LT(accept(server.fd(), nullptr, nullptr), 0);
  // With its queue full, the server drops further attempts as a firewall does.
  const Descriptor waiting(socket(AF_INET, SOCK_STREAM, 0));
  const SocketAddress at = SocketAddress::Local(server.fd());
  ASSERT_EQ(connect(waiting.fd(), at.raw(), at.size_bytes), 0);
  EXPECT_TRUE(is_blocked());
  EXPECT_FALSE(probe.loses_packets());
}

TEST(PortProbeTest, RepeatedHandshakesShowLossUntilTheyHavePassed) {
  PosixReactor reactor;
  const Descriptor server(socket(AF_INET, SOCK_STREAM, 0));
  const SocketAddress any = *SocketAddress::Parse("127.0.0.1:0");
  ASSERT_EQ(bind(server.fd(), any.raw(), any.size_bytes), 0);
  ASSERT_EQ(listen(server.fd(), 0), 0);
  const SocketAddress at = SocketAddress::Local(server.fd());
  PortProbe probe(reactor, at.ToString(), Duration::Seconds(20));
  const auto has_ended = [&] { return !probe.is_trying(); };
  for (int i = 0; i < 4; ++i) {
    EXPECT_FALSE(probe.loses_packets());
    // The full queue drops the first packet of the probe.
    const Descriptor waiting(socket(AF_INET, SOCK_STREAM, 0));
    ASSERT_EQ(connect(waiting.fd(), at.raw(), at.size_bytes), 0);
    probe.Try();
    const Descriptor accepted(accept(server.fd(), nullptr, nullptr));
    ASSERT_TRUE(reactor.RunUntil(has_ended, Duration::Seconds(30)));
  }
  for (int i = 0; i < 29; ++i) {
    EXPECT_TRUE(probe.loses_packets());
    probe.Try();
    ASSERT_TRUE(reactor.RunUntil(has_ended, Duration::Seconds(30)));
  }
  EXPECT_FALSE(probe.loses_packets());
}

}  // namespace
}  // namespace storpool::env
