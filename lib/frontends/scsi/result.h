// How a SCSI command ends: its status, and with CHECK CONDITION the reason, as SPC-4 numbers them.
#pragma once

#include <array>
#include <cstdint>
#include <optional>

#include "absl/status/status.h"

namespace storpool::scsi {

struct Result {
  uint8_t status = 0;
  uint8_t key = 0;
  uint16_t code = 0;  // the additional sense code, and its qualifier
  std::optional<uint32_t> information = std::nullopt;
  uint8_t wrong_byte = 0;  // of the command; 0: none is named

  bool good() const { return status == 0; }
  bool operator==(const Result&) const = default;
};

inline constexpr uint8_t kCheckCondition = 2;

inline constexpr Result kGood;
inline constexpr Result kBusy{0x08};
inline constexpr Result kReservationConflict{0x18};
inline constexpr Result kTaskSetFull{0x28};
inline constexpr Result kUnreadable{kCheckCondition, 0x03, 0x1100};
inline constexpr Result kInternalFailure{kCheckCondition, 0x04, 0x4400};
inline constexpr Result kPartOfASector{kCheckCondition, 0x05, 0x0e03};
inline constexpr Result kWrongListLength{kCheckCondition, 0x05, 0x1a00};
inline constexpr Result kUnknownCommand{kCheckCondition, 0x05, 0x2000};
inline constexpr Result kBeyondTheEnd{kCheckCondition, 0x05, 0x2100};
inline constexpr Result kWrongField{kCheckCondition, 0x05, 0x2400};
inline constexpr Result kNoSuchUnit{kCheckCondition, 0x05, 0x2500};
inline constexpr Result kWrongFieldInList{kCheckCondition, 0x05, 0x2600};
inline constexpr Result kWrongRelease{kCheckCondition, 0x05, 0x2604};
inline constexpr Result kTooManyCopyUnits{kCheckCondition, 0x05, 0x2606};
inline constexpr Result kUnknownKindOfCopyUnit{kCheckCondition, 0x05, 0x2607};
inline constexpr Result kTooManySegments{kCheckCondition, 0x05, 0x2608};
inline constexpr Result kUnknownKindOfSegment{kCheckCondition, 0x05, 0x2609};
inline constexpr Result kNothingIsSaved{kCheckCondition, 0x05, 0x3900};
inline constexpr Result kTooManyRegistrations{kCheckCondition, 0x05, 0x5504};
inline constexpr Result kPoweredOn{kCheckCondition, 0x06, 0x2900};
inline constexpr Result kWasReset{kCheckCondition, 0x06, 0x2903};
inline constexpr Result kReservationsPreempted{kCheckCondition, 0x06, 0x2a03};
inline constexpr Result kReservationsReleased{kCheckCondition, 0x06, 0x2a04};
inline constexpr Result kRegistrationsPreempted{kCheckCondition, 0x06, 0x2a05};
inline constexpr Result kCapacityChanged{kCheckCondition, 0x06, 0x2a09};
inline constexpr Result kClearedByAnother{kCheckCondition, 0x06, 0x2f00};
inline constexpr Result kSoftThresholdReached{kCheckCondition, 0x06, 0x3807};
inline constexpr Result kWriteProtected{kCheckCondition, 0x07, 0x2700};
inline constexpr Result kNoSpace{kCheckCondition, 0x07, 0x2707};
inline constexpr Result kCopyAborted{kCheckCondition, 0x0a, 0x0000};
inline constexpr Result kCopyUnitUnreachable{kCheckCondition, 0x0a, 0x0d02};
inline constexpr Result kDataWereLost{kCheckCondition, 0x0b, 0x4705};
inline constexpr Result kMiscompare{kCheckCondition, 0x0e, 0x1d00};

// In the fixed format.
using SenseData = std::array<uint8_t, 18>;
SenseData SenseOf(const Result& result);

// Of what a block device has answered.
Result ResultOf(const absl::Status& status);

}  // namespace storpool::scsi
