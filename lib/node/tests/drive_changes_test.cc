#include <algorithm>
#include <optional>

#include "gtest/gtest.h"
#include "lib/node/testing/node_fixture.h"

namespace storpool::node {
namespace {

constexpr uint16_t kAdded = 1 + kSecondDisk;

// Node 1 runs with one disk; its bay has the second one, as "/new".
class DriveChangesTest : public testing::Test, public DriveBay {
 protected:
  DriveChangesTest() {
    EXPECT_TRUE(node.Stop().ok());
    EXPECT_TRUE(node.AddSecondDisk().ok());
    spare = std::move(node.second);
    node.change_options = [this](NodeOptions& options) { options.bay = this; };
    EXPECT_TRUE(node.Start().ok());
    cluster.AddNode(2);
    cluster.RunFor(Duration::Millis(100));
  }
  ~DriveChangesTest() override {
    node.second_device = std::move(device);  // so that it ends with the node
    node.Crash();
  }

  void Open(const std::string& path, absl::AnyInvocable<void(NodeDisk)> done) override {
    device = std::make_unique<env::MemoryDevice>(*node.reactor, spare.get());
    node.reactor->Post([this, path, done = std::move(done)]() mutable {
      done({.device = device.get(), .name = path, .device_class = "ssd"});
    });
  }
  void Release(env::Device& released) override {
    EXPECT_EQ(&released, device.get());
    EXPECT_FALSE(node.node->hangs(released));
    device = nullptr;
  }
  void Locate(env::Device&, bool on, absl::AnyInvocable<void(absl::Status)> done) override {
    is_lit = on;
    node.reactor->Post([done = std::move(done)]() mutable { done(absl::OkStatus()); });
  }
  void Unlock(env::Device&, const chunkstore::KeyArea&,
              absl::AnyInvocable<void(absl::StatusOr<env::DiskCiphers>)>) override {
    ADD_FAILURE() << "no disk is encrypted";
  }

  void Send(const std::function<void(DriveOrder&)>& fill, bool has_id = true) {
    FromMetadata message;
    fill(*message.mutable_drive());
    if (has_id) message.mutable_drive()->set_id(++orders);
    node.link->Deliver(message);
  }
  // To the last order.
  std::optional<uint32_t> Code(Duration patience = Duration::Seconds(2)) {
    std::optional<uint32_t> code;
    cluster.RunUntil(patience, [&] {
      for (const ToMetadata& message : cluster.received) {
        for (const DriveAnswer& answer : message.heartbeat().drive_answers()) {
          if (answer.id() == orders) code = answer.code();
        }
      }
      return code.has_value();
    });
    return code;
  }
  void Add(bool has_id = true) {
    Send([](DriveOrder& order) { order.set_add("/new"); }, has_id);
  }
  void Remove() {
    Send([](DriveOrder& order) { order.set_remove(kAdded); });
  }

  std::unique_ptr<env::MemoryDisk> spare;
  TestCluster cluster;
  TestNode& node = cluster.AddNode(1);
  std::unique_ptr<env::MemoryDevice> device;
  uint64_t orders = 0;
  bool is_lit = false;
};

TEST_F(DriveChangesTest, WhatWasAcknowledgedIsThereWheneverTheDiskIsRemoved) {
  spare->set_latency([](const env::DeviceIo&) { return Duration::Millis(1); });
  for (uint32_t round = 0; round < 8; ++round) {
    Add();
    ASSERT_EQ(Code(), 0u);
    cluster.RunFor(Duration::Seconds(3));
    ASSERT_TRUE(cluster.NameAndOpen({kAdded}));
    TestClient client(cluster, 1 + round);
    client.Connect(1);
    if (round > 0) {
      EXPECT_TRUE(std::ranges::equal(client.Read(1, {0, 1}).payload.span(), Bytes(round - 1)));
    }
    ASSERT_EQ(client.Write(1, 0, Bytes(round)), wire::Result::kOk);
    for (uint32_t block = 1; block < 5; ++block) client.StartWrite(1, block, Bytes(block));
    cluster.RunFor(Duration::Micros(300 * round));
    Remove();
    ASSERT_EQ(Code(), 0u);
    EXPECT_EQ(device, nullptr);
  }
  EXPECT_TRUE(node.Stop().ok());
}

TEST_F(DriveChangesTest, ADriveThatHangsIsLetGoWhenItHasAnsweredAndDoesNotReturn) {
  Add();
  ASSERT_EQ(Code(), 0u);
  spare->set_latency([](const env::DeviceIo&) { return Duration::Seconds(20); });
  EXPECT_FALSE(cluster.NameAndOpen({kAdded}));
  Remove();
  EXPECT_EQ(Code(), std::nullopt);
  EXPECT_NE(device, nullptr);
  EXPECT_EQ(Code(Duration::Seconds(30)), 0u);
  Add(/*has_id=*/false);
  cluster.RunFor(Duration::Seconds(60));
  EXPECT_EQ(device, nullptr);
}

TEST_F(DriveChangesTest, ADriveThatHasNotSaidWhoItIsIsReleasedByItsPath) {
  spare->set_latency([](const env::DeviceIo&) { return Duration::Seconds(20); });
  Add(/*has_id=*/false);
  cluster.RunFor(Duration::Seconds(1));
  Send([](DriveOrder& order) {
    order.set_remove(kAdded);
    order.set_last_path("/new");
  });
  EXPECT_EQ(Code(), std::nullopt);
  EXPECT_EQ(Code(Duration::Seconds(60)), 0u);
  EXPECT_EQ(device, nullptr);
}

TEST_F(DriveChangesTest, ADiskThatIsRefusedIsNotWrittenTo) {
  FromMetadata message;
  Section& section = *message.mutable_sections()->add_sections();
  section.set_name("disks");
  section.set_version(1000);
  Disk& elsewhere = *section.mutable_disks()->add_disks();
  elsewhere.set_id(kAdded);
  elsewhere.set_node(2);
  node.link->Deliver(message);
  int writes = 0;
  spare->set_latency([&](const env::DeviceIo& io) {
    writes += io.op == env::DeviceIo::Op::kWrite ? 1 : 0;
    return Duration();
  });
  Add();
  EXPECT_EQ(Code(), static_cast<uint32_t>(absl::StatusCode::kAlreadyExists));
  EXPECT_EQ(writes, 0);
  EXPECT_EQ(device, nullptr);
}

TEST_F(DriveChangesTest, OnlyADriveThatIsThereIsLocated) {
  Send([](DriveOrder& order) { order.set_locate(kAdded); });
  EXPECT_NE(Code().value_or(0), 0u);
  Add();
  ASSERT_EQ(Code(), 0u);
  Send([](DriveOrder& order) { order.set_locate(kAdded); });
  EXPECT_EQ(Code(), 0u);
  EXPECT_TRUE(is_lit);
  Send([](DriveOrder& order) { order.set_locate_off(kAdded); });
  EXPECT_EQ(Code(), 0u);
  EXPECT_FALSE(is_lit);
}

}  // namespace
}  // namespace storpool::node
