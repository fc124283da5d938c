#include "lib/chunkstore/settler.h"

#include <algorithm>
#include <vector>

namespace storpool::chunkstore {
namespace {

// At a time. Reads of clients wait behind their pages.
constexpr size_t kKeysAtOnce = 64;
constexpr size_t kKeysAtOnceRotational = 8;

}  // namespace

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

Task Settler::Run() {
  while (core_.ok()) {
    if (!HasWork()) {
      co_await core_.Rest();
      continue;
    }
    working_ = true;
    SP_RETURN_CO(co_await SettleSome());
    working_ = false;
    core_.Wake();
  }
  co_return core_.failure;
}

Task Settler::SettleSome() {
  const Index::Backlog& backlog = core_.index.backlog();
  const size_t count = core_.device.info().rotational ? kKeysAtOnceRotational : kKeysAtOnce;
  std::vector<PatchKey> keys;
  while (keys.size() < count) {
    const Index::Waiting* waiting = backlog.At(backlog.LowerBound({next_}));
    next_ = waiting == nullptr ? PatchKey() : waiting->key().patch.Next();
    if (waiting == nullptr) break;
    keys.push_back(waiting->key().patch);
  }
  Index::Hold hold(core_.cache);
  for (;;) {
    std::erase_if(keys, [&](PatchKey key) { return core_.index.Settle(key, hold); });
    if (keys.empty()) break;
    SP_RETURN_CO(co_await core_.Await(hold));
  }
  co_await core_.Pace(count);
  co_return core_.failure;
}

}  // namespace storpool::chunkstore
