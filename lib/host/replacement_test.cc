#include "lib/host/replacement.h"

#include "gtest/gtest.h"

namespace storpool::host {
namespace {

// The last chain of disk 101 counts as moving to disk 102, but makes no progress.
class StalledDrain final : public rpc::AdminClient {
 public:
  StalledDrain() : AdminClient({"unused:1"}, Options()) {
    for (const uint32_t id : {101, 102}) {
      DiskInfo& info = *disks.add_disks();
      info.set_chains(1);
      info.mutable_disk()->set_id(id);
      info.mutable_disk()->set_state(Disk::UP);
    }
    disks.mutable_disks(0)->mutable_disk()->set_soft_eject(Disk::SOFT_EJECT_ON);
  }

  rpc::CallOutcome Send(const Message& /*request*/, Message& answer, rpc::TimeLimit) override {
    if (answer.GetDescriptor() == DiskListAnswer::descriptor()) answer.CopyFrom(disks);
    if (auto* relocator = dynamic_cast<RelocatorStatusAnswer*>(&answer)) {
      relocator->set_on(true);
      relocator->set_chains_moving(1);
    }
    if (auto* volumes = dynamic_cast<VolumeStatusAnswer*>(&answer))
      volumes->add_volumes()->set_replication(2);
    if (auto* status = dynamic_cast<StatusAnswer*>(&answer)) {
      Finding& finding = *status->add_findings();
      finding.set_kind("resync-stalled");
      finding.set_cause("a block is damaged");
    }
    return {};
  }

  DiskListAnswer disks;
};

TEST(ReplacementTest, AStalledDrainSaysWhy) {
  StalledDrain cluster;
  std::string waits_for;
  ReplacementOptions options;
  options.on_progress = [&waits_for](const DrainProgress& progress) {
    waits_for = progress.waits_for;
    return false;
  };
  Replacement replacement(cluster, cluster.disks.disks(0), options);
  EXPECT_FALSE(replacement.Finish(102, [] { return absl::OkStatus(); }).ok());
  EXPECT_EQ(waits_for, "a block is damaged; see 'storpoolctl explain'");
}

TEST(ReplacementTest, ADeadDiskNeedsADriveWithSpaceForItsCopies) {
  constexpr uint64_t kGib = uint64_t{1} << 30;
  StalledDrain cluster;
  for (DiskInfo& info : *cluster.disks.mutable_disks()) {
    info.add_placement_groups("default");
    info.mutable_disk()->set_node(info.disk().id() - 100);
    info.mutable_disk()->set_size_bytes(100 * kGib);
  }
  cluster.disks.mutable_disks(0)->mutable_disk()->set_state(Disk::EJECTED);
  cluster.disks.mutable_disks(1)->set_stored_bytes(40 * kGib);
  const ReplacementOptions options;
  Replacement replacement(cluster, cluster.disks.disks(0), options);
  EXPECT_TRUE(absl::IsResourceExhausted(replacement.Check(cluster.disks, 30 * kGib)));
  EXPECT_EQ(replacement.Check(cluster.disks, 80 * kGib), absl::OkStatus());
}

}  // namespace
}  // namespace storpool::host
