#include "lib/chunkstore/checkpoint_copy.h"

#include <algorithm>

namespace storpool::chunkstore {

// After the next checkpoint, beyond the one that the log needs to go on.
int64_t CheckpointCopy::SpareSegments() const {
  return int64_t{core_.segments.free_count()} + core_.segments.emptied_count() -
         core_.room().kept_segments() - 1;
}

bool CheckpointCopy::MayTakeSegment() const {
  return SpareSegments() > 0 && core_.segments.free_count() > core_.room().checkpoint_segments;
}

bool CheckpointCopy::IsDue() const {
  if (!core_.is_extended() || !core_.copy_segments.empty() || core_.is_only_read) return false;
  const Room room = core_.room();
  return core_.segments.free_count() >
         room.kept_segments() + room.checkpoint_segments + core_.contents_segments.size();
}

// Each copy is a hash chain of its own, so nothing ever continues an abandoned one.
void CheckpointCopy::Begin() {
  core_.ReleaseContents(core_.copy_segments);
  is_extended_ = core_.writes_extended;
  is_writing_ = is_extended_ && SpareSegments() >= 0;
  if (!is_writing_) stream_.CloseSegment();
  stream_.Begin({});
  before_ = stream_.position();
}

std::optional<uint32_t> CheckpointCopy::TakeSegment() {
  placed_against_ = core_.contents_segments.back();
  const std::optional<uint32_t> segment =
      MayTakeSegment() ? core_.segments.TakeFarFrom(placed_against_) : std::nullopt;
  is_writing_ = segment.has_value();
  core_.Wake();
  return segment;
}

// The index stream moves over the disk, and may come close.
void CheckpointCopy::KeepDistance() {
  if (stream_.segment() == kNoSegment || core_.contents_segments.empty()) return;
  const uint32_t first = core_.contents_segments.back();
  if (first != placed_against_ && !core_.segments.AreFarApart(first, stream_.segment()) &&
      MayTakeSegment()) {
    stream_.LeaveSegment();
  }
}

// Both copies have the same batches, and the first copy's are sealed first.
Task CheckpointCopy::Append(RecordKind kind, std::span<const uint8_t> head,
                            std::span<const uint8_t> rest) {
  if (!is_writing_) co_return absl::OkStatus();
  const auto bytes = static_cast<uint32_t>(head.size() + rest.size());
  uint8_t* body = stream_.OpenFor(DescriptorWriter::RecordBytes(bytes), 0).writer.Add(kind, bytes);
  std::ranges::copy(rest, std::ranges::copy(head, body).out);
  while (core_.ok() && is_writing_ && stream_.unsealed() > 1) {
    KeepDistance();
    stream_.PokeFull();
    if (stream_.unsealed() > 1) co_await core_.Progress();
  }
  co_return core_.failure;
}

Task CheckpointCopy::End(ContentsPlace* place) {
  if (is_writing_) KeepDistance();
  while (core_.ok()) {
    if (is_writing_) stream_.Poke();
    if (!is_writing_) stream_.DropUnsealed();
    if (stream_.idle()) break;
    co_await core_.Progress();
  }
  SP_RETURN_CO(core_.failure);
  if (is_writing_) {
    *place = {before_, stream_.last_sealed(), stream_.last_sealed().number,
              core_.copy_segments.front(), core_.copy_segments.back()};
  } else {
    core_.ReleaseContents(core_.copy_segments);
  }
  co_return absl::OkStatus();
}

}  // namespace storpool::chunkstore
