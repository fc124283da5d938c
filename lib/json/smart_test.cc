#include "lib/json/smart.h"

#include "gtest/gtest.h"

namespace storpool::json {
namespace {

std::string Read(const std::string& members, const std::string& passed = "true") {
  const auto health = ReadSmart(R"({"smart_status":{"passed":)" + passed + "}," + members + "}");
  return health ? health->ShortDebugString() : "none";
}

TEST(SmartTest, OfNvme) {
  EXPECT_EQ(Read(R"("nvme_smart_health_information_log":{"critical_warning":0,"available_spare":100,
      "available_spare_threshold":10,"percentage_used":3,"media_errors":0},
      "temperature":{"current":65},"power_on_time":{"hours":2401})"),
            "wear_percent: 3 media_errors: 0 temperature_celsius: 65 power_on_hours: 2401");
  EXPECT_EQ(Read(R"("nvme_smart_health_information_log":{"critical_warning":1,"available_spare":4,
      "available_spare_threshold":10,"percentage_used":104})",
                 "false"),
            R"(is_failing: true wear_percent: 104 concerns: "only 4 % of its spare capacity left" )"
            R"(concerns: "104 % worn")");
}

TEST(SmartTest, ADriveWithoutAThresholdHasNoSpareRoomToLose) {
  EXPECT_EQ(Read(R"("nvme_smart_health_information_log":{"available_spare":0,
      "available_spare_threshold":0})"),
            "");
}

TEST(SmartTest, HeatAloneIsNoFailure) {
  EXPECT_EQ(Read(R"("nvme_smart_health_information_log":{"critical_warning":2})", "false"),
            R"(concerns: "a temperature beyond its limits")");
}

TEST(SmartTest, OfAta) {
  EXPECT_EQ(
      Read(R"("rotation_rate":7200,"temperature":{"current":61},"ata_smart_attributes":{"table":[
      {"id":1,"name":"Raw_Read_Error_Rate","value":83,"raw":{"value":199781349}},
      {"id":5,"name":"Reallocated_Sector_Ct","value":100,"raw":{"value":4294967304}},
      {"id":197,"name":"Current_Pending_Sector","value":100,"raw":{"value":2}}]})"),
      R"(media_errors: 10 temperature_celsius: 61 concerns: "61 C hot" )"
      R"(concerns: "10 media errors")");
  EXPECT_EQ(Read(R"("ata_smart_attributes":{"table":[{"name":"Wear_Leveling_Count","value":88}]})"),
            "wear_percent: 12");
}

TEST(SmartTest, OfCommonSataSsds) {
  const auto attribute = [](int id, const std::string& name) {
    return Read(R"("ata_smart_attributes":{"table":[{"value":2,"raw":{"value":500},"id":)" +
                std::to_string(id) + R"(,"name":")" + name + "\"}]}");
  };
  const std::string errors = R"(media_errors: 500 concerns: "500 media errors")";
  EXPECT_EQ(attribute(5, "Retired_Block_Count"), errors);
  EXPECT_EQ(attribute(187, "Uncorrectable_Error_Cnt"), errors);
  EXPECT_EQ(attribute(197, "Pending_Sector_Count"), errors);
  const std::string worn = R"(wear_percent: 98 concerns: "98 % worn")";
  EXPECT_EQ(attribute(245, "Percent_Life_Remaining"), worn);
  EXPECT_EQ(attribute(233, "Media_Wearout_Indicator"), worn);
  EXPECT_EQ(attribute(230, "Media_Wearout_Indicator"), "");
}

TEST(SmartTest, AFewRemappedSectorsAreNoConcernButOneUnreadableSectorIs) {
  const auto count = [](const std::string& name, int sectors) {
    return Read(R"("ata_smart_attributes":{"table":[{"name":")" + name + R"(","raw":{"value":)" +
                std::to_string(sectors) + "}}]}");
  };
  EXPECT_EQ(count("Reallocated_Sector_Ct", 9), "media_errors: 9");
  EXPECT_EQ(count("Reallocated_Sector_Ct", 10), R"(media_errors: 10 concerns: "10 media errors")");
  EXPECT_EQ(count("Current_Pending_Sector", 1), R"(media_errors: 1 concerns: "1 media errors")");
  EXPECT_EQ(Read(R"("scsi_grown_defect_list":1)"), "media_errors: 1");
}

TEST(SmartTest, ACriticalWarningIsNamed) {
  EXPECT_EQ(Read(R"("nvme_smart_health_information_log":{"critical_warning":16})", "false"),
            R"(is_failing: true concerns: "failed power-loss protection")");
}

TEST(SmartTest, ReadsTheEnduranceThatSmartctlDerives) {
  EXPECT_EQ(Read(R"("endurance_used":{"current_percent":93})"),
            R"(wear_percent: 93 concerns: "93 % worn")");
}

TEST(SmartTest, OfScsi) {
  EXPECT_EQ(
      Read(R"("temperature":{"current":62,"drive_trip":85},"rotation_rate":7200,
      "scsi_grown_defect_list":1,"scsi_percentage_used_endurance_indicator":7,
      "scsi_error_counter_log":{"read":{"total_uncorrected_errors":2}})"),
      R"(wear_percent: 7 media_errors: 3 temperature_celsius: 62 concerns: "3 media errors")");
}

TEST(SmartTest, WhatIsOddIsNotKnown) {
  for (const char* text :
       {"", "[]", "7", R"({"smartctl":{"exit_status":2}})", R"({"smart_status":1})"}) {
    EXPECT_FALSE(ReadSmart(text).has_value()) << text;
  }
  EXPECT_EQ(
      Read(R"("temperature":{"current":"hot"},"ata_smart_attributes":{"table":[7,[],{"name":1}]},
      "nvme_smart_health_information_log":{"media_errors":-1,"percentage_used":1.5})"),
      "");
}

}  // namespace
}  // namespace storpool::json
