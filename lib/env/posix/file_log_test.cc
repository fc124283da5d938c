#include "lib/env/posix/file_log.h"

#include <regex>
#include <string>
#include <vector>

#include "gtest/gtest.h"

namespace storpool::env {
namespace {

TEST(FileLogTest, WritesLinesWithTimeLevelAndComponent) {
  testing::internal::CaptureStderr();
  const auto log = FileLog::ToStderr(LogLevel::kInfo);
  EXPECT_FALSE(log->Enabled(LogLevel::kDebug));
  log->Log(LogLevel::kDebug, "node", "dropped");
  log->Log(LogLevel::kWarning, "node", "disk 3:\nslow");
  const std::string text = testing::internal::GetCapturedStderr();
  const std::regex form(R"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z WARN  node: disk 3: slow\n)");
  EXPECT_TRUE(std::regex_match(text, form)) << text;
}

TEST(LogLimitTest, SuppressesRepeatsAndCountsThem) {
  std::vector<std::string> lines;
  LogLimit limit(
      [&](LogLevel, std::string_view, std::string_view text) { lines.emplace_back(text); });
  const auto log = [&](const char* component, const std::string& text, int seconds = 0) {
    limit.Log(LogLevel::kWarning, component, text, Instant() + Duration::Seconds(seconds));
  };
  for (int port = 0; port < 500; ++port) log("node", "refused 10.0.0.1:" + std::to_string(port));
  EXPECT_EQ(lines.size(), LogLimit::kAlikeMax + 1);
  lines.clear();
  for (int disk = 0; disk < 50; ++disk) log("node", "disk " + std::to_string(disk) + " failed");
  for (int i = 0; i < 50; ++i) log("audit", "the same");
  EXPECT_EQ(lines.size(), 100u);
  lines.clear();
  for (int i = 0; i < 1500; ++i) log("nbd", "no export x" + std::to_string(i));
  EXPECT_EQ(lines.size(), LogLimit::kLinesMax + 1);
  lines.clear();
  log("node", "refused 10.0.0.1:1", 60);
  EXPECT_EQ(lines, (std::vector<std::string>{"suppressed 500 lines",
                                             "suppressed 480 lines like: refused 10.0.0.1:499",
                                             "refused 10.0.0.1:1"}));
}

}  // namespace
}  // namespace storpool::env
