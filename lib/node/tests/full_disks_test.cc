// Full disks (design 4.11): what takes the place of data goes on, what needs new room is refused at
// once unless a trim is about to give some, and nothing waits for ever.
#include <gtest/gtest.h>

#include <algorithm>
#include <iterator>
#include <memory>
#include <span>
#include <vector>

#include "lib/node/testing/node_fixture.h"

namespace storpool::node {
namespace {

constexpr uint64_t kDiskBytes = uint64_t{64} << 20;

class FullDisksTest : public testing::Test {
 protected:
  void SetUp() override {
    for (uint16_t id : {1, 2}) cluster_.AddNode(id, kDiskBytes);
    cluster_.RunFor(Duration::Millis(100));
    ASSERT_TRUE(cluster_.NameAndOpen({1, 2}));
    client_ = std::make_unique<TestClient>(cluster_, 1);
    for (uint16_t id : {1, 2}) client_->Connect(id);
    for (const uint32_t blocks : {256u, 16u, 1u}) {  // to the last credit
      while (Write(filled_, blocks) == wire::Result::kOk) filled_ += blocks;
      filled_ = (filled_ + 255) / 256 * 256;  // the next size begins with a place of its own
    }
    ASSERT_GT(uint64_t{filled_} * kBlockBytes, kDiskBytes / 4);
  }
  // `block` counts through the volume.
  wire::Result Write(uint32_t block, uint32_t blocks) {
    return client_->Write(1, block % kBlocksPerChunk, Bytes(++seed_, blocks),
                          ChunkIndex(block / kBlocksPerChunk));
  }
  // What a write of `seed_` has made of it.
  bool Holds(uint32_t block, uint32_t blocks) {
    const wire::ReadAnswer answer =
        client_->Read(2, {block % kBlocksPerChunk, blocks}, ChunkIndex(block / kBlocksPerChunk));
    return std::ranges::equal(answer.payload.span(), Bytes(seed_, blocks));
  }
  // From now on the tail's drive takes so long for whatever it does.
  void SlowDownTheTail(Duration latency) {
    cluster_.node(2).disk.set_latency([latency](const env::DeviceIo&) { return latency; });
  }
  // How long it takes until a write that needs new room is refused.
  Duration TimeToRefuse() {
    const Instant began = cluster_.clock.Now();
    EXPECT_EQ(Write(filled_, 1), wire::Result::kNoSpace);
    return cluster_.clock.Now() - began;
  }

  TestCluster cluster_;
  std::unique_ptr<TestClient> client_;
  uint32_t filled_ = 0;  // blocks from here on have never been written
  uint64_t seed_ = 0;
};

TEST_F(FullDisksTest, WhatTakesThePlaceOfDataIsWritten) {
  for (uint32_t i = 0; i < 300; ++i) {
    ASSERT_EQ(Write(i * 7 % 4096, 1), wire::Result::kOk) << i;
    ASSERT_TRUE(Holds(i * 7 % 4096, 1));
  }
  for (uint32_t i = 0; i < 80; ++i) {  // more than the disk holds
    ASSERT_EQ(Write(i % 16 * 256, 256), wire::Result::kOk) << i;
    ASSERT_TRUE(Holds(i % 16 * 256, 256));
  }
  EXPECT_EQ(Write(filled_, 1), wire::Result::kNoSpace);
}

TEST_F(FullDisksTest, ManyAtOnceWaitForEachOther) {
  for (uint32_t i = 0; i < 32; ++i) client_->StartWrite(1, i % 16 * 256, Bytes(i, 256));
  const size_t before = client_->written.size();
  ASSERT_TRUE(cluster_.RunUntil(Duration::Seconds(5),
                                [&] { return client_->written.size() == before + 32; }));
  for (auto last = client_->written.rbegin(); last != std::next(client_->written.rbegin(), 32);
       ++last) {
    EXPECT_EQ(last->second, wire::Result::kOk) << last->first;
  }
}

TEST_F(FullDisksTest, APieceOfABlockIsWritten) {
  const std::vector<uint8_t> block = Bytes(7);
  EXPECT_EQ(client_->Write(1, 5, std::span(block).first(kSectorBytes)), wire::Result::kOk);
  EXPECT_EQ(client_->Write(1, filled_ % kBlocksPerChunk, std::span(block).first(kSectorBytes),
                           ChunkIndex(filled_ / kBlocksPerChunk)),
            wire::Result::kNoSpace);
}

// The head hears that the trim is committed only after the client has.
TEST_F(FullDisksTest, WhatATrimHasFreedIsWrittenAtOnce) {
  ASSERT_EQ(client_->Await(client_->StartTrim(1, {0, 2048})), wire::Result::kOk);
  for (uint32_t i = 0; i < 6; ++i) {
    ASSERT_EQ(Write(filled_ + i * 256, 256), wire::Result::kOk) << i;
    ASSERT_TRUE(Holds(filled_ + i * 256, 256));
  }
}

TEST_F(FullDisksTest, ATrimThatIsStuckIsWaitedForOnce) {
  EXPECT_LT(TimeToRefuse(), Duration::Millis(10));
  SlowDownTheTail(Duration::Millis(1800));
  const uint64_t trim = client_->StartTrim(1, {0, 2048});
  const Duration first = TimeToRefuse();
  EXPECT_GE(first, Duration::Seconds(1));
  EXPECT_LT(first, Duration::Millis(1100));
  cluster_.RunFor(Duration::Millis(300));
  EXPECT_LT(TimeToRefuse(), Duration::Millis(10));
  ASSERT_FALSE(client_->written.contains(trim));

  SlowDownTheTail(Duration());
  cluster_.RunFor(Duration::Seconds(11));
  while (Write(filled_, 256) == wire::Result::kOk) filled_ += 256;
  SlowDownTheTail(Duration::Millis(100));
  client_->StartTrim(1, {2048, 2048});
  EXPECT_EQ(Write(filled_, 256), wire::Result::kOk);
}

// The head has not heard that the trim is committed, and will not before the epoch has opened.
TEST_F(FullDisksTest, AnEpochOpensWithoutWaitingForATrim) {
  ASSERT_EQ(client_->Await(client_->StartTrim(1, {0, 2048})), wire::Result::kOk);
  const Instant began = cluster_.clock.Now();
  ASSERT_TRUE(cluster_.NameAndOpen({1, 2}));
  EXPECT_LT(cluster_.clock.Now() - began, Duration::Millis(500));
  for (uint32_t i = 0; i < 6; ++i) ASSERT_EQ(Write(filled_ + i * 256, 256), wire::Result::kOk) << i;
}

// The ask of the epoch that is over is answered all the same, or the next would wait for it.
TEST_F(FullDisksTest, AnEpochEndsWhileAWriteWaitsForATrim) {
  SlowDownTheTail(Duration::Millis(20));
  client_->StartTrim(1, {0, 2048});
  const uint64_t write = client_->StartWrite(1, filled_ % kBlocksPerChunk, Bytes(1, 256),
                                             ChunkIndex(filled_ / kBlocksPerChunk));
  cluster_.RunFor(Duration::Millis(1));
  ASSERT_FALSE(client_->written.contains(write));
  ASSERT_TRUE(cluster_.NameAndOpen({1, 2}));
  ASSERT_EQ(client_->Await(client_->StartTrim(1, {0, 2048})), wire::Result::kOk);
  EXPECT_EQ(Write(filled_, 256), wire::Result::kOk);
}

// In a new layer nothing has a place yet: the snapshot keeps its own.
TEST_F(FullDisksTest, TheFirstWriteAfterASnapshotNeedsRoom) {
  cluster_.ChangeLine([](model::Line& line) {
    line.layers.back().sealed = true;
    line.layers.back().changed = line.version;
    line.layers.push_back({LayerId(2), uint64_t{1} << 30, uint64_t{1} << 30, false, line.version});
  });
  cluster_.RunFor(Duration::Millis(100));
  EXPECT_EQ(Write(0, 1), wire::Result::kNoSpace);
}

TEST_F(FullDisksTest, AResyncReplacesBlocksWithoutFreeSpace) {
  cluster_.node(2).Crash();
  ASSERT_TRUE(cluster_.NameAndOpen({1}));
  for (uint32_t i = 0; i < 16; ++i) ASSERT_EQ(Write(i * 256, 256), wire::Result::kOk) << i;
  ASSERT_EQ(cluster_.node(2).Start(), absl::OkStatus());
  cluster_.RunFor(Duration::Seconds(1));
  ASSERT_TRUE(cluster_.NameAndOpen({1}, {2}));
  ASSERT_TRUE(
      cluster_.RunUntil(Duration::Seconds(5), [&] { return cluster_.promotable.has_value(); }));
  ASSERT_TRUE(cluster_.NameAndOpen({1, 2}));
  client_->Connect(2);
  EXPECT_TRUE(Holds(15 * 256, 256));
  EXPECT_EQ(Write(0, 256), wire::Result::kOk);
  EXPECT_EQ(Write(filled_, 256), wire::Result::kNoSpace);
}

}  // namespace
}  // namespace storpool::node
