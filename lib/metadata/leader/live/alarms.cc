#include "lib/metadata/leader/live/alarms.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "lib/base/text_shape.h"

namespace storpool::metadata {

void Alarms::Add(int64_t at_seconds, const std::string& from, const std::string& text) {
  std::string shape = ShapeOf(text);
  const auto earlier = std::ranges::find_if(all_, [&](const RaisedAlarm& one) {
    return one.from() == from && at_seconds - one.at_seconds() < kJoinSeconds &&
           notes_.at(one.number()).shape == shape;
  });
  RaisedAlarm alarm;
  ++raised_;
  if (earlier == all_.end()) {
    alarm.set_number(raised_);
    alarm.set_at_seconds(at_seconds);
  } else {
    alarm.set_number(earlier->number());
    alarm.set_at_seconds(earlier->at_seconds());
    alarm.set_repeats(earlier->repeats() + 1);
    alarm.set_last_at_seconds(at_seconds);
    all_.erase(earlier);
  }
  alarm.set_from(from);
  alarm.set_text(text);
  notes_[alarm.number()] = {std::move(shape), raised_};
  all_.push_back(std::move(alarm));
  if (all_.size() > kMax) EvictOne();
}

// Alarms that differ in a name still begin with the same word.
void Alarms::EvictOne() {
  using Sort = std::pair<std::string_view, std::string_view>;
  const auto sort_of = [this](const RaisedAlarm& alarm) {
    const std::string_view shape = notes_.at(alarm.number()).shape;
    return Sort(alarm.from(), shape.substr(0, shape.find(' ')));
  };
  std::map<std::string_view, int> of_source;
  std::map<Sort, int> of_sort;
  for (const RaisedAlarm& alarm : all_) {
    ++of_source[alarm.from()];
    ++of_sort[sort_of(alarm)];
  }
  const auto victim = std::ranges::max_element(all_, {}, [&](const RaisedAlarm& alarm) {
    return std::pair(of_source.at(alarm.from()), of_sort.at(sort_of(alarm)));
  });
  notes_.erase(victim->number());
  all_.erase(victim);
}

void Alarms::SetObjectsOfLast(const Alarm& reported) {
  constexpr size_t kObjectsBytesMax = 256;
  RaisedAlarm objects;
  *objects.mutable_objects() = reported.objects();
  if (objects.ByteSizeLong() <= kObjectsBytesMax) all_.back().MergeFrom(objects);
}

bool Alarms::Acknowledge(uint64_t number) {
  bool found = number == 0;
  for (RaisedAlarm& alarm : all_) {
    if (number != 0 && alarm.number() != number) continue;
    alarm.set_acknowledged(true);
    found = true;
  }
  return found;
}

void Alarms::Clear() {
  all_.clear();
  notes_.clear();
}

}  // namespace storpool::metadata
