// storpool_health.h: events, found by comparing what metadata reports with what it reported before.
#include <poll.h>

#include <algorithm>
#include <climits>
#include <ctime>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "bindings/c/arguments.h"
#include "bindings/c/events.h"
#include "bindings/c/findings.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::capi {
namespace {

constexpr int64_t kLookEveryMs = 1000;
constexpr int64_t kLookMs = 3000;   // also the longest that closing waits
constexpr int kFailedLooksMax = 3;  // longer than a failover of metadata
constexpr uint32_t kWatchedVolumesPerPage = 1000;

class Observer {
 public:
  Observer(AdminClient& admin, EventQueue& queue) : admin_(admin), queue_(queue) {}

  absl::Status Look(int64_t timeout_ms) {
    SP_RETURN_IF_ERROR(LookAtVolumes(timeout_ms));
    SP_ASSIGN_OR_RETURN(const StatusAnswer status, admin_.Ask(StatusRequest(), timeout_ms));
    Findings now;
    for (const Finding& one : status.findings()) now.try_emplace({one.kind(), one.subject()}, one);
    Compare(std::move(now));
    return absl::OkStatus();
  }

  // The other findings are not known to have ended.
  void ReportUnreachable(const absl::Status& why) {
    Finding finding;
    finding.set_kind("metadata-unreachable");
    finding.set_subject("metadata");
    finding.set_severity(Finding::CRITICAL);
    finding.set_text(absl::StrCat("the cluster's state is unknown: ", why.message()));
    finding.set_cause(std::string(why.message()));
    finding.set_ends("it answers again");
    finding.set_since_seconds(std::time(nullptr));
    finding.add_remedies()->set_text("start most of the metadata hosts, or fix the network");
    Findings now = findings_;
    now.try_emplace({finding.kind(), finding.subject()}, finding);
    Compare(std::move(now));
  }

 private:
  using Findings = std::map<std::pair<std::string, std::string>, Finding>;

  void Compare(Findings now) {
    for (const auto& [key, one] : now) {
      const auto before = findings_.find(key);
      if (before != findings_.end() && before->second.severity() == one.severity()) continue;
      queue_.Push({SP_FINDING_APPEARED, one.text(), one});
    }
    for (const auto& [key, one] : findings_) {
      if (!now.contains(key)) queue_.Push({SP_FINDING_ENDED, "ended: " + one.text(), one});
    }
    findings_ = std::move(now);
  }

  absl::Status LookAtVolumes(int64_t timeout_ms) {
    ChangesRequest request;
    request.add_kinds(ChangesRequest::VOLUMES);
    if (position_) *request.mutable_after() = *position_;
    SP_ASSIGN_OR_RETURN(const ChangesAnswer answer, admin_.Ask(request, timeout_ms));
    if (!position_ || answer.list_anew()) SP_RETURN_IF_ERROR(ListVolumes(timeout_ms));
    for (const Change& change : answer.changes()) {
      const Volume& volume = change.volume().volume();
      change.gone() ? void(sizes_.erase(volume.global_id())) : TakeSize(volume);
    }
    position_ = answer.position();
    return absl::OkStatus();
  }

  absl::Status ListVolumes(int64_t timeout_ms) {
    VolumeListRequest request;
    request.set_page_size(kWatchedVolumesPerPage);
    std::map<std::string, uint64_t> gone = sizes_;
    do {
      SP_ASSIGN_OR_RETURN(const VolumeListAnswer page, admin_.Ask(request, timeout_ms));
      for (const VolumeInfoAnswer& info : page.volumes()) {
        TakeSize(info.volume());
        gone.erase(info.volume().global_id());
      }
      request.set_page(page.next_page());
    } while (!request.page().empty());
    for (const auto& [id, size] : gone) sizes_.erase(id);
    return absl::OkStatus();
  }

  void TakeSize(const Volume& volume) {
    if (volume.snapshot()) return;
    const uint64_t size = volume.size_bytes();
    uint64_t& known = sizes_.try_emplace(volume.global_id(), size).first->second;
    if (std::exchange(known, size) == size) return;
    queue_.Push({SP_VOLUME_RESIZED, absl::StrCat("volume ", volume.name(), " has ", size, " bytes"),
                 std::nullopt, volume.name(), volume.global_id(), size});
  }

  AdminClient& admin_;
  EventQueue& queue_;
  Findings findings_;
  std::optional<ChangesPosition> position_;
  std::map<std::string, uint64_t> sizes_;  // by global id
};

// The queue and the signal to stop, which outlive a watch that its own callback closes.
struct Channel {
  // False once it is closed.
  bool Wait(int64_t timeout_ms, bool for_events) const {
    pollfd ready[] = {{closed.fd(), POLLIN, 0}, {queue.fd(), POLLIN, 0}};
    poll(ready, for_events ? 2 : 1, static_cast<int>(std::clamp<int64_t>(timeout_ms, -1, INT_MAX)));
    return ready[0].revents == 0;
  }

  // `stops`: whether a result other than 0 ends it.
  int Deliver(sp_event_visitor visit, void* context, bool stops) {
    while (Wait(0, /*for_events=*/false)) {
      const std::optional<Event> event = queue.Pop();
      if (!event) break;
      FindingViews views;
      const sp_finding finding = event->finding ? views.Of(*event->finding) : sp_finding();
      const sp_event view = {
          event->type,           event->text.c_str(),      event->finding ? &finding : nullptr,
          event->volume.c_str(), event->global_id.c_str(), event->size_bytes};
      if (const int result = visit(context, &view); result != 0 && stops) return result;
    }
    return SP_OK;
  }

  EventQueue queue;
  const env::Descriptor closed{eventfd(0, EFD_CLOEXEC)};
};

void Observe(Observer& observer, const Channel& channel) {
  int failures = 0;
  while (channel.Wait(kLookEveryMs, /*for_events=*/false)) {
    const absl::Status status = observer.Look(kLookMs);
    failures = status.ok() ? 0 : std::min(failures + 1, kFailedLooksMax);
    if (failures == kFailedLooksMax) observer.ReportUnreachable(status);
  }
}

}  // namespace
}  // namespace storpool::capi

struct sp_watch {
  sp_watch(sp_cluster& owner, bool polled) : cluster(owner), is_polled(polled) {
    cluster.Subscribe(channel->queue);
  }
  ~sp_watch() {
    cluster.Unsubscribe(channel->queue);
    eventfd_write(channel->closed.fd(), 1);
  }

  sp_cluster& cluster;
  const bool is_polled;
  const std::shared_ptr<storpool::capi::Channel> channel =
      std::make_shared<storpool::capi::Channel>();
  storpool::capi::Observer observer{*cluster.admin(), channel->queue};
  storpool::capi::Thread observing, delivering;
};

namespace storpool::capi {

extern "C" {

int sp_watch_open(sp_cluster* cluster, sp_event_visitor visit, void* context, sp_watch** watch) {
  if (watch == nullptr) return Missing("watch");
  *watch = nullptr;
  if (cluster == nullptr) return Missing("cluster");
  if (const int why = cluster->WhyNotCall()) return why;
  auto made = std::make_unique<sp_watch>(*cluster, visit == nullptr);
  const std::shared_ptr<Channel> channel = made->channel;
  Observer& observer = made->observer;
  const absl::Status first = Shielded([&] { return observer.Look(cluster->timeout_ms()); });
  if (!first.ok()) return cluster->Failed(first);
  const auto deliver = [channel, visit, context] {
    while (channel->Wait(-1, /*for_events=*/true)) channel->Deliver(visit, context, false);
  };
  if (channel->queue.fd() < 0 || channel->closed.fd() < 0 ||
      !made->observing.Start([&observer, channel] { Observe(observer, *channel); }) ||
      (visit != nullptr && !made->delivering.Start(deliver))) {
    return cluster->Failed(SP_EUNAVAILABLE, "the process has no free thread or file descriptor");
  }
  *watch = made.release();
  return SP_OK;
}

int sp_watch_fd(const sp_watch* watch) {
  if (watch == nullptr) return Missing("watch");
  if (IsForked()) return Report(ForkedError());
  return watch->is_polled ? watch->channel->queue.fd()
                          : Report(SP_EINVAL, "this watch gives its events to a callback");
}

int sp_watch_poll(sp_watch* watch, int64_t timeout_ms, sp_event_visitor visit, void* context) {
  if (const int fd = sp_watch_fd(watch); fd < 0) return fd;
  if (visit == nullptr) return Missing("visit");
  const std::shared_ptr<Channel> channel = watch->channel;
  channel->Wait(timeout_ms, /*for_events=*/true);
  return channel->Deliver(visit, context, true);
}

void sp_watch_close(sp_watch* watch) {
  if (!IsForked()) delete watch;
}

}  // extern "C"

}  // namespace storpool::capi
