#include "lib/node/throttle.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "lib/base/limits.h"

namespace storpool::node {
namespace {

// Those who wait ask again so soon: an order may have let them go.
constexpr Duration kWaitMax = Duration::Millis(100);
// Timers are late. So much of that is made up for.
constexpr Duration kSlack = Duration::Millis(2);

}  // namespace

void Throttle::OnOrder(const PaceOrder& order) {
  order_ = order;
  order_until_ = reactor_.Now() + kOrderLasts;
}

uint64_t Throttle::RateFor(bool is_last_copy) const {
  const uint64_t limit = order_.limit_bytes_per_second();
  if (!is_beside_clients()) return limit;
  uint64_t pace = order_.bytes_per_second();
  if (pace == 0) pace = kPaceBytesPerSecond;
  if (is_last_copy) pace = std::max(pace, kLastCopyBytesPerSecond);
  return limit == 0 ? pace : std::min(pace, limit);
}

Duration Throttle::WaitOf(DiskId disk) const {
  if (is_ordered() && order_.hold()) return kWaitMax;
  const auto account = accounts_.find(disk);
  if (!is_tight() || account == accounts_.end()) return {};
  return std::clamp(account->second.next_step - reactor_.Now(), Duration(), kWaitMax);
}

double Throttle::ChargeMax(DiskId disk, const Step& step, double size_bytes) const {
  const RebuildPace& rebuild = order_.rebuild();
  const uint64_t limit = order_.limit_bytes_per_second();
  const uint64_t rate = std::min(rebuild.bytes_per_second(), limit == 0 ? UINT64_MAX : limit);
  if (!step.is_copy || rate == 0 || rebuild.busy_percent_max() == 0 || !is_ordered() ||
      std::ranges::count(rebuild.source_disks(), disk.value()) == 0) {
    return std::numeric_limits<double>::infinity();
  }
  const double took = static_cast<double>((reactor_.Now() - step.began).nanos()) / 1e9;
  return std::max(size_bytes / static_cast<double>(rate), took * 100 / rebuild.busy_percent_max());
}

// Cleaning never waits, since writes would. It takes up to half of what the others may do.
void Throttle::Charge(DiskId disk, const Step& step) {
  Account& account = accounts_[disk];
  const uint64_t cleaned = step.cleaned_bytes - std::min(step.cleaned_bytes, account.cleaned_bytes);
  account.cleaned_bytes = step.cleaned_bytes;
  const uint64_t rate = RateFor(step.is_last_copy);
  if (rate == 0) return;
  const uint64_t own = std::max<uint64_t>(step.size_bytes, kBlockBytes);
  const double seconds =
      std::min(static_cast<double>(own + std::min(own, cleaned)) / static_cast<double>(rate),
               ChargeMax(disk, step, static_cast<double>(own)));
  account.next_step = std::max(account.next_step, step.began - kSlack) +
                      Duration::Nanos(static_cast<int64_t>(seconds * 1e9));
}

}  // namespace storpool::node
