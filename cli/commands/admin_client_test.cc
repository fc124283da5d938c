// Several addresses of metadata, some of which do not answer: what that costs, and what is sent
// twice.
#include "cli/commands/admin_client.h"

#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <utility>
#include <vector>

#include "cli/testing/fake_daemon.h"
#include "lib/rpc/channel.h"
#include "lib/rpc/testing/silent_listener.h"

namespace storpool::cli {
namespace {

using std::chrono::milliseconds;

AdminClient ClientOf(std::vector<std::string> addresses) {
  return {std::move(addresses), rpc::Dial};
}

std::string AddressOfEndedDaemon() { return FakeDaemon().address(); }

VolumeCreateRequest NewVolume() {
  VolumeCreateRequest request;
  request.set_name("v");
  return request;
}

class AdminClientTest : public testing::Test {
 protected:
  FakeDaemon first_, second_;
};

TEST_F(AdminClientTest, AddressesThatDoNotAnswerCostLittle) {
  const rpc::SilentListener gone(rpc::SilentListener::Kind::kGone);
  const struct {
    std::string address;
    milliseconds limit;
  } cases[] = {{"127.0.0.1:1", milliseconds(500)}, {gone.address(), milliseconds(5000)}};
  for (const auto& c : cases) {
    AdminClient client = ClientOf({c.address, first_.address()});
    const auto start = std::chrono::steady_clock::now();
    EXPECT_TRUE(client.Call(VolumeListRequest()).ok());
    EXPECT_TRUE(client.Call(NewVolume()).ok());
    EXPECT_LT(std::chrono::steady_clock::now() - start, c.limit) << c.address;
  }
  EXPECT_EQ(first_.admin.TakeRequests().size(), 4u);
}

TEST_F(AdminClientTest, AChangeWhoseAnswerIsLostIsNotSentToTheNext) {
  first_.admin.unreachable_times = 2;
  AdminClient client = ClientOf({first_.address(), second_.address()});
  const absl::Status lost = client.Call(NewVolume()).status();
  EXPECT_NE(lost.message().find("check whether it took effect"), std::string::npos) << lost;
  EXPECT_FALSE(ApiErrorOf(lost).transient());
  EXPECT_TRUE(second_.admin.TakeRequests().empty());
  EXPECT_TRUE(client.Call(VolumeListRequest()).ok());  // changes nothing
  EXPECT_EQ(second_.admin.TakeRequests().size(), 1u);
}

TEST_F(AdminClientTest, AfterALostReplyANewLeaderGetsTimeToSettle) {
  first_.admin.unreachable_times = 1;
  first_.admin.busy_times = 2;
  EXPECT_EQ(ClientOf({first_.address()}).Call(DiskAddRequest()).status(), absl::OkStatus());
  EXPECT_EQ(first_.admin.TakeRequests().size(), 4u);
  first_.admin.busy_times = 1;
  EXPECT_TRUE(ApiErrorOf(ClientOf({first_.address()}).Call(DiskAddRequest()).status()).transient());
}

TEST_F(AdminClientTest, ResendsSlowDownAndEndWithTheCause) {
  first_.admin.unreachable_times = 1000;
  const absl::Status status = ClientOf({first_.address()}).Call(DiskAddRequest(), 3).status();
  EXPECT_NE(status.message().find("was lost (connection reset)"), std::string::npos) << status;
  EXPECT_LE(first_.admin.TakeRequests().size(), 6u);
}

TEST_F(AdminClientTest, ADaemonWithoutALeaderSendsToTheNext) {
  first_.admin.leaderless = true;
  EXPECT_TRUE(ClientOf({first_.address(), second_.address()}).Call(NewVolume()).ok());
  EXPECT_EQ(second_.admin.TakeRequests().size(), 1u);
  second_.admin.leaderless = true;
  const absl::Status status =
      ClientOf({first_.address(), second_.address()}).Call(NewVolume()).status();
  EXPECT_EQ(status.message(), "metadata has no leader now");
  EXPECT_TRUE(ApiErrorOf(status).transient());
}

TEST_F(AdminClientTest, ASlowDaemonIsReachedWhenTheOthersAreDown) {
  const rpc::SilentListener silent(rpc::SilentListener::Kind::kStopped);
  const auto connect = [&](const std::string& address, Duration limit, const rpc::Key& key) {
    const bool too_short = address == first_.address() && limit < Duration::Seconds(1);
    return rpc::Dial(too_short ? silent.address() : address, limit, key);
  };
  EXPECT_TRUE(
      AdminClient({first_.address(), AddressOfEndedDaemon()}, connect).Call(NewVolume()).ok());
  EXPECT_EQ(first_.admin.TakeRequests().size(), 1u);
}

TEST_F(AdminClientTest, TheAnswerOfADaemonOutranksThoseThatAreDown) {
  first_.admin.leaderless = true;
  EXPECT_EQ(
      ClientOf({first_.address(), AddressOfEndedDaemon()}).Call(NewVolume()).status().message(),
      "metadata has no leader now");
}

}  // namespace
}  // namespace storpool::cli
