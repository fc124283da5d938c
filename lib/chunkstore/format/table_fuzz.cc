// Feeds the checker of pages arbitrary bytes, with a right checksum put over them, and looks at all
// that a page hands out which it has passed.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "lib/base/check.h"
#include "lib/chunkstore/format/table.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace storpool::chunkstore;
  std::vector<uint64_t> memory(kPageBytes / sizeof(uint64_t));
  auto* bytes = reinterpret_cast<uint8_t*>(memory.data());
  std::copy_n(data, std::min<size_t>(size, kPageBytes), bytes);
  const PageOwner owner{.store = 1, .first_location = 0, .end_location = uint64_t{1} << 32};
  TableRow table{.last_strip = UINT64_MAX, .first_layer = UINT32_MAX};
  table.pages = reinterpret_cast<const PageHeader*>(bytes)->count % (kTablePagesMax - 1) + 1;
  table.pages = std::max<uint16_t>(table.pages, 2);

  SealPage(owner.store, table.number, 0, bytes);
  if (CheckPage(owner, table, 0, bytes).ok()) {
    const uint32_t page = reinterpret_cast<const Summary*>(bytes)->PageOf({size, 1});
    SP_CHECK(page > 0 && page < table.pages);
  }
  SealPage(owner.store, table.number, 1, bytes);
  if (!CheckPage(owner, table, 1, bytes).ok()) return 0;
  const PatchPage page(bytes);
  Patch patch;
  for (uint32_t i = 0; i < page.size(); ++i) {
    SP_CHECK(page.LowerBound(page.KeyAt(i)) == i);
    patch.Begin(page.KeyAt(i));
    patch.Underlay(page.At(i), kAllBlocks);
    for (const uint32_t block : BlocksOf(patch.mask)) {
      const IndexEntry& entry = patch.entries[block];
      SP_CHECK(entry.is_hole() || entry.location() < owner.end_location);
    }
  }
  return 0;
}
