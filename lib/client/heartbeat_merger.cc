#include "lib/client/heartbeat_merger.h"

#include <algorithm>
#include <utility>

#include "lib/control/figures.h"

namespace storpool::client {
namespace {

// A client's heartbeat names only the section of its attachments.
uint64_t AttachmentsVersion(const Heartbeat& heartbeat) {
  return heartbeat.sections().empty() ? 0 : heartbeat.sections(0).version();
}

// For Activity and ClientFigures.
template <class Message>
void AddWork(const Message& more, Message& all) {
  all.mutable_volumes()->MergeFrom(more.volumes());
  all.set_starved_percent(std::max(all.starved_percent(), more.starved_percent()));
  if (!more.has_traffic()) return;
  Traffic sum = control::ToTraffic(all.traffic());
  sum += control::ToTraffic(more.traffic());
  *all.mutable_traffic() = control::ToMessage(sum);
}

// They pile up while another reactor stalls, so the oldest are dropped.
void AddDelays(const Delays& more, Delays& all) {
  constexpr size_t kBytesMax = 4096;
  if (all.ByteSizeLong() > kBytesMax) all.Clear();
  all.MergeFrom(more);
}

}  // namespace

std::optional<Heartbeat> HeartbeatMerger::Add(size_t reactor, const Heartbeat& heartbeat) {
  reports_[reactor].last = heartbeat;
  reports_[reactor].is_fresh = true;
  if (heartbeat.has_activity()) reports_[reactor].activity = heartbeat.activity();
  AddDelays(heartbeat.delays(), reports_[reactor].delays);

  const Heartbeat& slowest = std::ranges::min_element(reports_, {}, [](const Report& report) {
                               return AttachmentsVersion(report.last);
                             })->last;
  // Commands wait for a new version, so it does not wait for the next round.
  const bool is_news = AttachmentsVersion(slowest) != confirmed_version_;
  if (!is_news && !std::ranges::all_of(reports_, &Report::is_fresh)) return std::nullopt;
  confirmed_version_ = AttachmentsVersion(slowest);

  Heartbeat merged = reports_.front().last;
  merged.set_number(++number_);
  *merged.mutable_sections() = slowest.sections();
  merged.clear_delays();
  for (Report& report : reports_) {
    KeepOldestRequest(report.last, merged);
    merged.mutable_delays()->MergeFrom(std::exchange(report.delays, {}));
    if (report.last.has_writer_lease_from_ns()) {
      merged.set_writer_lease_from_ns(
          std::max(merged.writer_lease_from_ns(), report.last.writer_lease_from_ns()));
    }
    report.is_fresh = false;
  }
  TakeActivities(merged);
  return merged;
}

// Metadata replaces a client's activity as a whole, so it needs that of all reactors.
void HeartbeatMerger::TakeActivities(Heartbeat& merged) {
  merged.clear_activity();
  if (std::ranges::any_of(reports_, [](const Report& report) { return !report.activity; })) return;
  Activity& all = *merged.mutable_activity();
  for (Report& report : reports_) {
    const Activity one = std::exchange(report.activity, std::nullopt).value_or(Activity());
    AddWork(one, all);
    all.set_span_us(std::max(all.span_us(), one.span_us()));
    all.set_now_seconds(std::max(all.now_seconds(), one.now_seconds()));
  }
}

void MergeFigures(const ClientFigures& more, ClientFigures& all) {
  AddWork(more, all);
  KeepOldestRequest(more, all);
}

}  // namespace storpool::client
