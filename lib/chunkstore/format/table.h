// The bytes of a table: sorted patches in pages, behind a summary that says in which page a key
// would be, and whether it is worth looking. docs/internals/disk-format.md section 4.
//
// Always holds: a page is looked into only after CheckPage has passed it; then all that it hands
// out lies inside it, and all places inside the segments.
#pragma once

#include <cstdint>
#include <span>

#include "absl/status/status.h"
#include "lib/chunkstore/format/format.h"
#include "lib/chunkstore/format/patch.h"

namespace storpool::chunkstore {

inline constexpr uint32_t kFilterWords = 768;

struct PageHeader {
  uint32_t crc = 0;    // of the rest of the page, seeded with store, table and page
  uint32_t count = 0;  // of patches; in the summary, of the pages behind it
};
static_assert(sizeof(PageHeader) == 8);

struct PatchHeader {
  static constexpr uint8_t kWhole = 1;
  uint64_t strip = 0;
  uint32_t layer = 0;
  uint16_t body_offset_bytes = 0;
  uint8_t form = 0;
  uint8_t flags = 0;
  uint64_t mask = 0;

  PatchKey key() const { return {strip, layer}; }
};
static_assert(sizeof(PatchHeader) == 24);

struct Fence {  // the first key of a page
  uint64_t strip = 0;
  uint32_t layer = 0;
  uint32_t reserved = 0;

  PatchKey key() const { return {strip, layer}; }
};

// Page 0 of a table.
struct Summary {
  PageHeader header;
  Fence fences[kTablePagesMax - 1];
  uint64_t filter[kFilterWords] = {};
  uint64_t reserved = 0;

  PatchKey FirstOf(uint32_t page) const { return fences[page - 1].key(); }
  // The last page that begins at or before the key, or the first.
  uint32_t PageOf(PatchKey key) const;
  // False: no patch of the table says anything of these blocks of the strip, in any layer.
  bool MayHave(uint64_t strip, BlockMask blocks) const;
};
static_assert(sizeof(Summary) == kPageBytes);

// A page behind the summary.
class PatchPage {
 public:
  PatchPage() = default;
  explicit PatchPage(const uint8_t* page)
      : page_(page),
        headers_(reinterpret_cast<const PatchHeader*>(page + sizeof(PageHeader)),
                 reinterpret_cast<const PageHeader*>(page)->count) {}

  uint32_t size() const { return static_cast<uint32_t>(headers_.size()); }
  PatchKey KeyAt(uint32_t i) const { return headers_[i].key(); }
  PackedPatch At(uint32_t i) const {
    const PatchHeader& h = headers_[i];
    return {h.key(), h.mask, (h.flags & PatchHeader::kWhole) != 0, static_cast<PatchForm>(h.form),
            page_ + h.body_offset_bytes};
  }
  uint32_t LowerBound(PatchKey key) const;

 private:
  const uint8_t* page_ = nullptr;
  std::span<const PatchHeader> headers_;
};

inline PatchKey FirstKeyOf(const TableRow& t) { return {t.first_strip, t.first_layer}; }
inline PatchKey LastKeyOf(const TableRow& t) { return {t.last_strip, t.last_layer}; }
// On the device, with its parity.
inline uint32_t BytesOfTable(const TableRow& t) { return (t.pages + t.parity_pages) * kPageBytes; }
inline uint32_t BlocksOfTable(const TableRow& t) { return BytesOfTable(t) / kBlockBytes; }

// What a page must fit: whose it is, and where blocks can lie.
struct PageOwner {
  uint64_t store = 0;
  uint64_t first_location = 0;
  uint64_t end_location = 0;
};

void SealPage(uint64_t store, uint64_t table, uint32_t page, uint8_t* bytes);
// `bytes` is kPageBytes long and aligned to 8.
absl::Status CheckPage(const PageOwner& owner, const TableRow& table, uint32_t page,
                       const uint8_t* bytes);

// All pages of a table that has parity, that one included, add up to zeroes by exclusive or. This
// makes one of them, or the parity, anew from the others.
void MakePageOfOthers(const TableRow& table, uint32_t page, uint8_t* bytes);

// Makes a table of patches that come in the order of their keys.
class TableBuilder {
 public:
  // `memory`: whole pages, at least two. `filtered`: the table ends when its filter is full; who
  // has nothing older to look at gains nothing by that.
  void Begin(std::span<uint8_t> memory, bool filtered);
  bool empty() const { return row_.pages == 0; }
  // Whether any patch can be added.
  bool HasRoom() const;
  void Add(const PackedPatch& patch);
  void Add(const Patch& patch);
  // The table is the first `pages` of the memory; its location is not set.
  TableRow End(uint64_t store, uint64_t number);

 private:
  uint8_t* AddHeader(const PackedPatch& patch);
  void AddToFilter(const PackedPatch& patch);
  uint8_t* page() const { return memory_.data() + (size_t{row_.pages} - 1) * kPageBytes; }
  Summary& summary() const { return *reinterpret_cast<Summary*>(memory_.data()); }

  std::span<uint8_t> memory_;
  bool filtered_ = false;
  TableRow row_;
  uint32_t free_bytes_ = 0;  // of the last page, between headers and bodies
  uint32_t filter_keys_ = 0;
};

}  // namespace storpool::chunkstore
