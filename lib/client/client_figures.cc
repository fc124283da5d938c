// What the volumes of a client have done: for metadata, and for metrics.

#include "lib/client/client.h"
#include "lib/control/figures.h"

namespace storpool::client {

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
    all += attached.volume->traffic();
  }
  *figures.mutable_traffic() = control::ToMessage(all);
  return figures;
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
