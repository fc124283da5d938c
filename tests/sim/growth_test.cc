// Splits (design 5.12), moves of attached volumes (9.14) and journals (4.21) as an operator sees
// them.
#include <gtest/gtest.h>

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "lib/model/cluster_level.h"
#include "lib/sim/admin_commands.h"
#include "lib/sim/api_call.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {
namespace {

class GrowthTest : public testing::Test {
 protected:
  void Start(ClusterOptions options) {
    options.seed = 1;
    options.level = model::kSplitsLevel;
    options.chains = kChainsPerTableFirst;
    cluster_ = std::make_unique<Cluster>(std::move(options));
    ASSERT_EQ(cluster_->SetUp(), absl::OkStatus());
    cluster_->load().Run(true);
    cluster_->Await(Duration::Seconds(2), [] { return false; });
  }
  const metadata::State& state() { return cluster_->metadata().leader().state(); }
  const Table& TableOfVolume() {
    const uint64_t lineage = state().FindVolume("v")->lineage();
    return state().tables().at(state().records().lines.Find(lineage)->table());
  }
  template <class Request>
  absl::Status Ask(const Request& request) {
    const auto answer = AskApi(cluster_->metadata(), cluster_->events(), request);
    EXPECT_TRUE(cluster_->Await(Duration::Seconds(60), [&] { return answer->came; }));
    return answer->status;
  }
  absl::Status SetChains(uint32_t chains) {
    TemplateUpdateRequest request;
    request.set_name("t");
    request.set_chains(chains);
    return Ask(request);
  }
  absl::Status MoveTo(const std::string& name, const std::string& volume = "v") {
    VolumeUpdateRequest request;
    request.set_name(volume);
    request.set_template_name(name);
    return Ask(request);
  }
  bool AwaitChains(uint32_t chains) {
    return cluster_->Await(Duration::Seconds(30), [&] {
      return TableOfVolume().chains() == chains && cluster_->CheckHealthy().ok();
    });
  }
  void ExpectUndisturbedLoad() {
    Workload& load = cluster_->load();
    load.Run(false);
    load.ReadEverything();
    ASSERT_TRUE(cluster_->Await(Duration::Seconds(30), [&] { return load.idle(); }));
    EXPECT_EQ(load.verdict(), absl::OkStatus());
    EXPECT_EQ(cluster_->site().ledger.verdict(), absl::OkStatus());
    EXPECT_EQ(load.counts().failed + load.counts().dropped, 0u);
    EXPECT_EQ(load.counts().sessions, 1u);
    EXPECT_LT(load.counts().longest, Duration::Seconds(1));
  }

  std::unique_ptr<Cluster> cluster_;
};

TEST_F(GrowthTest, ATemplateGetsTheRequestedChainsUnderLoad) {
  ASSERT_NO_FATAL_FAILURE(Start({.disk_bytes = uint64_t{8} << 30, .seams = {}}));
  ASSERT_EQ(SetChains(256), absl::OkStatus());
  EXPECT_TRUE(AwaitChains(256));
  EXPECT_FALSE(SetChains(128).ok()) << "chains are never merged";
  ExpectUndisturbedLoad();
}

TEST_F(GrowthTest, ASmallTableIsSplitByItself) {
  ASSERT_NO_FATAL_FAILURE(
      Start({.disks_per_node = 2, .disk_bytes = uint64_t{16} << 30, .seams = {}}));
  ASSERT_EQ(TableOfVolume().chains(), 64u) << "the requested number holds";
  ASSERT_EQ(SetChains(0), absl::OkStatus());
  EXPECT_TRUE(AwaitChains(128)) << TableOfVolume().chains();
  ExpectUndisturbedLoad();
}

TEST_F(GrowthTest, AnAttachedVolumeMovesAndItsSourceIsFreed) {
  ASSERT_NO_FATAL_FAILURE(Start({.seams = {}}));
  for (const char* name : {"u", "t"}) {
    const uint64_t source = state().FindVolume("v")->lineage();
    const uint32_t table = TableOfVolume().id();
    ASSERT_EQ(MoveTo(name), absl::OkStatus());
    EXPECT_EQ(state().FindVolume("v")->template_name(), name);
    EXPECT_NE(TableOfVolume().id(), table);
    EXPECT_TRUE(cluster_->Await(Duration::Seconds(60),
                                [&] { return state().records().lines.Find(source) == nullptr; }));
  }
  ExpectUndisturbedLoad();
}

TEST_F(GrowthTest, AMoveIsRefusedIfItDoesNotFitBesidesThoseInProgress) {
  uint64_t free_bytes = 1 << 30;  // of each disk
  Seams seams;
  seams.to_metadata = [&free_bytes](const std::string&, ToMetadata& message) {
    if (!message.has_heartbeat()) return;
    for (DiskRoom& disk : *message.mutable_heartbeat()->mutable_disks()) {
      const uint64_t most = disk.usable_bytes() / 100 * 95;
      disk.set_stored_bytes(most - std::min(free_bytes, most));
    }
  };
  ASSERT_NO_FATAL_FAILURE(Start({.seams = seams}));
  cluster_->load().Run(false);
  ASSERT_EQ(CreateSnapshot(*cluster_, "v", "base"), absl::OkStatus());
  VolumeCreateRequest clone;
  clone.set_name("twin");
  clone.set_parent("base");
  ASSERT_EQ(Ask(clone), absl::OkStatus());
  DetachRequest detach;
  detach.set_volume("v");
  detach.set_all(true);
  ASSERT_EQ(Ask(detach), absl::OkStatus());
  cluster_->client().Crash();  // so that nothing is copied
  uint64_t data_bytes = 0;
  cluster_->metadata().admin().Call(SpaceListRequest(), [&](absl::StatusOr<SpaceListAnswer> space) {
    data_bytes = space->all(0).space_used_bytes();
  });
  ASSERT_TRUE(cluster_->Await(Duration::Seconds(5), [&] { return data_bytes != 0; }));
  const auto move_with = [&](uint64_t free, const char* volume) {
    free_bytes = free;
    cluster_->Await(Duration::Seconds(3), [] { return false; });
    return MoveTo("u", volume);
  };
  EXPECT_TRUE(absl::IsResourceExhausted(move_with(data_bytes / 2, "v")));
  EXPECT_EQ(move_with(data_bytes * 3 / 2, "v"), absl::OkStatus());
  const absl::Status second = move_with(data_bytes * 3 / 2, "twin");
  EXPECT_TRUE(absl::StrContains(second.message(), "copies in progress need")) << second;
  EXPECT_EQ(move_with(data_bytes * 5 / 2, "twin"), absl::OkStatus());
  cluster_.reset();
}

TEST_F(GrowthTest, StatusReportsAJournalThatIsTooSmall) {
  Seams seams;
  seams.to_metadata = [](const std::string& host, ToMetadata& message) {
    if (host != "node2" || !message.has_heartbeat()) return;
    for (DiskRoom& disk : *message.mutable_heartbeat()->mutable_disks()) {
      if (disk.has_journal()) disk.mutable_journal()->set_spilled_bytes(4 << 20);
    }
  };
  ASSERT_NO_FATAL_FAILURE(Start({.journal_bytes = 26 << 20, .seams = seams}));
  std::vector<std::string> texts;
  cluster_->metadata().admin().Call(StatusRequest(), [&](absl::StatusOr<StatusAnswer> status) {
    for (const Finding& finding : status->findings()) {
      if (finding.kind() == "journal-too-small") texts.push_back(finding.text());
    }
  });
  ASSERT_TRUE(cluster_->Await(Duration::Seconds(5), [&] { return !texts.empty(); }));
  ASSERT_EQ(texts.size(), 1u);
  EXPECT_TRUE(texts[0].starts_with("the journal of disk 201 has no space for 4")) << texts[0];
}

TEST_F(GrowthTest, TheRemedyForAJournalWithoutSpaceNamesTheJournal) {
  bool is_full = false;
  Seams seams;
  seams.to_metadata = [&](const std::string& host, ToMetadata& message) {
    if (host != "node2" || !message.has_heartbeat() || !std::exchange(is_full, false)) return;
    message.mutable_disk_failed()->set_disk(201);
    message.mutable_disk_failed()->set_reason(
        "disk 201 failed: its journal: the file system or thin pool under it is full");
  };
  ASSERT_NO_FATAL_FAILURE(Start({.journal_bytes = 26 << 20, .seams = seams}));
  is_full = true;
  ASSERT_TRUE(cluster_->Await(Duration::Seconds(5),
                              [&] { return state().FindDisk(201)->disk().state() != Disk::UP; }));
  std::string told;
  cluster_->metadata().admin().Call(
      StatusRequest(), [&](absl::StatusOr<StatusAnswer> status) { told = status->DebugString(); });
  ASSERT_TRUE(cluster_->Await(Duration::Seconds(5), [&] { return !told.empty(); }));
  EXPECT_TRUE(absl::StrContains(told, "pool that holds flash,")) << told;
  EXPECT_FALSE(absl::StrContains(told, "failed: disk 201 failed")) << told;
  cluster_.reset();
}

}  // namespace
}  // namespace storpool::sim
