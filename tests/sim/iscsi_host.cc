#include "tests/sim/iscsi_host.h"

#include <algorithm>
#include <utility>

#include "lib/base/big_endian.h"

namespace storpool::sim {
namespace {

constexpr Duration kBetweenLogins = Duration::Millis(200);
constexpr Duration kLoginPatience = Duration::Seconds(4);
constexpr Duration kRequestPatience = Duration::Seconds(8);

}  // namespace

IscsiHost::IscsiHost(Cluster& cluster, iscsi::InitiatorDevice::Options options)
    : cluster_(cluster),
      options_(std::move(options)),
      reactor_(cluster.world().MakeReactor()),
      network_(cluster.site().lan, *reactor_, options_.initiator),
      load_(cluster.world(), cluster.options().load, events_),
      moved_at_(cluster.world().now()) {}

void IscsiHost::GiveUp() {
  if (load_.attached()) load_.OnVolumeGone();
  session_.reset();
  peer_.clear();
}

// A machine that has taken the address resets the connection, as soon as that sends anything.
bool IscsiHost::IsLost() const {
  if (!session_->status().ok()) return true;
  if (!load_.attached()) return cluster_.world().now() - tried_at_ > kLoginPatience;
  return cluster_.site().lan.HostOf(session_->address()) != peer_ ||
         load_.Waits(Instant()) > kRequestPatience;
}

void IscsiHost::Look() {
  const Instant now = cluster_.world().now();
  if (std::exchange(ended_, load_.counts().ended) != ended_) moved_at_ = now;
  pause_ = std::max(pause_, now - moved_at_);
  if (session_ == nullptr) {
    if (now - tried_at_ < kBetweenLogins) return;
    tried_at_ = now;
    session_ = std::make_unique<iscsi::InitiatorDevice>(*reactor_, network_, pool_, options_);
  } else if (IsLost()) {
    // Real initiators do not come again after that.
    SP_CHECK(!absl::IsPermissionDenied(session_->status()));
    GiveUp();
  } else if (session_->ready() && !load_.attached()) {
    peer_ = cluster_.site().lan.HostOf(session_->address());
    load_.Use(*session_, *reactor_);
  }
}

Duration IscsiHost::TakePause() {
  moved_at_ = cluster_.world().now();
  return std::exchange(pause_, Duration());
}

std::optional<uint8_t> IscsiHost::ChangeReservations(uint8_t action, uint64_t key,
                                                     uint64_t other_key) {
  constexpr uint8_t kExclusiveAccess = 3, kListBytes = 24;
  if (!cluster_.Await(Duration::Seconds(30), [this] { return load_.attached(); })) return {};
  Buffer list = pool_.Allocate(kListBytes);
  StoreBig(list.data(), key);
  StoreBig(list.data() + 8, other_key);
  StoreBig(list.data() + 16, uint64_t{0});
  const std::array<uint8_t, 10> cdb = {0x5f, action, kExclusiveAccess, 0, 0, 0, 0, 0, kListBytes};
  const auto status = std::make_shared<std::optional<uint8_t>>();
  session_->Command(cdb, std::move(list), [status](uint8_t said) { *status = said; });
  cluster_.Await(Duration::Seconds(60), [&] { return status->has_value() || !load_.attached(); });
  return *status;
}

}  // namespace storpool::sim
