// Disks lose their index tables under load (design 4.17 to 4.19): the cluster heals by itself
// while any mirror has the data, and never returns older data where none has.
#include "lib/chunkstore/testing/index_damage.h"

#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <memory>
#include <set>

#include "absl/strings/str_join.h"
#include "lib/model/cluster_level.h"
#include "lib/sim/checkers.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {
namespace {

struct Observed {
  size_t uncertain_chunks = 0;
  int discarded_chains = 0;
  bool reports_ranges = false;
  std::function<void(DiskId, ChainRecord&)> on_load;  // may change what the member is told
  std::set<std::pair<ChainId, ChunkKey>> to_resync;
};

class ObservedStore final : public StoreTap {
 public:
  ObservedStore(std::unique_ptr<chunkstore::ChunkStore> inner, Observed& observed)
      : StoreTap(std::move(inner)), observed_(observed) {}
  std::map<ChainId, ChainRecord> TakeChains() override {
    std::map<ChainId, ChainRecord> chains = StoreTap::TakeChains();
    for (auto& [chain, record] : chains) {
      if (observed_.on_load) observed_.on_load(identity().disk, record);
      for (const ChunkKey& chunk : record.uncertain) observed_.to_resync.emplace(chain, chunk);
      observed_.uncertain_chunks += record.uncertain.size();
    }
    return chains;
  }
  uint64_t AppendChunkBase(ChainId chain, ChunkKey chunk, Version base) override {
    observed_.to_resync.erase({chain, chunk});
    return StoreTap::AppendChunkBase(chain, chunk, base);
  }
  uint64_t AppendDiscardChain(ChainId chain) override {
    ++observed_.discarded_chains;
    return StoreTap::AppendDiscardChain(chain);
  }

 private:
  Observed& observed_;
};

class IndexDamageTest : public testing::Test {
 protected:
  void Begin(int copies, bool may_lose_reads) {
    ClusterOptions options{.seed = 5, .nodes = copies, .disk_bytes = 512 << 20, .seams = {}};
    options.replication = static_cast<uint32_t>(copies);
    options.small_indexes = true;
    options.load.may_lose_reads = may_lose_reads;
    options.seams.wrap_store = [this](std::unique_ptr<chunkstore::ChunkStore> inner) {
      return std::make_unique<ObservedStore>(std::move(inner), observed_);
    };
    options.seams.to_metadata = [this](const std::string&, ToMetadata& message) {
      for (const DiskRoom& room : message.heartbeat().disks()) {
        observed_.reports_ranges |= !room.scrub().lost().empty();
      }
    };
    cluster_ = std::make_unique<Cluster>(options);
    cluster_->site().rot = true;
    ASSERT_TRUE(cluster_->SetUp().ok());
    Work();
    EXPECT_EQ(Damager(0).Super().format_version, 2u);
    metadata::Command raise;
    raise.mutable_raise_cluster_level()->set_to(model::kRecoveryLevel);
    ASSERT_TRUE(cluster_->metadata().Do(raise).ok());
    Work();
  }
  SimNode& node(int i) { return *cluster_->nodes()[i]; }
  chunkstore::IndexDamager Damager(int i) {
    return chunkstore::IndexDamager(node(i).disks()[0].disk);
  }
  void Pass(Duration time) {
    cluster_->Await(time, [] { return false; });
  }
  void AwaitIdle() {
    EXPECT_TRUE(cluster_->Await(Duration::Seconds(30), [this] { return cluster_->load().idle(); }))
        << Log();
  }
  void Work() {
    cluster_->load().Run(true);
    Pass(Duration::Seconds(2));
    cluster_->load().Run(false);
    AwaitIdle();
  }
  void Stop(int i) {
    node(i).Stop();
    Pass(Duration::Seconds(3));
    node(i).Crash(false);
  }
  void LoseIndex(int i) {
    Stop(i);
    Damager(i).EraseTables();
    Damager(i).EraseCheckpoint(0);
    ASSERT_GT(Damager(i).EraseTrims(), 0);
    node(i).Start();
  }
  void RestartAll() {
    for (auto& one : cluster_->nodes()) one->Crash(false);
    for (auto& one : cluster_->nodes()) one->Start();
  }
  bool ReadsEverything() {
    cluster_->load().ReadEverything();
    AwaitIdle();
    EXPECT_TRUE(cluster_->load().verdict().ok()) << cluster_->load().verdict() << Log();
    return cluster_->load().has_whole();
  }
  void ExpectHealed() {
    Pass(Duration::Seconds(10));
    EXPECT_TRUE(cluster_->AwaitHealthy(Duration::Seconds(60)).ok()) << Log();
    EXPECT_TRUE(ReadsEverything());
    EXPECT_GT(observed_.uncertain_chunks, 0u);
    EXPECT_TRUE(observed_.to_resync.empty());
    EXPECT_EQ(observed_.discarded_chains, 0);
    EXPECT_TRUE(cluster_->site().ledger.verdict().ok()) << cluster_->site().ledger.verdict();
    cluster_->client().Crash();
    for (auto& one : cluster_->nodes()) one->Crash(false);
    const absl::Status equal = CheckMirrorsEqual(*cluster_);
    EXPECT_TRUE(equal.ok()) << equal;
  }
  std::string Log() { return absl::StrJoin(cluster_->site().log.last(), "\n"); }

  Observed observed_;
  std::unique_ptr<Cluster> cluster_;
};

TEST_F(IndexDamageTest, UncertainChunksAreResyncedAndNoRequestFails) {
  ASSERT_NO_FATAL_FAILURE(Begin(3, /*may_lose_reads=*/false));
  cluster_->load().Run(true);
  LoseIndex(0);
  Work();
  ExpectHealed();
}

TEST_F(IndexDamageTest, TheLastCopyFailsReadsUntilAMirrorReturns) {
  ASSERT_NO_FATAL_FAILURE(Begin(2, /*may_lose_reads=*/true));
  Pass(Duration::Seconds(1));
  Stop(1);
  Pass(Duration::Seconds(5));
  LoseIndex(0);
  EXPECT_FALSE(ReadsEverything());
  Pass(Duration::Seconds(2));
  EXPECT_TRUE(observed_.reports_ranges);
  node(1).Start();
  ExpectHealed();
}

TEST_F(IndexDamageTest, MirrorsWithDifferentUncertainChunksResyncEachOther) {
  ASSERT_NO_FATAL_FAILURE(Begin(3, /*may_lose_reads=*/false));
  observed_.on_load = [](DiskId disk, ChainRecord& record) {
    record.uncertain.insert({LineageId(1), ChunkIndex(disk.value())});
  };
  RestartAll();
  ExpectHealed();
}

TEST_F(IndexDamageTest, AMirrorThatSteppedDownServesIfTheOtherTurnsOutDamaged) {
  ASSERT_NO_FATAL_FAILURE(Begin(2, /*may_lose_reads=*/false));
  observed_.on_load = [this](DiskId disk, ChainRecord& record) {
    if (record.committed == Version()) return;
    record.damaged = disk == node(1).disks()[0].id;
    if (!record.damaged) record.uncertain.insert({LineageId(1), ChunkIndex(100)});
  };
  RestartAll();
  Pass(Duration::Seconds(10));
  EXPECT_TRUE(cluster_->AwaitHealthy(Duration::Seconds(60)).ok()) << Log();
  EXPECT_TRUE(ReadsEverything());
}

}  // namespace
}  // namespace storpool::sim
