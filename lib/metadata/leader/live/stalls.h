// Which parts of the cluster keep holding up guests (design 6.7): a pure object fed with heartbeats
// and with the time.
//
// Rules: a part recurs if it explains three separate waits of one client within the window. So does
// a daemon or a drive in use that reports three long stalls of its own, or shorter ones for a sixth
// of the time. A mirror should leave only if it stalls far more than those of other nodes, and
// never for what a restricted host reports.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/base/types.h"
#include "lib/metadata/leader/live/delay_log.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class Stalls {
 public:
  // A minute, and the time that reports take.
  static constexpr Duration kWindow = Duration::Seconds(65);
  static constexpr uint32_t kRecurs = 3;

  struct Tally {
    uint32_t times = 0;
    Duration sum, longest;
    Instant last;
  };
  struct Recurring : Tally {
    bool is_felt = false;      // It counts the waits of guests, not the part's own stalls.
    bool did_not_run = false;  // of a daemon: it said so; otherwise it was only not heard
    bool should_leave = false;
  };
  // The waits of a client that recur, although none of their causes does.
  struct Waits : Tally {
    std::set<Part> causes;
    OpenRequest request;  // the last that was seen waiting
  };
  struct Reporter {
    Part daemon;
    std::string host;
    bool is_restricted = false;
  };

  // `delays` are the heartbeat's, without disks that are not the reporter's.
  void Heard(const Reporter& reporter, const Heartbeat& beat, const Delays& delays, Instant now);
  void Tick(Instant now);

  // As of the last Tick.
  const std::map<Part, Recurring>& recurring() const { return recurring_; }
  const std::map<uint32_t, Waits>& other_waits() const { return other_waits_; }  // by client
  // That were seen waiting at a client whose waits recur, whatever the cause.
  const std::set<uint64_t>& delayed_volumes() const { return delayed_volumes_; }

 private:
  // Overlapping waits or stalls make one period.
  struct Period {
    Instant end;  // when it was reported, up to a heartbeat late
    Duration length;
    bool is_trusted = true;
    OpenRequest request = {};
    bool is_judged = false;
    std::map<Part, bool> causes = {};  // with Recurring::did_not_run

    DelayLog::Span span() const;
  };
  using Periods = std::deque<Period>;
  struct Facts {
    Instant used_at;      // by a guest
    OpenRequest waiting;  // the last request that a heartbeat showed waiting
    Instant waiting_at;
  };

  static void Add(Periods& periods, Period period);
  void AddEarlierWaits(uint32_t client, const Delays& delays, Instant now);
  void JudgeWait(uint32_t client, Period& wait) const;
  void JudgeStall(Part part, Period& stall) const;
  void CountWaits(uint32_t client, const Periods& waits);
  void CountStalls(Part part, const Periods& stalls);
  bool StandsOut(Part part, Duration sum) const;

  DelayLog log_;
  std::map<Part, Facts> daemons_;
  std::map<uint32_t, Periods> waits_;  // by client
  std::map<Part, Periods> stalls_;
  std::map<Part, Recurring> recurring_;
  std::map<uint32_t, Waits> other_waits_;
  std::set<uint64_t> delayed_volumes_;
};

}  // namespace storpool::metadata
