#include "lib/chunkstore/format/key_header.h"

#include <algorithm>
#include <cstring>

#include "lib/base/check.h"
#include "lib/base/crc32c.h"

namespace storpool::chunkstore {
namespace {

constexpr size_t kKeysOffset = 2048;
constexpr uint32_t kAes256Xts = 1;

struct StoredKeys {
  uint32_t crc = 0;  // of this struct, this field zero
  uint32_t cipher = kAes256Xts;
  uint64_t generation = 0;
  std::array<KeyHeader::SealedKey, 2> slots = {};
};
static_assert(sizeof(StoredKeys) == 200 && sizeof(Superblock) <= kKeysOffset);

// Follows StoredKeys. Release 8d6c3c7 ignores it, and its key change leaves zeroes here.
struct StoredPublicKeys {
  uint32_t crc = 0;  // as above
  std::array<uint8_t, 32> recovery_key = {}, one_time_key = {};
};
constexpr size_t kPublicKeysOffset = kKeysOffset + sizeof(StoredKeys);
static_assert(sizeof(StoredPublicKeys) == 68);

template <class Stored>
uint32_t KeysCrc(Stored keys) {
  keys.crc = 0;
  return Crc32c(&keys, sizeof keys);
}

}  // namespace

void EncodeKeyHeader(const KeyHeader& header, std::span<uint8_t> block) {
  Superblock stub;
  stub.format_version = kFormatVersionMax;
  stub.extension.features = SuperblockExtension::kEncrypted;
  std::ranges::copy(header.cluster, stub.cluster);
  stub.disk = header.disk;
  stub.store = header.store;
  stub.size_bytes = header.size_bytes;
  EncodeSuperblock(stub, block);
  StoredKeys keys{.generation = header.generation, .slots = header.slots};
  keys.crc = KeysCrc(keys);
  std::memcpy(block.data() + kKeysOffset, &keys, sizeof keys);
  if (header.recovery_key == KeyHeader().recovery_key) return;
  StoredPublicKeys more{.recovery_key = header.recovery_key, .one_time_key = header.one_time_key};
  more.crc = KeysCrc(more);
  std::memcpy(block.data() + kPublicKeysOffset, &more, sizeof more);
}

absl::StatusOr<KeyHeader> DecodeKeyHeader(std::span<const uint8_t> block) {
  SP_CHECK(block.size() >= kSuperblockBytes);
  Superblock stub;
  if (!absl::IsFailedPrecondition(DecodeSuperblock(block, &stub)) ||
      stub.extension.features != SuperblockExtension::kEncrypted) {
    return absl::NotFoundError("it is not encrypted");
  }
  StoredKeys keys;
  std::memcpy(&keys, block.data() + kKeysOffset, sizeof keys);
  if (keys.crc != KeysCrc(keys)) {
    return absl::DataLossError("both key headers are damaged, so its data cannot be decrypted");
  }
  if (keys.cipher != kAes256Xts) {
    return absl::FailedPreconditionError(
        "this program does not know its cipher: use the version that wrote it, or a newer one");
  }
  KeyHeader header{.disk = stub.disk,
                   .store = stub.store,
                   .size_bytes = stub.size_bytes,
                   .generation = keys.generation,
                   .slots = keys.slots};
  std::ranges::copy(stub.cluster, header.cluster.begin());
  StoredPublicKeys more;
  std::memcpy(&more, block.data() + kPublicKeysOffset, sizeof more);
  if (more.crc == KeysCrc(more) && more.recovery_key != header.recovery_key) {
    header.recovery_key = more.recovery_key;
    header.one_time_key = more.one_time_key;
  }
  return header;
}

}  // namespace storpool::chunkstore
