// What a cluster reports about itself, as plain values, and its events (cluster.h asks for them).
// <storpool_health.h> describes the members.
#pragma once

#include <storpool/detail.h>
#include <storpool/result.h>
#include <storpool_health.h>

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace storpool::inline v1 {

enum class Severity {
  kNote = SP_NOTE,
  kWarning = SP_WARNING,
  kDegraded = SP_DEGRADED,
  kCritical = SP_CRITICAL,
};

struct Finding {
  std::string kind, subject, host;  // "disk-failed", "disk 2"
  Severity severity = Severity::kNote;
  std::string text, cause, ends;
  std::chrono::sys_seconds since;
  std::vector<Remedy> remedies;
};

struct Health {
  bool healthy = false;
  std::string summary;
  std::vector<Finding> findings;  // the worst first
  std::string survives = {};      // "any one host, or either site"
};

// Something that a report lacks.
struct ReportGap {
  std::string what, cause;
  Remedy remedy;
};

// Something that can be lost.
struct Part {
  enum class Kind {
    kNone = 0,
    kDisk = SP_PART_DISK,
    kHost = SP_PART_HOST,
    kRack = SP_PART_RACK,
    kSite = SP_PART_SITE,
    kWitness = SP_PART_WITNESS,
    kLink = SP_PART_LINK,
  };
  Kind kind = Kind::kNone;
  std::string name = {}, other = {};
};

// Of a loss.
struct LossOutcome {
  enum class Effect { kWritesWait = SP_WRITES_WAIT, kStops = SP_STOPS, kLosesData = SP_LOSES_DATA };
  struct Affected {
    std::string name;
    Effect effect = Effect::kStops;
    bool uncertain = false, already = false;
  };
  bool survives = false, metadata_continues = false;
  std::string summary;
  std::vector<Affected> volumes;
  std::vector<std::string> cut_off_hosts;
};

using Space = sp_space;
using Load = sp_load;
using Smart = sp_smart;

// A rebuild, resync, relocation, scrub or cleaning.
struct Work {
  std::string kind;
  uint64_t done = 0, left = 0, bytes_per_second = 0;
  std::optional<std::chrono::seconds> time_left;
};

enum class DiskState {
  kUp = SP_DISK_UP,
  kMissing = SP_DISK_MISSING,
  kEjected = SP_DISK_EJECTED,
  kLocked = SP_DISK_LOCKED,
  kOpening = SP_DISK_OPENING,
};

struct DiskStatus {
  uint32_t id = 0;
  DiskState state = DiskState::kMissing;
  std::string reason, host, path, journal, model, serial;
  bool encrypted = false, draining = false;
  uint32_t chains = 0;
  uint64_t capacity = 0, used = 0, available = 0;
  uint64_t reads = 0, writes = 0, read_bytes = 0, written_bytes = 0;
  Load load = {};
  Smart smart = {};
};

struct Event {
  enum class Type {
    kFindingAppeared = SP_FINDING_APPEARED,
    kFindingEnded = SP_FINDING_ENDED,
    kVolumeResized = SP_VOLUME_RESIZED,
    kVolumeFenced = SP_VOLUME_FENCED,
    kEventsLost = SP_EVENTS_LOST,
  };
  Type type = Type::kEventsLost;
  std::string text;
  std::optional<Finding> finding;
  std::string volume, global_id;
  uint64_t size = 0;
};

namespace detail {

inline Finding ToFinding(const sp_finding* f) {
  const auto convert = [](const sp_remedy* r) { return Remedy{r->text, r->commands, r->machine}; };
  return {f->kind,
          f->subject,
          f->host,
          Severity{f->severity},
          f->text,
          f->cause,
          f->ends,
          ToTime(f->since),
          ToVector(f->remedies, f->remedy_count, convert)};
}
inline Health ToHealth(const sp_health* h) {
  return {h->healthy != 0, h->summary, ToVector(h->findings, h->finding_count, ToFinding),
          h->survives};
}
inline ReportGap ToReportGap(const sp_gap* g) {
  return {g->what, g->cause, {g->remedy.text, g->remedy.commands, g->remedy.machine}};
}
inline LossOutcome ToLossOutcome(const sp_outcome* o) {
  const auto convert = [](const sp_affected* a) {
    return LossOutcome::Affected{a->name, LossOutcome::Effect{a->effect}, a->uncertain != 0,
                                 a->already != 0};
  };
  return {o->survives != 0,
          o->metadata_continues != 0,
          o->summary,
          ToVector(o->volumes, o->volume_count, convert),
          {o->cut_off_hosts, o->cut_off_hosts + o->cut_off_host_count}};
}
inline Work ToWork(const sp_work* w) {
  return {
      w->kind, w->done, w->left, w->bytes_per_second,
      w->seconds_left < 0 ? std::nullopt : std::optional(std::chrono::seconds(w->seconds_left))};
}
inline DiskStatus ToDiskStatus(const sp_disk_status* d) {
  return {d->id,
          DiskState{d->state},
          d->reason,
          d->host,
          d->path,
          d->journal,
          d->model,
          d->serial,
          d->encrypted != 0,
          d->draining != 0,
          d->chains,
          d->capacity,
          d->used,
          d->available,
          d->reads,
          d->writes,
          d->read_bytes,
          d->written_bytes,
          d->load,
          d->smart};
}
inline Event ToEvent(const sp_event* e) {
  return {Event::Type{e->type},
          e->text,
          e->finding == nullptr ? std::nullopt : std::optional(ToFinding(e->finding)),
          e->volume,
          e->global_id,
          e->size};
}

}  // namespace detail

// A subscription to events. Move-only. The destructor waits for a running callback, unless that is
// the caller.
class Watch {
 public:
  // For a watch without a callback: a descriptor that is readable while events wait.
  int fd() const { return sp_watch_fd(watch_.get()); }
  // Takes them. If there are none, first waits up to `timeout` (negative: no limit) or for a
  // signal.
  Result<std::vector<Event>> Poll(std::chrono::milliseconds timeout = {}) {
    return detail::Collect<Event>(detail::ToEvent, sp_watch_poll, watch_.get(), timeout.count());
  }

 private:
  friend class Cluster;

  struct Subscriber : std::enable_shared_from_this<Subscriber> {
    detail::Connection connection;
    std::function<void(const Event&)> callback;
  };
  struct Closer {
    void operator()(sp_watch* watch) {
      sp_watch_close(watch);
      subscriber.reset();
    }
    std::shared_ptr<Subscriber> subscriber;
  };

  Watch(sp_watch* watch, std::shared_ptr<Subscriber> subscriber)
      : watch_(watch, Closer{std::move(subscriber)}) {}
  static int Deliver(void* context, const sp_event* event) noexcept {
    static_cast<Subscriber*>(context)->shared_from_this()->callback(detail::ToEvent(event));
    return 0;
  }

  std::unique_ptr<sp_watch, Closer> watch_;
};

}  // namespace storpool::inline v1
