// Lays arbitrary bytes over a valid key header, and checks that whatever is accepted encodes to an
// equal header.
#include <array>
#include <cstddef>
#include <cstdint>

#include "lib/base/check.h"
#include "lib/chunkstore/format/key_header.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace store = storpool::chunkstore;
  std::array<uint8_t, store::kSuperblockBytes> block;
  store::EncodeKeyHeader({.disk = 7, .store = 9}, block);
  for (size_t i = 0; i + 3 <= size; i += 3) {
    block[(data[i] << 8 | data[i + 1]) % block.size()] = data[i + 2];
  }
  const absl::StatusOr<store::KeyHeader> header = store::DecodeKeyHeader(block);
  if (!header.ok()) return 0;
  store::EncodeKeyHeader(*header, block);
  SP_CHECK(store::DecodeKeyHeader(block) == header);
  return 0;
}
