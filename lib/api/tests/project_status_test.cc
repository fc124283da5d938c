// What `status` tells a project's token when its I/O fails or waits.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "lib/api/testing/setup_fixture.h"
#include "lib/api/testing/tenants.h"

namespace storpool::api {
namespace {

using testing::AllOf;
using testing::HasSubstr;
using testing::Not;

class ProjectStatusTest : public testing::Test, public Tenants {
 protected:
  void SetUp() override {
    cluster.AddClient(2, "hypervisor");
    cluster.Run(Duration::Seconds(1));
    for (const std::string name : {"acme-v", "other-v"}) {
      Must("VolumeCreate", "name: '" + name + "' template_name: 't' size_bytes: 4096");
      Must("Attach", "volume: '" + name + "' client: 2");
    }
    ASSERT_THAT(Said(), HasSubstr("healthy: true"));
  }
  std::string Said() {
    const std::string said = Must("Status", "", "acme");
    for (const char* foreign : {"other", "hypervisor", "node", "disk"})
      EXPECT_THAT(said, Not(HasSubstr(foreign)));
    return said;
  }
  static auto IsUnhealthy(const std::string& reason) {
    return AllOf(Not(HasSubstr("healthy: true")), HasSubstr(reason));
  }
  void Stall(const std::string& name, OpenRequest::Wait wait) {
    ToMetadata message;
    OpenRequest& oldest = *message.mutable_heartbeat()->mutable_oldest_request();
    oldest.set_volume(cluster.state().FindVolume(name)->id());
    oldest.set_chain(static_cast<uint32_t>(cluster.state().chains().begin()->first));
    oldest.set_age_ms(11'000);
    oldest.set_waits_for(wait);
    cluster.client(2).Say(message);
  }

  Quorum quorum_;
};

TEST_F(ProjectStatusTest, MetadataThatStandsStillCounts) {
  ShareLog(quorum_);
  EXPECT_THAT(Said(), HasSubstr("healthy: true"));
  quorum_.status.set_stands_still(true);
  EXPECT_THAT(Said(), IsUnhealthy("nothing can be changed now"));
}

TEST_F(ProjectStatusTest, AFullDiskFailsWrites) {
  cluster.node(2).stored_bytes = cluster.node(2).disks[0].size_bytes();
  cluster.Run(Duration::Seconds(1));
  EXPECT_THAT(Said(), IsUnhealthy("writes to acme-v fail"));
  cluster.node(2).stored_bytes = 0;
  cluster.Run(Duration::Seconds(1));
  EXPECT_THAT(Said(), HasSubstr("healthy: true"));
}

TEST_F(ProjectStatusTest, LostCopiesMakeWritesAndThenAllRequestsWait) {
  Must("TemplateUpdate", "name: 't' min_copies: 2");
  const auto lose = [this](uint32_t node) {
    cluster.node(node).Kill(/*refused=*/true);
    cluster.Run(Duration::Seconds(5));
    return Said();
  };
  EXPECT_THAT(lose(1), AllOf(IsUnhealthy("not up"), Not(HasSubstr("wait"))));
  EXPECT_THAT(lose(2), IsUnhealthy("writes to acme-v wait"));
  EXPECT_THAT(lose(3), IsUnhealthy("requests to acme-v wait"));
}

TEST_F(ProjectStatusTest, AStallCountsIfItConcernsTheProject) {
  Stall("other-v", OpenRequest::SNAPSHOT);
  EXPECT_THAT(Said(), HasSubstr("healthy: true"));
  Stall("other-v", OpenRequest::CONNECTION);
  EXPECT_THAT(Said(), IsUnhealthy("requests to acme-v are stalled"));
  Stall("acme-v", OpenRequest::SNAPSHOT);
  EXPECT_THAT(Said(), IsUnhealthy("requests to acme-v are stalled"));
  cluster.client(2).mute = true;
  cluster.Run(Duration::Seconds(11));
  EXPECT_THAT(Said(), IsUnhealthy("the client is silent"));
}

TEST_F(ProjectStatusTest, AClientIsCalledDownOnlyIfItsHostIsHeard) {
  cluster.client(2).Kill(/*refused=*/true);
  cluster.Run(Duration::Seconds(1));
  EXPECT_THAT(Said(), IsUnhealthy("the client of acme-v is down or cut off"));
  cluster.AddNode(4, {}, "hypervisor");
  cluster.Run(Duration::Seconds(1));
  EXPECT_THAT(Said(), IsUnhealthy("the client of acme-v is down: start it"));
}

TEST_F(ProjectStatusTest, RecurringWaitsAreAWarning) {
  for (const std::string name : {"other-v", "other-v", "other-v", "acme-v"}) {
    EXPECT_THAT(Said(), Not(HasSubstr("keep waiting")));
    ToMetadata message;
    OpenRequest& wait = *message.mutable_heartbeat()->mutable_delays()->add_waits();
    wait.set_volume(cluster.state().FindVolume(name)->id());
    wait.set_age_ms(1500);
    cluster.client(2).Say(message);
    cluster.Run(Duration::Seconds(5));
  }
  EXPECT_THAT(Said(), HasSubstr("requests to acme-v keep waiting"));
}

TEST_F(ProjectStatusTest, LostBlocksCount) {
  ToMetadata message;
  DiskRoom& room = *message.mutable_heartbeat()->add_disks();
  room = *cluster.leader().live().room(10);
  room.mutable_scrub()->add_lost()->set_lineage(cluster.state().FindVolume("acme-v")->lineage());
  cluster.node(1).Say(message);
  EXPECT_THAT(Said(), IsUnhealthy("reads of acme-v may fail"));
}

TEST_F(ProjectStatusTest, AQuotaThatIsUsedUpIsAWarning) {
  Must("ProjectUpdate", "name: 'acme' settings { volume_bytes: 8192 }");
  EXPECT_THAT(Said(), Not(HasSubstr("used up")));
  Must("ProjectUpdate", "name: 'acme' settings { volume_bytes: 4096 }");
  EXPECT_THAT(Said(), AllOf(HasSubstr("healthy: true"), HasSubstr("quota is used up")));
}

}  // namespace
}  // namespace storpool::api
