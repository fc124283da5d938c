// A day of load, latency and capacity: of the cluster, each disk, and the busiest volumes. Pure.
//
// Invariant: memory is bounded. There are at most kSeriesMax series of disks and as many of
// volumes, each with kPointsMax points; the series that was updated longest ago gives way.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "lib/json/json.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::dashboard {

class History {
 public:
  static constexpr int64_t kPointSeconds = 300;
  static constexpr size_t kPointsMax = 24 * 3600 / kPointSeconds, kSeriesMax = 2000;

  // The averages of one interval. A latency counts only the samples that had such requests.
  struct Point {
    int64_t at_seconds = 0;  // when it began
    std::array<float, 8> means = {};
    std::array<uint16_t, 8> samples = {};
  };
  using Series = std::vector<Point>;  // oldest first

  void Add(int64_t now_seconds, const TrafficListAnswer& traffic, const DiskListAnswer& disks);

  // Empty if there is none.
  const Series& OfCluster() const { return cluster_; }
  Series OfDisk(const std::string& id) const { return Find(disks_, id); }
  Series OfVolume(const std::string& global_id) const { return Find(volumes_, global_id); }

 private:
  using Map = std::map<std::string, Series>;

  static Series Find(const Map& all, const std::string& key);

  Series cluster_;
  Map disks_, volumes_;
  int64_t last_sample_seconds_ = 0;  // by the leader's clock
};

// With the keys of the dashboard's samples, and "stored" and "usable".
json::Json JsonOf(const History::Series& series);

}  // namespace storpool::dashboard
