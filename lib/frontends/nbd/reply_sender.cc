#include "lib/frontends/nbd/reply_sender.h"

#include <algorithm>
#include <array>
#include <cstring>

#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/frontends/nbd/negotiation.h"
#include "lib/frontends/nbd/replies.h"

namespace storpool::nbd {
namespace {

constexpr size_t kErrorTextBytesMax = 200;
constexpr uint32_t kStateDirty = 1;  // in a dirty bitmap

bool AllZero(const uint8_t* data, size_t size_bytes) {
  return data[0] == 0 && std::memcmp(data, data + 1, size_bytes - 1) == 0;
}

}  // namespace

void ReplySender::SendError(const Request& request, Error error, std::string_view text) {
  if (!structured_) {
    stream_.Send(SimpleReply(error, request.cookie));
    return;
  }
  text = text.substr(0, kErrorTextBytesMax);
  std::array<uint8_t, kChunkHeaderBytesMax + 6 + kErrorTextBytesMax> out;
  const size_t body_bytes = 6 + text.size();
  const size_t head_bytes = StoreChunkHeader(out.data(), extended_, kChunkDone, Chunk::kError,
                                             request, static_cast<uint32_t>(body_bytes));
  StoreBig(out.data() + head_bytes, static_cast<uint32_t>(error));
  StoreBig(out.data() + head_bytes + 4, static_cast<uint16_t>(text.size()));
  std::copy(text.begin(), text.end(), out.data() + head_bytes + 6);
  stream_.Send(std::span<const uint8_t>(out.data(), head_bytes + body_bytes));
}

void ReplySender::SendDone(const Request& request) {
  if (!extended_) {  // allowed for these commands also with structured replies, and shorter
    stream_.Send(SimpleReply(Error::kNone, request.cookie));
    return;
  }
  std::array<uint8_t, kChunkHeaderBytesMax> out;
  StoreChunkHeader(out.data(), extended_, kChunkDone, Chunk::kNone, request, 0);
  stream_.Send(out);
}

void ReplySender::SendRead(const Request& request, const Buffer& data) {
  if (!structured_) {
    stream_.Send(SimpleReply(Error::kNone, request.cookie));
    stream_.Send(data);
    return;
  }
  // Without fragments the whole answer is one piece. What is not zero shows it in its first bytes
  // as a rule, so looking for zeroes costs next to nothing.
  const size_t piece_bytes =
      (request.flags & kDontFragment) != 0 ? data.size() : size_t{kNbdHolePieceBytes};
  size_t begin = 0;
  bool hole = false;
  for (size_t at = 0; at < data.size(); at += piece_bytes) {
    const bool zero = AllZero(data.data() + at, std::min(piece_bytes, data.size() - at));
    if (at > 0 && zero != hole) {
      SendReadChunk(request, data, begin, at, hole);
      begin = at;
    }
    hole = zero;
  }
  SendReadChunk(request, data, begin, data.size(), hole);
}

void ReplySender::SendReadChunk(const Request& request, const Buffer& data, size_t begin,
                                size_t end, bool hole) {
  const uint16_t flags = end == data.size() ? kChunkDone : 0;
  const uint64_t offset_bytes = request.offset_bytes + begin;
  const auto size_bytes = static_cast<uint32_t>(end - begin);
  std::array<uint8_t, kChunkHeaderBytesMax + 12> out;
  size_t out_bytes =
      hole ? StoreChunkHeader(out.data(), extended_, flags, Chunk::kOffsetHole, request, 12)
           : StoreChunkHeader(out.data(), extended_, flags, Chunk::kOffsetData, request,
                              8 + size_bytes);
  StoreBig(out.data() + out_bytes, offset_bytes);
  out_bytes += 8;
  if (hole) {
    StoreBig(out.data() + out_bytes, size_bytes);
    out_bytes += 4;
  }
  stream_.Send(std::span<const uint8_t>(out.data(), out_bytes));
  if (!hole) stream_.Send(data.Slice(begin, size_bytes));
}

void ReplySender::SendBlockStatus(const Request& request, std::span<const block::Extent> extents,
                                  uint32_t context, bool is_last) {
  SP_CHECK(structured_ && !extents.empty() && extents.size() <= kNbdExtentsMax);
  std::array<uint8_t, kChunkHeaderBytesMax + 8 + 16 * kNbdExtentsMax> out;
  const size_t body_bytes = extended_ ? 8 + 16 * extents.size() : 4 + 8 * extents.size();
  const Chunk type = extended_ ? Chunk::kBlockStatusExtended : Chunk::kBlockStatus;
  const size_t head_bytes = StoreChunkHeader(out.data(), extended_, is_last ? kChunkDone : 0, type,
                                             request, static_cast<uint32_t>(body_bytes));
  uint8_t* at = out.data() + head_bytes;
  StoreBig(at, context);
  at += 4;
  if (extended_) {
    StoreBig(at, static_cast<uint32_t>(extents.size()));
    at += 4;
  }
  for (const block::Extent& extent : extents) {
    uint32_t state = extent.hole ? kStateHole | kStateZero : 0;
    if (context != kAllocationContextId) state = extent.hole ? 0 : kStateDirty;
    if (extended_) {
      StoreBig(at, extent.size_bytes);
      StoreBig(at + 8, uint64_t{state});
      at += 16;
    } else {
      StoreBig(at, static_cast<uint32_t>(extent.size_bytes));
      StoreBig(at + 4, state);
      at += 8;
    }
  }
  stream_.Send(std::span<const uint8_t>(out.data(), head_bytes + body_bytes));
}

}  // namespace storpool::nbd
