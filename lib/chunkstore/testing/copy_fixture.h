// For tests: one life of a store with the streams of the metadata copy on it.
#pragma once

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "lib/base/check.h"
#include "lib/chunkstore/copy_store.h"
#include "lib/chunkstore/testing/store_fixture.h"

namespace storpool::chunkstore {

inline std::string RandomBytes(uint64_t seed, size_t size_bytes) {
  Random random(seed);
  std::string bytes(size_bytes, '\0');
  for (size_t at = 0; at < size_bytes; at += sizeof(uint64_t)) {
    const uint64_t word = random.Next();
    std::memcpy(bytes.data() + at, &word, std::min(sizeof word, size_bytes - at));
  }
  return bytes;
}

// Flips a bit of the first sector that begins with these bytes.
inline void DamageBytes(env::MemoryDisk& disk, std::string_view bytes) {
  std::string found(bytes.size(), '\0');
  for (uint64_t at = 0; at < disk.info().size_bytes; at += env::MemoryDisk::kSector) {
    disk.Read(at, {reinterpret_cast<uint8_t*>(found.data()), found.size()});
    if (found == bytes) return disk.FlipBit(at, 0);
  }
  ADD_FAILURE() << "the bytes are not on the disk";
}

// A base class, so that it outlives the store.
struct CopyOfLife {
  std::unique_ptr<CopyStore> copy;
};

class CopyLife : public CopyOfLife, public StoreLife {
 public:
  using StoreLife::StoreLife;

  absl::Status Start(std::optional<IndexLimits> limits = std::nullopt,
                     const ClusterUuid& cluster = {}) {
    SP_RETURN_IF_ERROR(Open(limits, cluster));
    copy = std::make_unique<CopyStore>(store(), pool());
    return absl::OkStatus();
  }
  // In pieces of the largest size, each of which is waited for.
  absl::Status Append(uint64_t stream, std::string_view bytes) {
    for (size_t at = 0; at < bytes.size(); at += kCopyPieceBytesMax) {
      SP_RETURN_IF_ERROR(copy->Append(stream, copy->EndOf(stream).value_or(0),
                                      bytes.substr(at, kCopyPieceBytesMax)));
      Run();
    }
    return absl::OkStatus();
  }
  absl::Status Commit(uint64_t stream, std::string_view head) {
    const auto result = std::make_shared<absl::Status>(absl::UnknownError("did not end"));
    SP_RETURN_IF_ERROR(copy->Commit(stream, head, [result](const auto& s) { *result = s; }));
    Run();
    return *result;
  }
  void WriteStream(uint64_t stream, std::string_view bytes, std::string_view head = "") {
    EXPECT_EQ(copy->Begin(stream), absl::OkStatus());
    EXPECT_EQ(Append(stream, bytes), absl::OkStatus());
    EXPECT_EQ(Commit(stream, head), absl::OkStatus());
  }
  absl::StatusOr<std::string> Read(uint64_t stream, uint64_t offset_bytes, size_t size_bytes) {
    const auto result = std::make_shared<absl::StatusOr<std::string>>();
    SP_RETURN_IF_ERROR(copy->Read(stream, offset_bytes, size_bytes,
                                  [result](auto bytes) { *result = std::move(bytes); }));
    EXPECT_FALSE(result->ok()) << "called back from within the call";
    Run();
    return *result;
  }
  // All that the newest durable head covers.
  absl::StatusOr<std::string> ReadAll() {
    const absl::StatusOr<CopyHead> head = copy->head();
    SP_RETURN_IF_ERROR(head.status());
    std::string all;
    while (all.size() < head->size_bytes) {
      const size_t size = std::min<uint64_t>(kCopyPieceBytesMax, head->size_bytes - all.size());
      const absl::StatusOr<std::string> piece = Read(head->stream, all.size(), size);
      SP_RETURN_IF_ERROR(piece.status());
      all += *piece;
    }
    return all;
  }

  void OnDurable(uint64_t position) override {
    StoreLife::OnDurable(position);
    if (copy != nullptr) copy->OnDurable(position);
  }
  void OnFailed(const absl::Status& status) override {
    StoreLife::OnFailed(status);
    if (copy != nullptr) copy->OnFailed(status);
  }
};

}  // namespace storpool::chunkstore
