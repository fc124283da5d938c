#include "lib/frontends/scsi/copy_list.h"

#include <algorithm>

#include "lib/base/big_endian.h"
#include "lib/base/limits.h"

namespace storpool::scsi {
namespace {

constexpr size_t kCopyHeadBytes = 16, kCopyUnitBytes = 32, kSegmentBytes = 28;
constexpr size_t kCopyUnitsMax = 2, kCopyListBytesMax = 1024;
constexpr uint8_t kUnitByName = 0xe4, kBlockToBlock = 0x02;

Result ReadCopyUnit(std::span<const uint8_t> units, size_t index, UnitName& name) {
  constexpr uint8_t kNullOrNoDiskBits = 0x3f, kNaaOfAUnit = 0x03;
  if (index >= units.size() / kCopyUnitBytes) return kCopyAborted;
  const auto unit = units.subspan(index * kCopyUnitBytes, kCopyUnitBytes);
  if ((unit[1] & kNullOrNoDiskBits) != 0) return kCopyAborted;
  if ((unit[5] & 0x3f) != kNaaOfAUnit || unit[7] != name.size()) return kCopyUnitUnreachable;
  std::copy_n(&unit[8], name.size(), name.begin());
  const uint32_t sector_bytes = LoadBig<uint32_t>(&unit[28]) & 0xffffff;
  return sector_bytes == 0 || sector_bytes == kSectorBytes ? kGood : kWrongFieldInList;
}

}  // namespace

CopyOrder ParseCopyList(std::span<const uint8_t> list) {
  if (list.empty()) return {};
  if (list.size() < kCopyHeadBytes) return {kWrongListLength};
  const size_t units_bytes = LoadBig<uint16_t>(&list[2]),
               segments_bytes = LoadBig<uint32_t>(&list[8]);
  if (units_bytes + segments_bytes > std::min(kCopyListBytesMax, list.size() - kCopyHeadBytes)) {
    return {kWrongListLength};
  }
  if (LoadBig<uint32_t>(&list[12]) != 0) return {kWrongFieldInList};  // It brings data.
  const auto units = list.subspan(kCopyHeadBytes, units_bytes);
  const auto segment = list.subspan(kCopyHeadBytes + units_bytes, segments_bytes);
  for (size_t at = 0; at < units.size(); at += kCopyUnitBytes) {
    if (units[at] != kUnitByName) return {kUnknownKindOfCopyUnit};
  }
  if (units.size() > kCopyUnitsMax * kCopyUnitBytes) return {kTooManyCopyUnits};
  if (segment.empty()) return {};
  if (segment[0] != kBlockToBlock) return {kUnknownKindOfSegment};
  if (segment.size() != kSegmentBytes)
    return {segment.size() > kSegmentBytes ? kTooManySegments : kWrongListLength};
  CopyOrder order{.from_sector = LoadBig<uint64_t>(&segment[12]),
                  .to_sector = LoadBig<uint64_t>(&segment[20]),
                  .sectors = LoadBig<uint16_t>(&segment[10])};
  order.refusal = ReadCopyUnit(units, LoadBig<uint16_t>(&segment[4]), order.from);
  if (order.refusal.good())
    order.refusal = ReadCopyUnit(units, LoadBig<uint16_t>(&segment[6]), order.to);
  return order;
}

Page CopyLimits() {
  Page rest;
  rest.Bytes({1, 0, 0, 0});  // A list needs no id.
  rest.Number(2, kCopyUnitsMax).Number(2, 1).Number(4, kCopyListBytesMax);
  rest.Number(4, uint64_t{UINT16_MAX} * kSectorBytes).ZeroesUpTo(30);
  rest.Number(2, 128).Bytes({128, 9}).ZeroesUpTo(39);  // So many at a time, of 2^9 bytes a sector.
  return Page().Counted(4, rest.Counted(1, Page().Bytes({kBlockToBlock, kUnitByName})));
}

}  // namespace storpool::scsi
