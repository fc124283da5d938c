// Promotions in the background, as metadata orders them (design 9.4).
#include <algorithm>
#include <iterator>

#include "absl/strings/str_cat.h"
#include "lib/client/client.h"
#include "lib/control/convert.h"
#include "lib/model/cluster_level.h"

namespace storpool::client {
namespace {

// Metadata notes a stop within moments, so only the latest ones can be ordered again.
constexpr size_t kStoppedFillsMax = 256;

void RunAsOrdered(const FillOrder& order, FillSession& session) {
  if (order.cluster_level() >= model::kRecoveryLevel) session.volume().set_seeks();
  if (order.cluster_level() >= model::kWriteClaimsLevel) session.volume().set_claims();
  session.Run({.bytes_per_second = order.bytes_per_second(), .waits = order.waits()});
}

FillReport ReportOfFill(const FillOrder& order) {
  FillReport report;
  report.set_volume(order.volume());
  report.set_generation(order.generation());
  return report;
}

FillReport ReportOfFill(const FillOrder& order, FillSession& session) {
  FillReport report = ReportOfFill(order);
  report.set_next(session.next());
  report.set_done(session.done());
  const absl::Status& ended = session.volume().ended();
  report.set_error(ended.ok() ? session.error() : std::string(ended.message()));
  if (absl::IsAborted(ended))
    report.set_error("a forced detach or a new attachment interrupted it");
  return report;
}

}  // namespace

// A line that cannot be used is asked for when the fill needs it.
void Client::TakeLine(const Line& proto) {
  const absl::StatusOr<model::Line> line = control::ToModel(proto);
  if (line.ok()) TakeChanges(directory_.Apply(*line));
}

void Client::OnFillOrder(const FillOrder& order) {
  TakeLine(order.line());
  for (const Line& parent : order.parents()) TakeLine(parent);
  const VolumeId volume(order.volume());
  if (order.stop()) return StopFill(order);
  const auto it = fills_in_order_.find(volume);
  if (it != fills_in_order_.end() && it->second.order.generation() > order.generation()) return;
  if (it != fills_in_order_.end()) {
    const bool same = it->second.order.generation() == order.generation() &&
                      it->second.order.end() == order.end();
    if (same) {
      it->second.order = order;
      if (it->second.session != nullptr) RunAsOrdered(order, *it->second.session);
      return SayFilled(it->second);
    }
    EndFill(it->second, absl::CancelledError("metadata has ended the fill"));
    fills_in_order_.erase(it);
  }
  Fill& fill = fills_in_order_[volume];
  fill.order = order;
  if (!std::ranges::contains(stopped_fills_, std::pair(volume, order.generation()))) {
    return StartFills();
  }
  // Nodes would take its requests for those of its first run.
  fill.over = true;
  fill.last_report = ReportOfFill(order);
  fill.last_report->set_error("it was interrupted");
  SayFilled(fill);
}

// By its lineage: the volume may be gone.
void Client::StopFill(const FillOrder& order) {
  for (auto it = fills_in_order_.begin(); it != fills_in_order_.end();) {
    const auto next = std::next(it);
    const FillOrder& running = it->second.order;
    if (running.line().lineage() == order.line().lineage() &&
        running.generation() <= order.generation()) {
      if (stopped_fills_.size() == kStoppedFillsMax) stopped_fills_.pop_front();
      stopped_fills_.emplace_back(it->first, running.generation());
      EndFill(it->second, absl::CancelledError("metadata has ended the fill"));
      fills_in_order_.erase(it);
    }
    it = next;
  }
}

void Client::StartFills() {
  for (auto& [volume, fill] : fills_in_order_) {
    const FillOrder& order = fill.order;
    const LineageId lineage(order.line().lineage());
    if (fill.session != nullptr || fill.over) continue;
    VolumeIdentity identity;
    if (order.merges()) {
      identity.merge = {LineageId(order.base_lineage()), LayerId(order.base_layer())};
    } else {
      identity.base = LineageId(order.base_lineage());
    }
    const Ancestry lines = identity.merge ? AncestryOfMerge(directory_, lineage, *identity.merge)
                                          : AncestryOf(directory_, lineage, LayerId());
    if (!FollowLines(lineage, lines)) continue;
    identity.session = {volume, options_.id, Generation(order.generation())};
    identity.name = absl::StrCat("#", order.merges() ? order.line().volume() : volume.value());
    identity.lineage = lineage;
    fill.session = std::make_unique<FillSession>(context_, std::move(identity),
                                                 static_cast<VolumeEvents&>(*this), order.first(),
                                                 order.end(), [this, &fill] { SayFilled(fill); });
    RunAsOrdered(order, *fill.session);
  }
}

void Client::SayFilled(const Fill& fill) {
  if (!registered_ || (fill.session == nullptr && !fill.last_report)) return;
  ToMetadata message;
  *message.mutable_fill() =
      fill.last_report ? *fill.last_report : ReportOfFill(fill.order, *fill.session);
  metadata_.Send(message);
}

// Its volume goes in a turn of its own: this may be a call of it.
void Client::EndFill(Fill& fill, const absl::Status& reason) {
  if (fill.session == nullptr) return;
  const bool fenced = !fill.session->volume().ended().ok();
  fill.session->volume().End(reason);
  if (fenced) {  // else it is metadata that has ended it
    fill.last_report = ReportOfFill(fill.order, *fill.session);
    SayFilled(fill);
  }
  fill.over = true;
  ended_fills_.push_back(std::move(fill.session));
  reap_.StartIn(kTick);
}

}  // namespace storpool::client
