// Persistent reservations (SPC-4 5.13): what each command makes of them, and whom they let in.
// Pure.
//
// Always holds: a disk that is reserved has a holder, who is registered; no key is 0.
#pragma once

#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "lib/frontends/scsi/command.h"
#include "lib/frontends/scsi/page.h"

namespace storpool::scsi {

// One initiator at one port, whichever session and machine that is now.
struct NexusName {
  std::string initiator;  // "iqn.2026-01.example:host1,i,0x00023d000001"
  uint16_t port = 1;
  bool operator==(const NexusName&) const = default;
};

struct Registration {
  NexusName nexus;
  uint64_t key = 0;
  bool holds = false;
  bool operator==(const Registration&) const = default;
};

struct Reservations {
  uint32_t generation = 0;
  uint8_t type = 0;  // 0: it is not reserved
  std::vector<Registration> registrations;

  bool Allow(const NexusName& nexus, Access access) const;
  bool operator==(const Reservations&) const = default;
};

struct Verdict {
  Result result;
  // These count if that is good.
  Reservations next;
  std::vector<std::pair<NexusName, Result>> attentions;
  std::vector<NexusName> aborted;  // whose tasks are
};

// PERSISTENT RESERVE OUT, as Decode has let it pass. With ALL_TG_PT, a registration applies as if
// the same initiator had sent it through each of `ports`.
Verdict ChangeReservations(const Reservations& now, const NexusName& by,
                           const std::set<uint16_t>& ports, const Cdb& cdb,
                           std::span<const uint8_t> list);
// PERSISTENT RESERVE IN, likewise.
Page TellReservations(const Reservations& now, const Cdb& cdb);

}  // namespace storpool::scsi
