// `status` is not "healthy" during any symptom, and the checker notices when a planted bug hides
// one.
#include <gtest/gtest.h>

#include <string>
#include <variant>

#include "lib/model/cluster_level.h"
#include "lib/sim/admin_commands.h"
#include "lib/sim/aging.h"
#include "lib/sim/health_checker.h"

namespace storpool::sim {
namespace {

class HealthTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_EQ(SetUpAged(cluster_), absl::OkStatus());
    cluster_.set_look([this] { checker_.Look(); });
    cluster_.load().Run(true);
    Pass(1);
  }

  void Pass(int seconds) {
    cluster_.Await(Duration::Seconds(seconds), [] { return false; });
  }

  // From now on such messages name a chain that does not exist. All links stay up.
  template <class Message>
  void Misdirect() {
    cluster_.site().seams.on_send = [](const std::string&, wire::Message& message) {
      auto* sent = std::get_if<Message>(&message);
      if (sent == nullptr) return;
      if constexpr (requires { sent->common; }) {
        sent->common.chain = ChainId(TableId(4000), 0);
      } else {
        sent->chain = ChainId(TableId(4000), 0);
      }
    };
  }

  void ExpectOnlyALieIsCaught(const char* symptom) {
    ASSERT_EQ(checker_.verdict(), absl::OkStatus());
    cluster_.site().seams.on_status = [](StatusAnswer& status) { status.set_healthy(true); };
    Pass(1);
    EXPECT_PRED_FORMAT2(testing::IsSubstring, symptom, checker_.verdict().ToString());
  }

  Cluster cluster_{{.seed = 1, .replication = 2, .level = model::kClusterLevelMax, .seams = {}}};
  HealthChecker checker_{cluster_};
};

TEST_F(HealthTest, AnOldRequest) {
  Misdirect<wire::WriteRequest>();
  Pass(20);
  EXPECT_GT(checker_.counts().old_requests, 0u);
  ExpectOnlyALieIsCaught("a request is");
}

TEST_F(HealthTest, AMissingCopy) {
  cluster_.Silence("node2", true);
  cluster_.nodes()[1]->Crash(/*power_lost=*/true);
  Pass(10);
  EXPECT_GT(checker_.counts().missing_copies, 0u);
  ExpectOnlyALieIsCaught("has 1 of 2 copies");
}

TEST_F(HealthTest, AllNodesLosePowerAtOnce) {
  for (const auto& node : cluster_.nodes()) {
    cluster_.Silence(node->host(), true);
    node->Crash(/*power_lost=*/true);
  }
  Pass(6);
  cluster_.metadata().Crash(/*power_lost=*/false);
  cluster_.metadata().Start();
  Pass(2);
  ExpectOnlyALieIsCaught("has 0 of 2 copies");
}

// Every chain has all its copies during a drain, so the stall is the only symptom.
TEST_F(HealthTest, AStalledResync) {
  cluster_.load().Run(false);
  Misdirect<wire::SyncOpen>();
  DiskUpdateRequest drain;
  drain.set_disk(101);
  drain.set_soft_eject(Disk::SOFT_EJECT_ON);
  ASSERT_EQ(RunCommand(cluster_, drain), absl::OkStatus());
  Pass(40);
  EXPECT_GT(checker_.counts().stalled_resyncs, 0u);
  ExpectOnlyALieIsCaught("resyncs make no progress");
}

TEST_F(HealthTest, AFailingAdminCommandIsReported) {
  ASSERT_EQ(CheckAdminCommands(cluster_), absl::OkStatus());
  Misdirect<wire::WriteRequest>();
  Pass(1);
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "SnapshotCreateRequest",
                      CheckAdminCommands(cluster_).ToString());
}

}  // namespace
}  // namespace storpool::sim
