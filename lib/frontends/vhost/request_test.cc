// Requests and queues of every size and shape.
#include "lib/frontends/vhost/request.h"

#include <gtest/gtest.h>

#include <numeric>

#include "lib/base/limits.h"
#include "lib/block/memory_budget.h"
#include "lib/frontends/vhost/testing/session_fixture.h"

namespace storpool::vhost {
namespace {

constexpr uint32_t kMib = 1 << 20;
// Addresses in the guest.
constexpr uint64_t kHeader = 4096;
constexpr uint64_t kStatus = kHeader + 16;
constexpr uint64_t kTable = 1 * kMib;
constexpr uint64_t kSecondRing = 4 * kMib;
constexpr uint64_t kBuffer = 8 * kMib;

UsedEntry NextAnswer(DriverRing& ring) {
  return ring.TakeAnswer().value_or(UsedEntry{UINT32_MAX, 0});
}

class RequestTest : public SessionTest {
 protected:
  explicit RequestTest(PieceLimits pieces = {8192, 16384}, uint64_t buffer_bytes = kMib)
      : SessionTest({.size_bytes = uint64_t{4} << 40, .pieces = pieces}, kBuffer + buffer_bytes) {}

  // The segments follow each other in the buffer.
  std::vector<RingDescriptor> Chain(RequestType type, uint64_t sector, uint32_t segments,
                                    uint32_t segment_bytes) {
    ring.At<RequestHeader>(kHeader) = {type, 0, sector};
    guest.memory[kStatus] = 0xff;
    const uint16_t flags = type == RequestType::kRead ? kDeviceWrites : 0;
    std::vector<RingDescriptor> chain = {{kHeader, sizeof(RequestHeader)}};
    for (uint64_t i = 0; i < segments; ++i) {
      chain.push_back({kBuffer + i * segment_bytes, segment_bytes, flags});
    }
    chain.push_back({kStatus, 1, kDeviceWrites});
    return chain;
  }
  // Returns the number of bytes that the device reports as written.
  uint32_t Run(DriverRing& which, uint64_t table, const std::vector<RingDescriptor>& chain) {
    which.AddChain(0, table, chain);
    which.Publish();
    guest.Kick();
    return NextAnswer(which).written_bytes;
  }
  void ExpectRoundTrip(DriverRing& which, uint64_t table, uint32_t segments, uint32_t bytes) {
    const std::span buffer(&guest.memory[kBuffer], size_t{segments} * bytes);
    const std::span words(&ring.At<uint64_t>(kBuffer), buffer.size() / 8);
    std::iota(words.begin(), words.end(), uint64_t{which.layout().size} << 32);
    const std::vector<uint8_t> written(buffer.begin(), buffer.end());
    EXPECT_EQ(Run(which, table, Chain(RequestType::kWrite, 3, segments, bytes)), 1u);
    EXPECT_EQ(guest.memory[kStatus], 0);
    std::fill_n(buffer.data(), buffer.size(), uint8_t{0xee});
    EXPECT_EQ(Run(which, table, Chain(RequestType::kRead, 3, segments, bytes)), buffer.size() + 1);
    EXPECT_EQ(guest.memory[kStatus], 0);
    EXPECT_TRUE(std::equal(written.begin(), written.end(), buffer.data()));
  }
  RequestStatus DoRanges(RequestType type, const std::vector<SectorRange>& ranges) {
    std::ranges::copy(ranges, &ring.At<SectorRange>(kData));
    return Do(type, 0, static_cast<uint32_t>(ranges.size() * sizeof(SectorRange)));
  }
  DriverRing StartSecondQueue(uint32_t size) {
    Stop(1);
    std::fill_n(&guest.memory[kSecondRing], size * DriverRing::kBytesPerSlot, uint8_t{0});
    DriverRing second(guest.memory, kSecondRing, size);
    guest.StartQueue(1, second);
    return second;
  }
};

TEST_F(RequestTest, PiecesMeetAtBlockBoundariesAndHoldOneBuffer) {
  std::vector<uint64_t> ends;
  volume.on_start = [&](const block::BlockIo& io) {
    ends.push_back(io.offset_bytes + io.size_bytes);
    EXPECT_EQ(volume.stored.pool().blocks_in_use(), 1u);
  };
  ExpectRoundTrip(ring, kTable, 4, 4608);
  EXPECT_EQ(ends, (std::vector<uint64_t>{8192, 16384, 19968, 8192, 16384, 19968}));
}

TEST_F(RequestTest, AnIndirectTableMayBeLargerThanTheQueue) {
  ExpectRoundTrip(ring, kTable, 65536 - 512, 1);
}

TEST_F(RequestTest, QueuesOfEveryLegalSizeWork) {
  for (uint32_t size = 1; size <= 32768; size *= 2) {
    SCOPED_TRACE(size);
    DriverRing second = StartSecondQueue(size);
    ExpectRoundTrip(second, kTable, 2, 512);
    if (size >= 1024) ExpectRoundTrip(second, kSecondRing, size - 512, 1);
    for (uint32_t slot = 0; slot < size; ++slot) {
      second.Add(static_cast<uint16_t>(slot), RequestType::kRead, 0, kData, 512);
    }
    second.Publish();
    guest.Kick();
    Wait();
    for (uint32_t slot = 0; slot < size; ++slot) ASSERT_EQ(NextAnswer(second).head, slot);
  }
}

TEST_F(RequestTest, TheStatusMayShareADescriptorWithTheData) {
  Fill(6);
  EXPECT_EQ(Do(RequestType::kWrite, 0, 16384), kOk);
  auto chain = Chain(RequestType::kRead, 0, 1, 16385);
  chain.back().size_bytes = 0;
  guest.memory[kBuffer + 16384] = 0xff;
  EXPECT_EQ(Run(ring, kTable, chain), 16385u);
  EXPECT_EQ(guest.memory[kBuffer + 16383], 6);
  EXPECT_EQ(guest.memory[kBuffer + 16384], 0);
}

TEST_F(RequestTest, DiscardsAndZeroesSeveralRanges) {
  for (RequestType type : {RequestType::kDiscard, RequestType::kWriteZeroes}) {
    Fill(7);
    for (uint64_t sector = 0; sector < 128; sector += 32) Do(RequestType::kWrite, sector, 16384);
    EXPECT_EQ(DoRanges(type, {{0, 0}, {112, 8}, {0, 0}, {8, 80}}), kOk);
    for (uint64_t sector : {8u, 40u, 87u, 112u, 119u}) EXPECT_EQ(Stored(sector), 0) << sector;
    for (uint64_t sector : {7u, 88u, 111u, 120u}) EXPECT_EQ(Stored(sector), 7) << sector;
    EXPECT_EQ(DoRanges(type, {{0, 8}, {UINT64_MAX, 8}, {0, 8}}), kIoError);
  }
}

TEST_F(RequestTest, AFullClusterFailsTheRequestAtItsFirstFailedPiece) {
  volume.on_start = [&](const block::BlockIo&) {
    volume.failure = volume.started == 2 ? absl::ResourceExhaustedError("full") : absl::OkStatus();
  };
  EXPECT_EQ(Do(RequestType::kWrite, 0, 32768), kIoError);
  EXPECT_EQ(volume.started, 2);
  EXPECT_EQ(Do(RequestType::kWrite, 0, 32768), kOk);
}

TEST_F(RequestTest, ARequestThatIsInterruptedBetweenPiecesIsRepeatedWhole) {
  volume.on_start = [&](const block::BlockIo&) {
    if (volume.started == 2) volume.delay.Hold();
  };
  std::fill_n(&guest.memory[kData], 32768, uint8_t{5});
  Submit(0, RequestType::kWrite, 0, 32768);
  Submit(1, RequestType::kFlush, 0, 0);
  EXPECT_EQ(Answers(), Statuses{});
  guest.Boot(volume.disk);
  Resume();
  EXPECT_EQ(Answers(), (Statuses{kOk, kOk}));
  EXPECT_EQ(volume.started, 2 + 4);
  EXPECT_EQ(Stored(63), 5);
}

TEST_F(RequestTest, TheDescriptorsOfRequestsInFlightAreBounded) {
  DriverRing second = StartSecondQueue(16);
  const auto chain = Chain(RequestType::kRead, 0, 65536 - 512, 1);
  for (uint16_t slot = 0; slot < 16; ++slot) second.AddChain(slot, kTable, chain);
  second.Publish();
  volume.delay.Hold();
  guest.Kick();
  EXPECT_EQ(volume.started, 5);
  Submit(0, RequestType::kRead, 0);
  EXPECT_EQ(volume.started, 6) << "another queue still gets its turn";
  Resume();
  for (uint16_t slot = 0; slot < 16; ++slot) EXPECT_EQ(NextAnswer(second).head, slot);
}

TEST_F(RequestTest, TheDeclaredLimitsSuitFreeBsdAndSeaBios) {
  const BlockConfig config = volume.disk.Config();
  EXPECT_GE(config.segment_bytes_max, kMib);
  const uint64_t product = uint64_t{config.segment_bytes_max} * config.segments_max;
  EXPECT_LE(product, UINT32_MAX);
  EXPECT_GE(product % 65536, kSectorBytes);
  EXPECT_NE(product / kSectorBytes % 65536, 0u);
}

class LargeRequestTest : public RequestTest {
 protected:
  LargeRequestTest() : RequestTest(PieceLimits(), 40 * kMib) {}
};

TEST_F(LargeRequestTest, FirmwareReadsAFileInOneSegment) {
  ExpectRoundTrip(ring, ring.layout().descriptors, 1, 40 * kMib);
}

TEST_F(LargeRequestTest, ARequestMayExceedTheMemoryBudget) {
  auto chain = Chain(RequestType::kRead, 0, 1, 40 * kMib);
  const RingDescriptor segment = chain[1];
  chain.insert(chain.begin() + 1, block::kMemoryBudgetBytes / segment.size_bytes, segment);
  volume.on_start = [&](const block::BlockIo&) {
    EXPECT_LE(volume.stored.pool().bytes_in_use(), 32 * kMib);
  };
  EXPECT_GT(Run(ring, kTable, chain), block::kMemoryBudgetBytes);
  EXPECT_EQ(guest.memory[kStatus], 0);
}

TEST_F(LargeRequestTest, ADiscardMayExceedTheDeclaredLimit) {
  constexpr uint32_t kLength = 4u << 20;  // 2 GiB
  Fill(7);
  EXPECT_EQ(Do(RequestType::kWrite, kLength - 1, 1024), kOk);
  EXPECT_EQ(DoRange(RequestType::kDiscard, {0, kLength}), kOk);
  EXPECT_EQ(Stored(kLength - 1), 0);
  EXPECT_EQ(Stored(kLength), 7);
}

}  // namespace
}  // namespace storpool::vhost
