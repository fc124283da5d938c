// Decodes arbitrary bytes as a journal's table, as they are and with a correct checksum, and checks
// that an accepted table stays within the disk and the flash device.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <vector>

#include "lib/base/check.h"
#include "lib/chunkstore/format/journal.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace store = storpool::chunkstore;
  store::Superblock disk;
  disk.segment_bytes = 2 << 20;
  disk.segments = 100;
  disk.sector_bytes = 512;
  disk.generation = 1;
  disk.journal.id = 5;
  const storpool::env::DeviceInfo flash{.size_bytes = 64 << 20};

  std::vector<uint8_t> copies(size_t{2} * store::kJournalCopyBytes);
  std::copy_n(data, std::min<size_t>(size, store::kJournalCopyBytes), copies.begin());
  store::JournalTable sealed;
  std::memcpy(&sealed.header, copies.data(), sizeof sealed.header);
  sealed.segments.resize(std::clamp(sealed.header.slots, 1u, store::kJournalSlotsMax));
  std::memcpy(sealed.segments.data(), copies.data() + sizeof sealed.header,
              sealed.segments.size() * sizeof(uint32_t));
  store::EncodeJournalTable(sealed, std::span(copies).last(store::kJournalCopyBytes));

  auto table = store::DecodeJournalTable(copies, disk, flash);
  if (!table.ok()) return 0;
  SP_CHECK(table->segments.size() == table->header.slots);
  SP_CHECK(table->header.size_bytes() <= flash.size_bytes);
  for (const uint32_t segment : table->segments) {
    if (segment == store::kNoSegment) continue;
    SP_CHECK(segment < disk.segments && std::ranges::count(table->segments, segment) == 1);
  }
  return 0;
}
