// One disk: a log-structured store of blocks, design section 4. docs/internals/disk-format.md is
// the truth about its bytes.
//
// Records of all chains of the disk go into one log, in the order of the Append calls. Each gets a
// position, counted from 1 in every incarnation; OnDurable(p) says that every record up to p
// survives power loss (group commit: a batch closes at the end of a turn). Invariants: nothing is
// overwritten in place; a pending entry replaces nothing and is read by nobody until W passes it;
// every read is verified against the index; the index always says what recovery would
// build from the durable log plus what was appended since.
//
// Reactor thread only. Owns nothing of the device but the right to use it.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "lib/base/block_lookup.h"
#include "lib/base/chain_record.h"
#include "lib/base/chunk_summary.h"
#include "lib/base/entry.h"
#include "lib/base/random.h"
#include "lib/env/device.h"
#include "lib/env/log_sink.h"
#include "lib/env/reactor.h"
#include "lib/model/chain_config.h"
#include "lib/model/line_view.h"

namespace storpool::chunkstore {

class SharedBudget;

using ClusterUuid = std::array<uint8_t, 16>;

inline constexpr uint64_t kBudgetBytesDefault = uint64_t{256} << 20;
inline constexpr uint64_t kBudgetBytesMin = uint64_t{64} << 20;
inline constexpr uint64_t kMemoryBytesPerTib = uint64_t{24} << 20;

constexpr uint64_t MemoryBytesAllowed(uint64_t budget_bytes, uint64_t device_bytes) {
  return budget_bytes + (device_bytes >> 20) * kMemoryBytesPerTib / (uint64_t{1} << 20);
}

// Work beside I/O is counted in steps, about one a patch, and waits for the next turn after so
// many.
inline constexpr uint64_t kTurnSteps = 4096;

// What the budget is divided into. Tests set them low, so that small disks do what large ones do.
struct IndexLimits {
  uint64_t memory_table_bytes = 0;
  uint64_t backlog_rows = 0;  // above this the log waits
  uint64_t replay_rows = 0;   // a checkpoint is due; at twice as many the log waits
  uint64_t cache_bytes = 0;   // at most
  uint32_t table_pages = 0;   // at most, without the parity; two or more
};

// When data counts as fragmented (design 4.9). Tests set them low, so that little data qualifies.
struct FragmentLimits {
  // A drive seeks if reads take at least this long for each place that they visit.
  Duration seek_min = Duration::Millis(1);
  uint32_t blocks_min = 112;        // that a layer has of a range of 128
  uint32_t fragments_max = 32;      // of such a range
  uint32_t read_fragments_max = 8;  // if large reads touch it
  uint8_t small_writes_min = 32;    // to a chunk, before its ranges are looked at again
};

// Who a disk is: in both superblocks. A disk is known by this, never by its path (design 6.5).
struct StoreIdentity {
  ClusterUuid cluster = {};
  DiskId disk;
  StoreId store;             // random, made by Format
  Incarnation incarnation;   // counts the opens; durable before anything else is written
  std::string journal = {};  // the path of its flash journal; empty: it has none
};

struct FormatOptions {
  ClusterUuid cluster = {};
  DiskId disk;
  StoreId store;
  // Refuses a device that carries our superblock, unless set.
  bool overwrite = false;
};

// Makes an empty store. Errors name what is wrong with the device: too small, already ours.
void Format(env::Device& device, env::Reactor& reactor, BufferPool& pool,
            const FormatOptions& options, absl::AnyInvocable<void(absl::Status)> done);

struct StoreUsage {
  uint64_t size_bytes = 0;      // of the device
  uint64_t usable_bytes = 0;    // what clients may fill
  uint64_t stored_bytes = 0;    // live blocks
  uint64_t reserved_bytes = 0;  // promised by Reserve and not yet used
  uint64_t free_bytes = 0;      // what Reserve can still grant, after cleaning
  uint64_t loan_bytes = 0;      // may be pending beyond what is usable, see Overdraw
  uint64_t entries = 0;         // of the index: a block of a layer each, holes included
  uint64_t chunks = 0;
  uint64_t index_bytes = 0;   // on the device
  uint64_t memory_bytes = 0;  // of index, segments and cache
  uint64_t steps = 0;         // of all work on them so far, see kTurnSteps
  // Live blocks that could not be read when they were to be moved: they stay where they are until
  // they are healed or written over.
  uint64_t unreadable_bytes = 0;
  uint64_t damage_found = 0;        // rises whenever cleaning comes upon damage
  uint64_t damage_met = 0;          // blocks and pages that no scrub found first, in this life
  uint64_t cleaned_bytes = 0;       // room that moving survivors has won in this life
  uint64_t move_lookups = 0;        // in the index, to find and to move survivors, in this life
  uint64_t defragmented_bytes = 0;  // in this life
  uint64_t cells_reused = 0;        // likewise
  uint64_t to_clean_bytes = 0;      // until the cleaner rests; 0: it does
  // Holes, or pieces of them, that are not in the index yet: what they free still counts as stored.
  uint64_t trims_under_way = 0;
  // Of ChunkStore::Defragment: what it has found to copy, and what it has copied in this life.
  uint64_t fragmented_bytes = 0;
  uint64_t defragmented_at_rest_bytes = 0;
  bool wants_survey = false;            // it has chunks to look at, so the first may be outdated
  bool has_defragmenting_work = false;  // either
};

// Of a flash journal (design 4.21), in whole segments.
struct JournalUsage {
  uint64_t size_bytes = 0;        // 0: there is none
  uint64_t queued_bytes = 0;      // yet to be copied to the disk
  uint64_t index_bytes = 0;       // with the checkpoints
  uint64_t spilled_bytes = 0;     // of the index, for which it has no space
  uint64_t unreadable_bytes = 0;  // that could not be copied to the disk, since it was opened
};

// How much an opening does about damage (design 4.17 to 4.20).
enum class Repair : uint8_t {
  kNone,
  kIndex,    // verifies all tables of the index, and rebuilds lost ones from the segments
  kSalvage,  // also does without the checkpoint, and reads past gaps in the log; for copies only
};

// Whether a store that failed with this status should be opened again with Repair::kIndex.
bool NeedsIndexRepair(const absl::Status& failure);

// Damage that an opening found and worked around.
struct RepairReport {
  std::vector<uint64_t> checkpoints;  // device offsets of damaged copies
  std::vector<uint64_t> lost_pages;   // device offsets of index pages that parity could not restore
  bool replaced_checkpoint = false;   // by an older one and the log since

  bool empty() const { return checkpoints.empty() && lost_pages.empty(); }
};

// Blocks whose newest version this disk cannot prove, in any layer. They read as kDamaged, without
// a version, until they are overwritten or their chunk is resynced (AppendChunkBase).
struct UncertainRange {
  ChainId chain;
  ChunkKey chunk;
  BlockRange blocks;

  uint64_t offset_bytes() const {
    return uint64_t{chunk.chunk.value()} * kChunkBytes + uint64_t{blocks.first} * kBlockBytes;
  }
  uint64_t size_bytes() const { return uint64_t{blocks.count} * kBlockBytes; }
};

class StoreEvents {
 public:
  virtual ~StoreEvents() = default;
  virtual void OnDurable(uint64_t position) = 0;
  // A device request failed: nothing becomes durable any more, reads fail, the disk is out (4.3).
  virtual void OnFailed(const absl::Status& status) = 0;
  // free_bytes grew after Reserve had denied.
  virtual void OnRoom() = 0;
  // LineOf says something else than before.
  virtual void OnLine(LineageId) {}
  // Whether the disk has been named a member of the chain since it was opened.
  virtual bool IsNamedIn(ChainId) const { return true; }
};

// A read of blocks of one chunk. The caller owns it and keeps it and its memory until OnDone.
class ReadOp {
 public:
  virtual ~ReadOp() = default;
  // OK also with kDamaged blocks; an error means that the store failed or was told to stop.
  virtual void OnDone(const absl::Status& status) = 0;

  ChunkKey chunk;
  std::shared_ptr<const model::LineView> line;  // as seen from `layer`
  LayerId layer;
  BlockRange blocks;
  bool include_pending = false;    // the newest version, not the newest committed (heads, 4.13)
  Version pending_up_to;           // without `include_pending`: these count as committed (5.13)
  std::span<BlockResult> results;  // blocks.count of them
  // blocks.count * kBlockBytes bytes, aligned; only kData blocks are filled. nullptr: none is read,
  // the index alone says what each block is.
  uint8_t* target = nullptr;

 private:
  friend class ChunkStoreImpl;
  void* state_ = nullptr;  // of the store while under way
};

// What a store has of a lineage's line.
struct KeptLine {
  LineVersion durable;      // this version would survive power loss now; 0: none
  LineVersion handed_over;  // all that this version removed is handed over or freed (4.8)
  uint64_t chunks_left = 0;
};

// What layers hold, counted chunk by chunk. Data blocks only.
struct LayerCount {
  uint64_t stored_blocks = 0;
  // That go if the layer is deleted: the next newer layer has an entry there, or there is none.
  uint64_t freed_blocks = 0;
};
struct LayerCounter {
  LineageId lineage;
  std::shared_ptr<const model::LineView> line;
  std::vector<ChainId> chains;  // whose chunks count; sorted
  ChunkIndex next;              // where to go on
  uint32_t next_block = 0;      // in that chunk
  bool waits = false;           // for the device: there is no use in going on at once
  bool at_end = false;
  std::map<LayerId, LayerCount> counts;
  // Instead of counting: which blocks have an entry in some layers (design 9.10).
  struct Marking {
    LayerId above, up_to;
    bool holes = false;  // count, too
    ChunkIndex end;
    uint64_t priority_min = 0;                // not 0: only a sample of the chunks (design 9.15)
    std::map<uint64_t, uint64_t> marks = {};  // a bit for each block, by strip of the volume
    struct Sampled {
      uint32_t blocks = 0;
      uint64_t priority = 0;
    };
    std::map<ChunkIndex, Sampled> sample = {};  // those of its chunks that have marks
  };
  std::optional<Marking> marking;
};

// One step of a scan for a resync (design 5.6): committed entries of one chunk, all layers, whose
// version is above `above`, from `cursor` on. Entries come with payload and Arrival::kCommitted. A
// block that is damaged here is in no entry but in `damaged`: whoever relies on the scan fetches it
// elsewhere, by exact version (4.12), and must not take the chunk for complete before.
class ScanOp {
 public:
  virtual ~ScanOp() = default;
  virtual void OnDone(const absl::Status& status) = 0;

  // The cursor of a block of the chunk. It is the same on every mirror.
  static uint64_t CursorAt(LayerId layer, uint32_t block);

  ChunkKey chunk;
  Version above;
  uint64_t cursor = 0;         // 0 begins; set to where to go on
  bool at_end = false;         // set by the store
  std::vector<Entry> entries;  // about kRequestBytesMax of payload at most
  struct Damaged {
    LayerId layer;
    uint32_t block = 0;  // of the chunk
    Version version;
  };
  std::vector<Damaged> damaged;

 private:
  friend class ChunkStoreImpl;
  void* state_ = nullptr;
};

// One step of a scrub (design 4.15): reads a MiB or so of what the disk holds, in the order in
// which it lies there. The caller owns it and keeps it until OnDone; one at a time.
class InspectOp {
 public:
  struct Flaw {
    ChainId chain;
    ChunkKey chunk;
    LayerId layer;
    uint32_t block = 0;  // of the chunk
    Version version;
    uint64_t location = 0;
    // Its bytes are right, but the record that says whose they are is not: it cannot be cleaned.
    bool is_readable = false;
    bool was_met = false;  // It was counted before, by a scrub or in StoreUsage::damage_met.
  };

  virtual ~InspectOp() = default;
  virtual void OnDone(const absl::Status& status) = 0;

  // Both 0 begins; set to where to go on, which holds in a later life too.
  uint32_t place = 0;
  uint64_t last_sequence = 0;  // of segments when it began: the log's newer ones are passed over
  bool is_short = false;       // it reads an eighth of that, if it is not a table
  bool only_drives = false;    // it only fails the store if its drive or journal reads nothing
  bool at_end = false;         // set by the store, as all below
  uint64_t live_bytes = 0;
  // Blocks that have to be written anew (AppendHeal).
  std::vector<Flaw> flaws;
  uint32_t mended = 0;  // superblocks and checkpoints that were damaged and are new now
  // Where on the device pages of the index were damaged: those that are new now, also if a lookup
  // has come upon them; and those that are lost, which ends it: the disk fails when it needs one.
  // A writable disk of format 3 fails at once instead, to be repaired (NeedsIndexRepair).
  std::vector<uint64_t> mended_pages, lost_pages;
};

// One step of defragmenting at rest (design 4.9): looks for fragmented ranges, or copies some. The
// caller owns it and keeps it until OnDone; one at a time.
class DefragmentOp {
 public:
  virtual ~DefragmentOp() = default;
  // Never from within the call, and not at all if the store fails or closes.
  virtual void OnDone() = 0;

  uint64_t copy_bytes_max = 0;  // rounded up to a range; 0: it only looks
  // Set by the store.
  uint64_t read_bytes = 0;  // a measure of its work
  uint64_t copied_bytes = 0;
  uint64_t written_bytes = 0;  // with the index, and the garbage collection that it has caused
  bool lacks_space = false;
};

class ChunkStore {
 public:
  struct Options {
    env::Device& device;
    env::Reactor& reactor;
    BufferPool& pool;
    env::LogSink& log;
    // Checkpoint when this much log has been written since the last one, in whatever lives; on a
    // rotating drive a quarter of it.
    uint64_t checkpoint_log_bytes = uint64_t{1} << 30;
    // The store's memory: this much, and kMemoryBytesPerTib for each TiB of the device (4.4).
    uint64_t budget_bytes = kBudgetBytesDefault;
    // Where Open says how far it is, 0 to 100; it must be there until Open has ended.
    uint32_t* opened_percent = nullptr;
    std::optional<IndexLimits> limits = std::nullopt;  // none: by the budget
    // Nobody will append: it cleans only as much as it needs to open.
    bool is_only_read = false;
    Repair repair = Repair::kNone;
    // If set, it sizes the page cache in place of `budget_bytes`.
    std::shared_ptr<SharedBudget> shared_budget = nullptr;
    env::Device* journal = nullptr;  // needed if StoreIdentity names one, else ignored
    // For tests: a move that needs no lookup makes one all the same, and aborts if they differ.
    bool checks_moves = false;
    // For tests that write little: it cleans whenever more segments are in use. 0: no such limit.
    uint32_t used_segments_max = 0;
    FragmentLimits fragments = {};
    // For tests: it aborts if a place is reused that the index, a durable checkpoint or a read
    // refers to. Opening then reads the whole index.
    bool checks_places = false;
  };

  // Reads the superblocks only: whose disk is it? kNotFound: not one of ours.
  static void Identify(env::Device& device, env::Reactor& reactor, BufferPool& pool,
                       absl::AnyInvocable<void(absl::StatusOr<StoreIdentity>)> done);

  // Recovers and opens; makes the new incarnation durable before it writes anything else. A disk of
  // an older format is changed to today's, and one that was enlarged gets its new room. Errors say
  // what is wrong and what to do (another cluster, damaged, newer format).
  static void Open(const Options& options, const ClusterUuid& cluster,
                   absl::AnyInvocable<void(absl::StatusOr<std::unique_ptr<ChunkStore>>)> done);

  // As a crash; Close first for a clean stop. The device must have forgotten the store's requests
  // by then (nothing may call back), and coroutines under way end without telling anybody.
  virtual ~ChunkStore() = default;

  virtual void SetEvents(StoreEvents* events) = 0;
  virtual const StoreIdentity& identity() const = 0;
  // A durable batch was found damaged at this life's recovery (4.2), or at an earlier one and some
  // chain that had records then has not been discarded since: ChainRecord::damaged.
  virtual bool damaged() const = 0;
  // What recovery found, by chain; the caller takes it once.
  virtual std::map<ChainId, ChainRecord> TakeChains() = 0;
  virtual StoreUsage usage() const = 0;
  // The chain's data blocks in all layers, without those that are not in the index yet.
  virtual uint64_t DataBlocksOf(ChainId) const { return 0; }
  virtual JournalUsage journal_usage() const { return {}; }
  virtual RepairReport repairs() const { return {}; }
  // The first ones, in key order.
  virtual std::vector<UncertainRange> Uncertain(size_t /*count_max*/) const { return {}; }
  // Changes the disk to format 3, beside I/O. Older programs cannot open it afterwards.
  virtual void UpgradeFormat() {}
  // The same with the flag for cells (design 4.22), which large writes use from then on.
  virtual void AllowCells() {}

  // Room (design 4.11). Reserve promises `bytes` of payload to later AppendEntry calls, or nothing.
  virtual bool Reserve(uint64_t bytes) = 0;
  // The same, whether there is room or not: for what gives as much back once it is committed, of
  // which no more than `loan_bytes` may be pending, and for a level-out, which always goes on.
  virtual void Overdraw(uint64_t bytes) = 0;
  virtual void Unreserve(uint64_t bytes) = 0;

  // Appends an entry; takes its payload's size from what is reserved (a hole has none). A
  // kCommitted entry is read from the end of the turn on, when its batch is sealed.
  virtual uint64_t AppendEntry(ChainId chain, Entry entry) = 0;
  // The same for blocks that the index has in this very version, and whose bytes were damaged: they
  // take the place of those, so they need no room.
  virtual uint64_t AppendHeal(ChainId chain, Entry entry) = 0;
  // The highest adopted epoch, with the config in its owner's encoding.
  virtual uint64_t AppendAdopt(ChainId chain, Epoch epoch, std::string config) = 0;
  // Drops the pending entries with versions in (above, (below, 0)) that stand before it, after
  // what is in flight to the device has arrived (5.3e, R14).
  virtual uint64_t AppendVoid(ChainId chain, Version above, Epoch below) = 0;
  virtual uint64_t AppendBase(ChainId chain, Version base) = 0;  // drops all chunk bases
  virtual uint64_t AppendChunkBase(ChainId chain, ChunkKey chunk, Version base) = 0;
  virtual uint64_t AppendCompleteUpTo(ChainId chain, Version complete_up_to) = 0;
  virtual uint64_t AppendMinGeneration(ChainId chain, VolumeId volume, ClientId client,
                                       Generation generation) = 0;
  virtual uint64_t AppendWindow(ChainId chain, const Session& session,
                                const RequestWindow& window) = 0;
  virtual uint64_t AppendEndSession(ChainId chain, const Session& session) = 0;
  // All content and state of the chain goes: base nothing (5.5g), or a former member (5.7).
  virtual uint64_t AppendDiscardChain(ChainId chain) = 0;
  // Splits the chains of a table (5.12), to which nothing may be appended meanwhile. `done` gets
  // all its chains once that is durable; never if the store fails or closes. Needs feature level 4.
  using OnSplit = absl::AnyInvocable<void(std::map<ChainId, ChainRecord>)>;
  virtual void Split(TableId, model::TableSplit, OnSplit /*done*/) {}  // NOLINT(*-value-param)
  // The tables that were split.
  virtual std::map<TableId, model::TableSplit> splits() const { return {}; }
  // Clears ChainRecord::damaged and keeps what is left of the chain (5.5e).
  virtual uint64_t AppendAcceptLoss(ChainId chain) = 0;
  // Forgets a lineage: all entries of all its layers are freed (volume delete, 4.8).
  virtual uint64_t AppendDropLineage(LineageId lineage) = 0;
  // Keeps a whole line, if it is newer than what is kept. What it has removed counts as handed over
  // from the seal on, however it stands in the index; when the line is durable it is moved there,
  // beside I/O, or freed (4.8).
  virtual uint64_t AppendLine(const model::Line& line) = 0;
  virtual KeptLine LineOf(LineageId lineage) const = 0;
  // Those kept, sealed ones only, with their views.
  virtual const std::map<LineageId, model::Line>& lines() const = 0;
  // Small values for the owner of the disk: the last map. Replaces what stood under the key.
  virtual uint64_t AppendNote(std::string key, std::string value) = 0;
  virtual std::optional<std::string> Note(const std::string& key) const = 0;

  // W: moves the chain's pending entries up to it to the index. Written with later records (5.3d).
  virtual void SetCommitted(ChainId chain, Version committed) = 0;
  // A W of the chain that would survive power loss now; lags behind what SetCommitted said.
  virtual Version DurableCommitted(ChainId chain) const = 0;

  virtual void Read(ReadOp* op) = 0;
  // From the first to the last of `blocks` of which the chunk has an entry, pending ones and those
  // of all layers included; none: an empty range. It may be more where only the device could tell.
  virtual BlockRange Extent(const ChunkKey& chunk, BlockRange blocks) const = 0;
  // Chunks of the chain whose highest committed version is above `above`, in key order.
  virtual std::vector<ChunkSize> ChunksAbove(ChainId chain, Version above) const = 0;
  virtual void Scan(ScanOp* op) = 0;
  virtual void Inspect(InspectOp* op) = 0;
  // Takes out of op->flaws those that have been healed, written over or freed.
  virtual void InspectAgain(InspectOp* op) = 0;
  virtual void Defragment(DefragmentOp*) {}
  // The first chunk from this key on, of whatever lineage.
  virtual std::optional<std::pair<ChunkKey, ChainId>> NextChunk(const ChunkKey& from) const = 0;
  // From this chunk up to the returned one, no layer of the lineage has data on this disk.
  virtual ChunkIndex SeekData(const ChunkKey& from) const { return from.chunk; }
  // From the index alone. Never from within the call.
  virtual void Summarize(ChainId chain, const ChunkKey& chunk,
                         absl::AnyInvocable<void(absl::StatusOr<ChunkSummary>)> done) = 0;
  // The next two look at committed entries. They call back in a later turn, or never if the store
  // fails or closes. The newest layer of the lineage in which the chain has an entry: 0 if there is
  // none, the highest id if that part of the index was lost.
  virtual void FindLastLayer(ChainId chain, LineageId lineage,
                             absl::AnyInvocable<void(LayerId)> done) = 0;
  // How many of these blocks have no data in this layer, so that writing them needs new space.
  virtual void CountNewBlocks(const Place& place, absl::AnyInvocable<void(uint32_t)> done) = 0;
  // Counts on, a piece that takes no longer than a few reads.
  virtual void CountLayers(LayerCounter* counter) const = 0;
  // The entries above `above` that are pending now, with payload, in version order (resync stream,
  // level-out fetch, resend after a broken link), whatever is committed before their payload has
  // been read back from the device, where that is needed.
  virtual void PendingAbove(ChainId chain, Version above,
                            absl::AnyInvocable<void(absl::StatusOr<std::vector<Entry>>)> done) = 0;

  // Its device does not answer any more: as after an error of it (4.3). kCancelled: it is taken
  // away on purpose.
  virtual void Fail(const absl::Status& why) = 0;

  // A clean stop: what was appended is durable, a witness batch and a checkpoint are written.
  virtual void Close(absl::AnyInvocable<void(absl::Status)> done) = 0;
};

}  // namespace storpool::chunkstore
