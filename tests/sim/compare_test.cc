// Two clients count one sector up by compare and write, under all faults (design 9.8): each number
// has one winner, a writer that is told it has lost has written nothing, and no read is stale.
#include <gtest/gtest.h>

#include <array>
#include <cstdlib>
#include <list>
#include <map>
#include <set>

#include "absl/strings/str_cat.h"
#include "lib/base/big_endian.h"
#include "lib/sim/aging.h"
#include "lib/sim/nemesis.h"
#include "tests/sim/child_run.h"

namespace storpool::sim {
namespace {

// The sector has a number and the try that wrote it, and zeroes.
struct Referee {
  void Seen(uint64_t number, uint64_t by) {
    if (winners.try_emplace(number, by).first->second != by) {
      faults.push_back(absl::StrCat(number, " has two winners"));
    }
    highest = std::max(highest, number);
  }
  std::vector<std::string> Faults() {
    for (const auto& [number, by] : winners) {
      if (losers.contains(by)) faults.push_back(absl::StrCat("a loser has written ", number));
    }
    return faults;
  }

  std::map<uint64_t, uint64_t> winners;  // by number
  std::set<uint64_t> losers;
  uint64_t highest = 0, tries = 0;
  std::vector<std::string> faults;
};

class Player final : public ClientUser, private block::BlockIo {
 public:
  Player(Referee& referee, uint64_t seed) : referee_(referee), random_(seed) {}

  void OnVolume(client::Volume& volume, env::Reactor& reactor) override {
    volume_ = &volume;
    pause_.emplace(reactor, [this] { Try(); }).StartIn(Duration());
  }
  void OnDetach() override {}
  void OnVolumeGone() override {
    payload = {};
    pause_.reset();
  }
  uint64_t wins = 0;

 private:
  void Try() {
    op = block::BlockOp::kCompareAndWrite;
    offset_bytes = 3 * kSectorBytes;
    size_bytes = kSectorBytes;
    target = known_;
    payload = volume_->pool().Copy(known_);
    StoreBig(payload.data(), LoadBig<uint64_t>(known_.data()) + 1);
    StoreBig(payload.data() + 8, try_ = ++referee_.tries);
    highest_before_ = referee_.highest;
    volume_->Start(this);
  }
  void OnDone(const absl::Status& status) override {
    if (absl::IsAborted(status)) return;
    if (status.ok()) {
      std::ranges::copy(payload.span(), known_.begin());
      ++wins;
    } else {
      EXPECT_TRUE(absl::IsFailedPrecondition(status)) << status;
      referee_.losers.insert(try_);
    }
    const auto number = LoadBig<uint64_t>(known_.data());
    if (number < highest_before_) referee_.faults.push_back(absl::StrCat(number, " is past"));
    referee_.Seen(number, LoadBig<uint64_t>(known_.data() + 8));
    if (pause_) pause_->StartIn(Duration::Micros(static_cast<int64_t>(random_.Below(20'000))));
  }

  Referee& referee_;
  Random random_;
  client::Volume* volume_ = nullptr;
  std::optional<env::Timer> pause_;
  std::array<uint8_t, kSectorBytes> known_ = {};
  uint64_t try_ = 0, highest_before_ = 0;
};

std::vector<std::string> Play(uint64_t seed, const Seams& seams) {
  Referee referee;
  std::list<Player> players;
  ClusterOptions options{.seed = seed, .guests = seed % 2 == 0, .seams = seams};
  for (const uint64_t i : {0, 1}) {
    Player* const player = &players.emplace_back(referee, 2 * seed + i);
    options.more_clients.emplace_back([player](const std::string&) { return player; });
  }
  Cluster cluster(options);
  // The checks of aging would find a planted bug before the referee does.
  EXPECT_EQ(seams.wrap_store ? cluster.SetUp() : SetUpAged(cluster), absl::OkStatus());
  metadata::Command raise, attach = cluster.AttachCommand();
  raise.mutable_raise_cluster_level()->set_to(3);
  EXPECT_TRUE(cluster.metadata().Do(raise).ok());
  for (const uint32_t client : {11, 12}) {
    attach.mutable_attach()->set_client(client);
    EXPECT_TRUE(cluster.metadata().Do(attach).ok());
  }
  cluster.Await(Duration::Seconds(3), [] { return false; });
  Nemesis nemesis(cluster);
  nemesis.RunFor(Duration::Seconds(40), nullptr, [] {});
  nemesis.End();
  cluster.Heal();
  for (const Player& player : players) {
    const uint64_t goal = player.wins + 100;
    EXPECT_TRUE(cluster.Await(Duration::Seconds(150), [&] { return player.wins >= goal; }));
  }
  EXPECT_GT(referee.losers.size(), 50u);
  EXPECT_EQ(cluster.site().ledger.verdict(), absl::OkStatus());
  return referee.Faults();
}

TEST(CompareAndWrite, UnderAllFaultsEachNumberHasOneWinner) {
  const char* const asked = std::getenv("COMPARE_SEEDS");
  const uint64_t usual = IsLongTest() ? 10 : 4;
  const uint64_t seeds = asked == nullptr ? usual : std::strtoull(asked, nullptr, 10);
  for (uint64_t seed = 1; seed <= seeds && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    EXPECT_EQ(Play(seed, {}), std::vector<std::string>());
  }
}

// The planted bug: a head compares with what is committed only.
class BlindStore final : public StoreTap {
 public:
  using StoreTap::StoreTap;
  void Read(chunkstore::ReadOp* op) override {
    op->include_pending = false;
    StoreTap::Read(op);
  }
};

TEST(CompareAndWrite, AHeadThatOverlooksPendingWritesIsFound) {
  Seams seams;
  seams.wrap_store = [](auto inner) { return std::make_unique<BlindStore>(std::move(inner)); };
  const std::vector<std::string> faults = Play(1, seams);
  ASSERT_FALSE(faults.empty());
  EXPECT_TRUE(faults.front().ends_with("has two winners")) << faults.front();
}

}  // namespace
}  // namespace storpool::sim
