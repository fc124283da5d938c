// A simulated cluster with three templates on different nodes, for the tests of moves.
#pragma once

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "gtest/gtest.h"
#include "lib/metadata/state/volumes/move_source.h"
#include "tests/sim/recovery_scene.h"

namespace storpool::sim {

// Template "old" is on nodes 1 and 2, "new" on 3 and 4, "third" on 5 and 6. Volume "m" is on "old"
// and holds round 1.
class MovesTest : public testing::Test {
 protected:
  static constexpr uint64_t kMib = 1 << 20;
  static constexpr uint64_t kBulkAt = 8 * kMib, kBulkBytes = 16 * kMib;

  explicit MovesTest(uint32_t level = model::kCancelMoveLevel)
      : scene_({.nodes = 6, .copies = 2, .level = level, .seams = SeamsOfTest()}) {
    for (const auto& [name, first] : {std::pair("old", 1), {"new", 3}, {"third", 5}}) {
      metadata::Command group, tier;
      group.mutable_update_group()->set_name(name);
      for (const int node : {first, first + 1})
        group.mutable_update_group()->add_add_disks(Disk(node));
      tier.set_table_chains(2);
      tier.mutable_create_template()->set_name(name);
      tier.mutable_create_template()->set_replication(2);
      tier.mutable_create_template()->set_place_all(name);
      EXPECT_EQ(scene_.cluster().metadata().Do(group).status(), absl::OkStatus());
      EXPECT_EQ(scene_.cluster().metadata().Do(tier).status(), absl::OkStatus());
    }
    scene_.Create("m", "old");
    scene_.Attach("m");
    scene_.WriteRound(1, "m");
  }
  Seams SeamsOfTest() {
    Seams seams;
    seams.to_metadata = [this](const std::string&, ToMetadata& message) {
      if (!message.has_heartbeat()) return;
      for (DiskRoom& room : *message.mutable_heartbeat()->mutable_disks()) {
        if (short_disks_.contains(room.disk()))
          room.set_stored_bytes(room.usable_bytes() / 100 * 96);
      }
    };
    seams.on_send = [this](const std::string&, wire::Message& message) {
      reads_ += std::holds_alternative<wire::ReadRequest>(message);
      const auto* write = std::get_if<wire::WriteRequest>(&message);
      if (write != nullptr && wire::IsFill(write->op)) copied_bytes_ += write->payload.size();
    };
    return seams;
  }
  uint32_t Disk(int node) { return scene_.node(node).disks().front().id.value(); }
  Volume Get(const std::string& name = "m") { return scene_.state().FindVolume(name).value(); }

  absl::Status MoveTo(const std::string& to, const std::string& volume = "m") {
    VolumeUpdateRequest request;
    request.set_name(volume);
    request.set_template_name(to);
    return scene_.Call(request).status();
  }
  absl::Status Cancel(bool discard_writes = false) {
    VolumeUpdateRequest request;
    request.set_name("m");
    request.set_cancel_move(true);
    request.set_discard_writes(discard_writes);
    return scene_.Call(request).status();
  }
  void Limit(uint64_t bytes_per_second) {
    SettingsUpdateRequest request;
    request.mutable_settings()->set_background_limit_bytes_per_second(bytes_per_second);
    ASSERT_EQ(scene_.Call(request).status(), absl::OkStatus());
  }
  void Snapshot(const std::string& name) {
    SnapshotCreateRequest request;
    request.add_volumes()->set_volume("m");
    request.mutable_volumes(0)->set_name(name);
    ASSERT_EQ(scene_.Call(request).status(), absl::OkStatus());
  }
  void WriteBulk(const std::string& volume = "m", uint64_t at = kBulkAt) {
    for (uint64_t done = 0; done < kBulkBytes; done += kMib) {
      ASSERT_EQ(scene_.Do(block::BlockOp::kWrite, at + done, kMib, 77, volume), absl::OkStatus());
    }
  }
  // It has copied about half of the bulk afterwards.
  void BeginSlowMove() {
    WriteBulk();
    Limit(kMib);
    ASSERT_EQ(MoveTo("new"), absl::OkStatus());
    scene_.Run(4);
    ASSERT_TRUE(metadata::SourceOfMove(scene_.state().records(), Get()));
  }
  bool AwaitCopies() {
    return scene_.Await([this] {
      return std::ranges::all_of(scene_.state().fills(),
                                 [](auto& one) { return one.second.done(); });
    });
  }
  bool AwaitGone(uint64_t lineage) {
    return scene_.Await([&] { return scene_.state().FindLine(lineage) == nullptr; });
  }
  // Stops the nodes, gives their disks up, and returns what `recover` says of "m".
  RecoverAnswer::AffectedVolume Lose(const std::vector<int>& nodes) {
    scene_.Stop(nodes);
    for (const int node : nodes) scene_.Forget(Disk(node));
    return scene_.Preview("m");
  }
  // Recovery needs a disk in the group.
  void RecoverOnThird(const std::string& group) {
    PlacementGroupUpdateRequest add;
    add.set_name(group);
    for (const int node : {5, 6}) add.add_add_disks(Disk(node));
    ASSERT_EQ(scene_.Call(add).status(), absl::OkStatus());
    scene_.Run(5);
    ASSERT_EQ(scene_.Recover(), absl::OkStatus());
    scene_.Run(10);
  }
  absl::Status RevertTo(const std::string& snapshot) {
    VolumeRevertRequest request;
    request.set_name("m");
    request.set_to_snapshot(snapshot);
    scene_.Detach("m");
    const absl::Status status = scene_.Call(request).status();
    scene_.Attach("m");
    return status;
  }
  VolumeStatus Shown(const std::string& name = "m") {
    VolumeStatusRequest request;
    request.set_name(name);
    return scene_.Call(request).value().volumes(0);
  }
  int ReadAt(uint64_t offset_bytes) {
    return scene_.Read(0, static_cast<int>(offset_bytes / kBlockBytes), "m");
  }
  // Rounds 1 and 2, and the bulk.
  void ExpectWhole(const std::string& volume = "m") {
    EXPECT_EQ(Shown(volume).status(), "up");
    EXPECT_TRUE(scene_.Holds({1, 2}, volume));
    EXPECT_EQ(scene_.Read(0, (kBulkAt + kBulkBytes) / kBlockBytes - 1, volume), 77);
    EXPECT_EQ(scene_.Read(2, 500, volume), 0);
  }
  static testing::AssertionResult Says(const absl::Status& status, const char* text) {
    if (absl::StrContains(status.message(), text)) return testing::AssertionSuccess();
    return testing::AssertionFailure() << status;
  }

  std::set<uint32_t> short_disks_;
  uint64_t copied_bytes_ = 0, reads_ = 0;
  RecoveryScene scene_;
};

}  // namespace storpool::sim
