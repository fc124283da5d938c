// Which drives give a reinstalled host its former place.
#include "lib/host/rebuild.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace storpool::host {
namespace {

class FormerPlaceTest : public testing::Test {
 protected:
  FormerPlaceTest() {
    for (const uint32_t id : {1, 2}) {
      HostInfo& info = *hosts_.add_hosts();
      info.mutable_host()->set_name("host" + std::to_string(id));
      info.mutable_host()->mutable_enrollment()->set_id(id);
      for (const uint32_t disk : {1, 2}) info.add_disks(id * 100 + disk);
    }
  }

  // The host's name, or the refusal.
  std::string Take(const std::vector<uint32_t>& disks) {
    plan_ = {};
    for (const uint32_t id : disks) plan_.disks.push_back({.path = std::to_string(id), .id = id});
    const absl::StatusOr<bool> taken = TakeFormerPlace(hosts_, options_, plan_);
    EXPECT_EQ(plan_.keeps_place, taken.value_or(false));
    return taken.ok() ? plan_.config.name : std::string(taken.status().message());
  }

  HostListAnswer hosts_;
  HostSetupOptions options_;
  HostPlan plan_;
};

TEST_F(FormerPlaceTest, TheDrivesGiveTheNameAndTheIds) {
  EXPECT_EQ(Take({202, 201}), "host2");
  EXPECT_EQ(plan_.config.id, 2u);
  EXPECT_THAT(plan_.disk_ids, testing::ElementsAre(202, 201));
  EXPECT_EQ(Take({0, 301}), "");
  options_.name = "host1";
  EXPECT_THAT(Take({201, 202}), testing::HasSubstr("host2, which keeps its name"));
}

TEST_F(FormerPlaceTest, NoOtherDriveIsTakenEvenWithErase) {
  options_.erase = options_.force = true;
  EXPECT_THAT(Take({101, 102, 0}), testing::HasSubstr("disk 0 is no disk of host host1"));
  EXPECT_THAT(Take({101, 201}), testing::HasSubstr("disk 201 is no disk of host host1"));
  EXPECT_THAT(Take({101, 101}), testing::HasSubstr("second copy of disk 101"));
}

TEST_F(FormerPlaceTest, ADriveIsLeftOutOnlyByForce) {
  EXPECT_THAT(Take({101}), testing::HasSubstr("also had disk 102"));
  options_.force = true;
  EXPECT_EQ(Take({101}), "host1");
}

}  // namespace
}  // namespace storpool::host
