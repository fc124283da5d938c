#include "lib/client/volume/fill_session.h"

#include <algorithm>
#include <span>
#include <utility>

#include "lib/client/volume/times.h"

namespace storpool::client {

FillSession::FillSession(VolumeContext& context, VolumeIdentity identity, VolumeEvents& events,
                         uint32_t first, uint32_t end, absl::AnyInvocable<void()> on_progress)
    : context_(context),
      volume_(context, std::move(identity), events),
      end_(std::max(first, end)),
      searched_bytes_(uint64_t{first} * kChunkBytes),
      said_(first),
      on_progress_(std::move(on_progress)),
      rest_(context.reactor, [this] { Pump(); }) {
  for (Piece& piece : pieces_) piece.owner = this;
  op = block::BlockOp::kBlockStatus;
  extents = found_.data();
  extents_max = kExtentsMax;
}

FillSession::~FillSession() { context_.reactor.Unschedule(this); }

// Not from within: its owner may just have made it.
void FillSession::Run(Pace pace) {
  if (std::exchange(pace_, pace) != pace) {
    paid_until_ = std::min(paid_until_, context_.reactor.Now());
    rest_.Stop();
  }
  context_.reactor.Schedule(env::Phase::kForward, this);
}

uint32_t FillSession::next() const {
  auto lowest =
      static_cast<uint32_t>((wanted_.empty() ? searched_bytes_ : wanted_[0]) / kChunkBytes);
  for (const Piece& piece : pieces_) {
    if (piece.under_way || piece.failed) lowest = std::min(lowest, piece.part.chunk.value());
  }
  return lowest;
}

// Beyond the end of the parent, or of the volume, nothing is lacking.
void FillSession::Search() {
  const uint64_t end_bytes = uint64_t{end_} * kChunkBytes;
  const uint64_t until = std::min(end_bytes, volume_.parent_bytes());
  if (searched_bytes_ >= until) {
    searched_bytes_ = end_bytes;
    return;
  }
  is_searching_ = true;
  offset_bytes = searched_bytes_;
  size_bytes = until - searched_bytes_;
  volume_.Start(this);
}

// If the search fails, the piece there finds out whether that matters.
void FillSession::OnDone(const absl::Status& status) {
  is_searching_ = false;
  if (!volume_.ended().ok()) return;
  if (!status.ok()) Want(offset_bytes, offset_bytes + 1);
  uint64_t at = offset_bytes;
  for (const block::Extent& extent : std::span(found_).first(status.ok() ? extents_count : 0)) {
    if (!extent.hole) Want(at, at + extent.size_bytes);
    at += extent.size_bytes;
  }
  searched_bytes_ = std::max(searched_bytes_, at);
  context_.reactor.Schedule(env::Phase::kForward, this);
}

void FillSession::Want(uint64_t first_bytes, uint64_t end_bytes) {
  uint64_t at = std::max(first_bytes, searched_bytes_);
  while (at < end_bytes) {
    wanted_.push_back(at / kRequestBytesMax * kRequestBytesMax);
    searched_bytes_ = at = wanted_.back() + kRequestBytesMax;
  }
}

bool FillSession::NextPart(Part* part) {
  const uint64_t lacking = volume_.parent_bytes();
  std::erase_if(wanted_, [lacking](uint64_t at) { return at >= lacking; });
  if (wanted_.empty()) return false;
  const uint64_t at = wanted_.front();
  wanted_.pop_front();
  const uint64_t blocks = (lacking - at + kBlockBytes - 1) / kBlockBytes;
  *part = {.chunk = ChunkIndex(static_cast<uint32_t>(at / kChunkBytes)),
           .first_sector = static_cast<uint32_t>(at % kChunkBytes / kSectorBytes),
           .sectors = static_cast<uint32_t>(std::min<uint64_t>(kRequestBlocksMax, blocks)) *
                      kSectorsPerBlock};
  return true;
}

void FillSession::Pump() {
  if (!volume_.ended().ok() || rest_.active()) return;
  if (paid_until_ > context_.reactor.Now()) return rest_.StartAt(paid_until_);
  if (!pace_.waits) BeginPieces();
  if (!is_searching_ && wanted_.size() < kFillPiecesMax) Search();
  if (next() == said_) return;
  said_ = next();
  on_progress_();
}

void FillSession::BeginPieces() {
  const size_t most = context_.turns.busy() ? 1 : kFillPiecesMax;
  size_t under_way = 0;
  for (const Piece& piece : pieces_) under_way += piece.under_way;
  for (Piece& piece : pieces_) {
    if (under_way >= most) break;
    if (piece.under_way) continue;
    if (!piece.failed && !NextPart(&piece.part)) continue;
    ++under_way;
    piece.under_way = true;
    piece.failed = false;
    piece.begun = context_.reactor.Now();
    volume_.Fill(piece.part, &piece);
  }
}

void FillSession::OnPiece(Piece& piece, const absl::Status& status, uint64_t read_bytes) {
  piece.under_way = false;
  piece.failed = !status.ok();
  if (!volume_.ended().ok()) return;
  if (piece.failed) {
    const std::string error(status.message());
    rest_.StartIn(kFillAgain);
    if (error != std::exchange(error_, error)) on_progress_();
    return;
  }
  if (std::none_of(pieces_.begin(), pieces_.end(), [](const Piece& p) { return p.failed; })) {
    error_.clear();
  }
  if (pace_.bytes_per_second != 0) {
    const auto micros = static_cast<int64_t>(read_bytes * 1'000'000 / pace_.bytes_per_second);
    paid_until_ = std::max(paid_until_, piece.begun) + Duration::Micros(micros);
  }
  if (context_.turns.busy()) {
    rest_.StartIn(context_.reactor.Now() - piece.begun);
  } else {
    context_.reactor.Schedule(env::Phase::kForward, this);
  }
}

}  // namespace storpool::client
