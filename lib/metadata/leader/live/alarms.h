// The alarms that this leader has heard. Pure.
//
// Invariants: a repeat (text_shape.h) joins the earlier alarm, which keeps its number and takes the
// new text. When the list is full, the source with the most alarms loses one of its most frequent
// sort, so a flood evicts only itself.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>

#include "storpool/v1/admin.pb.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class Alarms {
 public:
  static constexpr size_t kMax = 100;
  // Older tools hide an alarm a day after it was first raised, so it is not joined for that long.
  static constexpr int64_t kJoinSeconds = int64_t{12} * 3600;

  const std::deque<RaisedAlarm>& all() const { return all_; }  // the last to be raised comes last
  uint64_t raised() const { return raised_; }                  // including repeats
  // What raised() was when one of all() was last raised.
  uint64_t LastRaised(const RaisedAlarm& alarm) const { return notes_.at(alarm.number()).raised; }

  void Add(int64_t at_seconds, const std::string& from, const std::string& text);
  void SetObjectsOfLast(const Alarm& reported);
  // 0: all. False: there is no such alarm.
  bool Acknowledge(uint64_t number);
  void Clear();

 private:
  struct Note {
    std::string shape;
    uint64_t raised = 0;
  };
  void EvictOne();

  std::deque<RaisedAlarm> all_;
  std::map<uint64_t, Note> notes_;  // by number
  uint64_t raised_ = 0;
};

}  // namespace storpool::metadata
