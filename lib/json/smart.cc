#include "lib/json/smart.h"

#include <algorithm>
#include <cstdint>
#include <initializer_list>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/json/json.h"

namespace storpool::json {
namespace {

constexpr uint32_t kWornPercent = 90;
// Where the drive names no limit.
constexpr int64_t kHotCelsius = 70;
constexpr int64_t kHotCelsiusRotating = 60;
// Of NVMe's critical warning: it passes when the drive has cooled down.
constexpr uint32_t kTemperatureWarning = 2;

// All its bits, except that for spare capacity, which is reported with its number.
constexpr std::pair<uint32_t, const char*> kCriticalWarnings[] = {
    {kTemperatureWarning, "a temperature beyond its limits"},
    {4, "degraded reliability"},
    {8, "read-only media"},
    {16, "failed power-loss protection"},
    {32, "unreliable persistent memory"}};
// Many sound drives have remapped a few sectors, and the count never goes down.
constexpr uint64_t kRemappedSectorsTolerated = 9;

using Way = std::initializer_list<const char*>;

const Json& MemberAt(const Json& json, Way way) {
  static const Json kNothing;
  const Json* at = &json;
  for (const char* name : way) {
    const auto member = at->find(name);
    if (member == at->end()) return kNothing;
    at = &*member;
  }
  return *at;
}

std::optional<uint32_t> CountAt(const Json& json, Way way) {
  const Json& value = MemberAt(json, way);
  if (!value.is_number_unsigned()) return std::nullopt;
  return static_cast<uint32_t>(std::min<uint64_t>(value.get<uint64_t>(), INT32_MAX));
}

void AddMediaErrors(std::optional<uint32_t> count, DriveHealth& health) {
  if (count) health.set_media_errors(health.media_errors() + *count);
}

void ReadNvmeLog(const Json& log, DriveHealth& health) {
  if (const auto used = CountAt(log, {"percentage_used"})) health.set_wear_percent(*used);
  AddMediaErrors(CountAt(log, {"media_errors"}), health);
  const auto spare = CountAt(log, {"available_spare"});
  const auto least = CountAt(log, {"available_spare_threshold"});
  // Virtual drives say 0 for both.
  if (spare && least && *least > 0 && *spare < std::min(*least + 10, 100u)) {
    health.add_concerns(absl::StrCat("only ", *spare, " % of its spare capacity left"));
  }
  const uint32_t warnings = CountAt(log, {"critical_warning"}).value_or(0);
  if (warnings == kTemperatureWarning) health.set_is_failing(false);
  for (const auto& [bit, text] : kCriticalWarnings) {
    if ((warnings & bit) != 0) health.add_concerns(text);
  }
}

// By the names of smartctl's database: makers give the numbers meanings of their own. Raw values
// may have other counts in their upper bits.
void ReadAtaAttribute(const Json& attribute, DriveHealth& health, uint64_t& remapped) {
  const auto is_one_of = [&](Way names) {
    return std::ranges::any_of(names,
                               [&](const char* n) { return MemberAt(attribute, {"name"}) == n; });
  };
  const Json& raw = MemberAt(attribute, {"raw", "value"});
  const bool counts_remapped =
      is_one_of({"Reallocated_Sector_Ct", "Reallocate_NAND_Blk_Cnt", "Retired_Block_Count"});
  const bool counts_unreadable = is_one_of({"Reported_Uncorrect", "Current_Pending_Sector",
                                            "Pending_Sector_Count", "Uncorrectable_Error_Cnt"});
  if (raw.is_number_unsigned() && (counts_remapped || counts_unreadable)) {
    const uint32_t count = raw.get<uint64_t>() & 0xffff;
    AddMediaErrors(count, health);
    if (counts_remapped) remapped += count;
  }
  const auto left = CountAt(attribute, {"value"});
  // Attribute 230 of WD drives has one of these names, but may count up.
  if (left && *left <= 100 && CountAt(attribute, {"id"}) != 230u &&
      is_one_of({"Wear_Leveling_Count", "SSD_Life_Left", "Media_Wearout_Indicator",
                 "Percent_Lifetime_Remain", "Percent_Life_Remaining"})) {
    health.set_wear_percent(std::max(health.wear_percent(), 100 - *left));
  }
}

void ReadScsiLogs(const Json& all, DriveHealth& health) {
  if (const auto used = CountAt(all, {"scsi_percentage_used_endurance_indicator"})) {
    health.set_wear_percent(*used);
  }
  AddMediaErrors(CountAt(all, {"scsi_grown_defect_list"}), health);
  for (const char* kind : {"read", "write", "verify"}) {
    AddMediaErrors(CountAt(all, {"scsi_error_counter_log", kind, "total_uncorrected_errors"}),
                   health);
  }
}

void ReadTemperature(const Json& all, DriveHealth& health) {
  const auto now = CountAt(all, {"temperature", "current"});
  if (!now) return;
  health.set_temperature_celsius(static_cast<int32_t>(*now));
  int64_t hot = CountAt(all, {"rotation_rate"}).value_or(0) > 0 ? kHotCelsiusRotating : kHotCelsius;
  for (const char* name : {"drive_trip", "op_limit_max"}) {
    if (const uint32_t limit = CountAt(all, {"temperature", name}).value_or(0)) hot = limit;
  }
  if (*now >= hot) health.add_concerns(absl::StrCat(*now, " C hot"));
}

}  // namespace

std::optional<DriveHealth> ReadSmart(std::string_view text) {
  const absl::StatusOr<Json> all = ParseJson(text);
  if (!all.ok() || !MemberAt(*all, {"smart_status", "passed"}).is_boolean()) return std::nullopt;
  DriveHealth health;
  health.set_is_failing(MemberAt(*all, {"smart_status", "passed"}) == false);
  ReadNvmeLog(MemberAt(*all, {"nvme_smart_health_information_log"}), health);
  uint64_t remapped = CountAt(*all, {"scsi_grown_defect_list"}).value_or(0);
  for (const Json& attribute : MemberAt(*all, {"ata_smart_attributes", "table"})) {
    ReadAtaAttribute(attribute, health, remapped);
  }
  ReadScsiLogs(*all, health);
  if (const auto used = CountAt(*all, {"endurance_used", "current_percent"})) {
    health.set_wear_percent(std::max(health.wear_percent(), *used));
  }
  ReadTemperature(*all, health);
  if (const auto hours = CountAt(*all, {"power_on_time", "hours"}))
    health.set_power_on_hours(*hours);
  if (health.wear_percent() >= kWornPercent) {
    health.add_concerns(absl::StrCat(health.wear_percent(), " % worn"));
  }
  if (health.media_errors() > std::min(remapped, kRemappedSectorsTolerated)) {
    health.add_concerns(absl::StrCat(health.media_errors(), " media errors"));
  }
  return health;
}

}  // namespace storpool::json
