// What an EXTENDED COPY asks for, in the form that VMware sends (SPC-4 6.4): one range, from one
// disk to another. Pure.
#pragma once

#include <cstdint>
#include <span>

#include "lib/frontends/scsi/description.h"

namespace storpool::scsi {

struct CopyOrder {
  Result refusal = kGood;
  UnitName from = {}, to = {};
  uint64_t from_sector = 0, to_sector = 0;
  uint32_t sectors = 0;
};

CopyOrder ParseCopyList(std::span<const uint8_t> list);

// The answer to RECEIVE COPY RESULTS, operating parameters.
Page CopyLimits();

}  // namespace storpool::scsi
