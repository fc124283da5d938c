// Reads a whole table and verifies it. One damaged page is made anew of the others and the parity
// (design 4.4).
//
// Always holds: what it returns as read has passed CheckPage, page by page; a table with such a
// page is in StoreCore::tables_to_mend afterwards. It does not fail the store.
#pragma once

#include <cstdint>
#include <vector>

#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

// Of checking or summing one.
inline constexpr uint64_t kStepsPerPage = 32;

PageOwner OwnerOfPages(const StoreCore& core);

// Into BytesOfTable of `bytes`, while its segment cannot be freed. kDataLoss: more is damaged than
// the parity makes up for; `lost` says where on the device.
Task ReadTable(StoreCore& core, TableRow table, uint8_t* bytes,
               std::vector<uint64_t>* lost = nullptr);

}  // namespace storpool::chunkstore
