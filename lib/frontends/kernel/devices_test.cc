// Devices of one client over a kernel that takes its time, forgets nothing, and outlives the
// client.
#include "lib/frontends/kernel/devices.h"

#include <gtest/gtest.h>

#include <memory>
#include <vector>

#include "lib/base/random.h"
#include "lib/block/testing/memory_block_device.h"
#include "lib/env/memory/manual_reactor.h"
#include "lib/frontends/kernel/testing/fake_driver.h"

namespace storpool::kernel {
namespace {

constexpr uint64_t kMib = 1 << 20;

class TestLog final : public env::LogSink {
 public:
  bool Enabled(env::LogLevel) const override { return true; }
  void Log(env::LogLevel level, std::string_view, std::string_view text) override {
    if (level == env::LogLevel::kError) errors.emplace_back(text);
  }
  std::vector<std::string> errors;
};

class DevicesTest : public testing::Test {
 protected:
  DevicesTest() { Restart(); }

  // A new life of the client, after a crash.
  void Restart(uint64_t seed = 1) {
    devices_.reset();
    driver_ = std::make_unique<FakeDriver>(reactor_, nodes_, seed);
    devices_ = std::make_unique<Devices>(reactor_, log_, *driver_);
  }
  void Settle() { reactor_.AdvanceBy(Duration::Seconds(20)); }
  // As a client asks: again and again until there is an answer.
  absl::Status Release(const std::string& id) {
    for (int i = 0; i < 100; ++i) {
      if (const auto answer = devices_->Release(id)) return *answer;
      reactor_.AdvanceBy(Duration::Millis(250));
    }
    return absl::DeadlineExceededError("no answer");
  }
  static Node NodeOf(const std::string& name, uint64_t size_bytes, bool read_only = false) {
    return {{name, 0, size_bytes, read_only, true}, false};
  }

  env::ManualReactor reactor_;
  TestLog log_;
  Nodes nodes_;
  block::MemoryBlockDevice volume_{reactor_, {.size_bytes = kMib}};
  std::unique_ptr<FakeDriver> driver_;
  std::unique_ptr<Devices> devices_;
};

TEST_F(DevicesTest, FollowsAVolumeFromItsAttachToItsDetach) {
  devices_->Offer("a.b.1", "db1", 0, volume_);
  EXPECT_FALSE(devices_->Settled("a.b.1"));
  Settle();
  EXPECT_TRUE(devices_->Settled("a.b.1"));
  EXPECT_EQ(nodes_, (Nodes{{"a.b.1", NodeOf("db1", kMib)}}));

  volume_.Resize(2 * kMib);
  devices_->Follow({"a.b.1"});
  devices_->Rename("a.b.1", "db2");
  EXPECT_FALSE(devices_->Settled("a.b.1"));
  Settle();
  EXPECT_EQ(nodes_, (Nodes{{"a.b.1", NodeOf("db2", 2 * kMib)}}));

  EXPECT_TRUE(Release("a.b.1").ok());
  EXPECT_TRUE(nodes_.empty());
  Settle();
  EXPECT_TRUE(nodes_.empty()) << "it was made again though the volume leaves";
}

TEST_F(DevicesTest, ADeviceThatCannotGrowFollowsInAllElse) {
  devices_->Offer("a.b.1", "db1", 0, volume_);
  Settle();
  driver_->resizes = false;
  volume_.Resize(2 * kMib);
  devices_->Rename("a.b.1", "db2");
  Settle();
  EXPECT_TRUE(devices_->Settled("a.b.1"));
  EXPECT_EQ(nodes_, (Nodes{{"a.b.1", NodeOf("db2", kMib)}}));
  EXPECT_TRUE(Release("a.b.1").ok());
  devices_->Withdraw("a.b.1");
  devices_->Offer("a.b.1", "db2", 0, volume_);
  Settle();
  EXPECT_EQ(nodes_, (Nodes{{"a.b.1", NodeOf("db2", 2 * kMib)}})) << "a new device has the new size";
}

TEST_F(DevicesTest, AMountedDeviceIsNotReleased) {
  devices_->Offer("a.b.1", "db1", 0, volume_);
  Settle();
  nodes_["a.b.1"].open = true;
  EXPECT_EQ(Release("a.b.1").message(), "it is mounted");
  Settle();
  EXPECT_TRUE(nodes_["a.b.1"].state.served);
  nodes_["a.b.1"].open = false;
  EXPECT_TRUE(Release("a.b.1").ok());
}

TEST_F(DevicesTest, AfterARestartADeviceWaitsForTheSession) {
  devices_->Offer("a.b.1", "db1", 0, volume_);
  Settle();
  nodes_["a.b.1"].open = true;
  volume_.Resize(2 * kMib);
  Restart();
  EXPECT_TRUE(devices_->Has("a.b.1"));
  devices_->Follow({"a.b.1"});
  Settle();
  EXPECT_EQ(driver_->steps, 0) << "the former session may still write";
  devices_->Offer("a.b.1", "db1", 0, volume_);
  Settle();
  EXPECT_TRUE(nodes_["a.b.1"].open);
  EXPECT_EQ(nodes_["a.b.1"].state, NodeOf("db1", 2 * kMib).state);
}

TEST_F(DevicesTest, WhatWasDetachedMeanwhileEndsThoughItIsMounted) {
  devices_->Offer("a.b.1", "db1", 0, volume_);
  Settle();
  nodes_["a.b.1"].open = true;
  Restart();
  devices_->Follow({"a.b.2"});
  Settle();
  EXPECT_TRUE(nodes_.empty());
  EXPECT_FALSE(devices_->Has("a.b.1"));
}

TEST_F(DevicesTest, ANewSessionTakesTheDeviceOver) {
  block::MemoryBlockDevice next(reactor_, {.size_bytes = kMib});
  devices_->Offer("a.b.1", "db1", 0, volume_);
  Settle();
  devices_->Withdraw("a.b.1");
  EXPECT_TRUE(driver_->served.empty()) << "errors of the ended session would reach the kernel";
  devices_->Offer("a.b.1", "db1", 0, next);
  Settle();
  EXPECT_EQ(driver_->served["a.b.1"], &next);
  EXPECT_TRUE(nodes_["a.b.1"].state.served);
}

// The client has not heard that the volume was away, or was dead meanwhile.
TEST_F(DevicesTest, ADeviceOfAFormerAttachmentIsNeverServedAgain) {
  uint32_t first_generation = 1;
  devices_->Offer("a.b.1", "db1", 0, volume_, first_generation);
  Settle();
  for (const bool restarts : {false, true}) {
    nodes_["a.b.1"].open = true;
    restarts ? Restart() : devices_->Withdraw("a.b.1");
    EXPECT_FALSE(devices_->List().at(0).usable);
    devices_->Offer("a.b.1", "db1", 0, volume_, ++first_generation);
    EXPECT_TRUE(driver_->served.empty());
    EXPECT_TRUE(devices_->List().empty());
    Settle();
    EXPECT_FALSE(nodes_["a.b.1"].open) << "it is the old one, with its dirty pages";
    EXPECT_TRUE(devices_->List().at(0).usable);
    EXPECT_EQ(devices_->List().at(0).state.first_generation, first_generation);
  }
}

TEST_F(DevicesTest, OtherRightsNeedANewDevice) {
  devices_->Offer("a.b.1", "db1", 0, volume_);
  Settle();
  Restart();
  block::MemoryBlockDevice read_only(reactor_, {.size_bytes = kMib, .read_only = true});
  devices_->Offer("a.b.1", "db1", 0, read_only);
  Settle();
  EXPECT_EQ(nodes_, (Nodes{{"a.b.1", NodeOf("db1", kMib, true)}}));
}

TEST_F(DevicesTest, WhatFailsIsSaidOnceAndTriedAgain) {
  driver_->failure = absl::ResourceExhaustedError("no device is left");
  devices_->Offer("a.b.1", "db1", 0, volume_);
  Settle();
  EXPECT_TRUE(devices_->Settled("a.b.1")) << "an attach would wait for it";
  EXPECT_GT(driver_->steps, 3);
  EXPECT_EQ(log_.errors,
            (std::vector<std::string>{
                "volume db1 (a.b.1), /dev/storpool/db1: no device is left; retrying"}));
  driver_->failure = absl::OkStatus();
  Settle();
  EXPECT_EQ(nodes_, (Nodes{{"a.b.1", NodeOf("db1", kMib)}}));
}

TEST_F(DevicesTest, ADeviceThatOthersHaveEndedIsMadeAnew) {
  devices_->Offer("a.b.1", "db1", 0, volume_);
  Settle();
  nodes_.erase("a.b.1");
  driver_->Lose("a.b.1");
  Settle();
  EXPECT_EQ(nodes_, (Nodes{{"a.b.1", NodeOf("db1", kMib)}}));
}

// Whatever happens, and whenever: in the end there is what should be.
class DevicesRandomTest : public DevicesTest, public testing::WithParamInterface<uint64_t> {
 protected:
  struct Attached {
    std::unique_ptr<block::MemoryBlockDevice> volume;
    std::string name;
  };

  void Detach(const std::string& id) {
    const bool open = nodes_.contains(id) && nodes_[id].open;
    const absl::Status released = Release(id);
    EXPECT_EQ(released.ok(), !open) << id << ": " << released;
    if (!released.ok()) return;
    devices_->Withdraw(id);
    attached_.erase(id);
  }
  void Step(const std::string& id) {
    const auto it = attached_.find(id);
    if (it == attached_.end()) {
      attached_[id] = {std::make_unique<block::MemoryBlockDevice>(
                           reactor_, block::BlockDeviceInfo{.size_bytes = kMib}),
                       id};
      return devices_->Offer(id, id, 0, *attached_[id].volume);
    }
    switch (random_.Below(6)) {
      case 0:
        return Detach(id);
      case 1:
        it->second.volume->Resize((1 + random_.Below(8)) * kMib);
        return Follow();
      case 2:
        it->second.name = id + std::to_string(random_.Below(100));
        return devices_->Rename(id, it->second.name);
      case 3:
        if (nodes_.contains(id)) nodes_[id].open = !nodes_[id].open;
        return;
      case 4:
        return driver_->Lose(id);
      default:
        Restart(random_.Next());
        Follow();
        for (auto& [other, a] : attached_) devices_->Offer(other, a.name, 0, *a.volume);
    }
  }
  void Follow() {
    std::set<std::string> ids;
    for (const auto& [id, attached] : attached_) ids.insert(id);
    devices_->Follow(ids);
  }

  Random random_{GetParam()};
  std::map<std::string, Attached> attached_;
};

TEST_P(DevicesRandomTest, InTheEndThereIsWhatShouldBe) {
  for (int i = 0; i < 400; ++i) {
    Step(std::string(1, static_cast<char>('a' + random_.Below(3))));
    reactor_.AdvanceBy(Duration::Millis(static_cast<int64_t>(random_.Below(200))));
  }
  Settle();
  for (auto& [id, node] : nodes_) node.open = false;
  Nodes wanted;
  for (const auto& [id, attached] : attached_) {
    wanted[id] = NodeOf(attached.name, attached.volume->info().size_bytes);
  }
  EXPECT_EQ(nodes_, wanted);
}

INSTANTIATE_TEST_SUITE_P(Seeds, DevicesRandomTest, testing::Range<uint64_t>(1, 21));

}  // namespace
}  // namespace storpool::kernel
