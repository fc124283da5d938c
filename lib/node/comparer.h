// Compares a chunk of one disk with the other mirrors that serve its chain, by summaries of their
// indexes, and answers such questions of others (design 4.15).
//
// Always holds: a summary counts only if its mirror served one open epoch from its begin to its
// end, the same for both; a difference is told only when it has been seen each time in over a
// second.
#pragma once

#include <bitset>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "lib/env/reactor.h"
#include "lib/wire/messages.h"

namespace storpool::node {

class ChainTable;
class DiskHost;

// None: the disk does not serve an open epoch of the chain, or a split has given the chunk to
// another chain, whose mirrors may differ.
std::optional<Epoch> ServedEpoch(const DiskHost& disk, ChainId chain, const ChunkKey& chunk);

class Comparer {
 public:
  struct Outcome {
    ChainId chain;
    Epoch epoch;
    ChunkKey chunk;
    LineVersion line_version;
    Version committed;                                     // on this disk
    std::vector<DiskId> mirrors;                           // that were asked
    std::bitset<ChunkSummary::kParts> parts;               // that differ from any of them
    bool is_whole = true;                                  // every other mirror could be compared
    std::vector<std::pair<DiskId, uint32_t>> differences;  // with whom, from which block on
    Duration worked;                                       // without the pauses between tries
  };
  using Done = absl::AnyInvocable<void(const Outcome&)>;

  // All outlive it, and it outlives the disk's store.
  Comparer(env::Reactor& reactor, ChainTable& chains, DiskHost& disk);

  // One at a time. `done` never comes from within the call.
  void Compare(ChainId chain, const ChunkKey& chunk, Done done);
  void OnAsk(const wire::SummaryAsk& ask);
  void OnAnswer(const wire::SummaryAnswer& answer);
  // Nobody is called or answered any more.
  void Stop();

 private:
  void Summarize(const wire::SummaryAsk& ask, absl::AnyInvocable<void(ChunkSummary)> done);
  void Try();
  void Take(uint64_t number, DiskId from, const ChunkSummary& summary);
  void Judge();

  env::Reactor& reactor_;
  ChainTable& chains_;
  DiskHost& disk_;
  bool stopped_ = false;
  uint32_t answering_ = 0;
  // Of the comparison under way.
  wire::SummaryAsk ask_;  // its number counts the tries of all
  Done done_;
  uint32_t tries_ = 0;
  uint32_t seen_different_ = 0;  // in so many tries in a row
  Instant tried_at_;
  bool reaches_all_ = false;
  std::map<DiskId, std::optional<ChunkSummary>> summaries_;  // of this try, the own one too
  env::Timer try_, judge_;
};

}  // namespace storpool::node
