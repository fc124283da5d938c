// What the volumes of a client have done: for metadata, and for metrics.

#include "lib/client/client.h"
#include "lib/client/volume/oldest_request.h"
#include "lib/control/delays.h"
#include "lib/control/figures.h"

namespace storpool::client {
namespace {

constexpr size_t kRepeatedWaitsMax = 16;

OpenRequest::Wait ToMessage(Wait::Cause cause) {
  switch (cause) {
    case Wait::kResponse:
      return OpenRequest::RESPONSE;
    case Wait::kConnection:
      return OpenRequest::CONNECTION;
    case Wait::kFailover:
      return OpenRequest::FAILOVER;
    case Wait::kCopies:
      return OpenRequest::COPIES;
    case Wait::kMap:
      return OpenRequest::MAP;
    case Wait::kSnapshot:
      return OpenRequest::SNAPSHOT;
  }
  return OpenRequest::WAIT_UNSPECIFIED;
}

}  // namespace

std::optional<OpenRequest> Client::OldestOpenRequest() const {
  const std::optional<OldestRequest> oldest = FindOldestRequest(requests_);
  if (!oldest) return std::nullopt;
  OpenRequest message;
  message.set_volume(oldest->volume.value());
  message.set_write(oldest->is_write);
  message.set_age_ms(static_cast<uint64_t>((reactor_.Now() - oldest->began).millis()));
  message.set_waits_for(ToMessage(oldest->wait.cause));
  message.set_chain(oldest->chain.raw());
  message.set_disk(oldest->wait.disk.value());
  return message;
}

ClientFigures Client::Figures() const {
  ClientFigures figures;
  figures.set_client(options_.id.value());
  figures.set_registered(registered_);
  figures.set_starved_percent(starvation_.percent());
  Traffic all = of_ended_;
  for (const auto& [id, attached] : volumes_) {
    ClientFigures::OfVolume& one = *figures.add_volumes();
    one.set_name(attached.volume->name());
    *one.mutable_traffic() = control::ToMessage(attached.volume->traffic());
    one.set_direct_reads(attached.volume->direct_reads());
    all += attached.volume->traffic();
  }
  *figures.mutable_traffic() = control::ToMessage(all);
  if (const auto oldest = OldestOpenRequest()) *figures.mutable_oldest_request() = *oldest;
  return figures;
}

void Client::AddDelays(Delays& delays) {
  link_figures_.TakeInto(delays);
  const Duration stall = std::exchange(longest_stall_, {});
  if (stall >= control::kDelayMin) delays.add_stalls_ms(control::MillisOf(stall));
  if (std::exchange(repeats_waits_, false)) {
    for (const auto& [at, request] : reported_waits_) {
      Delays::EarlierWait& earlier = *delays.add_earlier_waits();
      earlier.set_ago_ms(control::MillisOf(reactor_.Now() - at));
      *earlier.mutable_request() = request;
    }
  }
  const LongestCall longest = std::exchange(context_.longest, {});
  if (longest.took < control::kLongWait) return;
  OpenRequest& wait = *delays.add_waits();
  wait.set_volume(longest.volume.value());
  wait.set_write(longest.is_write);
  wait.set_age_ms(control::MillisOf(longest.took));
  if (reported_waits_.size() == kRepeatedWaitsMax) reported_waits_.pop_front();
  reported_waits_.emplace_back(reactor_.Now(), wait);
}

void Client::AddActivity(Heartbeat& heartbeat) {
  const Duration span = reactor_.Now() - reported_at_;
  if (span < control::kActivitySpanMin) return;
  reported_at_ = reactor_.Now();
  Activity& activity = *heartbeat.mutable_activity();
  activity.set_span_us(static_cast<uint64_t>(span.nanos() / 1000));
  activity.set_now_seconds(reactor_.clock().WallSeconds());
  activity.set_starved_percent(starvation_.percent());
  Traffic all;
  for (auto& [id, attached] : volumes_) {
    const Traffic& now = attached.volume->traffic();
    if (now.count() == attached.reported.count()) continue;
    const Traffic since = now.Since(attached.reported);
    attached.reported = now;
    all += since;
    Activity::OfVolume& one = *activity.add_volumes();
    one.set_volume(id.value());
    *one.mutable_rates() = control::RatesOf(since, span);
  }
  if (!activity.volumes().empty()) *activity.mutable_traffic() = control::ToMessage(all);
}

}  // namespace storpool::client
