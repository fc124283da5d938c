// What the stores were given and what clients were told, seen from outside, and what must hold
// among them all the time (design 5.10): I1, I3, I5, I6, I9, and the rules 4.2, 5.3 and 5.8 that
// carry them.
//
// Invariant: it knows only what passed a store's interface or the wire, and believes nothing that a
// replica says of itself but its role, its epoch and its W. The first violation is kept; it begins
// with the name of what was violated.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "lib/base/chain_record.h"
#include "lib/base/entry.h"
#include "lib/chain/state.h"
#include "lib/model/chain_config.h"
#include "lib/wire/messages.h"

namespace storpool::sim {

class Ledger {
 public:
  Ledger() = default;
  Ledger(const Ledger&) = delete;  // It points into itself.
  Ledger& operator=(const Ledger&) = delete;

  // A store, by what passes its interface. Positions are the store's.
  void Recovered(DiskId disk, bool damaged, const std::map<ChainId, ChainRecord>& chains);
  void Appended(DiskId disk, ChainId chain, const Entry& entry, uint64_t position);
  void Adopted(ChainId chain, const model::NamedConfig& config);
  void Voided(DiskId disk, ChainId chain, Version above, Epoch below, uint64_t position);
  void Committed(DiskId disk, ChainId chain, Version committed);
  void Discarded(DiskId disk, ChainId chain, uint64_t position);
  void DiscardedAll(DiskId disk);
  // Those since the last call.
  std::vector<std::pair<DiskId, ChainId>> TakeDiscards() { return std::exchange(discards_, {}); }
  // After a split, and before Recovered (ledger_splits.cc).
  void HasSplits(DiskId disk, const std::map<TableId, model::TableSplit>& splits);
  void Durable(DiskId disk, uint64_t position);
  void Scrubbed() { ++scrub_steps_; }
  void Moved(uint64_t cleaned_bytes, uint64_t defragmented_bytes) {
    cleaned_bytes_ += cleaned_bytes;
    defragmented_bytes_ += defragmented_bytes;
  }
  void ReusedCells(uint64_t cells) { cells_reused_ += cells; }
  uint64_t inherited_bytes() const { return inherited_bytes_; }
  uint64_t cells_reused() const { return cells_reused_; }
  struct AtRest {
    uint64_t copied_bytes = 0, written_bytes = 0;
  };
  void DefragmentedAtRest(DiskId disk, uint64_t copied_bytes, uint64_t written_bytes) {
    at_rest_[disk].copied_bytes += copied_bytes;
    at_rest_[disk].written_bytes += written_bytes;
  }
  const std::map<DiskId, AtRest>& defragmented_at_rest() const { return at_rest_; }
  // Somebody has put another disk in its place, or an older copy of it.
  void Replaced(DiskId disk);

  // A store was told to give up a layer, or a whole lineage (no layer). For erasure_checker.h.
  struct Erasure {
    DiskId disk;
    LineageId lineage;
    LayerId layer = {};
    bool is_merged = false;  // into the next newer layer
    auto operator<=>(const Erasure&) const = default;
  };
  void Erased(const Erasure& erasure) { erasures_.insert(erasure); }
  std::set<Erasure> TakeErasures() { return std::exchange(erasures_, {}); }
  // From now on its pending entries may be sent on as empty steps (4.8).
  void Dropped(LineageId lineage) { dropped_.insert(lineage); }
  // A store was told to free a lineage whose line it still has as alive.
  void DroppedWithoutRecord(DiskId disk, LineageId lineage);
  // Alarms that this disk has lost something are expected from now on.
  void RolledBack(DiskId disk) { rolled_back_.insert(disk); }

  // The wire: what a client asks, what it is answered.
  void Asked(const wire::WriteRequest& request);
  void Answered(const wire::WriteAnswer& answer);
  // A member tells metadata that something cannot be (5.5c, 5.5h).
  void Alarmed(const std::string& text);

  // Between two turns: every running replica, then the end of the look.
  void LookAt(DiskId disk, const chain::ReplicaState& replica);
  void LookDone();

  // Whether another disk has the version below a W that survives a power cut.
  bool IsCommittedElsewhere(DiskId disk, ChainId chain, Version version) const;
  // Whether it was acknowledged, and other disks have it, but only as a pending entry.
  bool IsPendingElsewhere(DiskId disk, ChainId chain, Version version) const;
  // In the last opened config of any chain, or in one that may still open.
  bool NeverServesAlone(DiskId disk) const;
  const absl::Status& verdict() const { return verdict_; }
  uint64_t voided() const { return voided_; }
  uint64_t scrub_steps() const { return scrub_steps_; }
  uint64_t cleaned_bytes() const { return cleaned_bytes_; }
  uint64_t defragmented_bytes() const { return defragmented_bytes_; }

 private:
  struct Held {
    uint64_t identity = 0;  // a digest of what the entry is; 0: unknown
    uint64_t position = 0;  // 0: durable since before this life
    LineageId lineage;
    LayerId layer;
    EntryKind kind = EntryKind::kData;
    Version committed = {};  // the store's W, which is written along with the entry (5.3d)
  };
  // One chain on one disk.
  struct Member {
    std::map<Version, Held> held;      // pending or moved by W, not voided
    std::map<Version, uint64_t> gone;  // voided or not found by a recovery: position of the void
    Version store_committed;
    // Up to here it was compared with the others, or promoted; and the opened epoch of that.
    Version compared;
    Epoch compared_in;
  };
  struct Chain {
    std::map<Version, Held> commits;  // as the first member to commit them has them
    Version committed_up_to;
    std::map<std::pair<Session, uint64_t>, Version> requests;
    std::map<Epoch, Version> acknowledged;  // the highest of each epoch
    std::map<Epoch, Version> openings;      // T
    struct Name {
      Epoch last_opened;  // before it
      std::vector<DiskId> serving;
    };
    std::map<Epoch, Name> names;  // as adopted
    std::map<LineageId, LayerId> newest_layer;
  };

  Member& MemberOf(DiskId disk, ChainId chain);
  void UndoLostDiscards(DiskId disk, const std::map<ChainId, ChainRecord>& chains);
  void SplitChains(TableId table, uint32_t from, uint32_t to);
  void SplitMembers(DiskId disk, TableId table, uint32_t from, uint32_t to);
  // With which version the chain, or one that it was split from, has last ordered the request.
  std::optional<Version> VersionOf(const wire::WriteAnswer& answer);
  void Opened(const model::ChainConfig& config);
  // The epoch whose opening voided it, if one has.
  static std::optional<Epoch> VoidedBy(const Chain& chain, Version version);
  // Has the disk served in every opened epoch after `since`, up to `until`?
  static bool ServedSince(const Chain& chain, DiskId disk, Epoch since, Epoch until);
  bool IsDurable(DiskId disk, const Held& held) const;
  void Compare(DiskId disk, ChainId id, Version up_to);
  void Extend(Chain& chain, ChainId id, const Member& member, Version up_to);
  void CheckOpenings(ChainId id, const Chain& chain);
  void CheckAcknowledged(ChainId id, Chain& chain, Version version);
  void Violated(const std::string& text);

  std::map<std::pair<DiskId, ChainId>, Member> members_;
  absl::flat_hash_map<std::pair<DiskId, ChainId>, Member*> found_;  // a faster way to them
  std::map<ChainId, Chain> chains_;
  std::map<ChainId, std::vector<Version>> to_check_;  // acknowledged since the last look
  std::map<DiskId, uint64_t> durable_;  // positions, of the life that runs or ran last
  std::map<std::tuple<ChainId, Session, uint64_t>, uint64_t> asked_;  // what a number stands for
  std::map<TableId, model::TableSplit> splits_;                       // the newest on any disk
  std::map<DiskId, std::map<TableId, model::TableSplit>> splits_of_;
  std::vector<std::pair<DiskId, ChainId>> discards_;
  // By disk, in this life: the position of a discard, and the member before it.
  std::map<DiskId, std::map<ChainId, std::pair<uint64_t, Member>>> before_discards_;
  std::set<Erasure> erasures_;
  std::set<DiskId> rolled_back_;
  std::set<LineageId> dropped_;
  uint64_t voided_ = 0;
  uint64_t scrub_steps_ = 0;
  std::map<DiskId, AtRest> at_rest_;  // in all lives
  uint64_t cleaned_bytes_ = 0;
  uint64_t defragmented_bytes_ = 0;
  uint64_t cells_reused_ = 0;
  uint64_t inherited_bytes_ = 0;
  absl::Status verdict_;
};

}  // namespace storpool::sim
