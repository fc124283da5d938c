#include "lib/sim/sector_history.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/check.h"

namespace storpool::sim {
namespace {

void EraseIf(auto& list, auto predicate) {
  list.erase(std::remove_if(list.begin(), list.end(), predicate), list.end());
}

}  // namespace

SectorHistory::Few<SectorHistory::Candidate>& SectorHistory::At(uint64_t sector) {
  const auto [it, is_new] = sectors_.try_emplace(sector);
  if (is_new) it->second.push_back({.stamp = 0, .began = 0, .ended = 0});
  return it->second;
}

SectorHistory::OpId SectorHistory::WriteBegan(uint64_t first_sector, uint64_t count, Stamp stamp) {
  const OpId id = order_++;
  writes_[id] = {first_sector, count, stamp, id};
  for (uint64_t s = first_sector; s < first_sector + count; ++s) {
    At(s).push_back({stamp, id, kOpen});
    for (auto& [read_id, read] : reads_) {
      if (s >= read.first && s < read.first + read.allowed.size()) {
        read.allowed[s - read.first].push_back({stamp, id});
      }
    }
  }
  return id;
}

void SectorHistory::WriteEnded(OpId id, bool ok) {
  const auto it = writes_.find(id);
  SP_CHECK(it != writes_.end());
  const Write write = it->second;
  writes_.erase(it);
  const Order now = order_++;
  for (uint64_t s = write.first; s < write.first + write.count; ++s) {
    Few<Candidate>& candidates = At(s);
    for (Candidate& c : candidates) {
      if (c.began == write.began) c.ended = now;
    }
    // It has happened, so what had ended before it began is gone. One that failed may have.
    if (ok) EraseIf(candidates, [&](const Candidate& c) { return c.ended < write.began; });
  }
}

void SectorHistory::SessionEnded() {
  while (!writes_.empty()) WriteEnded(writes_.begin()->first, false);
  reads_.clear();
}

SectorHistory::OpId SectorHistory::ReadBegan(uint64_t first_sector, uint64_t count) {
  const OpId id = order_++;
  Read& read = reads_[id];
  read.first = first_sector;
  read.began = id;
  read.allowed.reserve(count);
  for (uint64_t s = first_sector; s < first_sector + count; ++s) {
    Few<Allowed>& allowed = read.allowed.emplace_back();
    for (const Candidate& c : At(s)) allowed.push_back({c.stamp, c.began});
  }
  return id;
}

void SectorHistory::Narrow(Few<Candidate>& candidates, const Read& read, Stamp seen,
                           Order seen_began) {
  // The write that was seen was the content at some moment of the read: whatever had ended before
  // the read began, or before that write began, came before it.
  const Order before = std::max(read.began, seen_began);
  EraseIf(candidates, [&](const Candidate& c) { return c.stamp != seen && c.ended < before; });
  SP_CHECK(!candidates.empty());
}

absl::Status SectorHistory::ReadEnded(OpId id, const std::vector<Stamp>& stamps) {
  const auto it = reads_.find(id);
  SP_CHECK(it != reads_.end());
  const Read read = std::move(it->second);
  reads_.erase(it);
  SP_CHECK(stamps.size() == read.allowed.size());
  for (size_t i = 0; i < stamps.size(); ++i) {
    // In the order in which they began: the first one is the earliest that may have been seen.
    const Few<Allowed>& allowed = read.allowed[i];
    const auto seen = std::ranges::find(allowed, stamps[i], &Allowed::stamp);
    if (seen == allowed.end()) {
      const auto append_stamp = [](std::string* out, const Allowed& a) {
        absl::StrAppend(out, a.stamp);
      };
      return absl::DataLossError(absl::StrCat("sector ", read.first + i, " was read as stamp ",
                                              stamps[i], " but could only hold one of ",
                                              absl::StrJoin(allowed, ", ", append_stamp)));
    }
    Narrow(At(read.first + i), read, stamps[i], seen->began);
  }
  return absl::OkStatus();
}

void SectorHistory::ReadFailed(OpId id) { reads_.erase(id); }

}  // namespace storpool::sim
