#include "tests/sim/log_world.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/metadata/shared_log/shared_log.h"
#include "lib/sim/seeded_entropy.h"
#include "lib/sim/store_service.h"
#include "lib/sim/world.h"

namespace storpool::sim {
namespace {

using shared_log::SharedLog;
using Position = env::ReplicatedLog::Position;

constexpr size_t kDaemons = 3;
constexpr int kTrimEvery = 32;
constexpr uint64_t kKept = 64;

// What a daemon keeps on its disk: the commands, in place of what they make.
struct Disk {
  Position position;
  std::vector<std::string> commands;
};

class LogWorld;

class Daemon {
 public:
  Daemon(LogWorld& world, size_t number) : world_(world), number_(number) {}
  void Start();
  void Crash(bool power_lost);
  void LoseDisk() { disk_ = durable_ = Disk(); }
  void StandStill(bool still);
  bool running() const { return life_ != nullptr; }
  bool leads() const { return running() && life_->log->leader().here; }
  std::vector<shared_log::Roster::Daemon> roster() const { return life_->log->daemons(); }
  std::string host() const { return absl::StrCat("metadata", number_); }
  const Disk& disk() const { return disk_; }
  void Propose();

 private:
  struct Life {
    std::unique_ptr<env::ManualReactor> reactor;
    std::unique_ptr<SeededEntropy> entropy;
    std::unique_ptr<env::SharedStore> store;
    std::unique_ptr<SharedLog> log;
  };
  void Subscribe();
  void OnEntry(const SharedLog::LogEntry& entry);
  void TakeSnapshot();

  LogWorld& world_;
  const size_t number_;
  Disk disk_, durable_;
  bool joined_ = false;
  std::unique_ptr<Life> life_;
};

class LogWorld {
 public:
  explicit LogWorld(const LogRun& run) : run_(run), world_(run.seed), store_(world_) {
    store_.set_spoil(run.spoil);
  }
  LogResult Run();

  World& world() { return world_; }
  StoreService& store() { return store_; }
  std::vector<std::unique_ptr<Daemon>>& daemons() { return daemons_; }
  LogResult& result() { return result_; }

  void Find(const std::string& finding) {
    if (result_.finding.empty()) {
      result_.finding = absl::StrCat(finding, " (", world_.now().nanos() / 1000000, " ms)");
    }
  }
  std::string NextCommand() { return absl::StrCat("command ", next_command_++); }
  void OnApplied(uint64_t index, const std::string& command);
  void OnAnswer(const std::string& command, const absl::Status& status);

 private:
  void Fault();
  void Heal();
  bool MakeProgress(Duration limit);
  void CheckAll();
  void CheckRoster();

  const LogRun run_;
  World world_;
  StoreService store_;
  std::vector<std::unique_ptr<Daemon>> daemons_;
  LogResult result_;
  uint64_t next_command_ = 1;
  std::map<uint64_t, std::string> history_;  // what some daemon was given
  std::map<std::string, uint64_t> places_;
  std::set<std::string> done_, not_done_;
};

void Daemon::Start() {
  life_ = std::make_unique<Life>();
  life_->reactor = world_.world().MakeReactor();
  life_->entropy = std::make_unique<SeededEntropy>(world_.world().random().Fork());
  life_->store = world_.store().MakeClient(*life_->reactor, host());
  SharedLog::Options options;
  options.daemon = host();
  options.address = absl::StrCat(host(), ":7480");
  options.commands_kept = kKept;
  options.joins = !joined_;
  SharedLog::Events events;
  events.on_leader = [this](const SharedLog::Leader& leader) {
    joined_ = true;
    world_.result().leaders += leader.here;
  };
  events.on_halt = [this](const absl::Status& why) {
    world_.Find(absl::StrCat(host(), " stopped: ", std::string(why.message())));
  };
  life_->log =
      std::make_unique<SharedLog>(*life_->reactor, *life_->store, *life_->entropy, options, events);
  durable_ = disk_;  // its first step is to make durable what it has
  Subscribe();
}

void Daemon::Subscribe() {
  life_->log->Follow(
      disk_.position, [this](const SharedLog::LogEntry& entry) { OnEntry(entry); },
      [this] { TakeSnapshot(); });
}

void Daemon::OnEntry(const SharedLog::LogEntry& entry) {
  if (entry.index != disk_.position.index + 1) {
    return world_.Find(
        absl::StrCat(host(), " was given entry ", entry.index, " after ", disk_.position.index));
  }
  disk_.position = {entry.index, entry.digest};
  disk_.commands.push_back(entry.command);
  world_.OnApplied(entry.index, entry.command);
  if (entry.index % kTrimEvery != 0) return;
  durable_ = disk_;
  life_->log->Trim(entry.index).IgnoreError();
}

void Daemon::TakeSnapshot() {
  ++world_.result().gaps;
  const Daemon* best = this;
  for (const auto& other : world_.daemons()) {
    if (other->disk().position.index > best->disk().position.index) best = other.get();
  }
  if (best == this) return world_.Find(absl::StrCat("nobody has what ", host(), " needs"));
  disk_ = durable_ = best->disk();
  life_->reactor->Post([this] { Subscribe(); });
}

void Daemon::Crash(bool power_lost) {
  if (!running()) return;
  life_->log.reset();
  life_->store.reset();
  life_.reset();
  if (power_lost) disk_ = durable_;
}

void Daemon::StandStill(bool still) {
  if (running()) world_.world().StandStill(*life_->reactor, still);
}

void Daemon::Propose() {
  std::vector<std::string> commands;
  const uint64_t count = 1 + world_.world().random().Below(3);
  commands.reserve(count);
  for (uint64_t i = 0; i < count; ++i) commands.push_back(world_.NextCommand());
  life_->log->Append(commands, [this, commands](const absl::Status& status) {
    for (const std::string& command : commands) world_.OnAnswer(command, status);
  });
}

void LogWorld::OnApplied(uint64_t index, const std::string& command) {
  const auto [entry, first] = history_.emplace(index, command);
  if (entry->second != command) {
    return Find(absl::StrCat("two histories: at ", index, " ", entry->second, " and ", command));
  }
  if (!first) return;
  if (!places_.emplace(command, index).second) Find(absl::StrCat(command, " was done twice"));
  if (not_done_.contains(command)) Find(absl::StrCat(command, " was answered as not done"));
}

void LogWorld::OnAnswer(const std::string& command, const absl::Status& status) {
  if (status.ok()) {
    ++result_.appended;
    done_.insert(command);
    if (!places_.contains(command))
      Find(absl::StrCat(command, " was answered before it was given"));
  } else if (absl::IsFailedPrecondition(status)) {
    not_done_.insert(command);
    if (places_.contains(command))
      Find(absl::StrCat(command, " was done and answered as not done"));
  }
}

void LogWorld::Fault() {
  Random& random = world_.random();
  Daemon& daemon = *daemons_[random.Below(kDaemons)];
  switch (random.Below(9)) {
    case 0:
      return daemon.Crash(false);
    case 1:
      return daemon.Crash(true);
    case 2:
      daemon.Crash(true);
      return daemon.LoseDisk();
    case 3:
    case 4:
      return daemon.StandStill(true);
    case 5:
      return store_.CutOff(daemon.host(), true);
    case 6:
      return store_.StandStill(true);
    case 7:
      for (const auto& one : daemons_) one->Crash(true);
      return;
    default:
      return store_.set_trouble(
          {.lost = 50, .unanswered = 100, .late = 100, .old_read = 300, .not_rung = 300});
  }
}

void LogWorld::Heal() {
  store_.set_trouble({.old_read = 50, .not_rung = 50});
  store_.StandStill(false);
  for (const auto& daemon : daemons_) {
    store_.CutOff(daemon->host(), false);
    daemon->StandStill(false);
    if (!daemon->running()) daemon->Start();
  }
}

bool LogWorld::MakeProgress(Duration limit) {
  const uint64_t before = result_.appended;
  const Instant end = world_.now() + limit;
  while (world_.now() < end && result_.finding.empty()) {
    for (const auto& daemon : daemons_) {
      if (daemon->leads()) daemon->Propose();
    }
    world_.RunFor(Duration::Millis(20));
    if (result_.appended > before) return true;
  }
  return false;
}

void LogWorld::CheckAll() {
  // All have caught up: the same number of commands, hence the same history.
  const Instant end = world_.now() + Duration::Seconds(10);
  world_.RunUntil(end, [this] {
    return std::all_of(daemons_.begin(), daemons_.end(), [&](const auto& daemon) {
      return daemon->disk().position == daemons_[0]->disk().position;
    });
  });
  for (const auto& daemon : daemons_) {
    if (daemon->disk().position != daemons_[0]->disk().position) {
      return Find(absl::StrCat(daemon->host(), " is at ", daemon->disk().position.index, ", ",
                               daemons_[0]->host(), " at ", daemons_[0]->disk().position.index));
    }
    const std::set<std::string> there(daemon->disk().commands.begin(),
                                      daemon->disk().commands.end());
    for (const std::string& command : done_) {
      if (!there.contains(command)) {
        return Find(absl::StrCat(command, " was answered as done, and ", daemon->host(),
                                 " does not have it"));
      }
    }
  }
}

// Who leads knows that all run, and that none lacks anything.
void LogWorld::CheckRoster() {
  world_.RunFor(shared_log::Roster::kRenewEvery * 2);
  for (const auto& daemon : daemons_) {
    if (!daemon->leads()) continue;
    size_t well = 0;
    for (const shared_log::Roster::Daemon& one : daemon->roster()) {
      well += one.runs && one.commands_behind == 0;
    }
    if (well != kDaemons) Find(absl::StrCat(daemon->host(), " sees only ", well, " daemons well"));
  }
}

LogResult LogWorld::Run() {
  for (size_t i = 0; i < kDaemons; ++i) {
    daemons_.push_back(std::make_unique<Daemon>(*this, i + 1));
  }
  const auto reactor = world_.MakeReactor();
  SeededEntropy entropy(world_.random().Fork());
  const auto store = store_.MakeClient(*reactor, "operator");
  SharedLog::Begin(*store, "/storpool/", entropy, {}, 0, [](const absl::Status&) {});
  Heal();
  for (int round = 0; round < run_.rounds && result_.finding.empty(); ++round) {
    Fault();
    const Instant end =
        world_.now() + Duration::Millis(static_cast<int64_t>(100 + world_.random().Below(4000)));
    const bool idle = world_.random().OneIn(1, 4);  // then two that lead find the same tail
    while (world_.now() < end && result_.finding.empty()) {
      for (const auto& daemon : daemons_) {
        if (!idle && daemon->running() && world_.random().OneIn(1, 3)) daemon->Propose();
      }
      world_.RunFor(Duration::Millis(static_cast<int64_t>(1 + world_.random().Below(60))));
    }
    Heal();
    const Instant healed = world_.now();
    if (!MakeProgress(Duration::Seconds(8)) && result_.finding.empty()) {
      Find("nothing can be appended 8 s after the fault");
    }
    result_.longest_pause = std::max(result_.longest_pause, world_.now() - healed);
  }
  if (result_.finding.empty()) CheckAll();
  if (result_.finding.empty()) CheckRoster();
  for (const auto& daemon : daemons_) daemon->Crash(false);
  return result_;
}

}  // namespace

LogResult RunLog(const LogRun& run) { return LogWorld(run).Run(); }

}  // namespace storpool::sim
