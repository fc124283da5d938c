#include "lib/dashboard/history.h"

#include <gtest/gtest.h>

#include <string>

namespace storpool::dashboard {
namespace {

constexpr int64_t kDay = 24 * 3600, kStart = 1000 * kDay;

// As a leader answers: the last five minutes, a sample a second.
TrafficListAnswer TrafficAt(int64_t now, uint64_t (*writes_at)(int64_t)) {
  TrafficListAnswer traffic;
  for (int64_t at = now - 299; at <= now; ++at) {
    TrafficListAnswer::Sample& sample = *traffic.add_samples();
    sample.set_at_seconds(at);
    sample.mutable_rates()->set_writes_per_second(writes_at(at));
    sample.mutable_rates()->set_write_p99_us(writes_at(at) == 0 ? 0 : 700);
  }
  return traffic;
}

TrafficListAnswer WithVolumes(int first, int count) {
  TrafficListAnswer traffic;
  for (int id = first; id < first + count; ++id) {
    TrafficListAnswer::OfVolume& volume = *traffic.add_volumes();
    volume.set_global_id(std::to_string(id));
    volume.add_clients(1);
  }
  return traffic;
}

DiskListAnswer TwoDisks(uint64_t stored_bytes) {
  DiskListAnswer list;
  for (const uint32_t id : {1, 2}) {
    DiskInfo& info = *list.add_disks();
    info.mutable_disk()->set_id(id);
    info.mutable_disk()->set_state(Disk::UP);
    info.set_usable_bytes(1000);
    info.set_stored_bytes(stored_bytes * id);
  }
  return list;
}

TEST(HistoryTest, EachSecondCountsOnceAndIdleOnesDoNotLowerTheLatency) {
  History history;
  const auto burst = [](int64_t at) -> uint64_t { return at == kStart + 13 ? 3000 : 0; };
  for (int64_t now = kStart - 1; now < kStart + 300; now += 10) {
    history.Add(now, TrafficAt(now, burst), TwoDisks(100));
  }
  const json::Json point = JsonOf(history.OfCluster())[1];
  EXPECT_EQ(point["time"], kStart);
  EXPECT_EQ(point["writes"], 10);
  EXPECT_EQ(point["writeP99Us"], 700);
  EXPECT_EQ(point["stored"], 300);
  EXPECT_EQ(JsonOf(history.OfDisk("2"))[1]["stored"], 200);
}

TEST(HistoryTest, ItKeepsADayWithItsGaps) {
  History history;
  for (int64_t now = kStart; now < kStart + 2 * kDay; now += 150) {
    if (now / 3600 != (kStart + kDay) / 3600 + 5) history.Add(now, {}, TwoDisks(1));
  }
  EXPECT_EQ(history.OfCluster().size(), History::kPointsMax - 12);
  EXPECT_EQ(history.OfCluster().front().at_seconds, kStart + kDay);
  history.Add(kStart + kDay + 600, {}, {});  // The clock is set back.
  EXPECT_EQ(history.OfCluster().size(), 3u);
}

TEST(HistoryTest, VolumesThatWereBusyLongestAgoGiveWay) {
  History history;
  for (int round = 0; round < 3; ++round) {
    history.Add(kStart + round * History::kPointSeconds, WithVolumes(round * 1000, 1000), {});
  }
  EXPECT_TRUE(history.OfVolume("999").empty());
  EXPECT_EQ(history.OfVolume("1000").size(), 1u);
  history.Add(kStart + 2 * kDay, {}, {});
  EXPECT_TRUE(history.OfVolume("2999").empty());
}

}  // namespace
}  // namespace storpool::dashboard
