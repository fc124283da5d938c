#include "lib/sim/world.h"

#include <algorithm>
#include <utility>

namespace storpool::sim {

void Trace::Add(std::string_view text) {
  uint64_t word = 0;
  int bytes = 0;
  for (const char c : text) {
    word = word << 8 | static_cast<uint8_t>(c);
    if (++bytes % 8 == 0) {
      Add(word);
      word = 0;
    }
  }
  Add(word ^ (uint64_t{text.size()} << 56));
}

class World::MachineClock final : public env::VirtualClock {
 public:
  explicit MachineClock(const World& world) : world_(world) {}
  int64_t WallSeconds() const override {
    return VirtualClock::WallSeconds() + world_.wall_clock_error_;
  }

 private:
  const World& world_;
};

// Leaves the world with its process.
class World::WorldReactor final : public env::ManualReactor {
 public:
  WorldReactor(World& world, std::unique_ptr<env::VirtualClock> clock)
      : ManualReactor(clock.get()), world_(world), clock_(std::move(clock)) {
    world_.reactors_.push_back(this);
  }
  ~WorldReactor() override { std::erase(world_.reactors_, this); }

  // The earliest timer, by the world's clock.
  Instant next() const {
    const Instant own = next_timer();
    return own == Instant::Max() ? own : own + (world_.now() - clock_->Now());
  }
  void Pass(Duration time) {
    if (!stands_still) clock_->AdvanceTo(clock_->Now() + time);
  }

  bool stands_still = false;
  Instant stalled_until;

 private:
  World& world_;
  const std::unique_ptr<env::VirtualClock> clock_;
};

std::unique_ptr<env::ManualReactor> World::MakeReactor() {
  auto clock = std::make_unique<MachineClock>(*this);
  clock->AdvanceTo(now());
  return std::make_unique<WorldReactor>(*this, std::move(clock));
}

void World::StandStill(env::ManualReactor& reactor, bool still) {
  static_cast<WorldReactor&>(reactor).stands_still = still;
}

void World::Stall(env::ManualReactor& reactor, Duration time) {
  static_cast<WorldReactor&>(reactor).stalled_until = now() + time;
}

void World::AdvanceTo(Instant at) {
  const Duration time = at - now();
  clock_.AdvanceTo(at);
  for (WorldReactor* reactor : reactors_) reactor->Pass(time);
}

bool World::Step(Instant limit) {
  ready_.clear();
  Instant next = Instant::Max();
  for (WorldReactor* reactor : reactors_) {
    if (reactor->stands_still) continue;
    if (reactor->stalled_until > now()) {
      next = std::min(next, reactor->stalled_until);
      continue;
    }
    if (reactor->ready()) ready_.push_back(reactor);
    next = std::min(next, reactor->next());
  }
  if (!ready_.empty()) {
    const size_t chosen = ready_.size() == 1 ? 0 : random_.Below(ready_.size());
    trace_.Add(chosen << 32 | ready_.size());
    return ready_[chosen]->RunTurn();
  }
  if (next > limit) {
    AdvanceTo(limit);
    return false;
  }
  AdvanceTo(std::max(next, now()));
  trace_.Add(static_cast<uint64_t>(now().nanos()));
  return true;
}

bool World::RunUntil(Instant limit, const std::function<bool()>& done) {
  while (!done()) {
    if (!Step(limit)) return done();
  }
  return true;
}

}  // namespace storpool::sim
