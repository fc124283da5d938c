#include "lib/env/etcd/etcd_upkeep.h"

#include <algorithm>
#include <utility>

#include "lib/env/etcd/etcd_health.h"

namespace storpool::env {
namespace {

constexpr Duration kPollEvery = Duration::Seconds(1);
constexpr Duration kPauseMax = Duration::Seconds(30);
constexpr Duration kUpkeepTimeout = Duration::Seconds(300);  // to rewrite a full database
constexpr int64_t kHistoryBytesMax = 8 << 20;
constexpr int64_t kWritesOfARecovery = 10;  // an etcd that stays full accepts a few, too
// Deleting keys makes history without making the database grow.
constexpr Duration kCompactLargeEvery = Duration::Seconds(30);

}  // namespace

EtcdUpkeep::EtcdUpkeep(Reactor& reactor, EtcdMember member, LogSink& log)
    : reactor_(reactor),
      member_(std::move(member)),
      log_(log),
      pause_(kPollEvery),
      questions_(reactor, kUpkeepTimeout),
      poll_(reactor, [this] { Poll(); }) {
  poll_.StartIn(kPollEvery);
}

void EtcdUpkeep::Poll() {
  questions_.Ask<etcd::StatusResponse>(
      member_, "Maintenance/Status", etcd::StatusRequest(),
      [this](const grpc::Status& status, const etcd::StatusResponse& answer) {
        status.ok() ? OnStatus(answer) : poll_.StartIn(kPollEvery);
      });
}

void EtcdUpkeep::OnStatus(const etcd::StatusResponse& status) {
  const int64_t used = status.dbsizeinuse();
  least_used_bytes_ = std::min(least_used_bytes_, used);
  const bool is_full = std::ranges::count(AlarmsIn(status), "NOSPACE") > 0;
  const bool is_due =
      used - least_used_bytes_ > kHistoryBytesMax ||
      (used > kHistoryBytesMax && reactor_.Now() - compacted_at_ > kCompactLargeEvery);
  // A compaction is replicated, so one member asks for all.
  const bool leads = status.leader() == status.header().member_id();
  const bool has_recovered = status.header().revision() - compacted_revision_ > kWritesOfARecovery;
  pause_ = is_full && !has_recovered ? std::min(pause_ * 2, kPauseMax) : kPollEvery;
  if (!is_full && !(is_due && leads)) return poll_.StartIn(kPollEvery);
  compacted_at_ = reactor_.Now();
  least_used_bytes_ = used;
  compacted_revision_ = status.header().revision();
  Compact(compacted_revision_, is_full);
}

void EtcdUpkeep::Compact(int64_t revision, bool is_full) {
  etcd::CompactionRequest request;
  request.set_revision(revision);
  request.set_physical(true);
  questions_.Ask<etcd::CompactionResponse>(
      member_, "KV/Compact", std::move(request),
      // It fails if another member has compacted up to this revision, which is as good.
      [this, is_full](const grpc::Status&, const etcd::CompactionResponse&) {
        is_full ? Defragment() : poll_.StartIn(kPollEvery);
      });
}

void EtcdUpkeep::Defragment() {
  log_.Log(LogLevel::kWarning, "metadata", "etcd is full: defragmenting this daemon's member");
  questions_.Ask<etcd::DefragmentResponse>(
      member_, "Maintenance/Defragment", etcd::DefragmentRequest(),
      [this](const grpc::Status& status, const etcd::DefragmentResponse&) {
        poll_.StartIn(pause_);
        if (!status.ok())
          return log_.Log(LogLevel::kWarning, "metadata", member_.Error(status).ToString());
        questions_.Ask<etcd::AlarmResponse>(
            member_, "Maintenance/Alarm", etcd::AlarmRequest(),
            [this](const grpc::Status&, const etcd::AlarmResponse& alarms) { Disarm(alarms); });
      });
}

// Those of other members too, which may be down. One that is still full raises its alarm again.
void EtcdUpkeep::Disarm(const etcd::AlarmResponse& alarms) {
  for (const etcd::AlarmMember& alarm : alarms.alarms()) {
    if (alarm.alarm() != etcd::NOSPACE) continue;
    etcd::AlarmRequest request;
    request.set_action(etcd::AlarmRequest::DEACTIVATE);
    request.set_memberid(alarm.memberid());
    request.set_alarm(etcd::NOSPACE);
    questions_.Ask<etcd::AlarmResponse>(member_, "Maintenance/Alarm", std::move(request),
                                        [](const grpc::Status&, const etcd::AlarmResponse&) {});
  }
}

}  // namespace storpool::env
