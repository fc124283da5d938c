#include "lib/chunkstore/settler.h"

#include <algorithm>

namespace storpool::chunkstore {
namespace {

constexpr size_t kKeysAtOnce = 64;
// Reads of clients wait behind the pages of so many keys.
constexpr size_t kWaitingMaxRotational = 8;
// Among more rows a write would pay for finding its place what its lookup saves.
constexpr uint64_t kGatheredRowsMax = 1024;
// What gathered blocks replace counts as stored: so many times that must be free.
constexpr uint64_t kFreePerGathered = 64;

}  // namespace

Settler::Settler(StoreCore& core)
    : core_(core), gathered_rows_max_(std::min(kGatheredRowsMax, core.limits.backlog_rows / 4)) {}

void Settler::EndReplay() {
  replayed_rows_ = std::min<uint64_t>(core_.index.backlog().size(), 4 * core_.limits.backlog_rows);
  settled_before_ = core_.index.rows_settled();
}

// Replay may leave more than the limit. Then writes go on at half the pace of settling, rather than
// stand still until all that is done.
bool Settler::HoldsLog() const {
  const uint64_t paid = (core_.index.rows_settled() - settled_before_) / 2;
  return core_.index.backlog().size() >
         core_.limits.backlog_rows + replayed_rows_ - std::min(paid, replayed_rows_);
}

void Settler::Gather(uint64_t free_bytes) {
  if (free_bytes < kFreePerGathered * gathered_rows_max_ * kBlockBytes) return EndGathering();
  core_.index.backlog().Reserve(gathered_rows_max_);
  core_.index.set_gathers(true);
}

void Settler::EndGathering() {
  if (!core_.index.gathers()) return;
  core_.index.set_gathers(false);
  if (HasWork()) core_.Wake();
}

// Twice the pieces that it takes, since each pass over the keys ends with a short one.
Task Settler::SettleCached() {
  Index::Hold hold(core_.cache, Index::Hold::Misses::kIgnore);
  for (uint64_t i = 0; i <= 2 * gathered_rows_max_ / kKeysAtOnce + 1 && core_.ok(); ++i) {
    std::vector<PatchKey> left;
    SettleSome(hold, &left);
    hold.Release();
    co_await core_.Pace(kKeysAtOnce);
  }
  co_return core_.failure;
}

// Holes never wait for others: they may give much room back.
bool Settler::HasWork() const {
  const Index& index = core_.index;
  return !index.backlog().empty() && !core_.stopping() &&
         (!index.gathers() || index.backlog_holes() > 0 ||
          index.backlog().size() >= gathered_rows_max_);
}

// Small writes come through here, so nothing is allocated unless pages are missing.
Task Settler::Run() {
  Index::Hold hold(core_.cache);
  std::vector<PatchKey> waiting;
  while (core_.ok()) {
    if (!HasWork()) {
      co_await core_.Rest();
      continue;
    }
    working_ = true;
    // What this turn has for the device and for peers leaves first.
    if (core_.index.gathers()) co_await core_.Pace(kTurnSteps);
    for (SettleSome(hold, &waiting); !waiting.empty();) {
      SP_RETURN_CO(co_await core_.Await(hold));
      std::erase_if(waiting, [&](PatchKey key) { return core_.index.Settle(key, hold); });
    }
    hold.Release();
    co_await core_.Pace(kKeysAtOnce);
    working_ = false;
    core_.Wake();
  }
  co_return core_.failure;
}

// The next keys; those that cannot be settled at once are added to `waiting`.
void Settler::SettleSome(Index::Hold& hold, std::vector<PatchKey>* waiting) {
  const Index::Backlog& backlog = core_.index.backlog();
  const size_t waiting_max = core_.index_is_rotational() ? kWaitingMaxRotational : kKeysAtOnce;
  for (size_t i = 0; i < kKeysAtOnce && waiting->size() < waiting_max; ++i) {
    const Index::Waiting* row = backlog.At(backlog.LowerBound({next_}));
    if (row == nullptr) {
      next_ = PatchKey();
      return;
    }
    const PatchKey key = row->key().patch;
    next_ = key.Next();
    if (!core_.index.Settle(key, hold)) waiting->push_back(key);
  }
}

}  // namespace storpool::chunkstore
