// What `status` costs the metadata leader with 63 hosts and 10,000 volumes: healthy, with a broken
// link, and with a host down. The nodes are fakes under virtual time; the calls are timed for real.
//
// Usage: status_cost
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <numeric>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/base/check.h"
#include "lib/metadata/leader/testing/fake_cluster.h"
#include "lib/model/cluster_level.h"

namespace storpool::bench {
namespace {

constexpr uint32_t kHosts = 63, kDisksEach = 4, kVolumes = 10'000;

void Build(metadata::FakeCluster& cluster) {
  cluster.StartLeader();
  cluster.Init();
  metadata::Command raise, group, create;
  raise.mutable_raise_cluster_level()->set_to(model::kClusterLevelMax);
  SP_CHECK(cluster.Do(raise).ok());
  group.mutable_update_group()->set_name("default");
  for (uint32_t id = 1; id <= kHosts; ++id) {
    std::vector<uint32_t> disks(kDisksEach);
    std::iota(disks.begin(), disks.end(), id * 10);
    cluster.AddNode(id, disks, absl::StrCat("store", id));
    group.mutable_update_group()->mutable_add_disks()->Add(disks.begin(), disks.end());
  }
  cluster.Run(Duration::Seconds(1));
  SP_CHECK(cluster.Do(group).ok());
  create.mutable_create_template()->set_name("t");
  create.mutable_create_template()->set_replication(3);
  SP_CHECK(cluster.Do(create).ok());
  for (uint32_t i = 0; i < kVolumes; ++i) {
    SP_CHECK(cluster.CreateVolume(absl::StrCat("v", i), "t", uint64_t{20} << 30).ok());
  }
  cluster.Run(Duration::Seconds(30));
}

void Measure(const char* what, metadata::FakeCluster& cluster) {
  api::Admin admin(cluster.leader(), cluster.reactor.clock(), api::Admin::Self());
  std::vector<double> times_ms;
  StatusAnswer status;
  for (int i = 0; i < 9; ++i) {
    const auto begin = std::chrono::steady_clock::now();
    admin.Call(StatusRequest(), [&status](absl::StatusOr<StatusAnswer> given) { status = *given; });
    times_ms.push_back(
        std::chrono::duration<double, std::milli>(std::chrono::steady_clock::now() - begin)
            .count());
  }
  std::ranges::sort(times_ms);
  std::printf("%-14s %6.1f ms, %u chains; survives %s\n", what, times_ms[times_ms.size() / 2],
              status.chains(), status.survival().text().c_str());
}

}  // namespace
}  // namespace storpool::bench

int main() {
  using namespace storpool;
  metadata::FakeCluster cluster;
  bench::Build(cluster);
  bench::Measure("healthy", cluster);
  ToMetadata complaint;
  complaint.mutable_suspect()->set_node(2);
  complaint.mutable_suspect()->set_silent(true);
  cluster.node(1).Say(complaint);
  cluster.Run(Duration::Seconds(3));
  bench::Measure("a broken link", cluster);
  cluster.node(3).Kill(/*refused=*/true);
  cluster.Run(Duration::Seconds(20));
  bench::Measure("a host down", cluster);
  return 0;
}
