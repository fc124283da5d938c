// A volume as this client uses it: a block device whose requests go to the chains of its chunks
// (design 9.1), in one session at a time (5.8).
//
// Invariant: a request ends by an answer of its chain, or with the session; never because time has
// passed: it might land later, and an error makes a file system read-only. What a caller is told is
// true: a completed write is on every serving mirror, bytes read have matched their checksums.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/btree_map.h"
#include "lib/base/latencies.h"
#include "lib/block/block_device.h"
#include "lib/client/volume/ancestry.h"
#include "lib/client/volume/base_fill.h"
#include "lib/client/volume/chain_session.h"
#include "lib/client/volume/held_grants.h"
#include "lib/client/volume/mirrors.h"
#include "lib/client/volume/node_connections.h"
#include "lib/client/volume/parent_read.h"
#include "lib/client/volume/read_result.h"
#include "lib/client/volume/request.h"
#include "lib/client/volume/turns.h"
#include "lib/directory/directory.h"
#include "lib/env/log_sink.h"
#include "lib/env/reactor.h"

namespace storpool::client {

// Of the calls that have ended since the last heartbeat.
struct LongestCall {
  Duration took;
  VolumeId volume;
  bool is_write = false;
};

// What all volumes of a client share. All outlive the volumes.
struct VolumeContext {
  env::Reactor& reactor;
  const directory::Directory& directory;
  NodeConnections& connections;
  BufferPool& pool;
  Pool<Call>& calls;
  Pool<Request>& requests;
  Pool<ParentRead>& parent_reads;
  Pool<BaseFill>& fills;
  ReadIds& read_ids;
  Turns& turns;
  Mirrors& mirrors;
  env::LogSink& log;
  const HeldGrants* grants = nullptr;  // of a restricted host
  LongestCall longest = {};
};

// What a volume is while one session lasts.
struct VolumeIdentity {
  Session session;
  std::string name;
  std::string global_id;
  LineageId lineage;
  bool read_only = false;
  LayerId snapshot;  // the layer that is read; LayerId(): a volume, the newest
  LayerId layer;     // that is written until Hold says otherwise; LayerId(): the newest
  // Of a fill for a cancelled move: the ancestor that stays (9.14).
  LineageId base;
  std::optional<MergeBase> merge;  // of a fill that merges parents (9.15)
  // S2: nothing is sent to these chains in a lower epoch.
  absl::btree_map<ChainId, Epoch> floors;
  uint32_t position = 0;          // among the attachments of this client
  uint32_t first_generation = 0;  // of its attachment
};

// How a session went on in the layer of a snapshot.
struct HoldEnd {
  bool held = false;     // from OnHeld until its Release, without a time-out
  bool drained = false;  // nothing is out to an older layer; said once more when that becomes true
  Duration pause = {};   // for so long new writes waited

  bool operator==(const HoldEnd&) const = default;
};

class VolumeEvents {
 public:
  virtual ~VolumeEvents() = default;
  // A member has another line of this lineage, or it is not known here: fetch it from metadata.
  virtual void OnLineNeeded(LineageId lineage) = 0;
  // Of snapshot `id`: nothing is out to the layer before the new one, and nothing is sent.
  virtual void OnHeld(const Session& session, uint64_t id) = 0;
  // The session writes the new layer.
  virtual void OnReleased(const Session& session, uint64_t id, const HoldEnd& end) = 0;
};

class Volume final : public block::BlockDevice,
                     private LaneOwner,
                     private TurnTaker,
                     private env::PhaseHook {
 public:
  // The directory knows the line of `identity.lineage`, those of its foreign parents, their tables.
  Volume(VolumeContext& context, VolumeIdentity identity, VolumeEvents& events);
  ~Volume() override;

  // block::BlockDevice. Unaligned edges (512 bytes) are whole blocks on the way: reads fetch them,
  // writes leave the merge to the head. A volume that has ended answers everything with its reason.
  block::BlockDeviceInfo info() const override;
  void Start(block::BlockIo* io) override;
  BufferPool& pool() override { return context_.pool; }

  const std::string& name() const { return identity_.name; }
  // The same volume, called otherwise from now on.
  void set_name(std::string name) { identity_.name = std::move(name); }
  // Every node knows CompareRequest from now on.
  void set_compares() { compares_ = true; }
  // Every node answers seeks from now on.
  void set_seeks() { may_seek_ = true; }
  // Every node knows WriteClaim from now on.
  void set_claims() { claims_ = true; }
  // Writes wait while their chain has fewer mirrors (6.11).
  void SetMinCopies(uint32_t min_copies);
  // The other clients whose writes can still take effect (9.13).
  const std::vector<ClientId>& other_writers() const { return other_writers_; }
  void set_other_writers(std::vector<ClientId> writers) { other_writers_ = std::move(writers); }
  // Until then no other client can be granted a session that writes, so reads may be direct (5.13).
  void SetSoleWriterUntil(Instant until);
  // A former writer may still write these chains in a lower epoch.
  void set_seed_floors(absl::btree_map<ChainId, Epoch> floors) { seed_floors_ = std::move(floors); }
  uint64_t direct_reads() const { return direct_reads_; }
  // Of its callers, in this session.
  const Traffic& traffic() const { return traffic_; }
  const std::string& global_id() const { return identity_.global_id; }
  uint32_t position() const { return identity_.position; }
  uint32_t first_generation() const { return identity_.first_generation; }
  const Session& session() const { return identity_.session; }
  LineageId lineage() const { return identity_.lineage; }
  // What foreign parents may have of it; 0 without one.
  uint64_t parent_bytes() const;
  LayerId snapshot() const { return identity_.snapshot; }  // LayerId(): it is a volume
  // Requests are under way, or were ended and not yet told.
  bool busy() const;
  // OK while the session lasts.
  const absl::Status& ended() const { return ended_; }
  // Copies what the lineage lacks of `part`, whole blocks, from its foreign parents: their data,
  // or with a base whatever differs from that. Block status then reports data wherever the base or
  // a nearer ancestor has some.
  void Fill(const Part& part, FillPieceEvents* owner);

  // A snapshot of this volume begins (9.3): new writes wait, and go to `layer` after Release or
  // after the time-out. Safe to repeat.
  void Hold(uint64_t id, LayerId layer, Duration timeout);
  void Release(uint64_t id);
  // The snapshot that writes wait for, and whether OnHeld was called; 0: none.
  uint64_t held_for() const { return hold_id_; }
  bool held() const { return hold_id_ != 0 && hold_said_; }

  // The move that metadata is making, or 0 (9.14). New requests wait; OnHeld tells when the others
  // have ended. Safe to repeat.
  void SetMove(uint64_t id);
  // The move for which OnHeld was called, until it resumes; else 0.
  uint64_t paused_for() const { return pause_state_ == PauseState::kPaused ? move_id_ : 0; }
  // Resumes a paused volume in another session, and perhaps lineage, whose lines are known.
  void ContinueAs(VolumeIdentity identity);

  // Ends the session here: all requests fail with `reason`, which is not OK.
  void End(const absl::Status& reason);

  // What the client gets and passes on.
  void OnWriteAnswer(const wire::WriteAnswer& answer);
  void OnReadAnswer(Request* request, const wire::ReadAnswer& answer);
  void OnLateRead(Request* read);  // a direct one
  void OnTables();                 // first of all: some table may have been split
  void OnChain(ChainId chain);
  void OnMap();  // disks have other addresses, or the line has changed
  // Whether newer lines of these lineages, which are sorted, can concern it.
  bool Reads(const std::vector<LineageId>& lineages) const;
  void OnConnectionReady(const NodeConnection& connection);
  void OnConnectionLost(const NodeConnection& connection, bool was_ready);
  void OnTick();

 private:
  // The chains of a table, by index; made when first used. The first table is the volume's own.
  struct TableChains {
    TableId table;
    std::vector<std::unique_ptr<ChainSession>> chains;
  };

  // LaneOwner
  void Transmit(Request& request) override;
  bool SendDirect(Request& read) override;
  void Forget(Request& request) override;
  uint32_t min_copies() const override { return min_copies_; }
  // TurnTaker
  void OnTurn(Call* call) override;
  // env::PhaseHook: completes what needs no chain.
  void OnPhase(env::Phase phase) override;

  absl::Status Check(const block::BlockIo& io) const;
  ChainSession& SessionOf(size_t level, ChunkIndex chunk);
  ChainSession& SessionAt(TableChains& table, uint16_t index);
  ChainSession* FindSession(ChainId chain);
  void EachChain(const auto& fn) {
    for (const TableChains& table : tables_) {
      for (const auto& chain : table.chains) {
        if (chain != nullptr) fn(*chain);
      }
    }
  }
  const Ancestor& own() const { return lines_.lines.front(); }
  bool has_parents() const { return own().has_parent; }
  bool HasRequests() const;
  void BeginSession();
  void Admit(Call* call);
  Ancestry KnownAncestry() const;
  void TakeLines();
  void TakeWriteLayer();
  void AskForLines();
  void AddParts(Call* call, RequestKind kind, uint64_t size_bytes);
  void CompleteSoon(Call* call, absl::Status status);
  void FinishPart(Request* request, const absl::Status& status);
  void Finish(Call* call);
  void Count(const Call& call);
  void EndPart(Request* request, const absl::Status& status);
  // Copies what was read to the caller. Nothing if the read was sent again.
  std::optional<absl::Status> TakeRead(Request* request, const wire::ReadAnswer& answer);
  std::optional<absl::Status> BadAnswer(Request* request, const absl::Status& bad);
  wire::ReadRequest ReadRequestOf(const Request& read) const;
  // Of the lineage at this level of `lines_`. False: no request for it may be sent yet.
  bool ShowGrant(size_t level, NodeConnection& to) const;
  ReadSink SinkOf(const Request& request) const;
  // What an answer that is not kOk means: an error, or nothing if the request stays and is sent
  // again. May end the session, and with it the request.
  std::optional<absl::Status> TakeRefusal(Request* request, wire::Result result);
  void SendHint(const Request& request);

  // Direct reads (volume_direct.cc).
  void ResetSeeds();
  bool MayReadDirectly(const Request& read) const;
  // False: the read has been sent to the tail instead.
  bool TakeDirectAnswer(Request* read, const wire::ReadAnswer& answer);
  void TakeSeed(const Request& read);
  void ChooseMirrorAgain(Request* read);

  // Block status (volume_status.cc).
  void StartStatus(Call* call);
  bool StartSeeks(Call* call);
  void OnSeekAnswer(Request* request, const wire::ReadAnswer& answer);
  void EndSeek(Request* request, uint64_t next_data_bytes);
  void CancelSeeks();
  static void FillExtents(Call& call);

  // Compare and write (volume_compare.cc).
  absl::Status CheckCompare(const block::BlockIo& io) const;
  static void SendCompare(const Request& request, wire::WriteRequest write);
  void GoOnComparing(Call* call);

  // Foreign parents (volume_parents.cc).
  bool NothingHere(ChunkIndex chunk) const;
  void NoteHere(ChunkIndex chunk, bool nothing);
  ParentRead& ParentsOf(Request* own);
  void AskParents(ParentRead& read);
  void AskParent(ParentRead& read, size_t level);
  bool TakeRunByRun(ParentRead& read);
  void OnParentAnswer(Request* request, const wire::ReadAnswer& answer);
  void UseParents(ParentRead& read);
  void TakeAnswer(ParentRead& read, const ParentStep& step, size_t level);
  bool UseParent(ParentRead& read, const ParentStep& step, size_t level);
  size_t BaseLevel() const;
  void DropSteps(ParentRead& read);
  void DropAllSteps();
  void EndParents(Request* own);
  void RestartParentRead(ParentRead* read);
  void RestartParentReads();

  // Snapshots (volume_hold.cc).
  void CheckDrained();
  bool Drained() const;
  void GoOn(bool held);

  // Moves (volume_move.cc).
  enum class PauseState : uint8_t { kNone, kDraining, kPaused };
  void CheckPaused();
  void Resume();

  // Fills (volume_fill.cc).
  void FillBaseOf(Request* write);
  void StartBase(BaseFill* fill, bool ask_own);
  void OnBaseRead(BaseFill* fill, const absl::Status& status);
  void TurnToBase(ParentRead& read);
  void SendFills(BaseFill* fill);
  Request* NewFill(BaseFill* fill, BlockRange run, bool has_data);
  void OnFillPart(BaseFill* fill, const absl::Status& status);
  void FinishFill(BaseFill* fill);
  void EndFillsWithoutParents();

  absl::Status Failed(const Request& request, absl::StatusCode code, std::string_view why) const;

  VolumeContext& context_;
  VolumeIdentity identity_;
  VolumeEvents& events_;
  absl::Status ended_;
  bool compares_ = false;
  bool may_seek_ = false;
  bool claims_ = false;
  std::vector<Request*> seeks_;  // in flight
  uint32_t min_copies_ = 0;
  std::vector<ClientId> other_writers_;
  Instant sole_writer_until_;
  uint64_t seeds_above_ = 0;  // Reads with lower ids were sent before the last reset.
  absl::btree_map<ChainId, Epoch> seed_floors_;
  uint64_t direct_reads_ = 0;
  Traffic traffic_;
  Ancestry lines_;
  LayerId write_layer_;
  std::vector<TableChains> tables_;
  uint64_t hold_id_ = 0;    // writes wait for this snapshot
  bool hold_said_ = false;  // nothing was out any more
  LayerId hold_layer_;      // that is written afterwards
  Instant hold_since_;
  Duration pause_;             // of the last hold
  uint64_t undrained_id_ = 0;  // the last snapshot that timed out, while older copies are out
  env::Timer hold_timer_;
  uint64_t move_id_ = 0;
  PauseState pause_state_ = PauseState::kNone;
  List<Call> paused_calls_;
  env::Timer pause_timer_;
  List<Call> soon_;  // to be completed without any chain
  List<ParentRead> parent_reads_;
  uint64_t chain_changes_ = 0;          // counts the new configs of all chains
  std::vector<uint64_t> nothing_here_;  // a bit for each chunk; empty without foreign parents
};

}  // namespace storpool::client
