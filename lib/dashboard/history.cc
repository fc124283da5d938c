#include "lib/dashboard/history.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/strings/str_cat.h"

namespace storpool::dashboard {
namespace {

// In the order of Point::means.
enum Measure { kReads, kWrites, kReadBytes, kWrittenBytes, kReadP99, kWriteP99, kStored, kUsable };
constexpr const char* kMeasureNames[] = {"reads",     "writes",     "readBytes", "writtenBytes",
                                         "readP99Us", "writeP99Us", "stored",    "usable"};
constexpr int64_t kKeptSeconds = History::kPointSeconds * History::kPointsMax;

History::Point& PointAt(History::Series& series, int64_t now_seconds) {
  const int64_t at = now_seconds - now_seconds % History::kPointSeconds;
  // Later points remain from before the clock was set back.
  std::erase_if(series, [at](const History::Point& point) {
    return point.at_seconds > at || point.at_seconds <= at - kKeptSeconds;
  });
  series.reserve(History::kPointsMax);
  if (series.empty() || series.back().at_seconds != at) series.push_back({.at_seconds = at});
  return series.back();
}

void AddSample(History::Point& point, Measure measure, uint64_t value) {
  if (point.samples[measure] == UINT16_MAX) return;
  float& mean = point.means[measure];
  mean += (static_cast<float>(value) - mean) / static_cast<float>(++point.samples[measure]);
}

void AddRates(History::Point& point, const Rates& rates) {
  AddSample(point, kReads, rates.reads_per_second());
  AddSample(point, kWrites, rates.writes_per_second());
  AddSample(point, kReadBytes, rates.read_bytes_per_second());
  AddSample(point, kWrittenBytes, rates.written_bytes_per_second());
  if (rates.read_p99_us() != 0) AddSample(point, kReadP99, rates.read_p99_us());
  if (rates.write_p99_us() != 0) AddSample(point, kWriteP99, rates.write_p99_us());
}

void AddSpace(History::Point& point, uint64_t stored_bytes, uint64_t usable_bytes) {
  AddSample(point, kStored, stored_bytes);
  AddSample(point, kUsable, usable_bytes);
}

void Prune(std::map<std::string, History::Series>& all, int64_t now_seconds) {
  std::vector<std::pair<int64_t, std::string>> by_age;
  by_age.reserve(all.size());
  for (const auto& [key, series] : all) by_age.emplace_back(series.back().at_seconds, key);
  std::ranges::sort(by_age);
  for (const auto& [at_seconds, key] : by_age) {
    if (all.size() <= History::kSeriesMax && at_seconds > now_seconds - kKeptSeconds) break;
    all.erase(key);
  }
}

}  // namespace

void History::Add(int64_t now_seconds, const TrafficListAnswer& traffic,
                  const DiskListAnswer& disks) {
  Point& whole = PointAt(cluster_, now_seconds);
  const int64_t newest = traffic.samples().empty() ? 0 : traffic.samples().rbegin()->at_seconds();
  // Of a leader's first answer, or after a gap, only the present counts.
  const int64_t before = std::exchange(last_sample_seconds_, newest);
  const int64_t after = before > newest || before < newest - 60 ? newest - 1 : before;
  for (const TrafficListAnswer::Sample& sample : traffic.samples()) {
    if (sample.at_seconds() > after) AddRates(whole, sample.rates());
  }
  for (const TrafficListAnswer::OfVolume& volume : traffic.volumes()) {
    if (volume.clients().empty() || volume.global_id().empty()) continue;
    AddRates(PointAt(volumes_[volume.global_id()], now_seconds), volume.rates());
  }
  uint64_t stored_bytes = 0, usable_bytes = 0;
  for (const DiskInfo& info : disks.disks()) {
    if (info.disk().state() != Disk::UP || info.usable_bytes() == 0) continue;
    Point& point = PointAt(disks_[absl::StrCat(info.disk().id())], now_seconds);
    AddRates(point, info.rates());
    AddSpace(point, info.stored_bytes(), info.usable_bytes());
    stored_bytes += info.stored_bytes();
    usable_bytes += info.usable_bytes();
  }
  if (usable_bytes != 0) AddSpace(whole, stored_bytes, usable_bytes);
  Prune(volumes_, now_seconds);
  Prune(disks_, now_seconds);
}

History::Series History::Find(const Map& all, const std::string& key) {
  const auto found = all.find(key);
  return found == all.end() ? Series() : found->second;
}

json::Json JsonOf(const History::Series& series) {
  json::Json points = json::Json::array();
  for (const History::Point& point : series) {
    json::Json& one = points.emplace_back(json::Json{{"time", point.at_seconds}});
    for (size_t i = 0; i < point.means.size(); ++i) {
      one[kMeasureNames[i]] = std::round(static_cast<double>(point.means[i]) * 10) / 10;
    }
  }
  return points;
}

}  // namespace storpool::dashboard
