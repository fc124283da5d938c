// The headers of what a server answers in transmission, encoded in place: nothing is allocated.
// Pure.
#pragma once

#include <array>
#include <cstdint>

#include "lib/base/big_endian.h"
#include "lib/frontends/nbd/constants.h"
#include "lib/frontends/nbd/parser.h"

namespace storpool::nbd {

inline constexpr size_t kSimpleReplyBytes = 16;
inline constexpr size_t kChunkHeaderBytesMax = 32;

// A whole simple reply, but for the data of a read.
inline std::array<uint8_t, kSimpleReplyBytes> SimpleReply(Error error, uint64_t cookie) {
  std::array<uint8_t, kSimpleReplyBytes> out;
  StoreBig(out.data(), kSimpleReplyMagic);
  StoreBig(out.data() + 4, static_cast<uint32_t>(error));
  StoreBig(out.data() + 8, cookie);
  return out;
}

// The header of a chunk of a structured reply, or of an extended one, to `request`; `size_bytes`
// bytes follow. Returns how long it is.
inline size_t StoreChunkHeader(uint8_t* out, bool extended, uint16_t flags, Chunk type,
                               const Request& request, uint32_t size_bytes) {
  StoreBig(out, extended ? kExtendedReplyMagic : kStructuredReplyMagic);
  StoreBig(out + 4, flags);
  StoreBig(out + 6, static_cast<uint16_t>(type));
  StoreBig(out + 8, request.cookie);
  if (!extended) {
    StoreBig(out + 16, size_bytes);
    return 20;
  }
  StoreBig(out + 16, request.offset_bytes);
  StoreBig(out + 24, uint64_t{size_bytes});
  return kChunkHeaderBytesMax;
}

}  // namespace storpool::nbd
