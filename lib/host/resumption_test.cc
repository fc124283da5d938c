#include "lib/host/resumption.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace storpool::host {
namespace {

// Hosts "lost" and "kept" have disks 101 and 201. One chain of volume db is down without disk 101.
class DownCluster final : public rpc::AdminClient {
 public:
  DownCluster() : AdminClient({"unused:1"}, Options()) {
    AddDisk(101, "lost");
    AddDisk(201, "kept").set_state(Disk::UP);
    plan.add_omitted_disks(101);
    plan.add_volumes()->set_name("db");
    plan.mutable_volumes(0)->set_loss(RecoverAnswer::WRITES_SINCE);
  }

  Disk& AddDisk(uint32_t id, const std::string& host) {
    DiskInfo& info = *disks.add_disks();
    info.set_host(host);
    info.mutable_disk()->set_id(id);
    info.mutable_disk()->set_state(Disk::DOWN);
    return *info.mutable_disk();
  }

  rpc::CallOutcome Send(const Message& request, Message& answer, rpc::TimeLimit) override {
    if (const auto* forget = dynamic_cast<const DiskForgetRequest*>(&request))
      forgotten.push_back(forget->disk());
    is_recovered = is_recovered || request.GetDescriptor() == RecoverRequest::descriptor();
    if (answer.GetDescriptor() == DiskListAnswer::descriptor()) answer.CopyFrom(disks);
    if (answer.GetDescriptor() == RecoverAnswer::descriptor()) answer.CopyFrom(plan);
    if (auto* status = dynamic_cast<StatusAnswer*>(&answer)) {
      status->set_chains(1);
      is_recovered ? status->set_chains_open(1) : status->set_chains_down(1);
    }
    return {};
  }
  rpc::Deadline Now() const override { return now; }
  void Pause(std::chrono::milliseconds time) override { now += time; }

  Resumed Resume(bool accepts) {
    return ResumeWithout(*this, {{"lost"}, [accepts](const std::string&) { return accepts; }})
        .value();
  }

  DiskListAnswer disks;
  RecoverAnswer plan;
  std::vector<uint32_t> forgotten;
  bool is_recovered = false;
  rpc::Deadline now;
};

TEST(ResumptionTest, GivesUpWritesOnlyWithConsent) {
  DownCluster cluster;
  EXPECT_THAT(std::string(cluster.Resume(false).still_down.message()),
              testing::HasSubstr("volume db loses its latest writes"));
  EXPECT_THAT(cluster.forgotten, testing::IsEmpty());
  EXPECT_TRUE(cluster.Resume(true).still_down.ok());
  EXPECT_THAT(cluster.forgotten, testing::ElementsAre(101));
}

TEST(ResumptionTest, NeedsNoConsentIfNothingIsLost) {
  DownCluster cluster;
  cluster.plan.mutable_volumes(0)->set_loss(RecoverAnswer::NOTHING);
  EXPECT_TRUE(cluster.Resume(false).still_down.ok());
  EXPECT_TRUE(cluster.is_recovered);
}

TEST(ResumptionTest, NeverPassesOverADiskOfASurvivor) {
  DownCluster cluster;
  cluster.AddDisk(202, "kept");
  cluster.plan.add_omitted_disks(202);
  EXPECT_THAT(std::string(cluster.Resume(true).still_down.message()),
              testing::HasSubstr("disk 202 of kept"));
  EXPECT_THAT(cluster.forgotten, testing::IsEmpty());
  EXPECT_FALSE(cluster.is_recovered);
}

}  // namespace
}  // namespace storpool::host
