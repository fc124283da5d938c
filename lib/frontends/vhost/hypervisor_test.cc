// The forms and orders of messages in which hypervisors differ.
#include <gtest/gtest.h>

#include <algorithm>
#include <numeric>

#include "lib/frontends/vhost/testing/session_fixture.h"

namespace storpool::vhost {
namespace {

class HypervisorTest : public SessionTest {
 protected:
  // The configuration's bytes in the reply.
  std::string GetConfig(uint32_t offset, uint32_t size_bytes, size_t padding_bytes) {
    const ConfigWindow window{offset, size_bytes, 1};
    guest.Tell(DriverMessage(MessageType::kGetConfig, BytesOf(window).first(12 + padding_bytes)));
    EXPECT_EQ(LastReply<uint32_t>(), offset);
    EXPECT_EQ(LastReply<uint32_t>(4), size_bytes);
    return guest.replies.back().substr(12);
  }
  void Enable(uint32_t enabled, uint32_t flags = 0) {
    guest.Tell(DriverMessage(MessageType::kSetRingEnable, BytesOf(RingNumber{0, enabled}),
                             FileRole::kNone, kVersion1 | flags));
  }
};

TEST_F(HypervisorTest, AnyPartOfTheConfigurationCanBeRead) {
  const std::string all = GetConfig(0, 4096, 4096);
  ASSERT_EQ(all.size(), 4096u);
  EXPECT_EQ(LastReply<uint64_t>(12), kSectors);
  EXPECT_EQ(all.find_first_not_of('\0', sizeof(BlockConfig)), std::string::npos);
  EXPECT_EQ(GetConfig(20, 4, 4), all.substr(20, 4));
  EXPECT_EQ(GetConfig(56, 40, 40), all.substr(56, 40));
  EXPECT_EQ(GetConfig(0, 60, 0), all.substr(0, 60));
  EXPECT_EQ(GetConfig(256, 60, 60), all.substr(0, 60)) << "as Cloud Hypervisor 50 asks";
  EXPECT_EQ(GetConfig(UINT32_MAX, 8, 8), std::string(8, '\0'));
  guest.Tell(DriverMessage(MessageType::kGetConfig, BytesOf(ConfigWindow{0, 4097})));
  EXPECT_EQ(guest.replies.back(), "");
  EXPECT_EQ(Stored(0), 0);
}

TEST_F(HypervisorTest, WritingTheConfigurationChangesNothing) {
  const std::string before = GetConfig(0, 60, 60);
  guest.Tell(DriverMessage(MessageType::kSetConfig, BytesOf(ConfigWindow{32, 1, 0, {1}}).first(13),
                           FileRole::kNone, kVersion1 | kNeedsReply));
  EXPECT_EQ(guest.replies.back(), std::string(8, '\0'));
  EXPECT_EQ(GetConfig(0, 60, 60), before);
}

TEST_F(HypervisorTest, AnySubsetOfTheFeaturesWorks) {
  for (uint64_t features : {uint64_t{0}, kFeatureAnyLayout | kFeatureIndirect, kFeatureVirtio1,
                            kFeatureProtocol, volume.disk.Features() & ~kFeatureDirtyLog}) {
    guest.Boot(volume.disk, features);
    ring.Add(0, RequestType::kWrite, 0, kData, 512);
    ring.Publish();
    guest.interrupts = 0;
    guest.Kick();
    EXPECT_EQ(Answers(), Statuses{kOk}) << features;
    EXPECT_EQ(guest.interrupts, 1) << features;
  }
}

TEST_F(HypervisorTest, AMemoryTableMayHave32Regions) {
  MemoryTable table{.count = 32};
  const uint64_t size = TestGuest::kMemoryBytes / table.count;
  for (uint64_t i = 0; i < table.count; ++i) {
    table.regions[i] = {i * size, size, kHypervisorBase + i * size, i * size};
  }
  guest.Deliver(DriverMessage(MessageType::kSetMemoryTable, BytesOf(table)).bytes,
                FileRole::kMemory, 32);
  EXPECT_EQ(Do(RequestType::kRead, 0, TestGuest::kMemoryBytes - kData), kOk);
}

TEST_F(HypervisorTest, TheReplyToANewLogRepeatsItsSize) {
  guest.Tell(DriverMessage(MessageType::kSetLogEvent, {}, FileRole::kCall));
  guest.Tell(DriverMessage(MessageType::kSetLogBase, BytesOf(LogArea{2}), FileRole::kLog));
  EXPECT_EQ(guest.replies.at(0).size(), sizeof(LogArea));
  EXPECT_EQ(LastReply<LogArea>().size_bytes, 2u);
}

TEST_F(HypervisorTest, AQueueCanBeDescribedInAnyOrder) {
  std::vector<DriverMessage> messages = StartMessages(0, ring.layout());
  messages.emplace_back(MessageType::kSetFeatures, BytesOf(kDriverFeatures));
  messages.push_back(RegionMessage(MessageType::kSetMemoryTable, 0, TestGuest::kMemoryBytes));
  std::vector<size_t> order(messages.size());
  std::iota(order.begin(), order.end(), size_t{0});
  do {
    guest.Connect(volume.disk);
    for (size_t index : order) guest.Tell(messages[index]);
    Wait();
    guest.interrupts = 0;
    Submit(0, RequestType::kRead, 0);
    ASSERT_EQ(Answers(), Statuses{kOk}) << testing::PrintToString(order);
    ASSERT_EQ(guest.interrupts, 1);
  } while (std::ranges::next_permutation(order).found);
}

TEST_F(HypervisorTest, AQueueFollowsTheGuestThroughAResetThatDoesNotStopIt) {
  EXPECT_EQ(Do(RequestType::kWrite, 0), kOk);
  const std::pair<DriverMessage, uint64_t> signs_and_addresses[] = {
      {DriverMessage(MessageType::kSetRingEnable, BytesOf(RingNumber{})), 0},
      {DriverMessage(MessageType::kSetRingBase, BytesOf(RingNumber{})), 0},
      {DriverMessage(MessageType::kSetOwner), 4096},
  };
  for (const auto& [sign, address] : signs_and_addresses) {
    std::fill_n(guest.memory.begin(), kData, uint8_t{0});
    DriverRing fresh(guest.memory, address, 8);
    guest.Tell(sign);
    guest.StartQueue(0, fresh);
    fresh.Add(0, RequestType::kRead, 0, kData, 512);
    fresh.Publish();
    guest.Kick();
    EXPECT_TRUE(fresh.TakeAnswer().has_value());
  }
}

TEST_F(HypervisorTest, GuestMemoryStaysUnchangedOnceDisablingIsAcknowledged) {
  volume.delay.Hold();
  Submit(0, RequestType::kRead, 0);
  Enable(0, kNeedsReply);
  EXPECT_TRUE(guest.replies.empty());
  Wait();
  EXPECT_EQ(guest.replies, std::vector{std::string(8, '\0')});
  const std::vector<uint8_t> paused = guest.memory;
  Resume();
  EXPECT_TRUE(guest.memory == paused);
  Enable(1);
  EXPECT_EQ(Answers(), Statuses{kOk});
}

TEST_F(HypervisorTest, DisablingBeforeStoppingAbandonsNothing) {
  volume.delay.Hold();
  Submit(0, RequestType::kWrite, 0);
  Enable(0);
  Stop(0);
  Resume();
  EXPECT_EQ(LastReply<RingNumber>().value, 1u);
  EXPECT_EQ(Answers(), Statuses{kOk});
}

TEST_F(HypervisorTest, AQemuThatMissedARestartIsNamedAndCanMigrate) {
  guest.Connect(volume.disk);
  guest.Tell(DriverMessage(MessageType::kSetRingBase, BytesOf(RingNumber{0, 77})));
  guest.StartQueue(0, ring);
  Wait();
  EXPECT_TRUE(absl::StrContains(guest.warnings, "QEMU 7.2"));
  EXPECT_FALSE(absl::StrContains(guest.warnings, "share=on"));
  Stop(0);
  EXPECT_EQ(LastReply<RingNumber>().value, 77u);
}

TEST_F(HypervisorTest, AQueueThatStaysIncompleteClosesTheConnection) {
  guest.Connect(volume.disk);
  guest.Tell(DriverMessage(MessageType::kSetOwner));
  guest.StartQueue(0, ring);
  Wait();
  EXPECT_TRUE(ClosedFor(guest, "share=on"));

  guest.Connect(volume.disk);
  guest.Tell(DriverMessage(MessageType::kSetOwner));
  guest.Tell(DriverMessage(MessageType::kSetRingKick, BytesOf(RingNumber{}), FileRole::kKick));
  Wait();
  EXPECT_TRUE(ClosedFor(guest, "without a size"));
}

}  // namespace
}  // namespace storpool::vhost
