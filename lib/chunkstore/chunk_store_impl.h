// The chunk store: has the log, and ties the parts together that work beside it. chunk_store.h says
// what it promises; this is how the turns go.
//
// Phase::kBatch: the log seals what may go, reads go on, and coroutines that wait look whether they
// can. Everything else happens in device completions. Always holds: the log waits for nothing but
// the device, free segments, and the bounds of replay and backlog; no part waits for a log that
// waits.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/chunkstore/checkpointer.h"
#include "lib/chunkstore/chunk_store.h"
#include "lib/chunkstore/cleaner.h"
#include "lib/chunkstore/copy_layout.h"
#include "lib/chunkstore/digester.h"
#include "lib/chunkstore/hand_over.h"
#include "lib/chunkstore/index_lookups.h"
#include "lib/chunkstore/inspector.h"
#include "lib/chunkstore/journal_mover.h"
#include "lib/chunkstore/overwrite_watch.h"
#include "lib/chunkstore/reader.h"
#include "lib/chunkstore/reclaimer.h"
#include "lib/chunkstore/scanner.h"
#include "lib/chunkstore/settler.h"
#include "lib/chunkstore/store_core.h"
#include "lib/chunkstore/summarizer.h"
#include "lib/chunkstore/survivors.h"

namespace storpool::chunkstore {

class Recovery;

// Reads both copies; the newer valid one. kNotFound: none is ours.
Task ReadSuperblocks(env::Device& device, BufferPool& pool, Superblock* superblock);

class ChunkStoreImpl : public ChunkStore, public StreamHost, private env::PhaseHook {
 public:
  ChunkStoreImpl(const Options& options, const Superblock& superblock,
                 std::unique_ptr<Journal> journal);
  ~ChunkStoreImpl() override;

  Task Open(uint32_t* percent);
  // After Open has failed: until the device has answered all that it was given. Returns `why`.
  Task Abandon(absl::Status why);

  void SetEvents(StoreEvents* events) override { events_ = events; }
  const StoreIdentity& identity() const override { return identity_; }
  bool damaged() const override { return damaged_ || !damaged_chains_.empty(); }
  std::map<ChainId, ChainRecord> TakeChains() override { return std::move(recovered_chains_); }
  StoreUsage usage() const override;
  JournalUsage journal_usage() const override { return journal_mover_.usage(); }
  RepairReport repairs() const override { return core_.repairs; }
  std::vector<UncertainRange> Uncertain(size_t count_max) const override;
  void UpgradeFormat() override;
  void AllowCells() override;

  bool Reserve(uint64_t bytes) override;
  void Overdraw(uint64_t bytes) override;
  void Unreserve(uint64_t bytes) override;

  uint64_t AppendEntry(ChainId chain, Entry entry) override;
  uint64_t AppendHeal(ChainId chain, Entry entry) override;
  uint64_t AppendAdopt(ChainId chain, Epoch epoch, std::string config) override;
  uint64_t AppendVoid(ChainId chain, Version above, Epoch below) override;
  uint64_t AppendBase(ChainId chain, Version base) override;
  uint64_t AppendChunkBase(ChainId chain, ChunkKey chunk, Version base) override;
  uint64_t AppendCompleteUpTo(ChainId chain, Version complete_up_to) override;
  uint64_t AppendMinGeneration(ChainId chain, VolumeId volume, ClientId client,
                               Generation generation) override;
  uint64_t AppendWindow(ChainId chain, const Session& session,
                        const RequestWindow& window) override;
  uint64_t AppendEndSession(ChainId chain, const Session& session) override;
  uint64_t AppendDiscardChain(ChainId chain) override;
  void Split(TableId table, model::TableSplit to, OnSplit done) override {
    Start(RunSplit(table, to, std::move(done)));
  }
  std::map<TableId, model::TableSplit> splits() const override { return core_.state.splits(); }
  uint64_t AppendAcceptLoss(ChainId chain) override;
  uint64_t AppendDropLineage(LineageId lineage) override;
  uint64_t AppendLine(const model::Line& line) override;
  KeptLine LineOf(LineageId lineage) const override { return hand_over_.LineOf(lineage); }
  const std::map<LineageId, model::Line>& lines() const override {
    return core_.state.lines().all();
  }
  uint64_t AppendNote(std::string key, std::string value) override;
  std::optional<std::string> Note(const std::string& key) const override;
  void SetCommitted(ChainId chain, Version committed) override;
  Version DurableCommitted(ChainId chain) const override;

  void Read(ReadOp* op) override { reader_.Read(op); }
  BlockRange Extent(const ChunkKey& chunk, BlockRange blocks) const override;
  std::vector<ChunkSize> ChunksAbove(ChainId chain, Version above) const override;
  void Scan(ScanOp* op) override { scanner_.Scan(op); }
  void Inspect(InspectOp* op) override { inspector_.Inspect(op); }
  void InspectAgain(InspectOp* op) override { inspector_.InspectAgain(op); }
  void Defragment(DefragmentOp* op) override { rest_defragmenter_.Ask(op); }
  uint64_t DataBlocksOf(ChainId chain) const override;
  ChunkIndex SeekData(const ChunkKey& from) const override;
  std::optional<std::pair<ChunkKey, ChainId>> NextChunk(const ChunkKey& from) const override;
  void Summarize(ChainId chain, const ChunkKey& chunk,
                 absl::AnyInvocable<void(absl::StatusOr<ChunkSummary>)> done) override {
    summarizer_.Summarize(chain, chunk, std::move(done));
  }
  void FindLastLayer(ChainId chain, LineageId lineage,
                     absl::AnyInvocable<void(LayerId)> done) override {
    lookups_.FindLastLayer(chain, lineage, std::move(done));
  }
  void CountNewBlocks(const Place& place, absl::AnyInvocable<void(uint32_t)> done) override {
    lookups_.CountNewBlocks(place, std::move(done));
  }
  void CountLayers(LayerCounter* counter) const override;
  void PendingAbove(ChainId chain, Version above,
                    absl::AnyInvocable<void(absl::StatusOr<std::vector<Entry>>)> done) override {
    scanner_.PendingAbove(chain, above, std::move(done));
  }
  void Fail(const absl::Status& why) override { OnDeviceFailed(why); }
  void Close(absl::AnyInvocable<void(absl::Status)> done) override;

 private:
  // How long the log must be silent before a witness is written.
  static constexpr Duration kIdle = Duration::Millis(20);

  // env::PhaseHook
  void OnPhase(env::Phase phase) override;
  // StreamHost
  std::optional<uint32_t> TakeSegment(const Batch& batch) override;
  bool MaySeal(const Batch& batch) override;
  void BeforeSeal(Batch& batch) override;
  void TakeCells(Batch& batch) override;
  uint64_t TakeSequences(uint32_t count) override;
  void OnSealed(Batch& batch) override;
  void OnBatchDurable(Batch& batch) override;
  void OnDeviceFailed(const absl::Status& status) override;

  // Opening (opening.cc).
  Task Recover(uint32_t* percent);
  Task BeginIncarnation(const Recovery& recovery);
  Task Enlarge();
  Task CatchUp(bool older_format);
  Task WriteFirstBatch();
  void Start(Task task);
  // Chains that lost records (damage.cc).
  void LoadDamage();
  uint64_t AppendDamage();
  void NoteCopyDamageOfRecovery();
  void NoteCopyDamage(LineageId lineage);
  // A disk that was rolled back (missed_removals.cc).
  void NoteOlderLines();
  LineAndForgotten CatchUpWith(const model::Line& line, const model::Line& stored);  // what to log
  void MarkRolledBack(LineageId lineage);
  void FailIfRolledBack(uint64_t durable);
  // splitting.cc
  Task RunSplit(TableId table, model::TableSplit to, OnSplit done);
  // The log (append.cc).
  Batch& OpenLog(uint32_t body_bytes, uint32_t blocks);
  uint64_t AddEntry(ChainId chain, Entry&& entry);
  uint64_t Appended(Batch& batch);
  template <class Body>
  uint64_t AppendFixed(RecordKind kind, const Body& body);

  uint32_t SegmentsToLeave(const Batch& batch) const;
  bool WaitsForCells(const Batch& batch) const;
  void LetLogWait();
  void WatchStall();
  void OnClientsWrote(uint64_t bytes);
  void ApplyBatch(const Batch& batch);
  void OnIdle();
  void OnRest();
  void AppendWitness();
  uint64_t FreeBytes() const;
  void TellRoom();
  bool PartsAreBusy();
  Task RunClose(absl::AnyInvocable<void(absl::Status)> done);

  StoreCore core_;
  Survivors survivors_;
  Defragmenter defragmenter_{core_, survivors_};
  Reader reader_;
  Scanner scanner_;
  Settler settler_;
  Checkpointer checkpointer_;
  Reclaimer reclaimer_;
  RestDefragmenter rest_defragmenter_{core_, survivors_, checkpointer_};
  Cleaner cleaner_;
  HandOver hand_over_;
  Inspector inspector_;
  Summarizer summarizer_;
  IndexLookups lookups_{core_};
  Digester digester_{core_, checkpointer_};
  OverwriteWatch overwrite_watch_{core_};
  JournalMover journal_mover_{core_};
  mutable Index::Hold counting_;  // pages that CountLayers waits for

  StoreIdentity identity_;
  StoreEvents* events_ = nullptr;
  bool damaged_ = false;  // a durable batch was found lost when this life began
  std::set<ChainId> damaged_chains_;
  std::set<LineageId> damaged_copies_;  // streams of the metadata copy
  std::set<ChainId> discarding_;        // until position `discarded_at_` is durable
  uint64_t discarded_at_ = 0;
  uint64_t reopen_at_ = 0;  // once this position is durable; 0: never
  std::map<ChainId, ChainRecord> recovered_chains_;
  env::Timer idle_timer_;
  env::Timer rest_timer_;
  env::Timer stall_timer_;
  bool is_open_ = false;
  uint64_t position_ = 0;
  uint64_t reserved_bytes_ = 0;
  bool denied_ = false;     // Reserve said no since OnRoom
  uint64_t witnessed_ = 0;  // number of the last log batch that needs no witness
  absl::AnyInvocable<void()> tell_closed_;
  std::vector<Task> tasks_;  // last, since they refer to all else
};

}  // namespace storpool::chunkstore
