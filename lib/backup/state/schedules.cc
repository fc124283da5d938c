#include "lib/backup/state/schedules.h"

#include <algorithm>
#include <set>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "absl/time/civil_time.h"
#include "lib/backup/state/state.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

constexpr int64_t kHourSeconds = 3600;
constexpr int64_t kDaySeconds = 24 * kHourSeconds;
constexpr uint64_t kIntervalSecondsMax = 366 * kDaySeconds;

int64_t HourOf(int64_t seconds) { return seconds / kHourSeconds; }
int64_t DayOf(int64_t seconds) { return seconds / kDaySeconds; }
int64_t WeekOf(int64_t seconds) { return (DayOf(seconds) + 3) / 7; }  // Day 0 was a Thursday.
int64_t MonthOf(int64_t seconds) {
  return absl::CivilMonth(absl::CivilDay(1970) + DayOf(seconds)) - absl::CivilMonth(1970);
}

void KeepNewestOfEach(int64_t (*period_of)(int64_t), uint32_t periods,
                      const std::vector<int64_t>& times, std::vector<bool>& kept) {
  std::set<int64_t> seen;  // A clock that was wrong returns to a period.
  for (size_t i = times.size(); i-- > 0 && seen.size() < periods;) {
    if (seen.insert(period_of(times[i])).second) kept[i] = true;
  }
}

// By its template, or by one of the tags that `counts`.
bool SelectsBy(const BackupSchedule& schedule, const Volume& volume,
               absl::FunctionRef<bool(const std::string& tag)> counts) {
  const auto has = [&](const std::string& name, const std::string& wanted) {
    const std::string value = TagValue(volume.tags(), name);
    return !value.empty() && (wanted.empty() || wanted == value) && counts(name);
  };
  return has("vc-policy", schedule.name()) ||
         std::ranges::contains(schedule.templates(), volume.template_name()) ||
         std::ranges::any_of(schedule.tags(),
                             [&](const Tag& tag) { return has(tag.name(), tag.value()); });
}

}  // namespace

absl::Status ValidateSchedule(const BackupSchedule& schedule) {
  SP_RETURN_IF_ERROR(ValidateName("schedule", schedule.name()));
  const auto invalid = [&](const char* why) {
    return absl::InvalidArgumentError(absl::StrCat("schedule ", schedule.name(), why));
  };
  if (schedule.interval_seconds() == 0 || schedule.interval_seconds() > kIntervalSecondsMax) {
    return invalid(" needs an interval between one second and one year");
  }
  const BackupRetention& keep = schedule.retention();
  if ((keep.last() | keep.hourly() | keep.daily() | keep.weekly() | keep.monthly()) == 0) {
    return invalid(
        " keeps nothing: set keepLast, keepHourly, keepDaily, keepWeekly or keepMonthly");
  }
  if (schedule.metadata() && schedule.location().empty()) {
    return invalid(" needs a location to back up metadata to");
  }
  return absl::OkStatus();
}

bool Selects(const BackupSchedule& schedule, const Volume& volume) {
  const Tags& tags = volume.tags();
  if (volume.snapshot() || volume.deleted() || IsWorkVolume(volume) ||
      !TagValue(tags, kReplicaTag).empty()) {
    return false;
  }
  return SelectsBy(schedule, volume, [](const std::string&) { return true; });
}

bool IsEnrolledByProject(const BackupSchedule& schedule, const Volume& volume) {
  return !volume.project().empty() && !SelectsBy(schedule, volume, [&](const std::string& tag) {
    return std::ranges::contains(volume.admin_tags(), tag);
  });
}

std::string GroupKeyOf(const Volume& volume) {
  // OpenNebula and CloudStack tag the disks of a virtual machine with its id.
  for (const char* name : {"nvm", "cvm"}) {
    const std::string machine = TagValue(volume.tags(), name);
    if (machine.empty()) continue;
    return absl::StrCat(volume.project(), volume.project().empty() ? "" : "/", name, "=", machine);
  }
  return volume.global_id();
}

int64_t SlotOf(const BackupSchedule& schedule, int64_t now_seconds) {
  return now_seconds - now_seconds % static_cast<int64_t>(schedule.interval_seconds());
}

std::vector<bool> Retained(const BackupRetention& retention, const std::vector<int64_t>& times) {
  std::vector<bool> kept(times.size());
  const size_t last = std::min<size_t>(std::max(retention.last(), 1u), times.size());
  for (size_t i = times.size() - last; i < times.size(); ++i) kept[i] = true;
  KeepNewestOfEach(HourOf, retention.hourly(), times, kept);
  KeepNewestOfEach(DayOf, retention.daily(), times, kept);
  KeepNewestOfEach(WeekOf, retention.weekly(), times, kept);
  KeepNewestOfEach(MonthOf, retention.monthly(), times, kept);
  SP_CHECK(kept.empty() || kept.back());  // the newest is never deleted
  return kept;
}

}  // namespace storpool::backup
