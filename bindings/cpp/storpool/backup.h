// Backups, their schedules and their jobs (cluster.h manages them). <storpool_backup.h> describes
// the members.
#pragma once

#include <storpool/detail.h>
#include <storpool/result.h>
#include <storpool_backup.h>

#include <chrono>
#include <cstdint>
#include <string>
#include <utility>

namespace storpool::inline v1 {

// It applies to the volumes of `template_name`, and to those with the tag vc-policy=NAME.
struct Schedule {
  std::string name = {};
  std::chrono::seconds interval = std::chrono::days(1);  // counted from 1970 in UTC
  std::string location = {};                             // empty: it takes local snapshots
  std::string template_name = {};
  uint32_t keep_last = 0, keep_hourly = 0, keep_daily = 0, keep_weekly = 0, keep_monthly = 0;
  bool metadata = false;

  bool operator==(const Schedule&) const = default;
};

struct Backup {
  std::string id, location, volume, schedule;
  std::chrono::sys_seconds created;
  uint64_t size = 0, uploaded = 0;
  bool damaged = false;
};

// A backup, restore or deletion. It goes on without this handle, also after a restart.
class Job {
 public:
  enum class State {
    kQueued = SP_JOB_QUEUED,
    kRunning = SP_JOB_RUNNING,
    kDone = SP_JOB_DONE,
    kFailed = SP_JOB_FAILED,
  };
  struct Progress {
    State state = State::kQueued;
    std::string error;            // of the last attempt
    uint64_t done = 0, size = 0;  // bytes of the volume that is in progress
  };

  uint64_t id() const { return id_; }
  Result<Progress> GetProgress() const {
    const auto convert = [](const sp_job* j) {
      return Progress{State{j->state}, j->error, j->done, j->size};
    };
    return detail::Single(detail::Collect<Progress>(convert, sp_job_stat, connection_.get(), id_));
  }
  // Returns the job's error. It goes on after kTimedOut and kUnavailable. Negative: no limit.
  Result<> Wait(std::chrono::milliseconds timeout = std::chrono::milliseconds(-1)) const {
    return detail::Check(sp_job_wait(connection_.get(), id_, timeout.count()));
  }
  Result<> Cancel() const { return detail::Check(sp_job_cancel(connection_.get(), id_)); }

 private:
  friend class Cluster;

  Job(detail::Connection connection, uint64_t id) : connection_(std::move(connection)), id_(id) {}

  detail::Connection connection_;
  uint64_t id_;
};

namespace detail {

inline sp_schedule ToC(const Schedule& s) {
  return {s.name.c_str(),     static_cast<uint64_t>(s.interval.count()),
          s.location.c_str(), s.template_name.c_str(),
          s.keep_last,        s.keep_hourly,
          s.keep_daily,       s.keep_weekly,
          s.keep_monthly,     s.metadata};
}
inline Schedule ToSchedule(const sp_schedule* s) {
  return {s->name,         std::chrono::seconds(s->interval),
          s->location,     s->template_name,
          s->keep_last,    s->keep_hourly,
          s->keep_daily,   s->keep_weekly,
          s->keep_monthly, s->metadata != 0};
}
inline Backup ToBackup(const sp_backup* b) {
  return {b->id,   b->location, b->volume,      b->schedule, ToTime(b->created),
          b->size, b->uploaded, b->damaged != 0};
}

}  // namespace detail
}  // namespace storpool::inline v1
