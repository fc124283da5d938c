#include "lib/chunkstore/table_reading.h"

#include <cstring>
#include <string>

#include "absl/strings/str_cat.h"

namespace storpool::chunkstore {
namespace {

uint64_t OffsetOfPage(const TableRow& table, uint32_t page) {
  return table.location * kLocationUnitBytes + uint64_t{page} * kPageBytes;
}

// A page that cannot be read becomes zeroes, which are no page.
Task ReadAllPages(StoreCore& core, TableRow table, uint8_t* bytes) {
  const absl::Status whole =
      co_await ReadDevice(core.device, OffsetOfPage(table, 0), {bytes, BytesOfTable(table)});
  if (!absl::IsDataLoss(whole)) co_return whole;
  for (uint32_t page = 0; page < BytesOfTable(table) / kPageBytes; ++page) {
    uint8_t* const at = bytes + size_t{page} * kPageBytes;
    const absl::Status read =
        co_await ReadDevice(core.device, OffsetOfPage(table, page), {at, kPageBytes});
    if (!read.ok() && !absl::IsDataLoss(read)) co_return read;
    if (!read.ok()) std::memset(at, 0, kPageBytes);
  }
  co_return absl::OkStatus();
}

// It is right afterwards.
bool HadRightParity(StoreCore& core, const TableRow& table, uint8_t* bytes) {
  const uint8_t* const parity = bytes + size_t{table.pages} * kPageBytes;
  const Buffer found = core.pool.Copy({parity, kPageBytes});
  MakePageOfOthers(table, table.pages, bytes);
  return std::memcmp(found.data(), parity, kPageBytes) == 0;
}

void AskForMending(StoreCore& core, const TableRow& table, uint32_t page) {
  if (!core.tables_to_mend.emplace(table.number, OffsetOfPage(table, page)).second) return;
  ++core.damage_met;
  core.Log(env::LogLevel::kWarning,
           absl::StrCat("a page of its index, at byte ", OffsetOfPage(table, page),
                        ", is damaged: it is made anew of the others"));
  core.Wake();
}

}  // namespace

PageOwner OwnerOfPages(const StoreCore& core) {
  return {core.superblock.store, core.segments.LocationOf(0),
          core.segments.LocationOf(core.segments.size())};
}

Task ReadTable(StoreCore& core, TableRow table, uint8_t* bytes, std::vector<uint64_t>* lost) {
  SP_RETURN_CO(co_await ReadAllPages(core, table, bytes));
  const auto check = [&](uint32_t page) {
    return CheckPage(OwnerOfPages(core), table, page, bytes + size_t{page} * kPageBytes);
  };
  std::vector<uint32_t> damaged;
  absl::Status first;
  for (uint32_t page = 0; page < table.pages; ++page) {
    const absl::Status checked = check(page);
    if (!checked.ok()) damaged.push_back(page);
    first.Update(checked);
    co_await core.Pace(kStepsPerPage);
  }
  if (damaged.empty()) {
    if (table.parity_pages > 0 && !HadRightParity(core, table, bytes)) {
      AskForMending(core, table, table.pages);
    }
    co_return absl::OkStatus();
  }
  if (damaged.size() <= table.parity_pages) {
    MakePageOfOthers(table, damaged[0], bytes);
    if (check(damaged[0]).ok()) {
      AskForMending(core, table, damaged[0]);
      co_return absl::OkStatus();
    }
  }
  for (const uint32_t page : damaged) {
    if (lost != nullptr) lost->push_back(OffsetOfPage(table, page));
  }
  const std::string what =
      absl::StrCat(first.message(), ", at byte ", OffsetOfPage(table, damaged[0]));
  // A repair may leave uncertain ranges, which format 2 cannot store.
  if (core.is_extended() || (core.is_only_read && core.is_current()))
    co_return RepairableIndexDamage(what);
  co_return IndexDamage(what);
}

}  // namespace storpool::chunkstore
