// A cluster for tests of merges (design 9.15), and what its volumes must hold.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/sim/merge_check.h"
#include "tests/sim/recovery_scene.h"

namespace storpool::sim {

// Knows of each visible volume and snapshot which write each block holds.
class MergesTest : public testing::Test {
 protected:
  using BlockOp = block::BlockOp;
  static constexpr uint32_t kBlocks = 200;  // of an image, half in each of two chunks
  using Image = std::map<uint32_t, uint32_t>;

  explicit MergesTest(uint32_t level = model::kMergesLevel, int nodes = 1, uint32_t copies = 0)
      : scene_({.nodes = nodes,
                .copies = copies != 0 ? copies : static_cast<uint32_t>(nodes),
                .level = level,
                .seams = SeamsOfTest()}) {}
  Seams SeamsOfTest() {
    Seams seams;
    seams.to_metadata = [this](const std::string&, ToMetadata& message) {
      if (!message.has_heartbeat() || !room_blocks_) return;
      for (DiskRoom& room : *message.mutable_heartbeat()->mutable_disks()) {
        room.set_stored_bytes(room.usable_bytes() / 100 * 90 - *room_blocks_ * kBlockBytes);
      }
    };
    seams.on_send = [this](const std::string&, wire::Message& message) {
      if (const auto* read = std::get_if<wire::ReadRequest>(&message)) asked_.insert(read->lineage);
      const auto* write = std::get_if<wire::WriteRequest>(&message);
      if (write != nullptr && wire::IsFill(write->op)) copied_bytes_ += write->payload.size();
    };
    return seams;
  }
  template <class Request>
  void Do(const Request& request) {
    ASSERT_EQ(scene_.Call(request).status(), absl::OkStatus()) << request.ShortDebugString();
  }
  static uint64_t OffsetOf(uint32_t block) {
    return uint64_t{block % 2} * kChunkBytes + uint64_t{block / 2} * kBlockBytes;
  }
  static int ByteOf(uint32_t write) { return 1 + static_cast<int>(write % 251); }

  // These leave the volume detached.
  void Write(const std::string& volume, uint32_t first, uint32_t count, bool trims = false) {
    scene_.Attach(volume);
    for (uint32_t i = first; i < first + count; ++i) {
      ASSERT_EQ(scene_.Do(trims ? BlockOp::kTrim : BlockOp::kWrite, OffsetOf(i % kBlocks),
                          kBlockBytes, ByteOf(++writes_), volume),
                absl::OkStatus());
      images_[volume][i % kBlocks] = writes_;
      if (trims) images_[volume].erase(i % kBlocks);
    }
    scene_.Detach(volume);
  }
  void CreateFull(const std::string& volume) {
    scene_.Create(volume);
    Write(volume, 0, kBlocks);
  }
  void Clone(const std::string& parent, const std::string& volume) {
    VolumeCreateRequest request;
    request.set_name(volume);
    request.set_parent(parent);
    Do(request);
    images_[volume] = images_.at(parent);
  }
  void Snapshot(const std::string& volume, const std::string& name) {
    SnapshotCreateRequest request;
    request.add_volumes()->set_volume(volume);
    request.mutable_volumes(0)->set_name(name);
    Do(request);
    images_[name] = images_.at(volume);
  }
  void Freeze(const std::string& volume) {
    VolumeFreezeRequest request;
    request.set_name(volume);
    Do(request);
  }
  void Revert(const std::string& volume, const std::string& snapshot) {
    VolumeRevertRequest request;
    request.set_name(volume);
    request.set_to_snapshot(snapshot);
    Do(request);
    images_[volume] = images_.at(snapshot);
  }
  void Delete(const std::string& name) {
    VolumeDeleteRequest request;
    request.set_name(name);
    request.set_snapshot(Get(name).snapshot());
    Do(request);
    images_.erase(name);
  }
  void Rebase(const std::string& name) {
    VolumeRebaseRequest request;
    request.set_name(name);
    request.set_snapshot(Get(name).snapshot());
    Do(request);
  }
  void AddTemplate(const std::string& name) {
    PlacementGroupUpdateRequest group;
    group.set_name(name);
    group.add_add_disks(101);
    Do(group);
    metadata::Command create;
    create.mutable_create_template()->set_name(name);
    create.mutable_create_template()->set_replication(1);
    create.mutable_create_template()->set_place_all(name);
    ASSERT_EQ(scene_.cluster().metadata().Do(create).status(), absl::OkStatus());
  }
  void Move(const std::string& volume, const std::string& template_name) {
    VolumeUpdateRequest request;
    request.set_name(volume);
    request.set_template_name(template_name);
    Do(request);
  }
  void RaiseLevel() {
    metadata::Command raise;
    raise.mutable_raise_cluster_level()->set_to(model::kMergesLevel);
    ASSERT_EQ(scene_.cluster().metadata().Do(raise).status(), absl::OkStatus());
  }
  void LimitCopies(uint64_t bytes_per_second) {
    SettingsUpdateRequest limit;
    limit.mutable_settings()->set_background_limit_bytes_per_second(bytes_per_second);
    Do(limit);
  }
  // Clones the image, overwrites a hundredth, and freezes the result. Returns its name.
  std::string Update(uint32_t generation, bool deletes_former = true) {
    const std::string former = absl::StrCat("image", generation - 1);
    const std::string name = absl::StrCat("image", generation);
    Clone(former, name);
    if (deletes_former) Delete(former);
    Write(name, generation * kBlocks / 100, kBlocks / 100);
    Freeze(name);
    return name;
  }

  Volume Get(const std::string& name) { return scene_.state().FindVolume(name).value(); }
  size_t DepthOf(const std::string& name) {
    return scene_.state().Ancestors(Get(name).lineage()).size();
  }
  void Rest() {
    EXPECT_EQ(AwaitMerges(scene_.cluster(), Duration::Seconds(300)), absl::OkStatus());
    scene_.Run(3);
  }
  uint64_t StoredBlocks() {
    return scene_.cluster().metadata().leader().live().room(101)->stored_bytes() / kBlockBytes -
           2 * RecoveryScene::kChunks;  // of the scene's own volume
  }
  uint64_t DistinctBlocks() const {
    std::set<uint32_t> writes;
    for (const auto& [name, image] : images_) {
      for (const auto& [block, write] : image) writes.insert(write);
    }
    return writes.size();
  }
  void ExpectRight(const std::string& name) {
    const std::string reader = Get(name).snapshot() ? "reader" : name;
    if (reader != name) Clone(name, reader);
    scene_.Attach(reader);
    for (uint32_t block = 0; block < kBlocks; ++block) {
      const auto write = images_.at(name).find(block);
      ASSERT_EQ(scene_.Read(block % 2, static_cast<int>(block / 2), reader),
                write == images_.at(name).end() ? 0 : ByteOf(write->second))
          << name << " block " << block;
    }
    scene_.Detach(reader);
    if (reader != name) Delete(reader);
  }
  void ExpectAllRight() {
    for (const auto& [name, image] : std::map(images_)) ExpectRight(name);
  }
  void ExpectFreeClonesOf(const std::string& snapshot) {
    for (int i = 0; i < 20; ++i) Clone(snapshot, absl::StrCat("new", i));
    Rest();
    for (int i = 0; i < 20; ++i) {
      EXPECT_EQ(Holders(absl::StrCat("new", i)).back().stored_bytes(), 0u);
    }
    scene_.Attach("new0");
    asked_.clear();
    EXPECT_EQ(scene_.Read(3, 0, "new0"), 0);
    EXPECT_LE(asked_.size(), 10u);
    scene_.Detach("new0");
    for (int i = 0; i < 20; ++i) Delete(absl::StrCat("new", i));
  }
  std::vector<SpaceListAnswer::Holder> Holders(const std::string& volume) {
    SpaceListRequest request;
    request.add_names(volume);
    request.set_explain(true);
    const SpaceListAnswer answer = scene_.Call(request).value();
    return {answer.holders().begin(), answer.holders().end()};
  }
  // It reads 12 MiB of the snapshot NAME-monday, and has overwritten 4 more.
  void CreateLarge(const std::string& volume) {
    const auto write = [&](uint64_t mibs) {
      scene_.Attach(volume);
      for (uint64_t mib = 0; mib < mibs; ++mib) {
        ASSERT_EQ(scene_.Do(BlockOp::kWrite, mib << 20, 1 << 20, 1, volume), absl::OkStatus());
      }
      scene_.Detach(volume);
    };
    scene_.Create(volume);
    images_[volume];
    write(16);
    Snapshot(volume, volume + "-monday");
    Snapshot(volume, volume + "-tuesday");
    Revert(volume, volume + "-monday");
    Delete(volume + "-tuesday");
    write(4);
  }
  // Deletes it, and compares what that frees with what was said for the volume.
  void ExpectFreedAsSaid(const std::string& snapshot, const std::string& volume) {
    Rest();
    const uint64_t before = StoredBlocks();
    const std::vector<SpaceListAnswer::Holder> holders = Holders(volume);
    const uint64_t said =
        std::ranges::find(holders, snapshot, &SpaceListAnswer::Holder::name)->freed_bytes();
    Delete(snapshot);
    Rest();
    EXPECT_GT(said, 0u) << snapshot;
    EXPECT_EQ((before - StoredBlocks()) * kBlockBytes, said) << snapshot;
  }
  // "db" has gone back past "tuesday" to "monday".
  void RollBack() {
    CreateFull("db");
    Snapshot("db", "monday");
    Write("db", 0, 10);
    Snapshot("db", "tuesday");
    Revert("db", "monday");
    Delete("tuesday");
  }

  std::optional<int64_t> room_blocks_;  // that disks claim to have for merges
  uint64_t copied_bytes_ = 0;
  std::set<LineageId> asked_;
  uint32_t writes_ = 0;
  std::map<std::string, Image> images_;
  RecoveryScene scene_;
};

}  // namespace storpool::sim
