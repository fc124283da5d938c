#include "lib/chunkstore/format/table.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/crc32c.h"

namespace storpool::chunkstore {
namespace {

// Ten bits a key in four places: the filter errs for about one block in a hundred.
constexpr uint32_t kProbes = 4;
constexpr uint32_t kFilterKeysMax = kFilterWords * 64 / 10;
// A patch of more blocks stands in the filter as one key, for all blocks of its strip.
constexpr uint32_t kSparseBlocksMax = 8;
constexpr uint32_t kPatchBytesMax = sizeof(PatchHeader) + BodyBytesOf(PatchForm::kOwn, kAllBlocks);

// The finalizer of SplitMix64.
uint64_t FilterHash(uint64_t strip, bool dense) {
  uint64_t x = (strip * 2 + (dense ? 1 : 0)) * 0x9e3779b97f4a7c15u;
  x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9u;
  x = (x ^ x >> 27) * 0x94d049bb133111ebu;
  return x ^ x >> 31;
}

// Each 16 bits of the hash name a word, and by how much the strip's mask is rotated in it.
uint32_t WordOf(uint64_t hash) {
  return static_cast<uint32_t>((hash & 0xffff) * kFilterWords >> 16);
}
int RotationOf(uint64_t hash) { return static_cast<int>(hash & 63); }

BlockMask Probe(const Summary& summary, uint64_t hash, BlockMask blocks) {
  for (uint32_t i = 0; i < kProbes && blocks != 0; ++i, hash >>= 16) {
    blocks &= std::rotr(summary.filter[WordOf(hash)], RotationOf(hash));
  }
  return blocks;
}

uint32_t PageCrc(uint64_t store, uint64_t table, uint32_t page, const uint8_t* bytes) {
  const uint64_t name[3] = {store, table, page};
  return Crc32c(bytes + sizeof(uint32_t), kPageBytes - sizeof(uint32_t), Crc32c(name, sizeof name));
}

bool IsSound(const TableRow& table, const Summary& summary) {
  if (summary.header.count + 1 != table.pages) return false;
  for (uint32_t page = 2; page < table.pages; ++page) {
    if (summary.FirstOf(page) <= summary.FirstOf(page - 1)) return false;
  }
  return true;
}

bool PlacesFit(const PageOwner& owner, const PackedPatch& patch) {
  const uint32_t count = CountOf(patch.mask);
  if (count == 0) return true;
  const auto fits = [&](uint64_t location) {
    return location >= owner.first_location && location < owner.end_location;
  };
  const IndexEntry first = patch.At(0);
  if (patch.form == PatchForm::kJoined) {
    return fits(first.location()) && fits(first.location() + uint64_t{count - 1} * kUnitsPerBlock);
  }
  for (uint32_t i = 0; i < (patch.form == PatchForm::kOwn ? count : 1); ++i) {
    const IndexEntry entry = patch.At(i);
    if (!entry.is_hole() && !fits(entry.location())) return false;
  }
  return true;
}

bool IsSound(const PageOwner& owner, const TableRow& table, const uint8_t* bytes) {
  const uint32_t count = reinterpret_cast<const PageHeader*>(bytes)->count;
  if (count == 0 || count > (kPageBytes - sizeof(PageHeader)) / sizeof(PatchHeader)) return false;
  const auto* headers = reinterpret_cast<const PatchHeader*>(bytes + sizeof(PageHeader));
  const PatchPage page(bytes);
  for (uint32_t i = 0; i < count; ++i) {
    const PatchHeader& h = headers[i];
    if (h.form > static_cast<uint8_t>(PatchForm::kSame) || h.flags > PatchHeader::kWhole ||
        h.body_offset_bytes + BodyBytesOf(static_cast<PatchForm>(h.form), h.mask) > kPageBytes ||
        (i > 0 && h.key() <= headers[i - 1].key()) || !PlacesFit(owner, page.At(i))) {
      return false;
    }
  }
  return page.KeyAt(0) >= FirstKeyOf(table) && page.KeyAt(count - 1) <= LastKeyOf(table);
}

}  // namespace

uint32_t Summary::PageOf(PatchKey key) const {
  const Fence* behind = std::partition_point(fences, fences + header.count,
                                             [key](const Fence& f) { return f.key() <= key; });
  return std::max<uint32_t>(static_cast<uint32_t>(behind - fences), 1);
}

bool Summary::MayHave(uint64_t strip, BlockMask blocks) const {
  return Probe(*this, FilterHash(strip, false), blocks) != 0 ||
         Probe(*this, FilterHash(strip, true), 1) != 0;
}

uint32_t PatchPage::LowerBound(PatchKey key) const {
  const auto it = std::partition_point(headers_.begin(), headers_.end(),
                                       [key](const PatchHeader& h) { return h.key() < key; });
  return static_cast<uint32_t>(it - headers_.begin());
}

void SealPage(uint64_t store, uint64_t table, uint32_t page, uint8_t* bytes) {
  reinterpret_cast<PageHeader*>(bytes)->crc = PageCrc(store, table, page, bytes);
}

absl::Status CheckPage(const PageOwner& owner, const TableRow& table, uint32_t page,
                       const uint8_t* bytes) {
  const bool intact = reinterpret_cast<const PageHeader*>(bytes)->crc ==
                      PageCrc(owner.store, table.number, page, bytes);
  if (intact && (page == 0 ? IsSound(table, *reinterpret_cast<const Summary*>(bytes))
                           : IsSound(owner, table, bytes))) {
    return absl::OkStatus();
  }
  return absl::DataLossError(absl::StrCat("page ", page, " of table ", table.number,
                                          intact ? " is malformed" : " has a wrong checksum"));
}

void MakePageOfOthers(const TableRow& table, uint32_t page, uint8_t* bytes) {
  constexpr size_t kWords = kPageBytes / sizeof(uint64_t);
  uint64_t sum[kWords] = {};
  for (uint32_t other = 0; other <= table.pages; ++other) {
    if (other == page) continue;
    const auto* words = reinterpret_cast<const uint64_t*>(bytes + size_t{other} * kPageBytes);
    for (size_t i = 0; i < kWords; ++i) sum[i] ^= words[i];
  }
  std::memcpy(bytes + size_t{page} * kPageBytes, sum, kPageBytes);
}

void TableBuilder::Begin(std::span<uint8_t> memory, bool filtered) {
  SP_CHECK(memory.size() >= 2 * size_t{kPageBytes} && memory.size() / kPageBytes <= kTablePagesMax);
  memory_ = memory;
  filtered_ = filtered;
  row_ = {};
  free_bytes_ = 0;
  filter_keys_ = 0;
  std::memset(memory_.data(), 0, kPageBytes);
}

bool TableBuilder::HasRoom() const {
  return free_bytes_ >= kPatchBytesMax || (row_.pages < memory_.size() / kPageBytes &&
                                           !(filtered_ && filter_keys_ >= kFilterKeysMax));
}

void TableBuilder::AddToFilter(const PackedPatch& patch) {
  const bool dense = patch.whole || CountOf(patch.mask) > kSparseBlocksMax;
  const BlockMask blocks = dense ? 1 : patch.mask;
  uint64_t hash = FilterHash(patch.key.strip, dense);
  for (uint32_t i = 0; i < kProbes; ++i, hash >>= 16) {
    summary().filter[WordOf(hash)] |= std::rotl(blocks, RotationOf(hash));
  }
  filter_keys_ += CountOf(blocks);
}

// Headers fill a page from its begin, bodies from its end. Returns where the body goes.
uint8_t* TableBuilder::AddHeader(const PackedPatch& patch) {
  SP_CHECK(HasRoom() && (empty() || LastKeyOf(row_) < patch.key));
  const uint32_t bytes = sizeof(PatchHeader) + BodyBytesOf(patch.form, patch.mask);
  if (empty()) {
    row_.first_strip = patch.key.strip;
    row_.first_layer = patch.key.layer;
    row_.pages = 1;
  }
  if (bytes > free_bytes_) {
    summary().fences[summary().header.count++] = {patch.key.strip, patch.key.layer};
    ++row_.pages;
    std::memset(page(), 0, kPageBytes);
    free_bytes_ = kPageBytes - sizeof(PageHeader);
  }
  free_bytes_ -= bytes;
  uint32_t& count = reinterpret_cast<PageHeader*>(page())->count;
  const size_t body = sizeof(PageHeader) + (count + 1) * sizeof(PatchHeader) + free_bytes_;
  reinterpret_cast<PatchHeader*>(page() + sizeof(PageHeader))[count++] = {
      patch.key.strip,
      patch.key.layer,
      static_cast<uint16_t>(body),
      static_cast<uint8_t>(patch.form),
      patch.whole ? PatchHeader::kWhole : uint8_t{0},
      patch.mask};
  row_.last_strip = patch.key.strip;
  row_.last_layer = patch.key.layer;
  row_.weight += WeightOf(patch.mask);
  AddToFilter(patch);
  return page() + body;
}

void TableBuilder::Add(const PackedPatch& patch) {
  std::memcpy(AddHeader(patch), patch.body, BodyBytesOf(patch.form, patch.mask));
}

void TableBuilder::Add(const Patch& patch) {
  const PatchForm form = patch.ShortestForm();
  patch.Pack(form, AddHeader({patch.key, patch.mask, patch.whole, form, nullptr}));
}

TableRow TableBuilder::End(uint64_t store, uint64_t number) {
  SP_CHECK(!empty());
  row_.number = number;
  for (uint32_t i = 0; i < row_.pages; ++i) {
    SealPage(store, number, i, memory_.data() + size_t{i} * kPageBytes);
  }
  return row_;
}

}  // namespace storpool::chunkstore
