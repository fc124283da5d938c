// One replica and the execution of its effects: against its disk's store, the connections and
// metadata; what concerns others goes to ChainEvents.
//
// Invariants: effects are executed in order, all of them before the call that made them returns;
// record numbers are given to the store in their order, and the replica hears once a batch how far
// they are durable.
#pragma once

#include <optional>
#include <utility>
#include <vector>

#include "lib/base/chain_record.h"
#include "lib/base/check.h"
#include "lib/chain/effects.h"
#include "lib/chain/replica.h"
#include "lib/node/chain_events.h"
#include "lib/node/client_links.h"
#include "lib/node/original_versions.h"
#include "lib/node/reports.h"
#include "lib/node/services.h"
#include "lib/node/stopwatches.h"

namespace storpool::node {

class ChainTable;
class DiskHost;

// What the effects of replicas act upon, besides their disk.
struct ChainContext {
  ChainTable& chains;
  ClientLinks& clients;
  Reports& reports;
  const chain::LeaseView& leases;
  ChainEvents& events;
};

// Positions of records in the store's log, oldest first, by record number. Allocates only while it
// grows.
class RecordPositions {
 public:
  void Push(uint64_t position) {
    SP_CHECK(empty() || positions_.back() <= position);  // 5.3c: they become durable in order
    if (head_ == positions_.size()) positions_.clear(), head_ = 0;
    if (head_ > 64 && head_ * 2 > positions_.size()) {
      positions_.erase(positions_.begin(), positions_.begin() + static_cast<ptrdiff_t>(head_));
      head_ = 0;
    }
    positions_.push_back(position);
  }
  bool empty() const { return head_ == positions_.size(); }
  // Forgets those up to `position`; returns how many.
  size_t PopUpTo(uint64_t position) {
    const size_t before = head_;
    while (!empty() && positions_[head_] <= position) ++head_;
    return head_ - before;
  }

 private:
  std::vector<uint64_t> positions_;
  size_t head_ = 0;
};

class ChainHost {
 public:
  ChainHost(Services& services, const ChainContext& context, DiskHost& disk,
            const ChainRecord& record, std::optional<model::NamedConfig> config);

  // Calls step(replica, now, effects) and executes what comes of it. `now` is this moment, not the
  // turn's beginning: a lease that ended in between covers no read (5.4).
  template <class F>
  void Step(F&& step) {
    if (retired_) return;
    step(replica_, services_.reactor.clock().Now(), effects_);
    if (!running_) Run();
  }

  ChainId chain() const { return chain_; }
  DiskHost& disk() const { return disk_; }
  const chain::Replica& replica() const { return replica_; }
  // The disk serves in the newest config that this member has adopted, as its head, as its tail.
  bool is_head() const;
  bool is_tail() const;
  size_t copies() const { return replica_.config().named.serving_count(); }
  Epoch epoch() const { return replica_.config().named.epoch; }
  Instant deadline() const { return deadline_; }
  // The node is to learn it from metadata.
  void WantLine(LineageId lineage) { Do(chain::NeedLine{lineage, LineVersion(1)}); }
  const OriginalVersions& originals() const { return originals_; }
  // Before a block from another mirror is appended in place of the local one.
  void OnRepair(Version version);
  // The chain is being split. The replica hears nothing more, as if its process had ended.
  void Retire();
  void InheritOriginals(ChainId parent);
  // The deadline is over.
  void OnTimer();
  // Whether records wait to become durable; if not, it leaves its disk's list.
  bool StillAwaits() { return awaits_ = !records_.empty(); }
  // The store's records up to `position` are durable.
  void OnDurable(uint64_t position);

 private:
  void Run();
  void NoticeConfig();
  void NoticeDeadline();
  bool WaitsForTrims(const chain::Reserve& ask);
  void UseRoom(uint64_t size_bytes);
  void CountWrite(const Entry& entry);
  void TrackOrigin(const chain::AppendEntry& append);
  void SaveOriginals();

  void Do(chain::Persist&& e);
  void Do(chain::SetCommitted&& e);
  void Do(chain::StoreRead&& e);
  void Do(chain::StoreScan&& e);
  void Do(chain::StoreExtent&& e);
  void Do(chain::StoreLastLayer&& e);
  void Do(chain::StoreNewBlocks&& e);
  void Do(chain::StoreListChunks&& e);
  void Do(chain::StorePendingAbove&& e);
  void Do(chain::Reserve&& e);
  void Do(chain::ReturnRoom&& e);
  void Do(chain::Send&& e);
  void Do(chain::AnswerWrite&& e);
  void Do(chain::AnswerRead&& e);
  void Do(chain::HintConfig&& e);
  void Do(chain::NameAgainst&& e);
  void Do(chain::NeedLine&& e);
  void Do(chain::OpenReady&& e);
  void Do(chain::LevelFailed&& e);
  void Do(chain::EpochEnds&& e);
  void Do(chain::Promotable&& e);
  void Do(chain::Raised&& e);
  void Do(chain::Alarm&& e);

  Services& services_;
  const ChainContext& context_;
  DiskHost& disk_;
  const ChainId chain_;
  chain::Replica replica_;
  OriginalVersions originals_;
  chain::Effects effects_;
  bool running_ = false;
  bool retired_ = false;
  uint64_t room_bytes_ = 0;  // reserved in the store for this chain, not yet used
  RecordPositions records_;
  Stopwatches commits_;  // by version
  bool awaits_ = false;  // is in its disk's list
  uint64_t durable_record_ = 0;
  Instant deadline_ = Instant::Max();
  LineageId last_lineage_;  // of its entries
  Epoch seen_epoch_;
  bool seen_opened_ = false;
};

}  // namespace storpool::node
