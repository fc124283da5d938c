#include "lib/frontends/scsi/command.h"

#include <algorithm>

#include "lib/base/big_endian.h"
#include "lib/base/limits.h"

namespace storpool::scsi {
namespace {

constexpr Operation kOperationsServed[] = {
    {0x00, kNoServiceAction, Action::kNothing, "0000000000"},  // TEST UNIT READY
    {0x03, kNoServiceAction, Action::kRequestSense, "000000ff00"},
    {0x08, kNoServiceAction, Action::kRead, "1fffffff00"},
    {0x0a, kNoServiceAction, Action::kWrite, "1fffffff00"},
    {0x12, kNoServiceAction, Action::kInquiry, "01ffffff00"},
    {0x15, kNoServiceAction, Action::kModeSelect, "110000ff00"},
    {0x16, kNoServiceAction, Action::kReserve, "0000000000"},
    {0x17, kNoServiceAction, Action::kRelease, "0000000000"},
    {0x1a, kNoServiceAction, Action::kModeSense, "08ffffff00"},
    {0x1b, kNoServiceAction, Action::kNothing, "0000000000"},  // START STOP UNIT
    {0x1e, kNoServiceAction, Action::kNothing, "0000000000"},  // PREVENT ALLOW MEDIUM REMOVAL
    {0x25, kNoServiceAction, Action::kCapacity, "000000000000000000"},
    {0x28, kNoServiceAction, Action::kRead, "f8ffffffff00ffff00"},
    {0x2a, kNoServiceAction, Action::kWrite, "f8ffffffff00ffff00"},
    {0x2e, kNoServiceAction, Action::kWrite, "f2ffffffff00ffff00"},       // WRITE AND VERIFY
    {0x2f, kNoServiceAction, Action::kCompare, "f6ffffffff00ffff00"},     // VERIFY
    {0x34, kNoServiceAction, Action::kCheckRange, "02ffffffff00ffff00"},  // PRE-FETCH
    {0x35, kNoServiceAction, Action::kCheckRange, "02ffffffff00ffff00"},  // SYNCHRONIZE CACHE
    {0x41, kNoServiceAction, Action::kWriteSame, "f8ffffffff00ffff00"},
    {0x42, kNoServiceAction, Action::kUnmap, "010000000000ffff00"},
    {0x55, kNoServiceAction, Action::kModeSelect, "110000000000ffff00"},
    {0x5a, kNoServiceAction, Action::kModeSense, "08ffff000000ffff00"},
    {0x5e, 0x00, Action::kTellReservations, "000000000000ffff00"},
    {0x5e, 0x01, Action::kTellReservations, "010000000000ffff00"},
    {0x5e, 0x02, Action::kTellReservations, "020000000000ffff00"},
    {0x5e, 0x03, Action::kTellReservations, "030000000000ffff00"},
    {0x5f, 0x00, Action::kChangeReservations, "00ff0000ffffffff00"},
    {0x5f, 0x01, Action::kChangeReservations, "01ff0000ffffffff00"},
    {0x5f, 0x02, Action::kChangeReservations, "02ff0000ffffffff00"},
    {0x5f, 0x03, Action::kChangeReservations, "03ff0000ffffffff00"},
    {0x5f, 0x04, Action::kChangeReservations, "04ff0000ffffffff00"},
    {0x5f, 0x05, Action::kChangeReservations, "05ff0000ffffffff00"},
    {0x5f, 0x06, Action::kChangeReservations, "06ff0000ffffffff00"},
    {0x83, 0x00, Action::kCopy, "000000000000000000ffffffff0000"},
    {0x84, 0x03, Action::kCopyLimits, "030000000000000000ffffffff0000"},
    {0x88, kNoServiceAction, Action::kRead, "f8ffffffffffffffffffffffff0000"},
    {0x89, kNoServiceAction, Action::kCompareAndWrite, "f8ffffffffffffffff000000ff0000"},
    {0x8a, kNoServiceAction, Action::kWrite, "f8ffffffffffffffffffffffff0000"},
    {0x8b, kNoServiceAction, Action::kOrWrite, "f8ffffffffffffffffffffffff0000"},
    {0x8e, kNoServiceAction, Action::kWrite, "f2ffffffffffffffffffffffff0000"},
    {0x8f, kNoServiceAction, Action::kCompare, "f6ffffffffffffffffffffffff0000"},
    {0x90, kNoServiceAction, Action::kCheckRange, "02ffffffffffffffffffffffff0000"},
    {0x91, kNoServiceAction, Action::kCheckRange, "02ffffffffffffffffffffffff0000"},
    {0x93, kNoServiceAction, Action::kWriteSame, "f9ffffffffffffffffffffffff0000"},
    {0x9e, 0x10, Action::kCapacity, "100000000000000000ffffffff0000"},
    {0x9e, 0x12, Action::kLbaStatus, "12ffffffffffffffffffffffff0000"},
    {0xa0, kNoServiceAction, Action::kLuns, "00ff000000ffffffff0000"},
    {0xa3, 0x0a, Action::kPortGroups, "ea00000000ffffffff0000"},
    {0xa3, 0x0c, Action::kOperations, "0c87ffffffffffffff0000"},
    {0xa8, kNoServiceAction, Action::kRead, "f8ffffffffffffffff0000"},
    {0xaa, kNoServiceAction, Action::kWrite, "f8ffffffffffffffff0000"},
    {0xae, kNoServiceAction, Action::kWrite, "f2ffffffffffffffff0000"},
    {0xaf, kNoServiceAction, Action::kCompare, "f6ffffffffffffffff0000"},
};

constexpr uint8_t kProtectionBits = 0xe0;
constexpr uint32_t kReservationListBytes = 24;
constexpr size_t kUnmapHeadBytes = 8, kUnmapRangeBytes = 16;

bool IsShort(const Cdb& cdb) { return cdb[0] < 0x20; }

// Commands of one size have address and length in the same places. In those without a range the
// length counts bytes.
Range FieldsOf(const Cdb& cdb) {
  switch (cdb[0] >> 5) {
    case 0:
      return {LoadBig<uint32_t>(cdb.data()) & 0x1fffff, cdb[4]};
    case 4:
      return {LoadBig<uint64_t>(&cdb[2]), LoadBig<uint32_t>(&cdb[10])};
    case 5:
      return {LoadBig<uint32_t>(&cdb[2]), LoadBig<uint32_t>(&cdb[6])};
    default:
      return {LoadBig<uint32_t>(&cdb[2]), LoadBig<uint16_t>(&cdb[7])};
  }
}

Result DecodeWriteSame(const Cdb& cdb, const Range& range, Command& command) {
  constexpr uint8_t kAnchorAndObsoleteBits = 0x16;
  if ((cdb[1] & kAnchorAndObsoleteBits) != 0) return kWrongField;
  if (range.sectors == 0 || range.sectors > kFillSectorsMax) return kWrongField;
  const bool has_no_data = cdb[0] == 0x93 && (cdb[1] & 1) != 0;
  command.out_bytes = has_no_data ? 0 : kSectorBytes;
  return kGood;
}

Result DecodeRange(const Cdb& cdb, const block::BlockDeviceInfo& device, Command& command) {
  Range range = FieldsOf(cdb);
  if (IsShort(cdb) && range.sectors == 0) range.sectors = 256;
  if (!IsShort(cdb) && (cdb[1] & kProtectionBits) != 0) return kWrongField;
  if (!IsWithin(range, device)) return kBeyondTheEnd;
  command.offset_bytes = range.sector * kSectorBytes;
  command.size_bytes = uint64_t{range.sectors} * kSectorBytes;
  if (command.action == Action::kCompare) {
    const int byte_check = cdb[1] >> 1 & 3;
    if (byte_check > 1) return kWrongField;
    if (byte_check == 0) command.action = Action::kCheckRange;
  }
  if (command.action == Action::kCheckRange) return kGood;
  if (command.action == Action::kWriteSame) return DecodeWriteSame(cdb, range, command);
  if (command.action == Action::kCompareAndWrite) {  // What is expected, then what is written.
    command.out_bytes = range.sectors == 1 ? 2 * kSectorBytes : 0;
    return range.sectors > 1 ? kWrongField : kGood;
  }
  if (command.size_bytes > kTransferBytesMax) return kWrongField;
  (command.action == Action::kRead ? command.in_bytes_max : command.out_bytes) =
      static_cast<uint32_t>(command.size_bytes);
  return kGood;
}

Result DecodeFields(const Cdb& cdb, const block::BlockDeviceInfo& device, Command& command) {
  const auto [sector, length] = FieldsOf(cdb);
  switch (command.action) {
    case Action::kWrite:
    case Action::kWriteSame:
    case Action::kCompareAndWrite:
    case Action::kOrWrite:
      return device.read_only ? kWriteProtected : DecodeRange(cdb, device, command);
    case Action::kCheckRange:
    case Action::kRead:
    case Action::kCompare:
      return DecodeRange(cdb, device, command);
    case Action::kUnmap:
      if (device.read_only) return kWriteProtected;
      [[fallthrough]];
    case Action::kModeSelect:
      if ((cdb[1] & 1) != 0) return kWrongField;  // Nothing is anchored, and no page saved.
      command.out_bytes = length;
      return kGood;
    case Action::kChangeReservations:
      if (device.read_only) return kWriteProtected;
      command.out_bytes = LoadBig<uint32_t>(&cdb[5]);
      return command.out_bytes == kReservationListBytes ? kGood : kWrongListLength;
    case Action::kCopy:
      command.out_bytes = length;
      return length > kTransferBytesMax ? kWrongListLength : kGood;
    case Action::kLbaStatus:
      if (!IsWithin({sector, 1}, device)) return kBeyondTheEnd;
      command.offset_bytes = sector * kSectorBytes;
      command.size_bytes =
          std::min<uint64_t>(device.size_bytes - command.offset_bytes, kChunkBytes);
      command.in_bytes_max = length;
      return kGood;
    case Action::kInquiry:
      command.in_bytes_max = LoadBig<uint16_t>(&cdb[3]);
      return kGood;
    case Action::kCapacity:
      command.in_bytes_max = cdb[0] == 0x25 ? 8 : length;
      return kGood;
    default:
      command.in_bytes_max = length;
      return kGood;
  }
}

}  // namespace

std::span<const Operation> Operations() { return kOperationsServed; }

bool IsWithin(const Range& range, const block::BlockDeviceInfo& device) {
  const uint64_t sectors = device.size_bytes / kSectorBytes;
  return range.sector <= sectors && range.sectors <= sectors - range.sector;
}

bool IsOffered(const Operation& operation, const block::BlockDeviceInfo& device) {
  constexpr Action kAmongMachines[] = {Action::kCompareAndWrite, Action::kOrWrite,
                                       Action::kTellReservations, Action::kChangeReservations};
  return device.compares || std::ranges::count(kAmongMachines, operation.action) == 0;
}

Access AccessOf(Action action) {
  switch (action) {
    case Action::kCheckRange:
    case Action::kRead:
    case Action::kCompare:
    case Action::kLbaStatus:
    case Action::kModeSense:
      return Access::kReads;
    case Action::kWrite:
    case Action::kCompareAndWrite:
    case Action::kOrWrite:
    case Action::kCopy:
    case Action::kWriteSame:
    case Action::kUnmap:
    case Action::kModeSelect:
      return Access::kWrites;
    default:
      return Access::kAsks;
  }
}

Command Decode(const Cdb& cdb, const block::BlockDeviceInfo& device) {
  Command command{.refusal = kUnknownCommand};
  for (const Operation& operation : kOperationsServed) {
    if (operation.code != cdb[0] || !IsOffered(operation, device)) continue;
    // The other questions about copies count as commands of their own.
    if (operation.action != Action::kCopyLimits) command.refusal = kWrongField;
    if (operation.service_action == kNoServiceAction ||
        operation.service_action == (cdb[1] & 0x1f)) {
      command.action = operation.action;
      command.refusal = DecodeFields(cdb, device, command);
      break;
    }
  }
  return command;
}

size_t RangesIn(std::span<const uint8_t> list) {
  if (list.size() < kUnmapHeadBytes) return 0;
  return std::min<size_t>(LoadBig<uint16_t>(&list[2]), list.size() - kUnmapHeadBytes) /
         kUnmapRangeBytes;
}

Range RangeIn(std::span<const uint8_t> list, size_t index) {
  const uint8_t* const at = &list[kUnmapHeadBytes + index * kUnmapRangeBytes];
  return {LoadBig<uint64_t>(at), LoadBig<uint32_t>(at + 8)};
}

Result CheckUnmapList(std::span<const uint8_t> list, const block::BlockDeviceInfo& device) {
  if (!list.empty() && list.size() < kUnmapHeadBytes) return kWrongListLength;
  if (RangesIn(list) > kUnmapRangesMax) return kWrongFieldInList;
  uint64_t sectors = 0;
  for (size_t i = 0; i < RangesIn(list); ++i) {
    const Range range = RangeIn(list, i);
    if (!IsWithin(range, device)) return kBeyondTheEnd;
    sectors += range.sectors;
  }
  return sectors > kUnmapSectorsMax ? kWrongFieldInList : kGood;
}

}  // namespace storpool::scsi
