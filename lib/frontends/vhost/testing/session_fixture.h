// The fixture of the protocol's tests: a guest that has booted from a volume in memory.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

#include "absl/strings/match.h"
#include "lib/frontends/vhost/testing/test_guest.h"

namespace storpool::vhost {

using Statuses = std::vector<RequestStatus>;
inline constexpr RequestStatus kOk = RequestStatus::kOk;
inline constexpr RequestStatus kIoError = RequestStatus::kIoError;
inline constexpr uint64_t kData = 8192;
inline constexpr uint64_t kSectors = TestVolume::kBytes / 512;

class SessionTest : public testing::Test {
 protected:
  explicit SessionTest(const TestVolume::Options& options = {},
                       uint64_t memory_bytes = TestGuest::kMemoryBytes)
      : volume(options), guest(volume.reactor, memory_bytes) {
    guest.Boot(volume.disk);
  }
  ~SessionTest() override {
    guest.session.reset();
    Resume();
    EXPECT_TRUE(volume.disk.idle());
  }

  void Submit(uint16_t slot, RequestType type, uint64_t sector, uint32_t bytes = 512) {
    ring.Add(slot, type, sector, kData, bytes);
    if (ring.Publish()) guest.Kick();
  }
  Statuses Answers() {
    Statuses all;
    while (const auto answer = ring.TakeAnswer()) {
      all.push_back(ring.At<RequestStatus>(ring.StatusOf(static_cast<uint16_t>(answer->head))));
    }
    return all;
  }
  RequestStatus Do(RequestType type, uint64_t sector, uint32_t bytes = 512) {
    Submit(0, type, sector, bytes);
    return Answers().at(0);
  }
  RequestStatus DoRange(RequestType type, SectorRange range) {
    ring.At<SectorRange>(kData) = range;
    return Do(type, 0, sizeof range);
  }
  void Fill(uint8_t byte) { std::fill_n(&guest.memory[kData], 16384, byte); }
  int Stored(uint64_t sector) {
    Fill(0xee);
    EXPECT_EQ(Do(RequestType::kRead, sector), kOk);
    return guest.memory[kData + 511];
  }
  void Resume() {
    volume.delay.Release();
    Wait();
  }
  void Wait() { volume.reactor.AdvanceBy(Session::kDrainTime); }
  void Stop(uint32_t queue) {
    guest.Tell(DriverMessage(MessageType::kGetRingBase, BytesOf(RingNumber{queue})));
  }
  template <class T>
  T LastReply(size_t offset = 0) {
    T value = {};
    guest.replies.at(guest.replies.size() - 1)
        .copy(reinterpret_cast<char*>(&value), sizeof value, offset);
    return value;
  }
  static bool ClosedFor(const TestGuest& which, const char* reason) {
    return which.closed.has_value() && absl::StrContains(which.closed->message(), reason);
  }

  TestVolume volume;
  TestGuest guest;
  DriverRing& ring = guest.ring;
};

}  // namespace storpool::vhost
