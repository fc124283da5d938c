#include "lib/node/voter.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/chunkstore/saved_blocks.h"
#include "lib/model/cluster_level.h"
#include "lib/node/chain_table.h"
#include "lib/node/disk_host.h"
#include "storpool/v1/control.pb.h"

namespace storpool::node {
namespace {

using chunkstore::ScanOp;

constexpr Duration kVoteTimeout = Duration::Seconds(10);
// Each holds up to 1 MiB.
constexpr size_t kVoteScansMax = 16;

uint64_t EndCursor(const ScanOp& scan) { return scan.at_end ? UINT64_MAX : scan.cursor; }

bool HaveSameContent(const Entry& a, const Entry& b) {
  return a.version == b.version && a.kind == b.kind &&
         (a.kind != EntryKind::kData || std::ranges::equal(a.payload.span(), b.payload.span()));
}

}  // namespace

Voter::Voter(Services& services, const ChainContext& context, DiskHost& disk)
    : services_(services),
      context_(context),
      disk_(disk),
      request_(uint64_t{disk.own().incarnation.value()} << 32),
      finish_(services.reactor, [this] { Finish(); }) {
  for (uint64_t i = 0; i < chunkstore::kSavedBlocksMax; ++i) {
    const std::optional<std::string> note = disk.store().Note(chunkstore::SavedBlockNote(i));
    if (SavedBlock saved; note && saved.ParseFromString(*note)) {
      saved_ever_ = std::max(saved_ever_, saved.number() + 1);
    }
  }
}

void Voter::Stop() {
  stopped_ = true;
  finish_.Stop();
}

void Voter::Scan::OnDone(const absl::Status& status) {
  if (status.ok()) then(*this);
  entries.clear();
  then = nullptr;
}

void Voter::StartScan(const ChunkKey& chunk, uint64_t cursor,
                      absl::AnyInvocable<void(ScanOp&)> then) {
  scans_.remove_if([](const Scan& scan) { return scan.then == nullptr; });
  if (stopped_ || disk_.failed() || scans_.size() == kVoteScansMax) return;
  Scan& scan = scans_.emplace_back();
  scan.chunk = chunk;
  scan.cursor = cursor;
  scan.then = std::move(then);
  disk_.store().Scan(&scan);
}

LineVersion Voter::LineVersionOf(const ChunkKey& chunk) const {
  const auto& lines = disk_.store().lines();
  const auto line = lines.find(chunk.lineage);
  return line == lines.end() ? LineVersion() : line->second.version;
}

wire::Common Voter::CommonTo(DiskId mirror, const Comparer::Outcome& compared) const {
  wire::Common common;
  common.chain = compared.chain;
  common.epoch = compared.epoch;
  common.from = disk_.id();
  common.to = mirror;
  return common;
}

void Voter::NotifyMirrors(const Comparer::Outcome& compared) {
  if (services_.cluster_level < model::kRecoveryLevel) return;
  for (const DiskId mirror : compared.mirrors) {
    if (!context_.chains.Takes(mirror, wire::FrameType::kVoteNotice)) continue;
    context_.chains.Send(mirror, wire::VoteNotice{CommonTo(mirror, compared), compared.chunk});
  }
}

void Voter::OnAsk(const wire::VoteAsk& ask) {
  StartScan(ask.chunk, ask.cursor, [this, ask](ScanOp& scan) { Answer(ask, scan); });
}

void Voter::Answer(const wire::VoteAsk& ask, ScanOp& scan) {
  if (stopped_ || ServedEpoch(disk_, ask.common.chain, ask.chunk) != ask.common.epoch ||
      !context_.chains.Takes(ask.common.from, wire::FrameType::kVoteAnswer)) {
    return;
  }
  wire::VoteAnswer answer{ask.common, ask.number, LineVersionOf(ask.chunk), EndCursor(scan), 0, {}};
  std::swap(answer.common.from, answer.common.to);
  const OriginalVersions& originals = disk_.Find(ask.common.chain)->originals();
  for (Entry& entry : scan.entries) {
    if (answer.entries.size() == wire::kRepairEntriesMax) {
      answer.end_cursor = ScanOp::CursorAt(entry.place.layer, entry.place.blocks.first);
      break;
    }
    if (originals.Contains(entry.version)) answer.originals |= uint64_t{1} << answer.entries.size();
    answer.entries.push_back(std::move(entry));
  }
  context_.chains.Send(ask.common.from, std::move(answer));
}

void Voter::Repair(const Comparer::Outcome& compared, std::optional<DiskId> source, Done done) {
  compared_ = compared;
  by_operator_ = source.has_value();
  done_ = std::move(done);
  replaced_ = 0;
  obstacle_ = nullptr;
  for (const auto& [mirror, block] : compared.differences) {
    if (mirror == source.value_or(mirror)) answers_[mirror] = std::nullopt;
  }
  const bool can_decide = services_.cluster_level >= model::kRecoveryLevel &&
                          answers_.size() == (by_operator_ ? 1u : 2u);
  AskFrom(can_decide ? 0 : UINT64_MAX);
}

// Skips the parts of the chunk in which the mirrors are equal.
void Voter::AskFrom(uint64_t cursor) {
  const auto begin_of = [](uint32_t part) {
    return ScanOp::CursorAt(LayerId(), part * ChunkSummary::kPartBlocks);
  };
  uint32_t part = 0;
  while (part < ChunkSummary::kParts && (!compared_.parts[part] || begin_of(part + 1) <= cursor)) {
    ++part;
  }
  ++request_;
  if (part == ChunkSummary::kParts) return finish_.StartIn(Duration());
  cursor_ = std::max(cursor, begin_of(part));
  finish_.StartIn(kVoteTimeout);
  for (auto& [mirror, answer] : answers_) {
    answer.reset();
    if (!context_.chains.Takes(mirror, wire::FrameType::kVoteAsk)) continue;
    context_.chains.Send(
        mirror, wire::VoteAsk{CommonTo(mirror, compared_), request_, compared_.chunk, cursor_});
  }
}

void Voter::OnAnswer(wire::VoteAnswer&& answer) {
  const auto slot = answers_.find(answer.common.from);
  if (stopped_ || answer.number != request_ || slot == answers_.end()) return;
  // Under another line, the same block may belong to another layer.
  if (answer.line_version != compared_.line_version || answer.end_cursor <= cursor_) {
    return AskFrom(UINT64_MAX);
  }
  slot->second = std::move(answer);
  if (std::ranges::any_of(answers_, [](const auto& one) { return !one.second; })) return;
  StartScan(compared_.chunk, cursor_, [this, request = request_](const ScanOp& scan) {
    if (!stopped_ && request == request_) Decide(scan);
  });
}

void Voter::AddBlocks(const Entry& entry, Blocks& blocks) const {
  for (uint32_t i = 0; i < entry.place.blocks.count; ++i) {
    const uint32_t block = entry.place.blocks.first + i;
    if (!compared_.parts[block / ChunkSummary::kPartBlocks]) continue;
    Entry& one = blocks[ScanOp::CursorAt(entry.place.layer, block)];
    one.place = {compared_.chunk.lineage, compared_.chunk.chunk, entry.place.layer, {block, 1}};
    one.version = entry.version;
    one.kind = entry.kind;
    one.arrival = Arrival::kCommitted;
    if (entry.kind != EntryKind::kData) continue;
    one.payload = entry.payload.Slice(size_t{i} * kBlockBytes, kBlockBytes);
    one.checksums = Checksums(1, services_.pool);
    one.checksums.span()[0] = entry.checksums[i];
  }
}

// The blocks on which all mirrors that were asked agree. Versions above the committed one of the
// comparison are writes that may not have reached this disk's index yet.
Voter::Blocks Voter::Winners() const {
  Blocks winners;
  bool is_first = true;
  for (const auto& [mirror, answer] : answers_) {
    Blocks votes;
    for (size_t i = 0; answer && i < answer->entries.size(); ++i) {
      const Entry& entry = answer->entries[i];
      const bool counts = by_operator_ || (answer->originals >> i & 1) != 0;
      if (counts && entry.version <= compared_.committed) AddBlocks(entry, votes);
    }
    if (!std::exchange(is_first, false)) {
      std::erase_if(votes, [&](const auto& vote) {
        const auto other = winners.find(vote.first);
        return other == winners.end() || !HaveSameContent(vote.second, other->second);
      });
    }
    winners = std::move(votes);
  }
  return winners;
}

void Voter::Decide(const ScanOp& scan) {
  if (ServedEpoch(disk_, compared_.chain, compared_.chunk) != compared_.epoch ||
      LineVersionOf(compared_.chunk) != compared_.line_version) {
    return AskFrom(UINT64_MAX);
  }
  uint64_t end = EndCursor(scan);
  for (const auto& [mirror, answer] : answers_) {
    if (answer) end = std::min(end, answer->end_cursor);
  }
  Blocks own, winners = Winners();
  for (const Entry& entry : scan.entries) AddBlocks(entry, own);
  // The scrub repairs unreadable blocks by their version (4.12).
  for (const auto& bad : scan.damaged) winners.erase(ScanOp::CursorAt(bad.layer, bad.block));
  for (auto& [cursor, winner] : winners) {
    if (cursor < cursor_ || cursor >= end) continue;
    const auto found = own.find(cursor);
    Replace(found == own.end() ? nullptr : &found->second, std::move(winner));
  }
  AskFrom(end);
}

void Voter::Replace(const Entry* own, Entry winner) {
  const bool has_data = own != nullptr && own->kind == EntryKind::kData;
  if (!has_data && winner.kind != EntryKind::kData) return;
  if (own != nullptr && (own->version.Replaces(winner.version) || HaveSameContent(*own, winner)))
    return;
  if (has_data ? !Save(*own) : !disk_.store().Reserve(kBlockBytes)) {
    obstacle_ = has_data ? "it cannot save more outvoted blocks" : "it is full";
    return;
  }
  disk_.Find(compared_.chain)->OnRepair(winner.version);
  if (has_data) {
    disk_.store().AppendHeal(compared_.chain, std::move(winner));
  } else {
    disk_.store().AppendEntry(compared_.chain, std::move(winner));
  }
  ++replaced_;
}

// Only the operator's decision may push an earlier block out.
bool Voter::Save(const Entry& own) {
  if (!by_operator_ && saved_ever_ >= chunkstore::kSavedBlocksMax) return false;
  SavedBlock saved;
  saved.set_number(saved_ever_++);
  saved.set_seconds(services_.reactor.clock().WallSeconds());
  saved.set_volume(disk_.store().lines().at(own.place.lineage).volume.value());
  saved.set_layer(own.place.layer.value());
  saved.set_offset_bytes(uint64_t{own.place.chunk.value()} * kChunkBytes +
                         uint64_t{own.place.blocks.first} * kBlockBytes);
  saved.set_data(own.payload.data(), own.payload.size());
  disk_.store().AppendNote(chunkstore::SavedBlockNote(saved.number()), saved.SerializeAsString());
  return true;
}

void Voter::Finish() {
  ++request_;
  const std::string disk = absl::StrCat("disk ", disk_.id().value());
  if (replaced_ > 0) {
    context_.reports.Alarm(absl::StrCat(
        disk, by_operator_ ? " was repaired on request" : " was outvoted by both other mirrors",
        ": ", replaced_, " blocks of chunk ", compared_.chunk.chunk.value(), " of lineage ",
        compared_.chunk.lineage.value(), " were replaced with those of disk ",
        answers_.begin()->first.value(),
        "; 'storpool_disk saved' extracts the old data; check the memory of node ",
        services_.self.value()));
  }
  if (by_operator_ && !answers_.empty() && replaced_ == 0 && obstacle_ == nullptr) {
    obstacle_ = "the source sent no blocks of the same or a newer version";
  }
  if (obstacle_ != nullptr) {
    context_.reports.Alarm(absl::StrCat(disk,
                                        " keeps blocks that differ from its mirrors, because ",
                                        obstacle_, "; see 'storpoolctl explain'"));
  }
  answers_.clear();
  std::exchange(done_, nullptr)(replaced_);
}

}  // namespace storpool::node
