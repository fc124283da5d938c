// What the bytes of a command ask for (SBC-3, SPC-4). Pure.
//
// Always holds: a command that is not refused lies within the device, and within the limits here.
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <string_view>

#include "lib/block/block_device.h"
#include "lib/frontends/scsi/result.h"

namespace storpool::scsi {

inline constexpr uint32_t kTransferBytesMax = 1 << 20;  // one request to a chain
// Of one UNMAP or WRITE SAME, which has to end well within an initiator's patience.
inline constexpr uint32_t kUnmapSectorsMax = 65536, kFillSectorsMax = 32768;
inline constexpr uint32_t kUnmapRangesMax = 256;

using Cdb = std::array<uint8_t, 16>;

enum class Action : uint8_t {
  kNothing,  // There is no motor, door or cache.
  kCheckRange,
  kRead,
  kWrite,
  kCompare,
  kCompareAndWrite,
  kOrWrite,
  kCopy,
  kWriteSame,
  kUnmap,
  kLbaStatus,
  kModeSelect,
  kReserve,
  kRelease,
  kTellReservations,
  kChangeReservations,
  kRequestSense,
  // These are answered from what the unit is (description.h).
  kInquiry,
  kModeSense,
  kCapacity,
  kLuns,
  kPortGroups,
  kOperations,
  kCopyLimits,
};

// One that is served.
struct Operation {
  uint8_t code;
  int service_action;  // kNoServiceAction if its code has none
  Action action;
  std::string_view usage;  // the bits of its bytes that count, in hexadecimal, from the second on
};
inline constexpr int kNoServiceAction = -1;
std::span<const Operation> Operations();
// What has to hold among machines is offered from when the cluster can see to it.
bool IsOffered(const Operation& operation, const block::BlockDeviceInfo& device);

// What reservations of others may keep a command from.
enum class Access : uint8_t { kAsks, kReads, kWrites };
Access AccessOf(Action action);

struct Command {
  Result refusal = kGood;
  Action action = Action::kNothing;
  uint64_t offset_bytes = 0;  // on the device
  uint64_t size_bytes = 0;
  uint32_t out_bytes = 0;     // that it takes from the initiator
  uint32_t in_bytes_max = 0;  // that it may return to the initiator
};

Command Decode(const Cdb& cdb, const block::BlockDeviceInfo& device);

struct Range {
  uint64_t sector = 0;
  uint32_t sectors = 0;
};
bool IsWithin(const Range& range, const block::BlockDeviceInfo& device);
// The list of an UNMAP: whether all of it can be done, how many ranges it has, and one of them.
Result CheckUnmapList(std::span<const uint8_t> list, const block::BlockDeviceInfo& device);
size_t RangesIn(std::span<const uint8_t> list);
Range RangeIn(std::span<const uint8_t> list, size_t index);

}  // namespace storpool::scsi
