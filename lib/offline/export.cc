#include "lib/offline/export.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "lib/base/check.h"
#include "lib/base/limits.h"

namespace storpool::offline {
namespace {

using State = BlockResult::State;

// The layer that is exported, or one of a foreign parent.
struct Source {
  const model::Line* line = nullptr;  // nullptr: none of the disks has it
  LayerId layer;
  uint64_t size_bytes = 0;  // beyond it everything is a hole
};

// A request's worth of blocks.
struct Piece {
  uint64_t offset_bytes = 0;
  uint32_t count = 0;
  std::array<bool, kRequestBlocksMax> is_settled = {};
  std::array<std::optional<Gap::Why>, kRequestBlocksMax> gaps = {};

  ChunkIndex chunk() const { return ChunkIndex(static_cast<uint32_t>(offset_bytes / kChunkBytes)); }
  uint32_t first_block() const { return offset_bytes % kChunkBytes / kBlockBytes; }
  uint64_t OffsetOf(uint32_t i) const { return offset_bytes + uint64_t{i} * kBlockBytes; }
};

bool IsUncertain(const BlockResult& result) {
  return result.state == State::kDamaged && result.version == Version();
}

class Exporter {
 public:
  Exporter(const Loop& loop, const Catalog& catalog, const WriteBytes& write)
      : catalog_(catalog), write_(write), bytes_(loop.pool.Allocate(kRequestBytesMax)) {}

  void FindSources(const model::Line& line, LayerId layer);
  absl::Status ExportChunk(uint64_t begin, uint64_t end);
  std::vector<Gap>& gaps() { return gaps_; }

 private:
  bool IsSurelyEmpty(uint64_t begin) const;
  absl::Status TakeFrom(const Source& source, Piece& piece);
  // Why no disk can say what the blocks are; none: one has.
  std::optional<Gap::Why> Read(const Source& source, Piece& piece);
  // Whether block `i` of what was read is data to be written.
  bool Settle(const Source& source, Piece& piece, uint32_t i, std::optional<Gap::Why> unread);
  void Repair(const Source& source, const Piece& piece, uint32_t i);
  void AddGap(const Gap& gap);

  const Catalog& catalog_;
  const WriteBytes& write_;
  std::vector<Source> sources_;
  Buffer bytes_;
  std::array<BlockResult, kRequestBlocksMax> results_;
  std::vector<Gap> gaps_;
};

// The bound is for lines that a damaged disk has made a ring.
void Exporter::FindSources(const model::Line& line, LayerId layer) {
  sources_ = {{&line, layer, line.Find(layer)->size_bytes}};
  while (sources_.back().line != nullptr) {
    const std::optional<model::ForeignParent>& parent = sources_.back().line->foreign_parent;
    if (!parent) return;
    const auto found = catalog_.lines().find(parent->lineage);
    const bool is_known = found != catalog_.lines().end() &&
                          found->second.Find(parent->layer) != nullptr &&
                          sources_.size() < catalog_.lines().size();
    sources_.push_back({is_known ? &found->second : nullptr, parent->layer,
                        std::min(parent->size_bytes, sources_.back().size_bytes)});
  }
}

bool Exporter::IsSurelyEmpty(uint64_t begin) const {
  const ChunkIndex chunk(static_cast<uint32_t>(begin / kChunkBytes));
  return std::ranges::all_of(sources_, [&](const Source& source) {
    if (begin >= source.size_bytes) return true;
    const Catalog::Copies* copies =
        source.line == nullptr ? nullptr : catalog_.CopiesOf(*source.line, chunk);
    return copies != nullptr && copies->current > 0 && source.line->lineage >= copies->lost_below &&
           !copies->disks.front()->Has({source.line->lineage, chunk});
  });
}

absl::Status Exporter::ExportChunk(uint64_t begin, uint64_t end) {
  if (IsSurelyEmpty(begin)) return absl::OkStatus();
  for (uint64_t at = begin; at < end; at += kRequestBytesMax) {
    const uint64_t size_bytes = std::min<uint64_t>(kRequestBytesMax, end - at);
    Piece piece{at, static_cast<uint32_t>((size_bytes + kBlockBytes - 1) / kBlockBytes)};
    for (const Source& source : sources_) SP_RETURN_IF_ERROR(TakeFrom(source, piece));
    for (uint32_t i = 0; i < piece.count; ++i) {
      const uint64_t offset = piece.OffsetOf(i);
      if (const std::optional<Gap::Why> why = piece.gaps[i]) {
        AddGap({*why, offset, std::min<uint64_t>(kBlockBytes, end - offset)});
      }
    }
  }
  return absl::OkStatus();
}

absl::Status Exporter::TakeFrom(const Source& source, Piece& piece) {
  for (uint32_t i = 0; i < piece.count; ++i) {
    if (piece.OffsetOf(i) >= source.size_bytes) piece.is_settled[i] = true;
  }
  if (std::ranges::count(piece.is_settled, true) == piece.count) return absl::OkStatus();
  const std::optional<Gap::Why> unread = Read(source, piece);
  uint32_t run = 0;  // of blocks of data before `i`
  for (uint32_t i = 0; i <= piece.count; ++i) {
    if (i < piece.count && !piece.is_settled[i] && Settle(source, piece, i, unread)) {
      ++run;
    } else if (run > 0) {
      const uint64_t begin = piece.OffsetOf(i - std::exchange(run, 0));
      const uint64_t end = std::min(piece.OffsetOf(i), source.size_bytes);
      SP_RETURN_IF_ERROR(
          write_(begin, bytes_.span().subspan(begin - piece.offset_bytes, end - begin)));
    }
  }
  return absl::OkStatus();
}

bool Exporter::Settle(const Source& source, Piece& piece, uint32_t i,
                      std::optional<Gap::Why> unread) {
  piece.is_settled[i] = unread || results_[i].state != State::kAbsent;
  if (unread) {
    piece.gaps[i] = unread;
    return false;
  }
  if (results_[i].state == State::kDamaged) Repair(source, piece, i);
  if (results_[i].state == State::kDamaged) piece.gaps[i] = Gap::Why::kDamaged;
  return results_[i].state == State::kData;
}

// If a disk fails, or has uncertain ranges here, the next one is the best.
std::optional<Gap::Why> Exporter::Read(const Source& source, Piece& piece) {
  const Catalog::Copies* copies =
      source.line == nullptr ? nullptr : catalog_.CopiesOf(*source.line, piece.chunk());
  if (copies == nullptr) return Gap::Why::kMissing;
  for (size_t n = 0; n < copies->disks.size(); ++n) {
    const absl::Status read =
        copies->disks[n]->ReadBlocks(*source.line, source.layer, piece.chunk(), piece.first_block(),
                                     std::span(results_).first(piece.count), bytes_.data());
    if (!read.ok()) continue;
    const bool is_uncertain =
        std::ranges::any_of(std::span(results_).first(piece.count), IsUncertain);
    if (is_uncertain && n + 1 < copies->current) continue;
    for (uint32_t i = 0; i < piece.count && source.line->lineage < copies->lost_below; ++i) {
      if (results_[i].state != State::kAbsent || std::exchange(piece.is_settled[i], true)) continue;
      piece.gaps[i] = Gap::Why::kMissing;
    }
    for (uint32_t i = 0; i < piece.count && n >= copies->current; ++i) {
      if (!piece.is_settled[i]) piece.gaps[i] = Gap::Why::kMayBeOld;
    }
    return std::nullopt;
  }
  return Gap::Why::kDamaged;
}

void Exporter::Repair(const Source& source, const Piece& piece, uint32_t i) {
  for (OfflineDisk* disk : catalog_.CopiesOf(*source.line, piece.chunk())->disks) {
    BlockResult other;
    const absl::Status read =
        disk->ReadBlocks(*source.line, source.layer, piece.chunk(), piece.first_block() + i,
                         {&other, 1}, bytes_.data() + size_t{i} * kBlockBytes);
    if (read.ok() && other.state == State::kData && other.version == results_[i].version) {
      results_[i] = other;
      return;
    }
  }
}

void Exporter::AddGap(const Gap& gap) {
  if (!gaps_.empty() && gaps_.back().why == gap.why &&
      gaps_.back().offset_bytes + gaps_.back().size_bytes == gap.offset_bytes) {
    gaps_.back().size_bytes += gap.size_bytes;
  } else {
    gaps_.push_back(gap);
  }
}

}  // namespace

absl::StatusOr<std::vector<Gap>> Export(const Loop& loop, const Catalog& catalog,
                                        const model::Line& line, LayerId layer,
                                        const WriteBytes& write, const Progress& progress) {
  Exporter exporter(loop, catalog, write);
  exporter.FindSources(line, layer);
  const uint64_t size_bytes = line.Find(layer)->size_bytes;
  for (uint64_t begin = 0; begin < size_bytes; begin += kChunkBytes) {
    const uint64_t end = std::min<uint64_t>(begin + kChunkBytes, size_bytes);
    SP_RETURN_IF_ERROR(exporter.ExportChunk(begin, end));
    progress(end, size_bytes);
  }
  return std::move(exporter.gaps());
}

}  // namespace storpool::offline
