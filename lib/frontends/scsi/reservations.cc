#include "lib/frontends/scsi/reservations.h"

#include <algorithm>
#include <optional>

#include "lib/base/big_endian.h"

namespace storpool::scsi {
namespace {

constexpr size_t kRegistrationsMax = 256;

bool IsReservationType(uint8_t type) { return type == 1 || type == 3 || (type >= 5 && type <= 8); }
bool LetsAllRead(uint8_t type) { return type == 1 || type == 5 || type == 7; }
bool LetsRegistrantsIn(uint8_t type) { return type >= 5; }
bool IsHeldByAll(uint8_t type) { return type >= 7; }

// One command, on a copy of the reservations.
class ReservationChange {
 public:
  ReservationChange(Verdict& verdict, const NexusName& by)
      : verdict_(verdict), next_(verdict.next), by_(by) {}

  // nullptr: the initiator is not registered.
  Registration* own() { return AtPort(by_.port); }

  // Through the port in use and through `ports`. Unless `old_key` is empty, the initiator's
  // registrations there must have that key, or the new one.
  Result Register(std::optional<uint64_t> old_key, uint64_t key, std::set<uint16_t> ports) {
    ++next_.generation;
    ports.insert(by_.port);
    for (const uint16_t port : ports) {
      Registration* const known = AtPort(port);
      if (known == nullptr) {
        next_.registrations.push_back({{by_.initiator, port}, key, IsHeldByAll(next_.type)});
      } else if (old_key && known->key != *old_key && known->key != key) {
        return kReservationConflict;
      } else {
        known->key = key;
      }
    }
    std::erase_if(next_.registrations, [](const Registration& one) { return one.key == 0; });
    if (std::ranges::none_of(next_.registrations, &Registration::holds)) EndReservation();
    return next_.registrations.size() > kRegistrationsMax ? kTooManyRegistrations : kGood;
  }

  Result Reserve(uint8_t type) {
    if (!IsReservationType(type)) return kWrongField;
    if (next_.type != 0 && (!own()->holds || next_.type != type)) return kReservationConflict;
    Hold(type);
    return kGood;
  }

  Result Release(uint8_t type) {
    if (!own()->holds) return kGood;
    if (type != next_.type) return kWrongRelease;
    EndReservation();
    return kGood;
  }

  Result Clear() {
    TellOthers(kReservationsPreempted);
    next_ = {next_.generation + 1, 0, {}};
    return kGood;
  }

  // The path that asks keeps its registration, also if it has that key.
  Result Preempt(uint64_t key, uint8_t type, bool aborts) {
    const auto is_meant = [key](const Registration& one) { return key == 0 || one.key == key; };
    if (key == 0 && !IsHeldByAll(next_.type)) return kWrongFieldInList;
    if (std::ranges::none_of(next_.registrations, is_meant)) return kReservationConflict;
    const auto is_holder = [&](const Registration& one) { return one.holds && is_meant(one); };
    const bool takes_over =
        IsHeldByAll(next_.type) ? key == 0 : std::ranges::any_of(next_.registrations, is_holder);
    if (takes_over && !IsReservationType(type)) return kWrongField;
    ++next_.generation;
    std::erase_if(next_.registrations, [&](const Registration& one) {
      if (!is_meant(one) || one.nexus == by_) return false;
      verdict_.attentions.emplace_back(one.nexus, kRegistrationsPreempted);
      if (aborts) verdict_.aborted.push_back(one.nexus);
      return true;
    });
    if (takes_over && type != next_.type) TellOthers(kReservationsReleased);
    if (takes_over) Hold(type);
    return kGood;
  }

 private:
  Registration* AtPort(uint16_t port) {
    const auto it = std::ranges::find(next_.registrations, NexusName{by_.initiator, port},
                                      &Registration::nexus);
    return it == next_.registrations.end() ? nullptr : &*it;
  }
  void Hold(uint8_t type) {
    next_.type = type;
    for (Registration& one : next_.registrations) {
      one.holds = type != 0 && (IsHeldByAll(type) || one.nexus == by_);
    }
  }
  void EndReservation() {
    if (LetsRegistrantsIn(next_.type)) TellOthers(kReservationsReleased);
    Hold(0);
  }
  void TellOthers(const Result& attention) {
    for (const Registration& one : next_.registrations) {
      if (one.nexus != by_) verdict_.attentions.emplace_back(one.nexus, attention);
    }
  }

  Verdict& verdict_;
  Reservations& next_;
  const NexusName& by_;
};

Result TakeReservationCommand(ReservationChange change, const std::set<uint16_t>& ports,
                              const Cdb& cdb, std::span<const uint8_t> list) {
  enum Asked { kRegister, kReserve, kRelease, kClear, kPreempt, kPreemptAndAbort, kRegisterAnyway };
  constexpr uint8_t kForOtherInitiators = 0x08, kForAllPorts = 0x04;
  const int asked = cdb[1] & 0x1f;
  const uint64_t key = LoadBig<uint64_t>(list.data()), other_key = LoadBig<uint64_t>(&list[8]);
  const uint64_t own_key = change.own() == nullptr ? 0 : change.own()->key;
  if ((list[20] & kForOtherInitiators) != 0) return kWrongFieldInList;
  if (asked != kRegisterAnyway && key != own_key) return kReservationConflict;
  if (asked == kRegister || asked == kRegisterAnyway) {
    return change.Register(asked == kRegister ? std::optional(key) : std::nullopt, other_key,
                           (list[20] & kForAllPorts) != 0 ? ports : std::set<uint16_t>());
  }
  if (own_key == 0) return kReservationConflict;
  if (asked == kReserve) return change.Reserve(cdb[2]);
  if (asked == kRelease) return change.Release(cdb[2]);
  return asked == kClear ? change.Clear() : change.Preempt(other_key, cdb[2], asked != kPreempt);
}

Page FullStatusOf(const Registration& one, uint8_t type) {
  const std::string& name = one.nexus.initiator;
  Page transport;  // A port of iSCSI.
  transport.Bytes({0x45, 0}).Counted(2, Page().Text(name).ZeroesUpTo((name.size() + 4) / 4 * 4));
  Page status;
  status.Number(8, one.key).Number(4, 0).Number(2, one.holds ? 0x100 | type : 0).Number(4, 0);
  return status.Number(2, one.nexus.port).Counted(4, transport);
}

}  // namespace

bool Reservations::Allow(const NexusName& nexus, Access access) const {
  if (type == 0 || access == Access::kAsks || (access == Access::kReads && LetsAllRead(type)))
    return true;
  const auto own = std::ranges::find(registrations, nexus, &Registration::nexus);
  return own != registrations.end() && (own->holds || LetsRegistrantsIn(type));
}

Verdict ChangeReservations(const Reservations& now, const NexusName& by,
                           const std::set<uint16_t>& ports, const Cdb& cdb,
                           std::span<const uint8_t> list) {
  Verdict verdict{kGood, now, {}, {}};
  verdict.result = TakeReservationCommand({verdict, by}, ports, cdb, list);
  return verdict;
}

Page TellReservations(const Reservations& now, const Cdb& cdb) {
  enum Asked { kKeys, kReservation, kCapabilities, kFullStatus };
  const int asked = cdb[1] & 0x1f;
  // ALL_TG_PT works; they outlast a loss of power, asked for or not; there are all six types.
  if (asked == kCapabilities) return Page().Bytes({0, 8, 0x05, 0x81, 0xea, 0x01, 0, 0});
  Page rest;
  for (const Registration& one : now.registrations) {
    if (asked == kKeys) rest.Number(8, one.key);
    if (asked == kFullStatus) rest.Add(FullStatusOf(one, now.type).bytes());
    if (asked == kReservation && one.holds && rest.bytes().empty()) {
      rest.Number(8, IsHeldByAll(now.type) ? 0 : one.key).ZeroesUpTo(13).Bytes({now.type, 0, 0});
    }
  }
  return Page().Number(4, now.generation).Counted(4, rest);
}

}  // namespace storpool::scsi
