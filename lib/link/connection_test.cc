#include "lib/link/connection.h"

#include <memory>
#include <tuple>
#include <utility>

#include "gtest/gtest.h"
#include "lib/base/host_keys.h"
#include "lib/base/random.h"
#include "lib/env/memory/manual_reactor.h"
#include "lib/env/memory/memory_network.h"
#include "lib/link/failure_streak.h"

namespace storpool::link {
namespace {

class SeededEntropy : public env::Entropy {
 public:
  void Fill(std::span<uint8_t> bytes) override {
    for (uint8_t& b : bytes) b = static_cast<uint8_t>(random_.Next());
  }

 private:
  Random random_{1};
};

class Events : public Connection::Handler {
 public:
  void OnReady(Connection&) override {}
  void OnMessage(Connection&, wire::Message&&) override { ++messages; }
  void OnClosed(Connection&, const absl::Status& status) override { reason = status; }
  int messages = 0;
  absl::Status reason;
};

struct TestKeyring final : Keyring {
  ClusterKeys keys() const override { return now; }
  void CountUnencrypted(int change) const override { unencrypted += change; }
  ClusterKeys now;
  mutable int unencrypted = 0;
};

// Node 1 connects to node 2; each speaks the protocols that it is told.
class ConnectionTest : public testing::Test {
 protected:
  using Range = std::pair<uint16_t, uint16_t>;

  void Connect(Range connecting, Range accepting) {
    std::tie(local1_.self.protocol_min, local1_.self.protocol_max) = connecting;
    std::tie(local2_.self.protocol_min, local2_.self.protocol_max) = accepting;
    local1_.self.node = NodeId(1);
    local2_.self.node = NodeId(2);
    auto listener = network_->Listen("n2:1", [this](std::unique_ptr<env::Stream> stream) {
      two = std::make_unique<Connection>(local2_, std::move(stream), events2);
      return two->stream_handler();
    });
    ASSERT_TRUE(listener.ok()) << listener.status();
    listener_ = *std::move(listener);
    one = std::make_unique<Connection>(local1_, *network_, "n2:1", events1);
    reactor_.RunUntilIdle();
  }
  void ConnectAgain() {
    listener_ = nullptr;
    Connect({1, 1}, {1, 1});
  }

  // As client `id` of a restricted host.
  bool ConnectsAsHost(uint16_t id, const ClusterKeys& keys) {
    local1_.self.is_client = true;
    local1_.self.client = ClientId(id);
    keys1.now = keys;
    listener_ = nullptr;
    Connect({5, 5}, {5, 5});
    return two->ready();
  }

  TestKeyring keys1, keys2;
  FiguresByNode figures;

  env::ManualReactor reactor_;
  env::MemoryNetwork hub_;
  std::unique_ptr<env::Network> network_ = hub_.Attach(reactor_, "n2");
  BufferPool pool_;
  SeededEntropy entropy_;
  Local local1_{reactor_, pool_, entropy_, {}, {}, &keys1};
  Local local2_{reactor_, pool_, entropy_, {}, {}, &keys2};
  std::unique_ptr<env::Listener> listener_;

  void Settle() { reactor_.RunUntilIdle(); }
  void Pass(Duration time) { reactor_.AdvanceBy(time); }
  void DropLargePackets() { hub_.SetFault("n2", "n2", env::LinkFault::kSmallPacketsOnly); }
  Events events1, events2;
  std::unique_ptr<Connection> one, two;
};

TEST_F(ConnectionTest, MembersAtMostOnePhaseOfARotationApartConnect) {
  const ClusterKey old{SecretKey("old"), 1}, next{SecretKey("next"), 2};
  const ClusterKeys phases[] = {{old}, {old, next}, {next, old}, {next}};
  for (int i = 0; i < 4; ++i) {
    for (int j = 0; j < 4; ++j) {
      keys1.now = phases[i];
      keys2.now = phases[j];
      ConnectAgain();
      EXPECT_EQ(two->ready(), std::abs(i - j) <= 1) << i << " to " << j;
    }
  }
}

TEST_F(ConnectionTest, AHostKeyProvesOnlyItsOwnClientAndSerial) {
  const ClusterKey old{SecretKey("old"), 1}, next{SecretKey("next"), 2};
  const ClusterKey key{HostKeyOf(old, {7, 100}), 1};
  keys2.now = {next, old};
  EXPECT_TRUE(ConnectsAsHost(7, {.used = key, .host = {7, 100}}));
  EXPECT_EQ(two->peer_host().serial, 100u);
  EXPECT_FALSE(ConnectsAsHost(8, {.used = key, .host = {8, 100}}));
  EXPECT_FALSE(ConnectsAsHost(7, {.used = key, .host = {7, 101}}));
  EXPECT_FALSE(ConnectsAsHost(7, {.used = key})) << "as a full member";
  keys2.now = {next};
  EXPECT_FALSE(ConnectsAsHost(7, {.used = key, .host = {7, 100}}));
}

TEST_F(ConnectionTest, ARetirementClosesIt) {
  ConnectAgain();
  Pass(Duration::Seconds(2));
  ASSERT_TRUE(two->ready());
  ++keys2.now.retirements;
  Pass(Duration::Seconds(1));
  EXPECT_TRUE(one->closed());
  ConnectAgain();
  Pass(Duration::Seconds(2));
  EXPECT_TRUE(one->ready());
}

TEST_F(ConnectionTest, AnUnencryptedOneIsCountedUntilEncryptionIsRequired) {
  ConnectAgain();
  keys2.now.wire = WireMode::kOutgoing;
  Pass(Duration::Seconds(2));
  EXPECT_EQ(keys1.unencrypted, 0);
  EXPECT_EQ(keys2.unencrypted, 1);
  keys2.now.wire = WireMode::kRequired;
  Pass(Duration::Seconds(1));
  EXPECT_TRUE(one->closed());
  EXPECT_EQ(keys2.unencrypted, 0);
}

TEST_F(ConnectionTest, TheHighestProtocolThatBothSpeakIsAgreed) {
  Connect({1, 3}, {1, 2});
  ASSERT_TRUE(one->ready() && two->ready()) << events1.reason << events2.reason;
  EXPECT_EQ(one->protocol(), 2);
  EXPECT_EQ(two->protocol(), 2);
}

TEST_F(ConnectionTest, WithoutACommonProtocolTheOlderOneIsToBeUpgraded) {
  Connect({3, 4}, {1, 2});
  EXPECT_FALSE(one->ready());
  EXPECT_NE(events2.reason.message().find("upgrade the older one"), absl::string_view::npos)
      << events2.reason;
}

TEST_F(ConnectionTest, FramesOfTheFirstProtocolAreTakenAndNewerOnesAreNot) {
  Connect({1, 1}, {1, 1});
  ASSERT_TRUE(one->ready() && two->ready());
  EXPECT_TRUE(one->Takes(wire::FrameType::kRepairAnswer));
  EXPECT_FALSE(one->Takes(wire::FrameType::kCompareRequest));
  one->Send(wire::Release());
  Settle();
  EXPECT_EQ(events2.messages, 1);
}

// No protocol 0 was ever spoken: to a peer that speaks no other, every frame of today is a newer
// one.
TEST_F(ConnectionTest, AFrameThatThePeerDoesNotKnowStopsTheProcessInsteadOfTheConnection) {
  Connect({0, 1}, {0, 0});
  ASSERT_TRUE(one->ready() && two->ready());
  EXPECT_FALSE(one->Takes(wire::FrameType::kRelease));
  EXPECT_DEATH(one->Send(wire::Release()), "Takes");
}

TEST_F(ConnectionTest, NoHandshakeCompletesWithAnMtuMismatch) {
  DropLargePackets();
  Connect({1, 1}, {1, 1});
  EXPECT_FALSE(one->ready() || two->ready());
}

TEST_F(ConnectionTest, IdleNodesDetectAnMtuMismatch) {
  Connect({1, 1}, {1, 1});
  Pass(Duration::Seconds(10));
  ASSERT_TRUE(one->ready());
  DropLargePackets();
  Pass(Duration::Seconds(5));
  EXPECT_TRUE(absl::IsDeadlineExceeded(events1.reason)) << events1.reason;
}

TEST_F(ConnectionTest, PingsMeasureAStallButNotAPauseInReading) {
  local1_.figures = &figures;
  Connect({1, 1}, {1, 1});
  Pass(Duration::Seconds(2));
  EXPECT_NE(figures.Of(NodeId(2)).round_trip_us, 0u);
  two->PauseReading();
  Pass(Duration::Millis(1500));
  two->ResumeReading();
  Pass(Duration::Seconds(3));
  EXPECT_EQ(figures.Of(NodeId(2)).longest_ms, 0u);
  hub_.Stall("n2", "n2", true);
  Pass(Duration::Millis(1500));
  hub_.Stall("n2", "n2", false);
  Settle();
  EXPECT_GE(figures.Of(NodeId(2)).longest_ms, 750u);
}

TEST(LinkMeter, APeerThatNeverAnswersIsNotLate) {
  LinkMeter meter(Duration::Millis(750));
  LinkFigures figures;
  meter.Ping(Instant());
  meter.OnTick({}, Instant() + Duration::Seconds(5), figures);
  EXPECT_EQ(figures, LinkFigures());
}

Instant AtMs(int64_t ms) { return Instant() + Duration::Millis(ms); }

TEST(FailureStreak, ErrorsCountOnceTheyPersistEvenWithShortConnectionsBetween) {
  const absl::Status error = absl::UnavailableError("reset");
  FailureStreak streak;
  EXPECT_FALSE(streak.OnFailure(error, AtMs(0)));
  streak.OnReady(AtMs(1000));
  EXPECT_FALSE(streak.OnFailure(error, AtMs(1499)));
  EXPECT_TRUE(streak.OnFailure(error, AtMs(1500)));
  EXPECT_FALSE(streak.OnFailure(error, AtMs(2000)));
  EXPECT_TRUE(streak.is_bad());
}

TEST(FailureStreak, EndsWithAStableConnectionOrAPause) {
  const absl::Status error = absl::UnavailableError("refused");
  FailureStreak streak;
  EXPECT_TRUE(streak.OnFailure(absl::DeadlineExceededError("silent"), AtMs(0)));
  streak.OnReady(AtMs(1000));
  streak.OnFailure(error, AtMs(2000));
  EXPECT_FALSE(streak.is_bad());
  streak.OnFailure(error, AtMs(60'000));
  EXPECT_FALSE(streak.is_bad());
}

}  // namespace
}  // namespace storpool::link
