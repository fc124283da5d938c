// The protocol, from a guest's ring to a volume in memory.
#include "lib/frontends/vhost/session.h"

#include <gtest/gtest.h>

#include <functional>

#include "absl/strings/match.h"
#include "lib/block/memory_budget.h"
#include "lib/frontends/vhost/testing/session_fixture.h"

namespace storpool::vhost {
namespace {

TEST_F(SessionTest, WritesDiscardsAndZeroes) {
  Fill(7);
  EXPECT_EQ(Do(RequestType::kWrite, 1, 8192), kOk);
  EXPECT_EQ(Do(RequestType::kFlush, 0, 0), kOk);
  EXPECT_EQ(DoRange(RequestType::kWriteZeroes, {2, 1, kMayUnmap}), kOk);
  EXPECT_EQ(DoRange(RequestType::kDiscard, {8, 8}), kOk);
  for (uint64_t sector : {0u, 2u, 8u, 15u, 17u}) EXPECT_EQ(Stored(sector), 0) << sector;
  for (uint64_t sector : {1u, 3u, 7u, 16u}) EXPECT_EQ(Stored(sector), 7) << sector;
  EXPECT_EQ(Do(RequestType::kGetSerial, 0, kSerialBytes), kOk);
  EXPECT_STREQ(&ring.At<char>(kData), "sofia.one.1");
}

TEST_F(SessionTest, DescriptorsAndRegionsMaySplitARequestAnywhere) {
  guest.Tell(RegionMessage(MessageType::kSetMemoryTable, 0, kData + 100));
  guest.Tell(RegionMessage(MessageType::kAddRegion, kData + 100, 32768));
  Fill(5);
  ring.Add(0, RequestType::kRead, 0, 0, 0);
  ring.At<RequestHeader>(kData) = {RequestType::kWrite, 0, 9};
  ring.At<RingDescriptor>(0) = {kData, 3, kHasNext, 5};
  ring.At<RingDescriptor>(5 * 16) = {kData + 3, 13 + 512, kHasNext, 2};
  ring.At<RingDescriptor>(2 * 16) = {ring.StatusOf(0), 1, kDeviceWrites};
  ring.Publish();
  guest.Kick();
  EXPECT_EQ(Answers(), Statuses{kOk});
  EXPECT_EQ(Stored(9), 5);
}

TEST_F(SessionTest, InvalidRequestsFailWithoutReachingTheVolume) {
  EXPECT_EQ(Do(RequestType::kRead, kSectors), kIoError);
  EXPECT_EQ(Do(RequestType::kWrite, uint64_t{1} << 55), kIoError);
  EXPECT_EQ(Do(RequestType::kWrite, 0, 100), kIoError);
  EXPECT_EQ(DoRange(RequestType::kDiscard, {kSectors - 1, 2}), kIoError);
  EXPECT_EQ(DoRange(RequestType::kDiscard, {0, 8, kMayUnmap}), RequestStatus::kUnsupported);
  EXPECT_EQ(Do(RequestType::kDiscard, 0, 24), RequestStatus::kUnsupported);
  EXPECT_EQ(Do(RequestType{99}, 0), RequestStatus::kUnsupported);
  EXPECT_EQ(volume.started, 0);
}

TEST_F(SessionTest, AFailedReadRevealsNoBuffer) {
  volume.failure = absl::DataLossError("damaged");
  Fill(3);
  EXPECT_EQ(Do(RequestType::kRead, 0), kIoError);
  EXPECT_EQ(std::count(&guest.memory[kData], &guest.memory[kData + 512], 3), 512);
}

TEST_F(SessionTest, AnswersInOrderAndIgnoresLaterChangesToARequest) {
  volume.delay.Hold();
  Fill(1);
  Submit(0, RequestType::kWrite, 0);
  Submit(1, RequestType::kRead, kSectors);
  Fill(2);
  ring.At<RingDescriptor>(ring.TableOf(0) + 32).address = UINT64_MAX;
  EXPECT_EQ(Answers(), Statuses{});
  guest.interrupts = 0;
  Resume();
  EXPECT_EQ(Answers(), (Statuses{kOk, kIoError}));
  EXPECT_EQ(guest.interrupts, 1);
  EXPECT_EQ(Stored(0), 1);
}

TEST_F(SessionTest, NoKickOrInterruptIsLostWhenIndexesWrap) {
  guest.interrupts = 0;
  for (int round = 1; round <= 9400; ++round) {
    for (uint16_t slot = 0; slot < 7; ++slot) ring.Add(slot, RequestType::kFlush, 0, 0, 0);
    ASSERT_TRUE(ring.Publish());
    guest.Kick();
    ASSERT_EQ(Answers().size(), 7u);
    ASSERT_EQ(guest.interrupts, round);
  }
}

TEST_F(SessionTest, AMalformedRingClosesOnlyItsOwnConnection) {
  const uint64_t table = ring.TableOf(0);
  using Damage = std::function<void(DriverRing&)>;
  const auto put = [](uint64_t address, auto value) -> Damage {
    return [=](DriverRing& bad) { bad.At<decltype(value)>(address) = value; };
  };
  const std::pair<const char*, Damage> cases[] = {
      {"outside the ring", put(ring.layout().available_index(), uint16_t{9})},
      {"outside its table", put(ring.layout().available_entry(0), uint16_t{8})},
      {"outside its table", put(table, RingDescriptor{0, 16, kHasNext, 3})},
      {"loops", put(table, RingDescriptor{0, 16, kHasNext, 0})},
      {"outside guest memory", put(table + 16, TestGuest::kMemoryBytes - 1)},
      {"outside guest memory", put(table + 32, UINT64_MAX)},
      {"indirect", put(table, RingDescriptor{table, 48, kIndirect})},
      {"indirect", put(0, RingDescriptor{table, 47, kIndirect})},
      {"follows", put(table, RingDescriptor{0, 16, kHasNext | kDeviceWrites, 1})},
      {"status byte", put(table, RingDescriptor{0, 16})},
  };
  Stop(0);
  for (const auto& [reason, damage] : cases) {
    TestGuest bad(volume.reactor);
    bad.ring.Add(0, RequestType::kWrite, 0, kData, 512);
    bad.ring.Publish();
    damage(bad.ring);
    bad.Boot(volume.disk);
    EXPECT_TRUE(ClosedFor(bad, reason)) << reason;
  }
  EXPECT_EQ(volume.started, 0);
  guest.StartQueue(0, ring);
  EXPECT_EQ(Stored(0), 0);
}

TEST_F(SessionTest, AMalformedMessageClosesTheConnection) {
  const std::pair<const char*, DriverMessage> cases[] = {
      {"version 1", DriverMessage(MessageType::kSetOwner, {}, FileRole::kNone, 2)},
      {"version 1", DriverMessage(MessageType::kSetOwner, guest.memory)},
      {"not supported", DriverMessage(MessageType{19})},
      {"needs 8 and 0", DriverMessage(MessageType::kSetFeatures)},
      {"needs 8 and 1", DriverMessage(MessageType::kSetRingKick, BytesOf(RingNumber{}))},
      {"needs 1064", DriverMessage(MessageType::kSetMemoryTable, BytesOf(MemoryTable{33}))},
      {"needs 12", DriverMessage(MessageType::kGetConfig)},
      {"not offered", DriverMessage(MessageType::kSetFeatures, BytesOf(uint64_t{1} << 34))},
      {"no queue 256", DriverMessage(MessageType::kSetRingSize, BytesOf(RingNumber{256, 8}))},
      {"size 24", DriverMessage(MessageType::kSetRingSize, BytesOf(RingNumber{0, 24}))},
      {"size 65536", DriverMessage(MessageType::kSetRingSize, BytesOf(RingNumber{0, 65536}))},
      {"wraps", RegionMessage(MessageType::kAddRegion, UINT64_MAX, 2)},
  };
  for (const auto& [reason, message] : cases) {
    guest.Connect(volume.disk);
    guest.Tell(message);
    EXPECT_TRUE(ClosedFor(guest, reason)) << reason;
  }
}

TEST_F(SessionTest, MemoryMayBeReplacedOrRemovedUnderARead) {
  volume.delay.Hold();
  Submit(0, RequestType::kRead, 0);
  guest.Tell(RegionMessage(MessageType::kRemoveRegion, 0, TestGuest::kMemoryBytes));
  Resume();
  guest.Tell(RegionMessage(MessageType::kAddRegion, 0, TestGuest::kMemoryBytes));
  EXPECT_EQ(Answers(), Statuses{kOk});

  volume.delay.Hold();
  Submit(0, RequestType::kRead, 0);
  guest.Tell(RegionMessage(MessageType::kSetMemoryTable, 0, kData));
  Resume();
  EXPECT_TRUE(ClosedFor(guest, "outside guest memory"));
  EXPECT_EQ(Answers(), Statuses{});
}

TEST_F(SessionTest, RequestsOfAnEndedVolumeSessionAreRepeatedAfterReconnecting) {
  Fill(4);
  EXPECT_EQ(Do(RequestType::kWrite, 0), kOk);
  volume.failure = absl::AbortedError("fenced");
  Submit(0, RequestType::kWrite, 1);
  EXPECT_TRUE(ClosedFor(guest, "fenced"));
  volume.failure = absl::OkStatus();
  guest.Boot(volume.disk);
  EXPECT_EQ(Answers(), Statuses{kOk});
  EXPECT_EQ(volume.started, 3);
  EXPECT_EQ(Stored(1), 4);
}

TEST_F(SessionTest, StoppingWaitsForRequestsInFlight) {
  volume.delay.Hold();
  Submit(0, RequestType::kWrite, 0);
  Stop(0);
  Submit(1, RequestType::kWrite, 1);
  EXPECT_TRUE(guest.replies.empty());
  Resume();
  EXPECT_EQ(LastReply<RingNumber>().value, 1u);
  EXPECT_EQ(Answers(), Statuses{kOk});
}

TEST_F(SessionTest, AllQueuesOfAVolumeThatIsDownStopWithinOneDrainTime) {
  volume.delay.Hold();
  Submit(0, RequestType::kRead, 0);
  DriverRing second(guest.memory, 4096, 8);
  second.Add(0, RequestType::kWrite, 0, kData, 512);
  second.Publish();
  guest.StartQueue(1, second);
  ASSERT_EQ(volume.started, 2);
  Stop(0);
  Wait();
  Stop(1);
  EXPECT_EQ(guest.replies.size(), 2u);
  EXPECT_EQ(LastReply<RingNumber>().value, 0u);
  Fill(9);
  const std::vector<uint8_t> stopped = guest.memory;
  Resume();
  EXPECT_TRUE(guest.memory == stopped);
}

TEST_F(SessionTest, NothingStartsBesideAnAbandonedWrite) {
  volume.delay.Hold();
  Submit(0, RequestType::kWrite, 0);
  guest.Boot(volume.disk);
  Wait();
  EXPECT_EQ(volume.started, 1);
  Resume();
  EXPECT_EQ(Answers(), Statuses{kOk});
}

TEST_F(SessionTest, AGuestThatLeftAWriteOnItsSourceWaitsForTheDetachThere) {
  Disk destination(volume.stored, "sofia.one.1", ClientId(2));
  destination.set_other_writers({ClientId(1), ClientId(3)});
  EXPECT_EQ(Do(RequestType::kWrite, 0), kOk);
  volume.delay.Hold();
  Submit(0, RequestType::kRead, 0);
  guest.Boot(destination);
  EXPECT_EQ(Answers(), Statuses{kOk}) << "reads and answered writes are no reason to wait";

  guest.Boot(volume.disk);
  Submit(0, RequestType::kWrite, 0);
  for (int connection = 0; connection < 2; ++connection) {
    guest.Boot(destination);
    Wait();
    EXPECT_EQ(Answers(), Statuses{});
  }
  EXPECT_TRUE(absl::StrContains(guest.warnings, "unfinished writes at client 1"));
  destination.set_other_writers({ClientId(3)});
  Wait();
  EXPECT_EQ(Answers(), Statuses{kOk});
  guest.session.reset();
}

TEST_F(SessionTest, LogsExactlyThePagesThatItWrites) {
  guest.Boot(volume.disk, kDriverFeatures | kFeatureDirtyLog);
  Submit(0, RequestType::kRead, 0, 4096 + 512);
  EXPECT_EQ(Answers(), Statuses{});
  guest.Tell(DriverMessage(MessageType::kSetLogBase, BytesOf(LogArea{1}), FileRole::kLog));
  EXPECT_EQ(Answers(), Statuses{kOk});
  EXPECT_EQ(guest.dirty_log[0], 0b1101);
  Submit(0, RequestType::kRead, 0, 32768);
  EXPECT_TRUE(ClosedFor(guest, "does not cover"));
}

TEST_F(SessionTest, AnnouncesTheSizeOnEachConnectionAndWhenItChanges) {
  EXPECT_EQ(guest.size_announcements, 1);
  guest.Tell(DriverMessage(MessageType::kGetConfig, BytesOf(ConfigWindow{0, 57}).first(12 + 57)));
  EXPECT_EQ(LastReply<uint64_t>(12), kSectors);
  guest.session->AnnounceSize();
  EXPECT_EQ(guest.size_announcements, 1);
  volume.stored.Resize(2 * TestVolume::kBytes);
  guest.session->AnnounceSize();
  EXPECT_EQ(guest.size_announcements, 2);
  EXPECT_EQ(Stored(kSectors), 0);
}

TEST_F(SessionTest, WaitsForTheSharedMemoryBudget) {
  Buffer others = volume.stored.pool().Allocate(block::kMemoryBudgetBytes);
  Submit(0, RequestType::kRead, 0);
  Wait();
  EXPECT_EQ(volume.started, 0);
  others = Buffer();
  Wait();
  EXPECT_EQ(Answers(), Statuses{kOk});
}

class ReadOnlySessionTest : public SessionTest {
 protected:
  ReadOnlySessionTest() : SessionTest({.read_only = true}) {}
};

TEST_F(ReadOnlySessionTest, RefusesChanges) {
  guest.Tell(DriverMessage(MessageType::kGetFeatures));
  EXPECT_NE(LastReply<uint64_t>() & kFeatureReadOnly, 0u);
  EXPECT_EQ(Do(RequestType::kWrite, 0), kIoError);
  EXPECT_EQ(DoRange(RequestType::kDiscard, {0, 8}), kIoError);
  EXPECT_EQ(DoRange(RequestType::kWriteZeroes, {0, 8}), kIoError);
  EXPECT_EQ(Stored(0), 0);
}

}  // namespace
}  // namespace storpool::vhost
