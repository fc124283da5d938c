// Three daemons that share a log: what the one that leads knows of the others and of itself, and
// what becomes of one that is removed.
#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "lib/metadata/shared_log/shared_log.h"
#include "lib/sim/seeded_entropy.h"
#include "lib/sim/store_service.h"
#include "lib/sim/world.h"

namespace storpool::sim {
namespace {

using shared_log::Roster;
using shared_log::SharedLog;

constexpr Duration kLong = Duration::Seconds(30);

class RosterTest : public testing::Test {
 protected:
  struct Daemon {
    std::string name;
    std::string port = ":7480";
    bool joined = false;
    SharedLog::Position position;
    absl::Status halted;
    std::unique_ptr<env::ManualReactor> reactor;
    std::unique_ptr<SeededEntropy> entropy;
    std::unique_ptr<env::SharedStore> store;
    std::unique_ptr<SharedLog> log;
  };

  void SetUp() override {
    for (size_t i = 0; i < daemons_.size(); ++i) {
      daemons_[i].name = absl::StrCat("m", i);
      Start(daemons_[i]);
    }
    SharedLog::Begin(*daemons_[0].store, "/storpool/", *daemons_[0].entropy, {}, 0,
                     [](const absl::Status&) {});
    ASSERT_TRUE(world_.RunUntil(world_.now() + kLong, [this] { return leader() != nullptr; }));
    world_.RunFor(kLong);
  }
  void TearDown() override {
    for (Daemon& daemon : daemons_) Stop(daemon);
  }

  void Start(Daemon& daemon) {
    daemon.reactor = world_.MakeReactor();
    daemon.entropy = std::make_unique<SeededEntropy>(world_.random().Fork());
    daemon.store = store_.MakeClient(*daemon.reactor, daemon.name);
    SharedLog::Options options;
    options.daemon = daemon.name;
    options.address = daemon.name + daemon.port;
    options.bytes_kept = 10'000;
    options.joins = !std::exchange(daemon.joined, true);
    daemon.log = std::make_unique<SharedLog>(
        *daemon.reactor, *daemon.store, *daemon.entropy, options,
        SharedLog::Events{[](const SharedLog::Leader&) {},
                          [&daemon](const absl::Status& why) { daemon.halted = why; }});
    daemon.log->Follow(
        daemon.position,
        [&daemon](const SharedLog::LogEntry& entry) {
          daemon.position = {entry.index, entry.digest};
        },
        [] {});
  }
  static void Stop(Daemon& daemon) {
    daemon.log.reset();
    daemon.store.reset();
    daemon.reactor.reset();
  }

  Daemon* leader() {
    const auto leads = [](const Daemon& d) { return d.log != nullptr && d.log->leader().here; };
    const auto found = std::find_if(daemons_.begin(), daemons_.end(), leads);
    return found == daemons_.end() ? nullptr : &*found;
  }
  Daemon& Follower() {
    const auto follows = [this](const Daemon& d) { return d.log != nullptr && &d != leader(); };
    return *std::find_if(daemons_.begin(), daemons_.end(), follows);
  }

  Roster::Daemon Seen(const Daemon& daemon) {
    for (const Roster::Daemon& one : leader()->log->daemons()) {
      if (one.name == daemon.name) return one;
    }
    return {};
  }
  absl::Status Remove(const std::string& daemon, bool force = false) {
    const absl::StatusOr<std::string> name = leader()->log->Removable(daemon, force);
    if (!name.ok()) return name.status();
    std::optional<absl::Status> answer;
    leader()->log->Remove(*name, [&answer](absl::Status status) { answer = std::move(status); });
    EXPECT_FALSE(answer.has_value()) << "called back from within the call";
    world_.RunUntil(world_.now() + kLong, [&answer] { return answer.has_value(); });
    return answer.value_or(absl::InternalError("no answer"));
  }

  World world_{7};
  StoreService store_{world_};
  std::array<Daemon, 3> daemons_;
};

TEST_F(RosterTest, TellsWhoRunsAndHowFarHeIs) {
  Daemon& lost = Follower();
  EXPECT_EQ(Seen(lost), (Roster::Daemon{lost.name, lost.name + ":7480", false, true, 0}));
  world_.StandStill(*lost.reactor, true);
  bool appended = false;
  leader()->log->Append({"a", "b"}, [&appended](const absl::Status& s) { appended = s.ok(); });
  world_.RunFor(kLong);
  ASSERT_TRUE(appended);
  EXPECT_EQ(Seen(lost), (Roster::Daemon{lost.name, lost.name + ":7480", false, false, 2}));
  world_.StandStill(*lost.reactor, false);
  world_.RunFor(kLong);
  EXPECT_EQ(Seen(lost), (Roster::Daemon{lost.name, lost.name + ":7480", false, true, 0}));
}

TEST_F(RosterTest, ASilentStoreMakesNobodyLost) {
  const Daemon& asked = *leader();
  store_.StandStill(true);
  world_.RunFor(kLong);
  store_.StandStill(false);
  for (int i = 0; i < 100; ++i) {
    world_.RunFor(Duration::Millis(100));
    ASSERT_EQ(asked.log->daemons().size(), 3u);
    for (const Roster::Daemon& one : asked.log->daemons()) EXPECT_TRUE(one.runs) << one.name;
  }
}

TEST_F(RosterTest, ADaemonThatRunsOrLeadsStays) {
  EXPECT_NE(Remove(leader()->name).message().find("is the leader: 'force' stops it"),
            std::string::npos);
  EXPECT_NE(Remove(Follower().name + ":7480").message().find("is running, or was"),
            std::string::npos);
  EXPECT_TRUE(absl::IsNotFound(Remove("m7")));
  EXPECT_EQ(leader()->log->daemons().size(), 3u);
}

TEST_F(RosterTest, OneThatRunsIsRemovedIfThatIsMeant) {
  for (const bool leads : {false, true}) {
    Daemon& removed = leads ? *leader() : Follower();
    ASSERT_TRUE(Remove(removed.name, true).ok());
    world_.RunFor(kLong);
    EXPECT_NE(removed.halted.message().find("was removed"), std::string::npos) << removed.halted;
    ASSERT_NE(leader(), nullptr);
    EXPECT_NE(leader(), &removed);
  }
  EXPECT_EQ(leader()->log->daemons().size(), 1u);
  std::optional<absl::Status> ended;
  leader()->log->End([&ended](absl::Status status) { ended = std::move(status); });
  world_.RunUntil(world_.now() + kLong, [&ended] { return ended.has_value(); });
  EXPECT_EQ(ended, absl::OkStatus());
  EXPECT_TRUE(store_.content().empty());
}

TEST_F(RosterTest, ARemovedDaemonIsNotCountedOnAndNeverLeads) {
  Daemon& lost = Follower();
  Stop(lost);
  world_.RunFor(kLong);
  ASSERT_TRUE(Remove(lost.name + ":7480").ok());
  world_.RunFor(Duration::Seconds(1));
  EXPECT_EQ(leader()->log->daemons().size(), 2u);
  for (const auto& [key, value] : store_.content()) {
    EXPECT_FALSE(key.ends_with("/" + lost.name)) << key;
  }
  Start(lost);
  for (Daemon& daemon : daemons_) {
    if (&daemon != &lost) Stop(daemon);
  }
  world_.RunFor(kLong);
  EXPECT_EQ(leader(), nullptr);
  EXPECT_NE(lost.halted.message().find("was removed"), std::string::npos) << lost.halted;
}

// It was paused, not dead: it finds out when it goes on, before it can take the lead.
TEST_F(RosterTest, ADaemonThatIsRemovedWhilePausedNoticesIt) {
  Daemon& lost = Follower();
  world_.StandStill(*lost.reactor, true);
  world_.RunFor(kLong);
  ASSERT_TRUE(Remove(lost.name).ok());
  for (Daemon& daemon : daemons_) {
    if (&daemon != &lost) Stop(daemon);
  }
  world_.StandStill(*lost.reactor, false);
  world_.RunFor(kLong);
  EXPECT_EQ(leader(), nullptr);
  EXPECT_NE(lost.halted.message().find("was removed"), std::string::npos) << lost.halted;
}

TEST_F(RosterTest, AFormerLeaderAnswersNothingAsCurrent) {
  Daemon& former = *leader();
  bool answered = false;
  const auto ask = [&answered](Daemon& daemon) {
    answered = false;
    daemon.log->WhenCurrent([&answered] { answered = true; });
  };
  ask(former);
  EXPECT_TRUE(answered);
  store_.CutOff(former.name, true);
  world_.RunFor(kLong);
  store_.CutOff(former.name, false);
  ASSERT_TRUE(former.log->leader().here);  // as far as it knows
  ask(former);
  world_.RunFor(kLong);
  EXPECT_FALSE(answered);
  EXPECT_FALSE(former.log->leader().here);
}

// Nobody may throw away the folders, which are all that is left.
TEST_F(RosterTest, AnEmptiedStoreIsNotTakenForARemoval) {
  store_.Restore({});
  world_.RunFor(kLong);
  for (const Daemon& daemon : daemons_) {
    EXPECT_TRUE(absl::IsDataLoss(daemon.halted)) << daemon.name << ": " << daemon.halted;
  }
}

// Somebody has copied a folder.
TEST_F(RosterTest, TwoOfOneNameDoNotTakeTheLeadFromEachOtherForEver) {
  Daemon& first = *leader();
  Daemon copy;
  copy.name = first.name;
  copy.joined = true;
  copy.position = first.position;
  Start(copy);
  world_.RunFor(kLong);
  const uint64_t term = copy.log->leader().term;
  world_.RunFor(kLong);
  EXPECT_EQ(copy.log->leader().term, term);
  Stop(copy);
}

TEST_F(RosterTest, ACopyAtAnotherAddressHaltsAndIsReported) {
  Daemon& original = *leader();
  const SharedLog::Leader before = original.log->leader();
  Daemon copy;
  copy.name = original.name;
  copy.port = ":7481";
  copy.joined = true;
  const auto is_refused = [&] {
    Start(copy);
    world_.RunFor(kLong);
    Stop(copy);
    return absl::IsFailedPrecondition(std::exchange(copy.halted, absl::OkStatus()));
  };
  EXPECT_TRUE(is_refused());
  EXPECT_EQ(original.log->leader(), before);
  EXPECT_EQ(Seen(original).duplicate, copy.name + ":7481");
  Stop(original);
  EXPECT_TRUE(is_refused()) << "also while the original is down";
  Start(original);
  world_.RunFor(Roster::kDuplicateShownFor);
  EXPECT_EQ(Seen(original), (Roster::Daemon{original.name, before.address, false, true, 0}));
}

TEST_F(RosterTest, ADaemonMayMoveToAnotherAddress) {
  Daemon& moved = Follower();
  Stop(moved);
  moved.port = ":7481";
  Start(moved);
  world_.RunFor(kLong);
  EXPECT_EQ(Seen(moved), (Roster::Daemon{moved.name, moved.name + ":7481", false, true, 0}));
}

TEST_F(RosterTest, WithoutTheStoreTheLeaderGoesOnAnswering) {
  store_.StandStill(true);
  world_.RunFor(kLong);
  bool answered = false;
  leader()->log->WhenCurrent([&answered] { answered = true; });
  world_.RunFor(Duration::Seconds(3));
  EXPECT_TRUE(answered);
  store_.StandStill(false);
}

TEST_F(RosterTest, TheLastDaemonStays) {
  while (leader()->log->daemons().size() > 1) {
    Daemon& lost = Follower();
    Stop(lost);
    world_.RunFor(kLong);
    ASSERT_TRUE(Remove(lost.name).ok());
    world_.RunFor(Duration::Seconds(1));
  }
  EXPECT_NE(Remove(leader()->name).message().find("is the last one"), std::string::npos);
}

TEST_F(RosterTest, TheLogIsBoundedInBytesWithThreeDaemonsAndWithOne) {
  const auto bytes_after_large_commands = [this] {
    for (int i = 0; i < 200; ++i)
      leader()->log->Append({std::string(1000, 'x')}, [](const absl::Status&) {});
    world_.RunFor(Duration::Seconds(2));
    for (Daemon& daemon : daemons_) {
      if (daemon.log == nullptr) continue;
      EXPECT_TRUE(daemon.log->Trim(daemon.position.index).ok());
    }
    world_.RunFor(Duration::Seconds(2));
    size_t bytes = 0;
    for (const auto& [key, value] : store_.content()) bytes += value.size();
    EXPECT_GT(bytes, 10'000u);
    return bytes;
  };
  EXPECT_LT(bytes_after_large_commands(), 30'000u);
  for (int i = 0; i < 2; ++i) Stop(Follower());
  world_.RunFor(kLong);
  EXPECT_GT(bytes_after_large_commands(), 200'000u) << "only one of three holds these";
  for (const Daemon& daemon : daemons_) {
    if (daemon.log != nullptr) continue;
    ASSERT_TRUE(Remove(daemon.name).ok());
  }
  EXPECT_LT(bytes_after_large_commands(), 30'000u);
}

TEST_F(RosterTest, EveryDaemonKnowsHowLongTheStoreHasCommittedNothing) {
  store_.StandStill(true);
  world_.RunFor(kLong);
  for (const Daemon& daemon : daemons_) {
    EXPECT_GT(daemon.log->progress().FailingFor(daemon.reactor->Now()), Duration::Seconds(28));
    EXPECT_EQ(daemon.log->progress().error(), "the store does not answer");
  }
  store_.StandStill(false);
  world_.RunFor(kLong);
  for (const Daemon& daemon : daemons_) {
    EXPECT_EQ(daemon.log->progress().FailingFor(daemon.reactor->Now()), Duration());
  }
}

}  // namespace
}  // namespace storpool::sim
