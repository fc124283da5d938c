#include "lib/frontends/scsi/result.h"

#include "lib/base/big_endian.h"

namespace storpool::scsi {

SenseData SenseOf(const Result& result) {
  SenseData sense = {};
  sense[0] = result.information.has_value() ? 0xf0 : 0x70;
  sense[2] = result.key;
  StoreBig(&sense[3], result.information.value_or(0));
  sense[7] = sense.size() - 8;
  StoreBig(&sense[12], result.code);
  if (result.wrong_byte != 0) sense[15] = 0xc0;
  sense[17] = result.wrong_byte;
  return sense;
}

Result ResultOf(const absl::Status& status) {
  switch (status.code()) {
    case absl::StatusCode::kOk:
      return kGood;
    case absl::StatusCode::kResourceExhausted:  // For BUSY, ESXi would give up the whole datastore.
      return kNoSpace;
    case absl::StatusCode::kDataLoss:
      return kUnreadable;
    case absl::StatusCode::kOutOfRange:
      return kBeyondTheEnd;
    case absl::StatusCode::kAborted:  // The volume's session has ended, and another may follow.
    case absl::StatusCode::kCancelled:
    case absl::StatusCode::kUnavailable:
      return kBusy;
    default:
      return kInternalFailure;
  }
}

}  // namespace storpool::scsi
