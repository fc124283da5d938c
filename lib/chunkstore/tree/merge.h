// Makes one run of several that are neighbours in time, a table at a time, and says which are due.
//
// Always holds: the new run has the keys before some key and the old ones those from it on; so the
// tree is whole between any two steps, a checkpoint may name it, and a merge that a crash has cut
// off leaves nothing to clean up.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "lib/base/buffer.h"
#include "lib/chunkstore/tree/run.h"

namespace storpool::chunkstore {

// The first of the runs that should be merged with all newer ones. The first `merging` are taken.
std::optional<size_t> DueMerge(std::span<const Run> runs, size_t merging);

class Merge {
 public:
  enum class Need : uint8_t {
    kNextTurn,
    kInput,   // the bytes of wanted_table(), by SetInput
    kOutput,  // the builder's table written, then Publish
    kEnd,     // nothing: call End
  };

  // Of runs[first] and all behind it. Tables of at least `kept_pages` that meet no other are taken
  // over as they are. Runs may be added behind meanwhile, and merged among themselves.
  Merge(std::vector<Run>& runs, size_t first, uint32_t kept_pages);

  // The runs before this one are not to be touched by others.
  size_t end() const { return output_ + 1 + inputs_.size(); }
  bool makes_oldest() const { return output_ == 0; }
  size_t inputs() const { return inputs_.size(); }

  // Goes on for at most *steps patches, and counts them down. Tables that no run has any more are
  // added to `dropped`, here and below.
  Need Step(TableBuilder& builder, uint32_t* steps, std::vector<TableRow>* dropped);
  const TableRow& wanted_table() const;
  // All its pages have passed CheckPage.
  void SetInput(Buffer table);
  void Publish(const TableRow& table, std::vector<TableRow>* dropped);
  void End(std::vector<TableRow>* dropped);

 private:
  static constexpr PatchKey kNoKey = PatchKey::Last(UINT64_MAX);
  struct Input {
    size_t tables_read = 0;  // of its run
    Buffer table;            // empty: the next one has not been read
    uint32_t page_number = 0;
    PatchPage page;
    uint32_t index = 0;
    PatchKey key;  // the next one; with no table, the lowest that it can be
  };

  Run& RunOf(size_t input) const { return runs_[output_ + 1 + input]; }
  void Settle(size_t input);
  bool MayKeep(size_t input) const;
  void Keep(size_t input, std::vector<TableRow>* dropped);
  void MergeKey(PatchKey key, TableBuilder& builder);
  void DropBefore(PatchKey key, std::vector<TableRow>* dropped);

  std::vector<Run>& runs_;
  const size_t output_;
  const uint32_t kept_pages_;
  std::vector<Input> inputs_;  // the oldest first
  size_t wanted_ = 0;
  PatchKey done_before_;
  Patch merged_;
};

}  // namespace storpool::chunkstore
