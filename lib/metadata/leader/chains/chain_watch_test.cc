// Looking at few chains gives the names that looking at all gives, whatever happens.
#include "lib/metadata/leader/chains/chain_watch.h"

#include <gtest/gtest.h>

#include <set>
#include <string>
#include <vector>

#include "lib/base/random.h"
#include "lib/env/memory/memory_key_value.h"
#include "lib/metadata/leader/live/relocation.h"

namespace storpool::metadata {
namespace {

constexpr uint32_t kNodes = 5;  // with one disk each, of the same id
constexpr size_t kNamesMax = 100000;
constexpr NamingTimes kTimes = {Duration::Millis(2000), Duration::Millis(30000),
                                Duration::Millis(3000)};

// Metadata's state, and two that name its chains: one looks at all, the other as told by the watch.
class History {
 public:
  explicit History(uint64_t seed) : random_(seed) {
    EXPECT_TRUE(state_.Load().ok());
    watch_.Start(state_);
    Command init;
    init.mutable_init()->set_uuid("0123456789abcdef");
    init.mutable_init()->set_name("a.b");
    init.mutable_init()->set_secret(std::string(32, 's'));
    Apply(init);
    Command group;
    group.mutable_update_group()->set_name("default");
    for (uint32_t node = 1; node <= kNodes; ++node) {
      Start(node);
      group.mutable_update_group()->add_add_disks(node);
    }
    Apply(group);
    for (uint32_t copies = 2; copies <= 3; ++copies) {
      Command create;
      create.mutable_create_template()->set_name("t" + std::to_string(copies));
      create.mutable_create_template()->set_replication(copies);
      Apply(create);
    }
  }

  void Step() {
    const uint64_t what = random_.Below(17);
    if (what < 2) Tick();
    if (2 <= what && what < 5) OpenSome();
    if (what == 5 || what == 6) ReportSome();
    if (what == 7) FailToOpen();
    if (what == 8) Kill(AnyNode());
    if (what == 9 || what == 10) Start(AnyNode());
    if (what == 11) silent_ = random_.OneIn(1, 3) ? AnyNode() : 0;
    if (what == 12) lost_ = random_.OneIn(1, 3) ? AnyNode() : 0;
    if (what == 13) WantOthers();
    if (what == 14) Drop();
    if (what == 15) Eject(AnyNode());
    if (what == 16) apart_ = random_.OneIn(1, 2) ? AnyNode() % kNodes : 0;
    Name();
  }

  // All nodes are up and say what they have to, until nothing changes any more.
  void Settle() {
    silent_ = lost_ = apart_ = 0;
    for (uint32_t node = 1; node <= kNodes; ++node) Start(node);
    for (int i = 0; i < 400; ++i) {
      Tick();
      OpenSome();
      ReportSome();
      Drop();
      Name();
    }
  }
  void ReportOne() {
    const uint32_t chain = static_cast<uint32_t>(state_.chains().begin()->first);
    watch_.OnReport(chain);
    Name();
  }
  const ChainWatch& watch() const { return watch_; }
  size_t chains() const { return state_.chains().size(); }
  size_t named() const { return named_; }

 private:
  void Apply(const Command& command) {
    if (command.what_case() == Command::WHAT_NOT_SET) return;  // there was nothing to say
    const Outcome outcome = state_.Apply(state_.applied() + 1, command);
    for (uint32_t chain : outcome.events.named) {
      for (NamingMemory* naming : {&all_, &some_}) naming->OnNamed(chain, now_);
    }
    for (uint32_t chain : outcome.events.opened) {
      for (NamingMemory* naming : {&all_, &some_}) naming->OnOpened(chain);
    }
    watch_.OnApplied(state_, outcome.events);
  }
  uint32_t AnyNode() { return 1 + static_cast<uint32_t>(random_.Below(kNodes)); }

  void Start(uint32_t node) {
    Command command;
    NodeHere& here = *command.mutable_node_joined()->mutable_node();
    here.set_id(node);
    DiskHere& disk = *here.add_disks();
    disk.set_id(node);
    disk.set_store(random_.OneIn(1, 20) ? ++stores_ : node);
    disk.set_incarnation(++lives_);
    disk.set_size_bytes(uint64_t{1} << 40);
    disk.set_damaged(random_.OneIn(1, 10));
    Apply(command);
  }
  void Kill(uint32_t node) {
    Command command;
    command.mutable_change_members()->add_nodes_down(node);
    Apply(command);
    for (NamingMemory* naming : {&all_, &some_}) naming->OnDiskLost(node, now_);
  }
  void Eject(uint32_t disk) {
    Command command;
    command.mutable_eject_disk()->set_disk(disk);
    command.mutable_eject_disk()->set_bring_back(random_.OneIn(2, 3));
    Apply(command);
  }
  void Tick() {
    now_ = now_ + Duration::Millis(250);
    watch_.OnTick(now_);
  }
  void OpenSome() {
    Command command;
    for (const auto& [raw, record] : state_.chains()) {
      const ChainConfig& named = record.config().named();
      if (named.opened() || random_.OneIn(1, 4)) continue;
      OpenChains::One& one = *command.mutable_open_chains()->add_chains();
      one.set_chain(static_cast<uint32_t>(raw));
      one.set_epoch(named.epoch());
    }
    Apply(command);
  }
  // Members that lack nothing any more.
  void ReportSome() {
    for (const auto& [raw, record] : state_.chains()) {
      for (const ChainMember& m : record.config().named().members()) {
        if (m.role() != CHAIN_ROLE_SYNCING || random_.OneIn(1, 2)) continue;
        const DiskRecord& disk = *state_.FindDisk(m.disk());
        Promotable report;
        report.set_chain(static_cast<uint32_t>(raw));
        report.set_epoch(record.config().named().epoch());
        report.set_disk(m.disk());
        report.set_store(disk.disk().store());
        report.set_incarnation(disk.disk().incarnation());
        for (NamingMemory* naming : {&all_, &some_}) naming->OnPromotable(report);
        watch_.OnReport(report.chain());
      }
    }
  }
  void FailToOpen() {
    for (const auto& [raw, record] : state_.chains()) {
      const ChainConfig& named = record.config().named();
      if (named.opened() || random_.OneIn(4, 5)) continue;
      LevelFailed failed;
      failed.set_chain(static_cast<uint32_t>(raw));
      failed.set_epoch(named.epoch());
      failed.add_without_disks(named.members(named.members_size() - 1).disk());
      for (NamingMemory* naming : {&all_, &some_}) naming->OnLevelFailed(failed);
      watch_.OnReport(failed.chain());
    }
  }
  // As a plan of moves does.
  void WantOthers() {
    Command command;
    for (const auto& [raw, record] : state_.chains()) {
      if (random_.OneIn(9, 10)) continue;
      ChainDesired& desired = *command.mutable_change_members()->add_desired();
      desired.set_chain(static_cast<uint32_t>(raw));
      std::vector<uint32_t> disks(kNodes);
      for (uint32_t i = 0; i < kNodes; ++i) disks[i] = i + 1;
      for (int i = 0; i < record.desired_size(); ++i) {
        const auto chosen = disks.begin() + static_cast<int64_t>(random_.Below(disks.size()));
        desired.add_desired(*chosen);
        disks.erase(chosen);
      }
    }
    Apply(command);
  }
  void Drop() {
    std::vector<Command> commands;
    for (const auto& [key, former] : state_.formers()) {
      if (random_.OneIn(1, 2)) continue;
      DropsDone& done = *commands.emplace_back().mutable_drops_done();
      done.set_disk(former.disk());
      done.add_former_chains(former.chain());
    }
    for (const Command& command : commands) Apply(command);
  }

  // Asks both, compares, and applies most of what they say.
  void Name() {
    LiveMembers live;
    live.now = now_;
    for (const auto& [id, record] : state_.disks()) {
      if (record.disk().state() != Disk::UP || id == silent_) continue;
      live.present.insert(static_cast<uint32_t>(id));
    }
    if (lost_ != 0) live.lost.insert(lost_);
    if (apart_ != 0) {
      Cuts cuts;
      cuts.Add(OnlyNode(apart_), OnlyNode(kNodes));
      live.company = ChainCompany(cuts, ~OnlyNode(apart_));
      live.company.Heed(1, OnlyNode(apart_));
    }
    std::set<uint32_t> every, to_move, unopened;
    for (const auto& [raw, record] : state_.chains()) {
      const uint32_t chain = static_cast<uint32_t>(raw);
      every.insert(chain);
      if (IsToMove(record)) to_move.insert(chain);
      if (!record.config().named().opened()) unopened.insert(chain);
    }
    ASSERT_EQ(watch_.to_move(), to_move);
    ASSERT_EQ(watch_.unopened(), unopened);
    for (uint32_t chain : to_move) {
      if (random_.OneIn(1, 4)) live.turns.insert(chain);
    }
    const std::vector<NameChain> names = all_.Plan(state_, live, every, kNamesMax);
    const std::vector<NameChain> fewer = watch_.Plan(some_, state_, live, kNamesMax);
    ASSERT_EQ(fewer.size(), names.size());
    Command command;
    for (size_t i = 0; i < names.size(); ++i) {
      ASSERT_EQ(fewer[i].SerializeAsString(), names[i].SerializeAsString());
      if (random_.OneIn(9, 10)) *command.mutable_change_members()->add_names() = names[i];
    }
    named_ += names.size();
    if (command.has_change_members()) Apply(command);
  }

  Random random_;
  env::MemoryKeyValueStore store_;
  State state_{store_};
  NamingMemory all_{kTimes};
  NamingMemory some_{kTimes};
  ChainWatch watch_;
  Instant now_ = Instant() + Duration::Seconds(1000);
  uint32_t silent_ = 0;  // this node says nothing
  uint32_t lost_ = 0;    // this disk goes out with the next command
  uint32_t apart_ = 0;   // this node and the last one do not hear each other
  uint64_t stores_ = 1000;
  uint64_t lives_ = 0;
  size_t named_ = 0;
};

TEST(ChainWatchTest, FewChainsGetTheNamesThatAllWouldGet) {
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    History history(seed);
    for (int i = 0; i < 300; ++i) {
      history.Step();
      if (HasFatalFailure()) FAIL() << "seed " << seed << ", step " << i;
    }
    EXPECT_GT(history.named(), 3 * history.chains());
  }
}

TEST(ChainWatchTest, AReportCostsALookAtOneChain) {
  History history(1);
  history.Settle();
  ASSERT_TRUE(history.watch().unopened().empty() && history.watch().to_move().empty());
  const uint64_t before = history.watch().looks();
  history.ReportOne();
  EXPECT_EQ(history.watch().looks() - before, 1u);
}

}  // namespace
}  // namespace storpool::metadata
