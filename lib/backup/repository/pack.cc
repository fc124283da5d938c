#include "lib/backup/repository/pack.h"

#include <array>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "lib/base/big_endian.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

constexpr uint32_t kZeroExtent = 1u << 31;
constexpr size_t kWordBytes = 4, kExtentBytes = 2 * kWordBytes;

void AppendWord(std::string& to, uint32_t word) {
  std::array<uint8_t, kWordBytes> bytes = {};
  StoreBig(bytes.data(), word);
  to.append(bytes.begin(), bytes.end());
}

uint32_t WordAt(std::string_view bytes, size_t at) {
  return LoadBig<uint32_t>(reinterpret_cast<const uint8_t*>(bytes.data()) + at);
}

}  // namespace

bool IsZeroBlock(std::string_view block) {
  return block[0] == 0 && std::memcmp(block.data(), block.data() + 1, block.size() - 1) == 0;
}

void PackBuilder::Add(uint32_t block, std::string_view data) {
  // Otherwise the backup would succeed, and its restore would find the pack damaged.
  SP_CHECK(block < kBlocksPerSpan && (data.empty() || data.size() == kBlockBytes));
  SP_CHECK(extents_.empty() || extents_.back().first_block + extents_.back().blocks <= block);
  if (extents_.empty() || extents_.back().zero != data.empty() ||
      extents_.back().first_block + extents_.back().blocks != block) {
    extents_.push_back({.first_block = block, .zero = data.empty()});
  }
  ++extents_.back().blocks;
  bytes_.append(data);
  data_bytes_ += data.size();
}

std::string_view PackBuilder::Finish() {
  for (const PackExtent& extent : extents_) {
    AppendWord(bytes_, extent.first_block);
    AppendWord(bytes_, extent.blocks | (extent.zero ? kZeroExtent : 0));
  }
  AppendWord(bytes_, static_cast<uint32_t>(extents_.size()));
  return bytes_;
}

void PackBuilder::Clear() {
  bytes_.clear();
  data_bytes_ = 0;
  extents_.clear();
}

absl::StatusOr<std::vector<PackExtent>> ParsePack(const std::string& name, std::string_view pack) {
  const absl::Status damaged =
      absl::DataLossError(absl::StrCat("object ", name, " is damaged: its extents are invalid"));
  if (pack.size() < kWordBytes) return damaged;
  const size_t table_end = pack.size() - kWordBytes;
  const size_t count = WordAt(pack, table_end);
  if (count > kBlocksPerSpan || count * kExtentBytes > table_end) return damaged;
  const size_t table_at = table_end - count * kExtentBytes;
  std::vector<PackExtent> extents;
  extents.reserve(count);
  uint64_t next_block = 0, data_bytes = 0;
  for (size_t at = table_at; at < table_end; at += kExtentBytes) {
    const uint32_t word = WordAt(pack, at + kWordBytes);
    const PackExtent extent = {WordAt(pack, at), word & ~kZeroExtent, (word & kZeroExtent) != 0};
    if (extent.first_block < next_block || extent.blocks == 0) return damaged;
    next_block = uint64_t{extent.first_block} + extent.blocks;
    if (!extent.zero) data_bytes += uint64_t{extent.blocks} * kBlockBytes;
    extents.push_back(extent);
  }
  if (next_block > kBlocksPerSpan || data_bytes != table_at) return damaged;
  return extents;
}

}  // namespace storpool::backup
