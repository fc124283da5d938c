// Frees space in a supervised etcd member: compacts the history as it grows, and recovers from the
// alarm NOSPACE by compacting, defragmenting and disarming, in this order.
//
// Invariant: defragmenting blocks the member, so it is done only while etcd refuses writes anyway.
// Never used on an external etcd, whose history others may need. Reactor thread only.
#pragma once

#include <cstdint>

#include "lib/env/etcd/etcd_member.h"
#include "lib/env/etcd/etcd_questions.h"
#include "lib/env/log_sink.h"
#include "lib/env/reactor.h"
#include "third_party/etcd/storpool/etcd.pb.h"

namespace storpool::env {

class EtcdUpkeep {
 public:
  // `reactor` and `log` outlive it.
  EtcdUpkeep(Reactor& reactor, EtcdMember member, LogSink& log);

 private:
  void Poll();
  void OnStatus(const etcd::StatusResponse& status);
  void Compact(int64_t revision, bool is_full);
  void Defragment();
  void Disarm(const etcd::AlarmResponse& alarms);

  Reactor& reactor_;
  const EtcdMember member_;
  LogSink& log_;
  int64_t compacted_revision_ = 0;
  Instant compacted_at_;
  int64_t least_used_bytes_ = 0;  // since then
  Duration pause_;                // after a recovery; grows while recoveries do not help
  EtcdQuestions questions_;
  Timer poll_;
};

}  // namespace storpool::env
