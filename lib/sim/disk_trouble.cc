#include "lib/sim/disk_trouble.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/chunkstore/format/journal.h"

namespace storpool::sim {
namespace {

constexpr Duration kAttachAgain = Duration::Millis(300);

// Written before a batch that was itself known to be durable when a later one was sealed: whatever
// happens now, a recovery believes it to be there.
bool IsWitnessed(const std::deque<BatchWritten>& written, const BatchWritten& batch) {
  for (const BatchWritten& witness : written) {
    if (witness.mark < batch.number) continue;
    for (const BatchWritten& last : written) {
      if (last.mark >= witness.number) return true;
    }
  }
  return false;
}

}  // namespace

DiskTrouble::DiskTrouble(Cluster& cluster, Features features, uint64_t seed)
    : cluster_(cluster), random_(seed), features_(features) {
  strike_ = cluster.world().now() + Span();
  SimNode& node = *cluster.nodes()[random_.Below(cluster.nodes().size())];
  rotten_disk_ = &node.disks()[random_.Below(node.disks().size())];
}

Duration DiskTrouble::Span() {
  return Duration::Millis(static_cast<int64_t>(300 + random_.Below(4000)));
}

void DiskTrouble::Later(Duration delay, std::function<void()> fn) {
  plans_.emplace(cluster_.world().now() + delay, std::move(fn));
}

Instant DiskTrouble::next() const {
  return plans_.empty() ? strike_ : std::min(strike_, plans_.begin()->first);
}

void DiskTrouble::Act() {
  const Instant now = cluster_.world().now();
  while (!plans_.empty() && plans_.begin()->first <= now) {
    const std::function<void()> plan = std::move(plans_.begin()->second);
    plans_.erase(plans_.begin());
    plan();
  }
  if (now < strike_) return;
  Strike();
  strike_ = now + Span();
}

void DiskTrouble::Strike() {
  SimNode& node = *cluster_.nodes()[random_.Below(cluster_.nodes().size())];
  SimNode::DiskHere& disk = node.disks()[random_.Below(node.disks().size())];
  const std::optional<Feature> fault = ChooseByWeight(random_, features_,
                                                      {{Feature::kFailingDisks, 15},
                                                       {Feature::kSlowDisks, 11},
                                                       {Feature::kHungDisks, 4},
                                                       {Feature::kBitRot, 45},
                                                       {Feature::kStops, 12},
                                                       {Feature::kDetaches, 13}});
  const DiskId drive = disk.journal && random_.OneIn(1, 2) ? JournalOf(disk.id) : disk.id;
  if (fault == Feature::kFailingDisks) FailDisk(node, drive);
  if (fault == Feature::kSlowDisks) Slow(drive);
  if (fault == Feature::kHungDisks) Silence(drive);
  if (fault == Feature::kBitRot) Rot();
  if (fault == Feature::kStops) StopNode(node);
  if (fault == Feature::kDetaches) Detach();
}

// The disk is out until its node starts again (4.3).
void DiskTrouble::FailDisk(SimNode& node, DiskId disk) {
  if (!node.started()) return;
  Count(Feature::kFailingDisks);
  cluster_.site().log.Add("trouble", absl::StrCat("disk ", disk.value(), " fails"));
  cluster_.site().disks[disk].fail_next = 1 + random_.Below(4);
  Later(Span(), [&node] {
    if (!node.running()) return;
    node.Crash(false);
    node.Start();
  });
}

void DiskTrouble::Slow(DiskId disk) {
  Count(Feature::kSlowDisks);
  DiskState& state = cluster_.site().disks[disk];
  // Never so slow that a disk is given up, perhaps after the last fault.
  state.slowness = static_cast<int>(5 + random_.Below(200));
  cluster_.site().log.Add("trouble",
                          absl::StrCat("disk ", disk.value(), " is slow by ", state.slowness));
  Later(Span(), [&state] { state.slowness = 1; });
}

// It takes requests and answers none, often long enough to be given up.
void DiskTrouble::Silence(DiskId disk) {
  Count(Feature::kHungDisks);
  DiskState& state = cluster_.site().disks[disk];
  state.silent = true;
  cluster_.site().log.Add("trouble", absl::StrCat("disk ", disk.value(), " falls silent"));
  Later(Span() * 3, [this, disk, &state] {
    state.silent = false;
    cluster_.site().log.Add("trouble", absl::StrCat("disk ", disk.value(), " answers again"));
  });
}

bool DiskTrouble::OthersServe() const {
  // What metadata has not noticed yet is missed by what is being written.
  const auto started = [](const auto& node) { return node->started(); };
  if (!std::ranges::all_of(cluster_.nodes(), started)) return false;
  if (!cluster_.metadata().running()) return false;
  for (const auto& [raw, record] : cluster_.metadata().leader().state().chains()) {
    const ChainConfig& named = record.config().named();
    bool here = false;
    int serving = 0;
    for (const ChainMember& m : named.members()) {
      if (m.role() != CHAIN_ROLE_SERVING) continue;
      ++serving;
      here = here || m.disk() == rotten_disk_->id.value();
    }
    if (!named.opened() || (here && serving < 2)) return false;
  }
  return true;
}

// A mirror that serves may not have got a write yet, and voids a pending one if it leaves (5.5f).
std::vector<const BatchWritten*> DiskTrouble::BatchesToRot(bool with_pending_copies) const {
  const DiskId disk = rotten_disk_->id;
  const Ledger& ledger = cluster_.site().ledger;
  const auto is_pending = [&](const std::pair<ChainId, Version>& entry) {
    return with_pending_copies && ledger.IsPendingElsewhere(disk, entry.first, entry.second);
  };
  const auto has_copy = [&](const std::pair<ChainId, Version>& entry) {
    return ledger.IsCommittedElsewhere(disk, entry.first, entry.second) || is_pending(entry);
  };
  const std::deque<BatchWritten>& written =
      cluster_.site().disks[rotten_disk_->journal ? JournalOf(disk) : disk].written;
  std::vector<const BatchWritten*> batches;
  for (const BatchWritten& batch : written) {
    if (batch.payload_blocks > 0 && IsWitnessed(written, batch) &&
        std::ranges::all_of(batch.pending, has_copy) &&
        std::ranges::any_of(batch.pending, is_pending) == with_pending_copies) {
      batches.push_back(&batch);
    }
  }
  return batches;
}

void DiskTrouble::Rot() {
  if (!OthersServe()) return;  // somebody else must have the block
  std::vector<const BatchWritten*> known;
  if (features_.Has(Feature::kPendingRot)) known = BatchesToRot(/*with_pending_copies=*/true);
  if (!known.empty()) Count(Feature::kPendingRot);
  if (known.empty()) known = BatchesToRot(/*with_pending_copies=*/false);
  if (known.empty()) return;
  Count(Feature::kBitRot);
  const BatchWritten& batch = *known[random_.Below(known.size())];
  const uint64_t at =
      batch.payload_at_bytes + random_.Below(uint64_t{batch.payload_blocks} * kBlockBytes);
  const int bit = static_cast<int>(random_.Below(8));
  cluster_.site().log.Add("trouble",
                          absl::StrCat("disk ", rotten_disk_->id.value(), " rots at ", at));
  rotten_medium().FlipBit(at, bit);
  flips_.push_back({at, bit, Around(rotten_medium(), at)});
  // A journal would copy a bad sector as zeroes, which Unrot cannot take back.
  if (features_.Has(Feature::kBadSectors) && !rotten_disk_->journal && random_.OneIn(1, 2)) {
    Count(Feature::kBadSectors);
    cluster_.site().disks[rotten_disk_->id].bad_sectors.insert(at);
  }
}

DiskTrouble::Sector DiskTrouble::Around(const env::MemoryDisk& medium, uint64_t offset_bytes) {
  Sector sector;
  medium.Read(offset_bytes / kSectorBytes * kSectorBytes, sector);
  return sector;
}

void DiskTrouble::StopNode(SimNode& node) {
  if (!node.started()) return;
  Count(Feature::kStops);
  node.Stop();
  Later(Span(), [&node] {
    if (node.running()) node.Crash(false);  // an operator's patience ends
    node.Start();
  });
}

void DiskTrouble::Detach() {
  if (!cluster_.metadata().running() || !cluster_.load().attached()) return;
  Count(Feature::kDetaches);
  cluster_.site().log.Add("trouble", "detaches the volume");
  metadata::Command detach;
  detach.mutable_detach()->set_volume("v");
  detach.mutable_detach()->set_client(1);
  cluster_.metadata().leader().Propose(detach, [](const auto&) {});
  Later(Span(), [this] { Attach(); });
}

void DiskTrouble::Attach() {
  if (cluster_.metadata().running()) {
    cluster_.metadata().leader().Propose(cluster_.AttachCommand(), [](const auto&) {});
  }
  if (!cluster_.load().attached()) Later(kAttachAgain, [this] { Attach(); });
}

void DiskTrouble::End() {
  plans_.clear();
  for (auto& [id, state] : cluster_.site().disks) {
    state.slowness = 1;
    state.silent = false;
    state.fail_next = 0;
    state.bad_sectors.clear();
  }
  // The only copy of a block may have rotted, which would keep its resync from ever ending (5.6).
  if (features_.Has(Feature::kPendingRot)) Unrot();
}

void DiskTrouble::Unrot() {
  env::MemoryDisk& disk = rotten_disk_->disk;
  chunkstore::Superblock geometry;
  SP_CHECK(chunkstore::ChooseGeometry(disk.info(), &geometry).ok());
  for (auto flip = flips_.rbegin(); flip != flips_.rend(); ++flip) {
    const auto undo = [&](env::MemoryDisk& medium, uint64_t at) {  // unless written over since
      if (Around(medium, at) == flip->rotten) medium.FlipBit(at, flip->bit);
    };
    undo(rotten_medium(), flip->offset_bytes);
    if (!rotten_disk_->journal) continue;
    // Its segment may have been copied to the disk.
    const uint64_t in_slots = flip->offset_bytes - chunkstore::JournalHeader().OffsetOf(0);
    for (uint32_t segment = 0; segment < geometry.segments; ++segment) {
      undo(disk, SegmentOffset(geometry, segment) + in_slots % geometry.segment_bytes);
    }
  }
  flips_.clear();
}

}  // namespace storpool::sim
