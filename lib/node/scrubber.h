// The scrub of one disk (design 4.15): has the store inspect itself step by step, rests in between,
// has chains heal what is found, then has its chunks compared with their other mirrors, and keeps
// how far it is in a note of the disk.
//
// Always holds: while clients use any disk of the node it works a sixteenth of the time at most; a
// block counts as healed only when the store says that it is no more where it was damaged.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "lib/chunkstore/chunk_store.h"
#include "lib/env/reactor.h"
#include "lib/node/chain_host.h"
#include "lib/node/comparer.h"
#include "lib/node/services.h"
#include "lib/node/voter.h"
#include "storpool/v1/control.pb.h"

namespace storpool::node {

class Scrubber : private chunkstore::InspectOp {
 public:
  // One begins by itself `every` so long; zero: never. Between scrubs, the drives are read
  // `check_every` so long, so that one that has died is noticed without requests. All outlive it.
  Scrubber(Services& services, const ChainContext& context, DiskHost& disk, Duration every,
           Duration check_every);

  void OnOrder(const ScrubOrder& order);
  // So much of the journal has reached the disk as zeroes. If that is news, a scrub starts.
  void OnJournalLoss(uint64_t unreadable_bytes);
  // The same for StoreUsage::damage_found, unless scrubs are paused.
  void OnDamageFound(uint64_t count);
  // A request has failed on this block, which is then listed like one that a scrub cannot repair.
  void OnLostBlock(const chunkstore::InspectOp::Flaw& flaw);
  void Report(DiskRoom& room) const;
  // Counts the damage that the store has met outside scrubs, and raises an alarm for it.
  void CountDamageMet();
  uint64_t found_ever() const;
  Comparer& comparer() { return comparer_; }
  Voter& voter() { return voter_; }
  // Compares a chunk out of turn and repairs it: from `source`, or else by majority (4.16).
  void Resolve(ChainId chain, const ChunkKey& chunk, std::optional<DiskId> source = std::nullopt);
  // Before the store is closed.
  void Stop();

 private:
  enum class Job : uint8_t { kNone, kInspect, kAwaitHeals, kWatchLost, kCompare, kCheckDrives };
  struct Suspect {
    ChainId chain;
    std::optional<DiskId> source;
  };

  void OnTime();
  void OnDone(const absl::Status& status) override;
  void OnLostWatched();
  void OnInspected();
  void OnHealsAwaited();
  void Repair(const ScrubOrder& order);
  void CompareNext();
  void OnCompared(const Comparer::Outcome& outcome);
  void ResolveNext();
  void OnResolved(const Comparer::Outcome& outcome, uint64_t replaced_blocks);
  void ListDifferences(const Comparer::Outcome& outcome);
  // `known`: so many of them are in the total already.
  void Count(uint64_t found, uint64_t known = 0);
  void GoOn();
  void Begin();
  void End();
  void StartUnasked();
  void AskForHeals();
  void AwaitWork(Instant now);
  void NoteMoreLost();
  void AddLost(const Flaw& flaw);
  bool IsDue() const;
  Duration Rest();
  void Load();
  void Save();
  int64_t WallSeconds() const { return services_.reactor.clock().WallSeconds(); }

  Services& services_;
  const ChainContext& context_;
  DiskHost& disk_;
  const Duration every_, check_every_;
  Comparer comparer_;
  Voter voter_;
  std::map<ChunkKey, Suspect> to_resolve_;
  KeptScrub kept_;  // but for `lost`
  std::vector<Flaw> lost_;
  std::vector<Flaw> met_lost_;  // by requests; they join lost_ between two jobs
  uint64_t order_ = 0;
  uint64_t journal_loss_bytes_ = 0;  // that a scrub has been started for
  uint64_t damage_found_ = 0;        // likewise
  uint64_t damage_told_ = 0;         // in an alarm, while scrubs were paused
  uint64_t damage_met_ = 0;          // that is in the total
  Job job_ = Job::kNone;
  bool stopped_ = false;
  bool has_overflowed_ = true;  // lost_, since the scrub began; unknown after a restart
  uint64_t unhealed_ = 0;       // of the step, as far as they are counted
  Duration heal_patience_;
  Instant step_began_;
  Duration step_took_;
  uint64_t client_requests_ = 0;  // when the last step ended
  Instant saved_at_;
  Instant lost_watched_at_, checked_at_;
  env::Timer timer_;
};

}  // namespace storpool::node
