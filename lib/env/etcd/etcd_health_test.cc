// Against real members, one of them killed.
#include "lib/env/etcd/etcd_health.h"

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <algorithm>
#include <functional>
#include <memory>

#include "absl/strings/str_cat.h"
#include "lib/env/etcd/etcd_links.h"
#include "lib/env/etcd/peer_packets.h"
#include "lib/env/etcd/testing/etcd_cluster.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/posix_reactor.h"

namespace storpool::env {
namespace {

constexpr Duration kHealthLimit = Duration::Seconds(20);

class EtcdHealthTest : public testing::Test {
 protected:
  void SetUp() override {
    auto cluster = EtcdCluster::Make(absl::StrCat(testing::TempDir(), "/etcd"), 3);
    ASSERT_TRUE(cluster.ok()) << cluster.status();
    cluster_ = *std::move(cluster);
    health_ = *EtcdHealth::Make(reactor_, cluster_->options());
    EXPECT_TRUE(health_->members().empty());
  }
  long Count(bool EtcdMemberHealth::* what) const {
    return std::ranges::count(health_->members(), true, what);
  }
  bool Becomes(const std::function<bool()>& so) { return reactor_.RunUntil(so, kHealthLimit); }

  PosixReactor reactor_;
  std::unique_ptr<EtcdCluster> cluster_;
  std::unique_ptr<EtcdHealth> health_;
};

TEST_F(EtcdHealthTest, SaysOfEachMemberWhatItAnswers) {
  ASSERT_TRUE(Becomes(
      [&] { return Count(&EtcdMemberHealth::leads) == 1 && !health_->members()[2].name.empty(); }));
  EXPECT_EQ(Count(&EtcdMemberHealth::answers), 3);
  for (size_t i = 0; i < 3; ++i) {
    const EtcdMemberHealth member = health_->members()[i];
    EXPECT_EQ(member.address, cluster_->options().endpoints[i]);
    EXPECT_EQ(member.name, absl::StrCat(i));
    EXPECT_TRUE(member.version.starts_with("3.")) << member.version;
    EXPECT_GT(member.database_bytes, 0u);
    EXPECT_GT(member.quota_bytes, member.database_bytes);
    EXPECT_TRUE(member.alarms.empty());
  }
}

TEST_F(EtcdHealthTest, AsksMembersThatAreNotAmongTheEndpoints) {
  EtcdOptions options = cluster_->options();
  options.endpoints.resize(1);
  health_ = *EtcdHealth::Make(reactor_, options);
  ASSERT_TRUE(Becomes([&] { return Count(&EtcdMemberHealth::answers) == 3; }));
  cluster_->Kill(2);
  ASSERT_TRUE(Becomes([&] { return Count(&EtcdMemberHealth::answers) == 2; }));
  EXPECT_EQ(health_->members().size(), 3u);
}

TEST_F(EtcdHealthTest, SaysWhoIsAwayAndWhoHasNoMajority) {
  ASSERT_TRUE(Becomes([&] { return Count(&EtcdMemberHealth::answers) == 3; }));
  cluster_->Kill(1);
  ASSERT_TRUE(Becomes([&] { return Count(&EtcdMemberHealth::answers) == 2; }));
  EXPECT_FALSE(health_->members()[1].answers);
  cluster_->Stop(2);
  ASSERT_TRUE(Becomes([&] { return Count(&EtcdMemberHealth::lacks_leader) == 1; }));
  EXPECT_TRUE(health_->members()[0].lacks_leader);
}

TEST(PeerPacketsTest, SilenceCountsAndARefusalDoesNot) {
  const auto bound = [](const Descriptor& socket) {
    sockaddr_in address = {};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address;
    EXPECT_EQ(bind(socket.fd(), reinterpret_cast<sockaddr*>(&address), size), 0);
    EXPECT_EQ(getsockname(socket.fd(), reinterpret_cast<sockaddr*>(&address), &size), 0);
    return absl::StrCat("http://127.0.0.1:", ntohs(address.sin_port));
  };
  const Descriptor open(socket(AF_INET, SOCK_STREAM, 0)), closed(socket(AF_INET, SOCK_STREAM, 0));
  PeerPackets silent({}, bound(open)), refused({}, bound(closed));
  ASSERT_EQ(listen(open.fd(), 8), 0);
  PosixReactor reactor;
  Instant now;
  for (int i = 0; i < 300 && !silent.are_lost(); ++i) {
    now = now + Duration::Seconds(10);
    silent.Try(now);
    refused.Try(now);
    reactor.RunUntil([] { return false; }, Duration::Millis(100));
  }
  EXPECT_TRUE(silent.are_lost());
  EXPECT_FALSE(refused.are_lost());
}

TEST(EtcdLinksTest, OnlyPeersWithAConnectionCount) {
  EXPECT_EQ(ActivePeersIn(R"(# TYPE etcd_network_active_peers gauge
etcd_network_active_peers{Local="1",Remote="fd422379fda50e48"} 1
etcd_network_active_peers{Local="1",Remote="2"} 0
etcd_network_disconnected_peers_total{Local="1",Remote="3"} 1
etcd_network_active_peers{Local="1",Remote=")"),
            std::set<uint64_t>{0xfd422379fda50e48});
}

TEST(EtcdProgressTest, RevisionsOfOneLogDifferByAtMostItsEntries) {
  for (const EtcdProgress other : {EtcdProgress{80, 66}, {90, 66}, {90, 76}, {53, 39}, {0, 0}}) {
    EXPECT_TRUE(FitOneLog({80, 66}, other)) << other.applied << " " << other.revision;
  }
  for (const EtcdProgress other : {EtcdProgress{80, 43}, {90, 65}, {90, 77}, {53, 37}}) {
    EXPECT_FALSE(FitOneLog({80, 66}, other)) << other.applied << " " << other.revision;
  }
}

}  // namespace
}  // namespace storpool::env
