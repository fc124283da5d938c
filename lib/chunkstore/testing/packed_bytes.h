// Bytes that are mostly zeroes, in little memory: only the words that are not zero are kept.
//
// Always holds: any part is read without unpacking what stands before it.
#pragma once

#include <bit>
#include <cstdint>
#include <cstring>
#include <span>
#include <vector>

#include "lib/base/check.h"

namespace storpool::chunkstore {

// What an allocation takes of glibc's heap, at least.
constexpr size_t HeapBytes(size_t size_bytes) {
  return size_bytes == 0 ? 0 : (size_bytes + sizeof(size_t) + 15) / 16 * 16;
}

class PackedBytes {
 public:
  static constexpr size_t kGroupBytes = 32 * sizeof(uint32_t);

  // All sizes and offsets are multiples of kGroupBytes.
  explicit PackedBytes(std::span<const uint8_t> bytes) : groups_(bytes.size() / kGroupBytes) {
    SP_CHECK(bytes.size() % kGroupBytes == 0);
    std::vector<uint32_t> words(bytes.size() / sizeof(uint32_t));
    std::memcpy(words.data(), bytes.data(), bytes.size());
    uint32_t kept = 0;
    for (size_t i = 0; i < words.size(); ++i) {
      if (i % 32 == 0) groups_[i / 32].first = kept;
      if (words[i] == 0) continue;
      groups_[i / 32].present |= uint32_t{1} << i % 32;
      words[kept++] = words[i];
    }
    words_.assign(words.begin(), words.begin() + kept);
  }

  size_t size() const { return groups_.size() * kGroupBytes; }
  size_t memory_bytes() const {
    return HeapBytes(groups_.size() * sizeof(Group)) + HeapBytes(words_.size() * sizeof(uint32_t));
  }

  // `zeroes` gets the bytes from `offset` on.
  void Unpack(size_t offset, std::span<uint8_t> zeroes) const {
    for (size_t at = 0; at < zeroes.size(); at += kGroupBytes) {
      auto [present, next] = groups_[(offset + at) / kGroupBytes];
      for (; present != 0; present &= present - 1) {
        std::memcpy(&zeroes[at + std::countr_zero(present) * sizeof(uint32_t)], &words_[next++],
                    sizeof(uint32_t));
      }
    }
  }

 private:
  struct Group {
    uint32_t present = 0;  // a bit for each word
    uint32_t first = 0;    // in words_
  };
  std::vector<Group> groups_;
  std::vector<uint32_t> words_;
};

}  // namespace storpool::chunkstore
