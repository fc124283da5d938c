#include "lib/chunkstore/tree/merge.h"

#include <algorithm>
#include <utility>

namespace storpool::chunkstore {
namespace {

constexpr size_t kTierRuns = 8;
constexpr size_t kRunsMax = 32;
// The filters of so much weight take 32 MiB: up to here the oldest run is written less often.
constexpr uint64_t kCheapWeight = uint64_t{16} << 20;

}  // namespace

// All, when the newer runs weigh a sixteenth of the oldest: each entry is then written 17 times
// more. Else eight or more of about one size, which keeps their number at some dozens.
std::optional<size_t> DueMerge(std::span<const Run> runs, size_t merging) {
  std::optional<size_t> tier;
  uint64_t newer = 0;
  for (size_t first = runs.size(); first-- > merging;) {
    const uint64_t weight = runs[first].weight;
    if (first == 0 && newer > std::max(weight / 16, std::min(weight / 2, kCheapWeight))) return 0;
    const size_t count = runs.size() - first;
    if (count >= kTierRuns && (weight <= newer / 5 || (!tier && runs.size() > kRunsMax))) {
      tier = first;
    }
    newer += weight;
  }
  return tier;
}

Merge::Merge(std::vector<Run>& runs, size_t first, uint32_t kept_pages)
    : runs_(runs), output_(first), kept_pages_(kept_pages), inputs_(runs.size() - first) {
  runs_.emplace(runs_.begin() + static_cast<ptrdiff_t>(first));
  for (size_t i = 0; i < inputs_.size(); ++i) Settle(i);
}

// Goes on to the next page and the next table where one is at its end, and past what does not
// count: what the run has lost to a former merge, and what is out of order on a damaged disk.
void Merge::Settle(size_t input) {
  Input& in = inputs_[input];
  const Run& run = RunOf(input);
  const PatchKey from = std::max(run.from, done_before_);
  while (!in.table.empty()) {
    if (in.index < in.page.size()) {
      in.key = in.page.KeyAt(in.index);
      if (in.key >= from) return;
      in.index = in.page.LowerBound(from);
    } else if (size_t{++in.page_number} * kPageBytes < in.table.size()) {
      in.page = PatchPage(in.table.data() + size_t{in.page_number} * kPageBytes);
      in.index = 0;
    } else {
      in.table = Buffer();
    }
  }
  const bool more = in.tables_read < run.tables.size();
  in.key = more ? std::max(FirstKeyOf(run.tables[in.tables_read]), from) : kNoKey;
}

const TableRow& Merge::wanted_table() const {
  return RunOf(wanted_).tables[inputs_[wanted_].tables_read];
}

void Merge::SetInput(Buffer table) {
  Input& in = inputs_[wanted_];
  ++in.tables_read;
  in.table = std::move(table);
  in.page_number = 0;
  in.page = {};
  in.index = 0;
  Settle(wanted_);
}

Merge::Need Merge::Step(TableBuilder& builder, uint32_t* steps, std::vector<TableRow>* dropped) {
  for (; *steps > 0; --*steps) {
    PatchKey key = kNoKey;
    for (const Input& in : inputs_) key = std::min(key, in.key);
    if (key == kNoKey) return builder.empty() ? Need::kEnd : Need::kOutput;
    if (!builder.HasRoom()) return Need::kOutput;
    const auto unread = std::ranges::find_if(
        inputs_, [key](const Input& in) { return in.table.empty() && in.key == key; });
    if (unread == inputs_.end()) {
      MergeKey(key, builder);
      continue;
    }
    wanted_ = static_cast<size_t>(unread - inputs_.begin());
    if (!MayKeep(wanted_)) return Need::kInput;
    if (!builder.empty()) return Need::kOutput;
    Keep(wanted_, dropped);
  }
  return Need::kNextTurn;
}

bool Merge::MayKeep(size_t input) const {
  const TableRow& table = RunOf(input).tables[inputs_[input].tables_read];
  if (table.pages < kept_pages_ || FirstKeyOf(table) != inputs_[input].key) return false;
  return std::ranges::all_of(inputs_, [&](const Input& other) {
    return &other == &inputs_[input] || other.key > LastKeyOf(table);
  });
}

void Merge::Keep(size_t input, std::vector<TableRow>* dropped) {
  DropBefore(inputs_[input].key, dropped);
  Publish(RunOf(input).Pop(), dropped);
  Settle(input);
}

// With nothing older below it a patch that only takes away has done its work.
void Merge::MergeKey(PatchKey key, TableBuilder& builder) {
  done_before_ = key.Next();
  const auto has_key = [key](const Input& in) { return in.key == key; };
  const bool alone = std::ranges::count_if(inputs_, has_key) == 1;
  merged_.Begin(key);
  for (size_t i = inputs_.size(); i-- > 0;) {
    Input& in = inputs_[i];
    if (!has_key(in)) continue;
    const PackedPatch patch = in.page.At(in.index++);
    if (!alone) {
      merged_.Underlay(patch, kAllBlocks);
    } else if (patch.mask != 0 || !makes_oldest()) {
      builder.Add(patch);
    }
    Settle(i);
  }
  if (!alone && (merged_.mask != 0 || !makes_oldest())) builder.Add(merged_);
}

void Merge::Publish(const TableRow& table, std::vector<TableRow>* dropped) {
  runs_[output_].Push(table);
  DropBefore(LastKeyOf(table).Next(), dropped);
}

void Merge::DropBefore(PatchKey key, std::vector<TableRow>* dropped) {
  for (size_t i = 0; i < inputs_.size(); ++i) {
    Run& run = RunOf(i);
    run.from = std::max(run.from, key);
    for (; inputs_[i].tables_read > 0 && LastKeyOf(run.tables.front()) < key;
         --inputs_[i].tables_read) {
      dropped->push_back(run.Pop());
    }
  }
}

void Merge::End(std::vector<TableRow>* dropped) {
  DropBefore(kNoKey, dropped);
  const size_t first = runs_[output_].tables.empty() ? output_ : output_ + 1;
  runs_.erase(runs_.begin() + static_cast<ptrdiff_t>(first),
              runs_.begin() + static_cast<ptrdiff_t>(end()));
}

}  // namespace storpool::chunkstore
