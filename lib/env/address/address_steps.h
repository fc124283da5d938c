// What is to be done, and when, about an address that belongs to this machine for a while: it is
// put on an interface, again and again, since each time it lasts for kAddressLifetime only;
// neighbours are told; it is taken away. So the address goes even if this process is killed or
// stands still.
//
// Neighbours are told kAnnouncements times, for some may be lost, and as long as the machine that
// had the address before may still answer for it.
#pragma once

#include <optional>

#include "lib/base/types.h"

namespace storpool::env {

inline constexpr Duration kAddressLifetime = Duration::Seconds(10);
inline constexpr Duration kRenewAddressEvery = Duration::Seconds(2);
inline constexpr int kAnnouncements = 10;
static_assert(kRenewAddressEvery * kAnnouncements > kAddressLifetime);

class AddressSteps {
 public:
  enum class Step {
    kNone,
    kHold,      // put the address on its interface, or let it last for longer
    kAnnounce,  // tell the neighbours
    kRelease,   // take it away, if it is there
  };

  // Until one of these is called nothing is done: an address that a former life of this process has
  // left behind may be its own again in a moment, and it does not last.
  void Take();
  void GiveUp();
  // Neighbours are told as often again as after Take, from the next renewal on.
  void Announce() { announcements_ = kAnnouncements; }

  // When Next has something to do; Instant::Max(): not before Take, GiveUp or Done.
  Instant due() const { return under_way_ == Step::kNone ? due_ : Instant::Max(); }
  // What is to be done now, one after the other: Done tells how it ended.
  Step Next(Instant now);
  void Done(bool ok, Instant now);

  bool taken() const { return taken_ == true; }

 private:
  void Change(bool taken);

  std::optional<bool> taken_;
  Step under_way_ = Step::kNone;
  bool changed_ = false;   // since that began
  bool announce_ = false;  // before it is renewed
  int announcements_ = 0;  // still to be made
  Instant due_ = Instant::Max();
};

}  // namespace storpool::env
