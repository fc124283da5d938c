// What a disk says of itself: INQUIRY, capacity, mode pages, ports, the commands that it has. Pure.
//
// Always holds: vendor, product and the name of a volume never change; hosts tell disks apart by
// them, and join the paths of one.
#pragma once

#include <array>
#include <cstdint>
#include <set>
#include <span>
#include <string>

#include "lib/frontends/scsi/command.h"
#include "lib/frontends/scsi/page.h"

namespace storpool::scsi {

using UnitName = std::array<uint8_t, 16>;  // lib/model/scsi_name.h

struct Identity {
  UnitName name = {};
  std::string target;              // its iSCSI name
  std::set<uint16_t> ports = {1};  // by which it is reached
};

// A disk, as somebody sees it through one port.
struct View {
  const Identity& identity;
  block::BlockDeviceInfo device;
  uint16_t port = 1;
  bool is_there = true;  // false: the LUN does not exist
};

// For kInquiry and the actions behind it: the whole answer, however little of it is wanted.
Result Describe(Action action, const Cdb& cdb, const View& view, Page& answer);

// Nothing can be changed: a MODE SELECT is good if it says what is.
Result CheckModeSelect(const Cdb& cdb, std::span<const uint8_t> list);

}  // namespace storpool::scsi
