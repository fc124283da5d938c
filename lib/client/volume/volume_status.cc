// Block status (design 9.1): the state of each block in a window at the start of the range. If the
// window is one hole, seeks find how far that hole continues.
//
// Invariant: a seek that fails or is cancelled only makes the result shorter.
#include <algorithm>

#include "lib/client/volume/volume.h"

namespace storpool::client {
namespace {

constexpr uint64_t kStatusWindowBytes = 16u << 20;
// In flight for one volume.
constexpr size_t kSeeksMax = 512;

uint64_t WindowEnd(const block::BlockIo& io) {
  return io.offset_bytes + std::min(io.size_bytes, kStatusWindowBytes);
}

}  // namespace

void Volume::StartStatus(Call* call) {
  const uint64_t size = WindowEnd(*call->io) - call->io->offset_bytes;
  call->data_bits.assign(size / kBlockBytes / 64 + 2, 0);
  AddParts(call, RequestKind::kStates, size);
}

// False if the call has nothing more to wait for.
bool Volume::StartSeeks(Call* call) {
  const uint64_t from = WindowEnd(*call->io);
  uint64_t end = call->io->offset_bytes + call->io->size_bytes;
  if (!may_seek_ || from == end || call->hole_end_bytes.has_value() || !lines_.complete() ||
      std::ranges::any_of(call->data_bits, [](uint64_t bits) { return bits != 0; })) {
    return false;
  }
  const uint64_t first = from / kChunkBytes;
  const uint64_t allowed = (kSeeksMax - seeks_.size()) / lines_.lines.size();
  for (size_t level = 0; level < lines_.lines.size(); ++level) {
    const Ancestor& line = lines_.lines[level];
    // Consecutive chunks lie on consecutive chains, and each answers for all its later chunks.
    if (allowed < line.chains) end = std::min(end, (first + allowed) * kChunkBytes);
    const uint64_t until = std::min({end, line.size_bytes, (first + line.chains) * kChunkBytes});
    for (uint64_t chunk = first; chunk * kChunkBytes < until; ++chunk) {
      Request* request = seeks_.emplace_back(context_.requests.Take());
      request->volume = this;
      request->call = call;
      request->kind = RequestKind::kSeek;
      request->level = static_cast<uint8_t>(level);
      request->part = {.chunk = ChunkIndex(static_cast<uint32_t>(chunk)), .sectors = 1};
      request->chain = &SessionOf(level, request->part.chunk);
      ++call->parts_left;
      request->chain->Add(request);
    }
  }
  call->hole_end_bytes = end;
  return call->parts_left > 0;
}

void Volume::OnSeekAnswer(Request* request, const wire::ReadAnswer& answer) {
  if (answer.result != wire::Result::kOk && !TakeRefusal(request, answer.result).has_value())
    return;
  EndSeek(request, uint64_t{answer.next_data.value_or(request->part.chunk).value()} * kChunkBytes);
}

void Volume::EndSeek(Request* request, uint64_t next_data_bytes) {
  Call* call = request->call;
  call->hole_end_bytes = std::min(call->hole_end_bytes.value_or(0), next_data_bytes);
  std::erase(seeks_, request);
  request->chain->End(request);
  context_.requests.Return(request);
  if (--call->parts_left == 0) CompleteSoon(call, absl::OkStatus());
}

// Answers under different lines do not add up: data may have moved from a parent in between.
void Volume::CancelSeeks() {
  while (!seeks_.empty()) EndSeek(seeks_.back(), 0);
}

void Volume::FillExtents(Call& call) {
  block::BlockIo& io = *call.io;
  const uint64_t end = WindowEnd(io);
  const uint64_t first = io.offset_bytes / kBlockBytes;
  io.extents_count = 0;
  for (uint64_t at = io.offset_bytes; at < end;) {
    const uint64_t next = std::min((at / kBlockBytes + 1) * kBlockBytes, end);
    const uint64_t bit = at / kBlockBytes - first;
    const bool hole = (call.data_bits[bit / 64] >> (bit % 64) & 1) == 0;
    if (io.extents_count == 0 || io.extents[io.extents_count - 1].hole != hole) {
      if (io.extents_count == io.extents_max) return;
      io.extents[io.extents_count++] = {.size_bytes = 0, .hole = hole};
    }
    io.extents[io.extents_count - 1].size_bytes += next - at;
    at = next;
  }
  io.extents[0].size_bytes += std::max(call.hole_end_bytes.value_or(0), end) - end;
}

}  // namespace storpool::client
