#include "lib/server/config/flag_settings.h"

#include <gtest/gtest.h>

#include "absl/strings/str_join.h"

namespace storpool::server {
namespace {

using Setting = Settings::value_type;

TEST(SettingOf, IsProgramAndFlag) {
  EXPECT_EQ(SettingOf("storpool_node", "fault_set"), "STORPOOL_NODE_FAULT_SET");
}

TEST(FindSetting, TakesTheProgramsOwnBeforeTheSharedOne) {
  Settings file = {{"SP_OURID", "1"}, {"STORPOOL_METADATA", "a:1"}, {"STORPOOL_CLIENT_ID", "7"}};
  EXPECT_EQ(FindSetting("storpool_client", "id", {&file}), Setting("STORPOOL_CLIENT_ID", "7"));
  EXPECT_EQ(FindSetting("storpool_node", "id", {&file}), Setting("SP_OURID", "1"));
  EXPECT_EQ(FindSetting("storpool_node", "metadata", {&file}), Setting("STORPOOL_METADATA", "a:1"));
  EXPECT_FALSE(FindSetting("storpool_node", "name", {&file}).has_value());
}

TEST(FindSetting, TakesTheLastSourceThatHasOne) {
  Settings file = {{"STORPOOL_NODE_ID", "1"}, {"STORPOOL_NODE_NAME", "one"}};
  Settings environment = {{"SP_OURID", "2"}};
  EXPECT_EQ(FindSetting("storpool_node", "id", {&file, &environment}), Setting("SP_OURID", "2"));
  EXPECT_EQ(FindSetting("storpool_node", "name", {&file, &environment}),
            Setting("STORPOOL_NODE_NAME", "one"));
}

TEST(CheckNames, NamesASettingThatIsNoFlag) {
  const std::vector<std::string> flags = {"disks"};
  const auto checked = [&](const std::string& text) {
    FileSettings settings;
    EXPECT_TRUE(AddSettings(text, "/etc/f", "h", settings).ok());
    const absl::Status status = CheckNames("storpool_node", flags, settings);
    return status.ok() ? absl::StrJoin(settings.doubts, "\n") : std::string(status.message());
  };
  EXPECT_EQ(checked("STORPOOL_NODE_DISKS=\nSTORPOOL_METADATA=\nSTORPOOL_CLIENT_X=\nSP_X=\n"), "");
  EXPECT_EQ(checked("SP_X=\nSTORPOOL_NODE_DISK="),
            "/etc/f: line 2: the setting STORPOOL_NODE_DISK is not an option of storpool_node; "
            "storpool_node --help lists the options");
  EXPECT_EQ(
      checked("STORPOL_NODE_DISKS=/dev/sdb"),
      "/etc/f: line 1: STORPOL_NODE_DISKS is not a setting; did you mean STORPOOL_NODE_DISKS?");
}

}  // namespace
}  // namespace storpool::server
