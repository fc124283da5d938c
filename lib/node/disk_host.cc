#include "lib/node/disk_host.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/control/convert.h"
#include "lib/model/cluster_level.h"
#include "lib/node/chain_table.h"

namespace storpool::node {

// Kept and used again: a read allocates nothing in steady state.
class DiskHost::ReadRun : public chunkstore::ReadOp {
 public:
  explicit ReadRun(DiskHost& disk) : disk_(disk) {}

  void Start(ChainHost& host, chain::StoreRead&& read) {
    host_ = &host;
    id_ = read.id;
    began_ = disk_.services_.reactor.Now();
    line = std::move(read.line);
    layer = read.layer;
    found_.resize(read.blocks.count);
    if (!read.states_only) {
      payload_ = disk_.services_.request_pool.Allocate(size_t{read.blocks.count} * kBlockBytes);
    }
    chunk = read.chunk;
    blocks = read.blocks;
    include_pending = read.include_pending;
    pending_up_to = read.pending_up_to;
    results = found_;
    target = payload_.data();
    if (read.seek) next_data_ = disk_.store().SeekData(chunk);
    disk_.store().Read(this);
  }
  void OnDone(const absl::Status& status) override {
    ChainHost& host = *host_;
    // A head's look at a block is part of a write.
    if (!include_pending) disk_.counters_.store_reads.Add(disk_.services_.reactor.Now() - began_);
    const bool has_spare_memory = disk_.services_.request_pool.bytes_in_use() <= kSpareBytes;
    host.Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
      r.OnStoreRead({id_, status.ok(), found_, std::move(payload_), has_spare_memory, next_data_},
                    now, out);
    });
    payload_ = Buffer();
    line = nullptr;
    disk_.free_reads_.push_back(this);
  }

 private:
  // Reads that wait for confirmations may fill this much of the request pool: a quarter of the
  // amount at which clients are paused (clients.cc).
  static constexpr uint64_t kSpareBytes = uint64_t{64} << 20;

  DiskHost& disk_;
  ChainHost* host_ = nullptr;
  uint64_t id_ = 0;
  Instant began_;
  std::vector<BlockResult> found_;
  ChunkIndex next_data_;
  Buffer payload_;
};

class DiskHost::ScanRun : public chunkstore::ScanOp {
 public:
  explicit ScanRun(DiskHost& disk) : disk_(disk) {}

  void Start(ChainHost& host, const chain::StoreScan& scan) {
    host_ = &host;
    id_ = scan.id;
    chunk = scan.chunk;
    above = scan.above;
    cursor = scan.cursor;
    of_resync_ = scan.of_resync;
    began_ = disk_.services_.reactor.Now();
    at_end = false;
    entries.clear();
    disk_.store().Scan(this);
  }
  void OnDone(const absl::Status& status) override {
    ChainHost& host = *host_;
    if (of_resync_) Charge();
    // No older than the line by which the store had handed over when it looked (S7).
    const model::Line* line = disk_.directory_.FindLine(chunk.lineage);
    const LineVersion line_version = line == nullptr ? LineVersion() : line->version;
    host.Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
      chain::StoreScanResult result{id_,          status.ok(),        cursor, at_end,
                                    line_version, std::move(entries), {}};
      for (const Damaged& d : damaged) result.damaged.push_back({d.layer, d.block, d.version});
      r.OnStoreScan(std::move(result), now, out);
    });
    entries.clear();
    disk_.free_scans_.push_back(this);
    if (of_resync_) disk_.scan_queue_.OnEnded(disk_.id());
  }

 private:
  void Charge() {
    uint64_t size_bytes = 0;
    for (const Entry& entry : entries) size_bytes += entry.payload.size();
    disk_.counters_.copied_bytes += size_bytes;
    disk_.services_.throttle.Charge(
        disk_.id(), {began_, size_bytes, host_->copies() == 1, disk_.store().usage().cleaned_bytes,
                     /*is_copy=*/true});
  }

  DiskHost& disk_;
  ChainHost* host_ = nullptr;
  uint64_t id_ = 0;
  Instant began_;
  bool of_resync_ = false;
};

DiskHost::DiskHost(Services& services, const ChainContext& context,
                   const directory::Directory& directory, ScanQueue& scan_queue,
                   std::unique_ptr<chunkstore::ChunkStore> store, WatchedDevice& drive,
                   const NodeDisk& given)
    : services_(services),
      context_(context),
      directory_(directory),
      scan_queue_(scan_queue),
      drive_(drive),
      given_(given),
      trim_wait_(services.reactor),
      store_(std::move(store)) {
  const chunkstore::StoreIdentity& identity = store_->identity();
  own_ = {identity.disk, identity.store, identity.incarnation};
  metadata_copy_ = std::make_unique<chunkstore::CopyStore>(*store_, services_.pool);
  defragmentation_ = std::make_unique<Defragmentation>(services_, *this);
  store_->SetEvents(this);
  drive_.set_last_copies([this] { return CountLastCopies(); });
  FollowClusterLevel();
}

DiskHost::~DiskHost() = default;

void DiskHost::FollowClusterLevel() {
  if (failed_) return;
  if (services_.cluster_level >= model::kRecoveryLevel) store_->UpgradeFormat();
  if (services_.cluster_level >= model::kCellsLevel) store_->AllowCells();
}

void DiskHost::LoadChains() {
  const std::map<ChainId, ChainRecord> found = store_->TakeChains();
  const auto damaged = std::ranges::count_if(found, [](const auto& c) { return c.second.damaged; });
  if (damaged > 0) {
    damage_ = absl::StrCat(
        "disk ", own_.disk.value(), " (", name(), ") has lost durable data: ", damaged, " of its ",
        found.size(), " chains are rebuilt from their ",
        "other mirrors where an intact one exists, and are down otherwise; see 'explain'");
    services_.Log(env::LogLevel::kError, damage_);
  } else if (!store_->repairs().empty()) {
    damage_ =
        absl::StrCat("disk ", own_.disk.value(), " (", name(),
                     ") had damage in its index or checkpoint, and rewrote them: check the drive");
  }
  splits_ = store_->splits();
  for (const auto& [chain, record] : found) Load(record);
}

ChainHost& DiskHost::Load(const ChainRecord& record) {
  std::optional<model::NamedConfig> config;
  NamedConfig message;
  if (!record.config.empty() && message.ParseFromString(record.config)) {
    auto model = control::ToModel(message);
    if (model.ok()) config = *std::move(model);
  }
  if (!config && record.epoch.value() > 0) {
    // The replica waits for metadata's next name; it never guesses (R2).
    services_.Log(env::LogLevel::kWarning,
                  absl::StrCat("disk ", own_.disk.value(), ": chain ", ToString(record.chain),
                               " has no readable config; it waits for metadata"));
  }
  // The store copies a parent's config without reading it.
  if (const model::TableSplit split = SplitOf(record.chain.table());
      config && config->named.split.chains < split.chains) {
    config->named.Inherit(record.chain, split);
    config->last_opened.Inherit(record.chain, split);
  }
  return Make(record, std::move(config));
}

ChainHost& DiskHost::Make(const ChainRecord& record, std::optional<model::NamedConfig> config) {
  std::unique_ptr<ChainHost>& host = chains_[record.chain];
  host = std::make_unique<ChainHost>(services_, context_, *this, record, std::move(config));
  by_id_[record.chain] = host.get();
  context_.chains.Add(*host);
  return *host;
}

ChainHost* DiskHost::Find(ChainId chain) const {
  const auto it = by_id_.find(chain);
  return it == by_id_.end() ? nullptr : it->second;
}

ChainHost& DiskHost::FindOrMake(ChainId chain) {
  named_.insert(chain);
  if (ChainHost* host = Find(chain)) return *host;
  ChainRecord record;
  record.chain = chain;
  ChainHost& host = Make(record, std::nullopt);
  context_.chains.Introduce(host);
  return host;
}

void DiskHost::Read(ChainHost& host, chain::StoreRead&& read) {
  if (free_reads_.empty()) {
    reads_.push_back(std::make_unique<ReadRun>(*this));
    free_reads_.push_back(reads_.back().get());
  }
  ReadRun* run = free_reads_.back();
  free_reads_.pop_back();
  run->Start(host, std::move(read));
}

// A resync waits while the node's others have much under way; a level-out does not.
void DiskHost::Scan(ChainHost& host, const chain::StoreScan& scan) {
  if (!scan.of_resync) return StartScan(host, scan);
  scan_queue_.Add(
      own_.disk, host.copies(), [this, &host, scan] { StartScan(host, scan); },
      [&host] { return host.replica().scan_bytes_out() >= kRequestBytesMax; });
}

WatchedDevice::LastCopies DiskHost::CountLastCopies() const {
  using enum WatchedDevice::LastCopies;
  bool alone = false, mirrored = false;
  for (const auto& [chain, host] : chains_) {
    if (!host->replica().config().named.IsServing(own_.disk)) continue;
    (host->copies() == 1 ? alone : mirrored) = true;
  }
  if (!alone) return kNone;
  return mirrored ? kSome : kAll;
}

bool DiskHost::is_copying() const { return scan_queue_.IsBusy(own_.disk); }

void DiskHost::StartScan(ChainHost& host, const chain::StoreScan& scan) {
  if (free_scans_.empty()) {
    scans_.push_back(std::make_unique<ScanRun>(*this));
    free_scans_.push_back(scans_.back().get());
  }
  ScanRun* run = free_scans_.back();
  free_scans_.pop_back();
  run->Start(host, scan);
}

void DiskHost::ReadPending(ChainHost& host, const chain::StorePendingAbove& pending) {
  const uint64_t id = pending.id;
  store_->PendingAbove(
      host.chain(), pending.above, [this, &host, id](absl::StatusOr<std::vector<Entry>> entries) {
        const bool ok = entries.ok();
        // A hole in what this member was sent: its chains go on without it (4.3, 6.7).
        if (absl::IsDataLoss(entries.status())) OnFailed(entries.status());
        host.Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
          r.OnStorePending({id, ok, ok ? *std::move(entries) : std::vector<Entry>()}, now, out);
        });
      });
}

void DiskHost::OnDiscarded(ChainId chain, uint64_t position) {
  WhenDurable(position, [this, chain] { context_.reports.Discarded(own_.disk, {chain}); });
}

uint64_t DiskHost::LoanBytes() const {
  const chunkstore::StoreUsage usage = store_->usage();
  // Then somebody took new room with it: heads of older releases know of no loans.
  const uint64_t taken = usage.stored_bytes + usage.reserved_bytes;
  const uint64_t limit = usage.usable_bytes + 2 * usage.loan_bytes;
  if (taken > limit && taken > limit + BorrowedByResyncs()) return 0;
  const uint64_t share = usage.loan_bytes / chains_.size() / kBlockBytes * kBlockBytes;
  return std::min<uint64_t>(share, kRequestBytesMax);
}

// A quarter of a chain's share, so that reservations do not fill a small disk.
uint64_t DiskHost::PieceBytesMax() const {
  const uint64_t part = store_->usage().free_bytes / chains_.size() / 4;
  return std::max(part / kCreditPieceBytesMin, uint64_t{1}) * kCreditPieceBytesMin;
}

uint64_t DiskHost::BorrowedByResyncs() const {
  uint64_t bytes = 0;
  for (const auto& [chain, host] : chains_) bytes += host->replica().sync_borrowed_bytes();
  return bytes;
}

bool DiskHost::Overbook(uint64_t size_bytes) {
  const chunkstore::StoreUsage usage = store_->usage();
  const uint64_t overbooked = std::min(usage.reserved_bytes, usage.loan_bytes / 2);
  const uint64_t limit = usage.usable_bytes + overbooked;
  if (usage.stored_bytes + usage.reserved_bytes + size_bytes > limit) return false;
  store_->Overdraw(size_bytes);
  return true;
}

uint64_t DiskHost::FreeBytesAfterResyncs(const ChainHost& asker) const {
  uint64_t bytes = store_->usage().free_bytes + BorrowedByResyncs();
  for (const auto& [chain, host] : chains_) {
    if (host.get() != &asker) bytes += host->replica().sync_room_bytes();
  }
  return bytes;
}

void DiskHost::WhenDurable(uint64_t position, absl::AnyInvocable<void()> done) {
  waiters_.push_back({position, std::move(done)});
}

void DiskHost::OnDurable(uint64_t position) {
  writes_.StopUpTo(position, services_.reactor.Now(), counters_.store_writes);
  // By index: what a replica does may make others await, behind it.
  for (size_t i = 0; i < awaiting_.size(); ++i) awaiting_[i]->OnDurable(position);
  size_t kept = 0;
  for (ChainHost* host : awaiting_) {
    if (host->StillAwaits()) awaiting_[kept++] = host;
  }
  awaiting_.resize(kept);
  metadata_copy_->OnDurable(position);
  if (waiters_.empty()) return;
  std::vector<Waiter> due;
  for (size_t i = 0; i < waiters_.size();) {
    if (waiters_[i].position <= position) {
      due.push_back(std::move(waiters_[i]));
      waiters_.erase(waiters_.begin() + static_cast<ptrdiff_t>(i));
    } else {
      ++i;
    }
  }
  for (Waiter& w : due) w.done();
}

void DiskHost::OnLine(LineageId lineage) { context_.events.OnLineKept(own_.disk, lineage); }

void DiskHost::OnFailed(const absl::Status& status) {
  if (failed_) return;
  // A drive that is given up before its disk has failed is opened again, however slow it is.
  const bool is_repairable = chunkstore::NeedsIndexRepair(status);
  const bool was_rolled_back = absl::IsAborted(status);
  if (is_repairable || was_rolled_back) drive_.GiveUp(status, Duration::Seconds(60));
  failed_ = true;
  const std::string disk = absl::StrCat("disk ", own_.disk.value(), " (", name(), ")");
  if (absl::IsCancelled(status)) {
    services_.Log(env::LogLevel::kInfo, absl::StrCat(disk, " is out: ", status.message()));
  } else {
    services_.Log(env::LogLevel::kError,
                  absl::StrCat(disk, " failed: ", status.message(),
                               is_repairable ? "; it is out until its index is rebuilt"
                                             : "; it is out, see 'storpoolctl explain'"));
  }
  metadata_copy_->OnFailed(status);
  context_.events.OnDiskFailed(own_.disk);
  context_.reports.DiskFailed(own_.disk, status);
  for (auto& [chain, host] : chains_) {
    host->Step(
        [](chain::Replica& r, Instant now, chain::Effects& out) { r.OnStoreFailed(now, out); });
  }
}

}  // namespace storpool::node
